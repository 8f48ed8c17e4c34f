/** Assets without a real server: paths, polling, the renewal of URLs, and viewers. */
import { gzipSync } from 'node:zlib';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createAssets, parseAssetRef, type AssetInput } from '../../src/assets/index.js';
import { errorMessage } from '../../src/zh.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { Publisher } from '../fake/publisher.js';
import { FakeServer } from '../fake/server.js';
import { connectStore } from '../fake/store.js';

const HOUR = 3_600_000;
const BLOB = new Blob(['a']);
const idOf = (number: number): string => String(number).padStart(64, '0');
const refOf = (number: number): string => `asset:${idOf(number)}/a b.png`;
const ready = (id: string, signature: string, expires?: number): object => ({
  id,
  state: 'ready',
  url: `/mount/v1/assets/p/${signature}/${id}/`,
  expires,
});

async function setUp() {
  const server = new FakeServer(ENGINES[0]!, SCENE);
  const store = await connectStore(server);
  onTestFinished(() => store.close());
  return { server, store, assets: createAssets(store) };
}

describe('adding', () => {
  const chosen = (path: string): File => Object.assign(new File(['a'], 'name'), { webkitRelativePath: path });
  const fileHandle = (name: string) => ({ kind: 'file', name, getFile: async () => new File(['a'], name) });
  const folderHandle = (name: string, ...children: object[]) => ({ kind: 'directory', name, values: () => children });

  it.each<[string, unknown, string[]]>([
    ['a file', new File(['a'], 'a.glb'), ['a.glb']],
    ['several files', [new File(['a'], 'b'), new File(['a'], 'a')], ['a', 'b']],
    ['a chosen folder', [chosen('house/t/a.png'), chosen('house/a.gltf')], ['a.gltf', 't/a.png']],
    ['a folder handle', folderHandle('house', fileHandle('a'), folderHandle('t', fileHandle('b'))), ['a', 't/b']],
    ['paths that are also names of properties', { size: BLOB, kind: BLOB, length: BLOB }, ['kind', 'length', 'size']],
  ])('takes %s', async (_, input, paths) => {
    const { assets } = await setUp();
    expect((await assets.add(input as AssetInput)).paths).toEqual(paths);
  });

  it('leaves out clutter and unpacks gzipped tiles (J35)', async () => {
    const { assets } = await setUp();
    const packed = new Blob([gzipSync('a')]);
    const clutter = { '.DS_Store': BLOB, 't/._0.pnts': BLOB, '__MACOSX/a': BLOB, 'Icon\r': BLOB, 't/Thumbs.db': BLOB };
    const added = await assets.add({ 't/0.PNTS': packed, 'a.json.gz': packed, ...clutter });
    expect(added.id).toBe((await assets.add({ 't/0.PNTS': BLOB, 'a.json.gz': packed })).id);
    expect(added.size).toBe(1 + packed.size);
    await expect(assets.add({ '0.pnts': packed.slice(0, 12) })).rejects.toThrow('0.pnts');
  });

  it('warns about names that some systems cannot store', async () => {
    const { assets } = await setUp();
    const warn = vi.spyOn(console, 'warn').mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    for (const path of ['t/b', 'T/b', '10:48.png', '墙'.repeat(90)]) await assets.add({ 't/a': BLOB, [path]: BLOB });
    expect(warn.mock.calls.flat()).toEqual(
      ['collides', 'not valid', 'long'].map((why) => expect.stringContaining(why)),
    );
  });

  it.each<AssetInput>([
    {},
    { '../a': BLOB },
    { '/a': BLOB },
    { 'a\\b': BLOB },
    { 'a\n': BLOB },
    { '\ud83d': BLOB },
    { ['é'.repeat(513)]: BLOB },
    { a: BLOB, 'a-b': BLOB, 'a/b': BLOB },
  ])('refuses invalid paths in both languages (%#)', async (input) => {
    const { assets } = await setUp();
    const error = await assets.add(input).catch((failure) => failure);
    expect([error.code, errorMessage(error)]).toEqual(['invalid', expect.stringMatching(/^(路径|至少)/)]);
  });

  it('gives the same id in pages without HTTPS', async () => {
    const { assets } = await setUp();
    const { id } = await assets.add({ a: BLOB });
    vi.stubGlobal('crypto', {});
    onTestFinished(() => void vi.unstubAllGlobals());
    expect((await assets.add({ a: BLOB })).id).toBe(id);
  });

  it.each([
    ['unreadable_file', 'the file t/a.png was changed or removed, or cannot be read; add it again', '文件 t/a.png 已'],
    ['too_large', 'the asset has 2,000 bytes, the limit is 1,000', '共 2,000 字节，上限为 1,000 字节'],
  ])('explains %s in Chinese with its details', (code, message, expected) => {
    expect(errorMessage({ code, message })).toContain(expected);
  });
});

describe('watching', () => {
  it('a reference cannot lead out of its asset', () => {
    expect(parseAssetRef(refOf(1))).toEqual({ id: idOf(1), path: 'a b.png' });
    for (const ref of [`asset:${idOf(1)}/../../x`, `asset:${idOf(1)}/`, 'asset:1/a', null])
      expect(parseAssetRef(ref)).toBeUndefined();
  });

  it('missing assets are polled together, less and less often, while they are watched (S33)', async () => {
    const { server, assets } = await setUp();
    const start = server.clock.time;
    const requests: [seconds: number, ids: number][] = [];
    server.findAssets = (ids) => {
      requests.push([(server.clock.time - start) / 1000, ids.length]);
      return [];
    };
    const subscriptions = Array.from({ length: 101 }, (_, at) => assets.subscribe(refOf(at), () => undefined));
    expect(assets.status(refOf(0)).loading).toBe(true);
    await server.clock.advance(100_000);
    for (const unsubscribe of subscriptions) unsubscribe();
    await server.clock.advance(100_000);
    expect(requests).toEqual([0, 2, 6, 14, 30, 60, 90].flatMap((seconds) => [100, 1].map((ids) => [seconds, ids])));
  });

  it('a URL is kept until shortly before it expires (S34)', async () => {
    const { server, store, assets } = await setUp();
    const urls: unknown[] = [];
    const start = server.clock.time;
    server.findAssets = ([id]) => [ready(id!, 'old', start + 24 * HOUR)];
    assets.subscribe(refOf(1), ({ url }) => urls.push(url));
    await server.clock.advance(0);
    const findAssets = vi.fn(([id]: string[]) => [ready(id!, 'new', start + 48 * HOUR)]);
    server.findAssets = findAssets;
    await server.disconnectAll();
    await server.clock.advance(60_000);
    expect([store.status.connection, findAssets.mock.calls.length > 0, urls.length]).toEqual(['online', true, 1]);
    server.clock.offset = 23 * HOUR;
    await server.clock.advance(60_000);
    expect(urls).toEqual(
      ['old', 'new'].map((signature) => `http://fake/v1/assets/p/${signature}/${idOf(1)}/a%20b.png`),
    );
  });

  it('a viewer asks its server, or uses the published folder (V10)', async () => {
    const server = new FakeServer(ENGINES[0]!, SCENE);
    server.findAssets = ([id]) => [ready(id!, '-')];
    const publisher = new Publisher(server);
    const viewers = [await publisher.open(), await publisher.open({ base: 'http://fake/files' })];
    onTestFinished(() => viewers.forEach((viewer) => viewer.close()));
    const urls = () => viewers.map((viewer) => createAssets(viewer).url(refOf(1)));
    expect(urls()).toEqual([undefined, `http://fake/files/assets/${idOf(1)}/a%20b.png`]);
    await server.clock.advance(0);
    expect(urls()[0]).toBe(`http://fake/v1/assets/p/-/${idOf(1)}/a%20b.png`);
    await expect(createAssets(viewers[0]!).add({ a: BLOB })).rejects.toMatchObject({ code: 'forbidden' });
  });
});
