/** Assets on a real server. Those on the device need IndexedDB: see tests/browser/test_assets_on_device.py. */
import { resolveObjectURL } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, openAsBlob, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import WebSocket from 'ws';
import type { OpenOptions, Store } from '../../src/api.js';
import { createAssets, type AddProgress, type Assets } from '../../src/assets/index.js';
import { createProjects } from '../../src/projects/index.js';
import { openStoreOn } from '../../src/store/open-store.js';
import type { Socket } from '../../src/sync/transport.js';
import { createUndoManager } from '../../src/undo/undo.js';
import { ServerProcess } from '../fuzz/server-process.js';

const server = new ServerProcess().withLogin();
beforeAll(() => server.start());
afterAll(() => server.stop());

const PIECE = 4 * 2 ** 20;
const SOON = { timeout: 40_000 };
const TEXT = { type: 'string' };
const CONTRACT = {
  type: 'object',
  properties: {
    layer: {
      type: 'array',
      items: {
        type: 'object',
        required: ['id'],
        properties: { id: TEXT, cost: TEXT, model: { type: 'string', format: 'asset' } },
      },
    },
  },
  'x-access': { surveyor: { layer: { read: true, hide: ['cost'], write: true } } },
};

const projects = () => createProjects({ url: server.url, token: server.token('ada') });
const newProject = async (): Promise<string> => (await projects().create({ contract: CONTRACT })).id;
const isPiece = (url: string): boolean => /\/assets\/\w{64}\/\d+$/.test(url);
const download = async (url: string | undefined): Promise<Buffer> =>
  Buffer.from(await (await fetch(url!)).arrayBuffer());
const refusal = (status: number, code: string): Response =>
  Response.json({ error: { code, message: `refused: ${code}` } }, { status });

interface Page {
  store: Store;
  assets: Assets;
  /** Runs before each PUT, and may answer it instead of the server. */
  onPut(url: string, init: RequestInit): Promise<Response | undefined> | Response | undefined;
}

async function open(project: string, user = 'ada', options: Partial<OpenOptions> = {}): Promise<Page> {
  const hooks: Pick<Page, 'onPut'> = { onPut: () => undefined };
  const store = await openStoreOn(
    { url: server.url, project, token: () => server.token(user), ...options },
    {
      socket: (url) => new WebSocket(url) as unknown as Socket,
      fetch: async (url, init) => (init?.method === 'PUT' && (await hooks.onPut(url, init))) || fetch(url, init),
    },
  );
  onTestFinished(() => store.close());
  await expect.poll(() => store.status.connection, SOON).toBe('online');
  return Object.assign(hooks, { store, assets: createAssets(store) });
}

/** Holds back the pieces of a page until the returned function is called. */
function holdPieces(page: Page, isHeld = isPiece): () => void {
  let release!: (nothing?: undefined) => void;
  const released = new Promise<undefined>((resolve) => (release = resolve));
  page.onPut = (url) => (isHeld(url) ? released : undefined);
  return release;
}

describe('adding', () => {
  it('a folder has the id that the server computes, and each file its bytes (J14)', async () => {
    const { assets } = await open(await newProject());
    const files = {
      'Ａ.bin': randomBytes(PIECE + 5),
      '😀 "#?%.bin': randomBytes(9),
      'a/empty': Buffer.of(),
      'a-b': randomBytes(3),
    };
    const progress: AddProgress[] = [];
    const added = await assets.add(new Map(Object.entries(files).map(([path, bytes]) => [path, new Blob([bytes])])), {
      onProgress: (step) => progress.push(step),
    });
    await added.uploaded;
    expect(added.paths).toEqual(['a-b', 'a/empty', '😀 "#?%.bin', 'Ａ.bin']);
    for (const [path, bytes] of Object.entries(files))
      expect((await download(assets.url(added.ref(path)))).equals(bytes)).toBe(true);
    expect(progress).toContainEqual({ phase: 'hashing', bytes: PIECE, total: added.size });
    expect(progress.at(-1)).toEqual({ phase: 'uploading', bytes: added.size, total: added.size });
    expect(await assets.get(added.id)).toMatchObject({ state: 'ready', fileCount: 4, size: added.size });
    expect(assets.uploads).toEqual([]);
  });

  it('edits do not wait for bytes, and others see how far they are (S30, S33)', async () => {
    const project = await newProject();
    const [ada, other] = [await open(project), await open(project)];
    const release = holdPieces(ada, (url) => url.endsWith('/1'));
    const added = await ada.assets.add(new File([randomBytes(2 * PIECE)], 'scan.laz'));
    await ada.store.upsert('layer/a', { model: added.ref() }).confirmed;
    expect(ada.assets.status(added.ref())).toMatchObject({ state: 'local', url: expect.stringMatching(/^blob:/) });
    await expect.poll(() => ada.assets.uploads[0]?.progress, SOON).toBe(0.5);
    let seen = other.assets.status(added.ref());
    other.assets.subscribe(added.ref(), (status) => (seen = status));
    await expect.poll(() => seen, SOON).toMatchObject({ state: 'missing', progress: 0.5, loading: false });
    release();
    await expect.poll(() => seen, SOON).toMatchObject({ state: 'ready', progress: 1 });
  });

  it('references survive drafts, undo and redo', async () => {
    const { store, assets } = await open(await newProject());
    const undo = createUndoManager(store);
    const [first, second] = [await assets.add(new File(['1'], 'a.glb')), await assets.add(new File(['2'], 'a.glb'))];
    const shown = async (): Promise<string> => String(await download(assets.url(store.get('layer/a/model') as string)));
    store.upsert('layer/a', { model: first.ref() });
    const draft = store.draft('layer/a');
    draft.set('layer/a/model', second.ref());
    await Promise.all([first.uploaded, second.uploaded]);
    expect(await shown()).toBe('2');
    await draft.save()!.confirmed;
    await undo.undo().confirmed;
    expect(await shown()).toBe('1');
    await undo.redo().confirmed;
    expect(await shown()).toBe('2');
  });

  it('local URLs cannot run scripts, resolve relative paths, and end with the store (S35)', async () => {
    const page = await open(await newProject());
    const { assets, store } = page;
    holdPieces(page);
    const html = new Blob(['<script>alert(1)</script>'], { type: 'text/html' });
    const added = await assets.add({ 'm/a.gltf': html, 't/贴 图.png': html, 'x.html': html, 'x.SVG': html });
    const blobOf = (path: string) => resolveObjectURL(assets.url(added.ref(path))!.split('#')[0]!);
    expect([blobOf('x.html')?.type, blobOf('t/贴 图.png')?.type]).toEqual(['application/octet-stream', 'image/png']);
    expect(assets.url(added.ref('x.SVG'))).toMatch(/^data:image\/svg\+xml;base64,/);
    const url = assets.url(added.ref('m/a.gltf'))!;
    const folder = url.slice(0, url.lastIndexOf('/') + 1);
    expect(assets.resolve(`${folder}../t/贴%20图.png`)).toBe(assets.url(added.ref('t/贴 图.png')));
    expect([url, 'https://example.com/a.png'].map(assets.resolve)).toEqual([url, 'https://example.com/a.png']);
    store.close();
    expect(resolveObjectURL(url.split('#')[0]!)).toBeUndefined();
    await expect(added.uploaded).rejects.toMatchObject({ code: 'closed' });
  });

  it('a signal cancels hashing or the upload, unless the files were added twice', async () => {
    const page = await open(await newProject());
    const { assets } = page;
    const release = holdPieces(page);
    const [early, late, shared] = [new AbortController(), new AbortController(), new AbortController()];
    const hashing = assets.add(new File(['a'], 'a'), { signal: early.signal, onProgress: () => early.abort() });
    await expect(hashing).rejects.toMatchObject({ code: 'aborted' });
    const cancelled = await assets.add(new File(['b'], 'b'), { signal: late.signal });
    await assets.add(new File(['c'], 'c'), { signal: shared.signal });
    const kept = await assets.add(new File(['c'], 'c'));
    late.abort();
    shared.abort();
    await expect(cancelled.uploaded).rejects.toMatchObject({ code: 'aborted' });
    await expect.poll(() => assets.uploads.map(({ id }) => id)).toEqual([kept.id]);
    release();
    await kept.uploaded;
  });
});

describe('failures', () => {
  it('cancelling ends stalled requests, so that they do not hold up other uploads (S36)', async () => {
    const page = await open(await newProject());
    const requests: AbortSignal[] = [];
    page.onPut = (_, { signal }) => {
      requests.push(signal!);
      return new Promise((_, reject) => signal!.addEventListener('abort', reject));
    };
    const cancel = new AbortController();
    for (const name of ['a', 'b', 'c']) await page.assets.add(new File(['a'], name), { signal: cancel.signal });
    await expect.poll(() => requests.length, SOON).toBe(3);
    page.onPut = () => undefined;
    cancel.abort();
    await expect.poll(() => requests.every(({ aborted }) => aborted)).toBe(true);
    await (await page.assets.add(new File(['a'], 'd'))).uploaded;
  });

  it('after the server was killed, at most three pieces are sent again (S31)', async () => {
    const page = await open(await newProject());
    const bytes = randomBytes(8 * PIECE);
    const sent: string[] = [];
    let restarted: Promise<unknown> | undefined;
    let [running, mostRunning, isDown] = [0, 0, false];
    page.onPut = async (url, init) => {
      if (!isPiece(url)) return undefined;
      // Attempts while the server is down send no bytes.
      if (!isDown) sent.push(url);
      mostRunning = Math.max(mostRunning, ++running);
      if (sent.length === 5 && restarted === undefined) {
        isDown = true;
        restarted = server.kill().then(async () => {
          await server.start();
          isDown = false;
        });
      }
      return (isDown ? Promise.reject(new TypeError('fetch failed')) : fetch(url, init)).finally(() => running--);
    };
    const added = await page.assets.add(new File([bytes], 'scan.laz'));
    await added.uploaded;
    await restarted;
    expect(sent.length).toBeGreaterThan(8);
    expect(sent.length).toBeLessThanOrEqual(8 + 3);
    expect(mostRunning).toBeLessThanOrEqual(3);
    expect((await download(page.assets.url(added.ref()))).equals(bytes)).toBe(true);
  }, 180_000);

  it('busy servers, expired tokens, lost manifests and dead nodes only delay an upload (S31)', async () => {
    let tokens = 0;
    const token = (): string => server.token('ada', { number: tokens++ });
    const page = await open(await newProject(), 'ada', { url: [server.url, 'http://127.0.0.1:1'], token });
    const answers = [
      refusal(429, 'rate_limited'),
      refusal(401, 'unauthenticated'),
      refusal(404, 'not_found'),
      refusal(503, 'unavailable'),
    ];
    const requests: { url: string; token: string | null }[] = [];
    page.onPut = (url, { headers }) => {
      requests.push({ url, token: new Headers(headers).get('authorization') });
      return isPiece(url) ? answers.shift() : undefined;
    };
    await (await page.assets.add(new File(['a'], 'a'))).uploaded;
    expect(answers).toEqual([]);
    expect(requests.some(({ url }) => url.startsWith('http://127.0.0.1:1/'))).toBe(true);
    expect(new Set(requests.map(({ token }) => token)).size).toBe(requests.length);
  });

  it.each([
    ['over_quota', () => refusal(429, 'over_quota')],
    ['too_large', () => new Response('<h1>Request Entity Too Large</h1>', { status: 413 })],
  ])('an upload that is rejected with %s keeps its files, and can be retried (S32)', async (code, answer) => {
    const page = await open(await newProject());
    const { assets } = page;
    page.onPut = answer;
    const added = await assets.add(new File(['only copy'], 'a.txt'));
    await expect(added.uploaded).rejects.toMatchObject({ code });
    expect(assets.uploads).toMatchObject([{ id: added.id, state: 'rejected', error: { code }, storage: 'memory' }]);
    expect(assets.status(added.ref())).toMatchObject({ state: 'rejected', url: expect.stringMatching(/^blob:/) });
    page.onPut = () => undefined;
    await assets.retry(added.id);
    expect(String(await download(assets.url(added.ref())))).toBe('only copy');
  });

  it('the store counts an upload, and lists it to be retried or dropped if it is rejected (E10)', async () => {
    const page = await open(await newProject());
    const { assets, store } = page;
    const counts: number[] = [];
    store.on('status', ({ uploads }) => uploads !== (counts.at(-1) ?? 0) && counts.push(uploads));
    page.onPut = () => refusal(429, 'over_quota');
    for (const name of ['a.txt', 'b.txt'])
      await expect((await assets.add(new File([name], name))).uploaded).rejects.toThrow();
    const [first, second] = store.rejected.list;
    expect(first).toMatchObject({ reason: { code: 'over_quota' }, upload: { paths: ['a.txt'] } });
    page.onPut = () => undefined;
    store.rejected.drop(second!.id);
    expect(await store.rejected.retry(first!.id).confirmed).toMatchObject({ kind: 'no_op' });
    expect([counts, store.rejected.list, assets.uploads]).toEqual([[1, 0, 1, 0, 1, 0], [], []]);
  });

  it('a file that changes before it is sent is rejected with its name (S32)', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'sharelite-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    writeFileSync(join(folder, 'b'), 'before');
    const page = await open(await newProject());
    page.onPut = () => void writeFileSync(join(folder, 'b'), 'afterwards');
    const added = await page.assets.add({ 'a.bin': new Blob(['a']), 'b.bin': await openAsBlob(join(folder, 'b')) });
    await expect(added.uploaded).rejects.toMatchObject({
      code: 'unreadable_file',
      message: expect.stringContaining('b.bin'),
    });
  });
});

describe('rights', () => {
  it('a URL ends with the access that it came from (S34)', async () => {
    const project = await newProject();
    const members = projects().members(project);
    await members.set('bob', { role: 'editor' });
    const { assets } = await open(project, 'bob');
    const added = await assets.add(new File(['a'], 'a.txt'));
    await added.uploaded;
    const first = assets.url(added.ref());
    let url = first;
    assets.subscribe(added.ref(), (status) => (url = status.url));
    await members.set('bob', { role: 'reader' });
    await expect.poll(() => url, SOON).not.toBe(first);
    expect(String(await download(url))).toBe('a');
    await expect(assets.add(new File(['b'], 'b.txt'))).rejects.toMatchObject({ code: 'forbidden' });
    await members.remove('bob');
    await expect.poll(() => url, SOON).toBeUndefined();
  });

  it('a role that hides something keeps the local file until its row is committed (J24)', async () => {
    const project = await newProject();
    await projects().members(project).set('sue', { role: 'surveyor' });
    const { store, assets } = await open(project, 'sue');
    const added = await assets.add(new File(['a'], 'a.txt'));
    await added.uploaded;
    let seen = assets.status(added.ref());
    assets.subscribe(added.ref(), (status) => (seen = status));
    expect(seen).toMatchObject({ state: 'local', progress: 1, url: expect.stringMatching(/^blob:/) });
    store.upsert('layer/a', { model: added.ref() });
    await expect.poll(() => seen.state, SOON).toBe('ready');
    expect(String(await download(seen.url))).toBe('a');
  });

  it('an owner lists and removes assets', async () => {
    const { assets } = await open(await newProject());
    const added = await assets.add(new Blob(['a']), { name: 'a.txt' });
    await added.uploaded;
    const { assets: listed, next } = await assets.list();
    expect([String(await download(listed[0]!.url + listed[0]!.path)), next]).toEqual(['a', undefined]);
    await assets.remove(added.id);
    expect(assets.status(added.ref())).toMatchObject({ state: 'missing', url: undefined });
  });

  it('an owner prunes the assets that only earlier versions refer to', async () => {
    const { store, assets } = await open(await newProject());
    const [old, current] = [await assets.add(new File(['1'], 'a.glb')), await assets.add(new File(['2'], 'a.glb'))];
    await Promise.all([old.uploaded, current.uploaded]);
    for (const added of [old, current]) await store.upsert('layer/a', { model: added.ref() }).confirmed;
    await store.upsert('layer/b', {}).confirmed;
    const options = { before: store.status.version, keepDays: 0 };
    expect((await assets.prune({ before: options.before })).removed).toEqual([]);
    expect((await assets.prune({ keepDays: 0 })).removed).toEqual([]);
    const planned = await assets.prune({ ...options, dryRun: true });
    expect(planned).toEqual({ removed: [{ id: old.id, size: planned.bytes }], bytes: expect.any(Number) });
    expect(await assets.prune(options)).toEqual(planned);
    await expect.poll(() => assets.status(old.ref()).state, SOON).toBe('missing');
    expect(String(await download(assets.url(current.ref())))).toBe('2');
  });
});
