/** Stores with a role of the contract or a selection, on the real server. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import WebSocket from 'ws';
import type { RowSelection, Store } from '../../src/api.js';
import { bindField, createHistory, createSearch, createUndoManager, showPastVersion } from '../../src/index.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { Http } from '../../src/sync/http.js';
import { createPlatform } from '../../src/sync/platform.js';
import type { Socket } from '../../src/sync/transport.js';
import { openText } from '../../src/text/index.js';
import { openViewer } from '../../src/viewer.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { until } from '../helpers.js';
import { ROLE_VECTORS } from '../role-vectors.js';

const server = new ServerProcess().withLogin();
beforeAll(() => server.start());
afterAll(() => server.stop());

const CONTRACTOR = { role: 'contractor', layers: ['walls'], roots: ['plans'] };
const storeys = (...storey: string[]): RowSelection => ({ element: { storey } });
const ids = (store: Store, table = 'element'): unknown[] =>
  (store.get(table) as { id: string }[]).map(({ id }) => id).sort();
const caughtUp = (store: Store, version = 0): Promise<void> =>
  until(store, (status) => status.connection === 'online' && status.pending === 0 && status.version >= version);

/** A store whose network can be switched off. */
class Page {
  store!: Store;
  downloads = 0;
  private isOnline = true;
  private socket: WebSocket | undefined;
  private wake = (): void => undefined;

  async open(project: string, token: string, only?: RowSelection): Promise<this> {
    const reachable = (url: string): string => (this.isOnline ? url : url.replace(/:\d+/, ':1'));
    this.store = await openStoreOn(
      { url: server.url, project, token, only },
      {
        socket: (url) => {
          this.socket = new WebSocket(reachable(url));
          return this.socket as unknown as Socket;
        },
        fetch: (url, init) => {
          if (new URL(url).pathname.endsWith('/db')) this.downloads++;
          return fetch(reachable(url), init);
        },
        awake: (wake) => {
          this.wake = wake;
          return () => undefined;
        },
      },
    );
    onTestFinished(() => this.store.close());
    await caughtUp(this.store);
    return this;
  }

  async disconnect(): Promise<void> {
    this.isOnline = false;
    this.socket?.terminate();
    await until(this.store, ({ connection }) => connection === 'offline');
  }

  connect(): void {
    this.isOnline = true;
    this.wake();
  }
}

let sites = 0;

/** A new project with the rows of the vectors, and a page of `con` with this grant. */
async function openSite(grant: unknown, only?: RowSelection) {
  const admin = new Http({ url: server.url, token: server.token('ada', { admin: true }) }, createPlatform({}));
  const name = `site${++sites}`;
  await admin.json('PUT', `/contracts/${name}`, ROLE_VECTORS.contract);
  const { id: project } = await admin.json<{ id: string }>('POST', '/workspaces/default/projects', { contract: name });
  const mutate = async (...changes: unknown[]): Promise<number> =>
    (await admin.json<{ version: number }>('POST', `/projects/${project}/mutations`, { changes })).version;
  await mutate(...ROLE_VECTORS.rows);
  const token = server.token('con', { projects: { [project]: grant } });
  const page = await new Page().open(project, token, only);
  const { store } = page;
  return {
    page,
    store,
    target: { url: server.url, project, token },
    mutate,
    /** Commits as another user, and waits until the store has that version. */
    commit: async (...changes: unknown[]): Promise<void> => caughtUp(store, await mutate(...changes)),
    /** Replaces the definition of the property `storey`. */
    async changeStorey(replacement: object): Promise<void> {
      const contract = structuredClone(ROLE_VECTORS.contract) as {
        properties: { element: { items: { properties: Record<string, unknown> } } };
      };
      const { storey: _storey, ...others } = contract.properties.element.items.properties;
      contract.properties.element.items.properties = { ...others, ...replacement };
      await admin.json('PUT', `/contracts/${name}?lose_data=true`, contract);
    },
  };
}

describe('a store with a role', () => {
  it('shows rows as they enter and leave, without a reload (S26)', async () => {
    const { page, store, commit } = await openSite(CONTRACTOR);
    expect(store.status).toMatchObject({ role: 'contractor', hides: true, scope: expect.any(String) });
    const seen: unknown[] = [];
    store.subscribe('element/wall/checks', (checks, { origin, by }) => seen.push([(checks as [])?.length, origin, by]));
    const field = bindField(store, 'element/wall/status');
    onTestFinished(field.follow(() => undefined));

    await commit(['u', 'element', ['wall'], { layer: 'pipes' }]);
    expect([ids(store, 'comment'), field.get().readOnly]).toEqual([['mine', 'stray', 'upstairs'], true]);
    await commit(['u', 'element', ['wall'], { secret_cost: 'secret 5' }]);
    await commit(['u', 'element', ['wall'], { layer: 'walls' }]);

    expect(seen).toEqual([
      [undefined, 'remote', 'ada'],
      [1, 'remote', 'ada'],
    ]);
    expect([store.get('comment/open/text'), field.get().readOnly, page.downloads]).toEqual(['looks good', false, 1]);
  });

  it('keeps rows whose references point outside, and edits their other properties (S26)', async () => {
    const { page, store, commit } = await openSite(CONTRACTOR);
    await commit(['u', 'element', ['door'], { layer: 'pipes' }]);
    await commit(['i', 'comment', ['late'], { element: 'pipe', author: 'con' }]);
    await commit(['u', 'comment', ['late'], { element: 'door' }]);
    expect(await store.set('comment/mine/text', 'still hung').confirmed).toMatchObject({ kind: 'committed' });
    expect(() => store.transact((t) => t.delete('comment/mine'))).toThrow('this reference must stay');
    expect([store.get('comment/late/element'), store.get('element/door'), page.downloads]).toEqual([
      'door',
      undefined,
      1,
    ]);
  });

  it('undoes a cascade inside its scope, and gets one back that reaches outside (U2, E10)', async () => {
    const { store } = await openSite(CONTRACTOR);
    const undo = createUndoManager(store);
    await store.transact((t) => t.delete('element/door')).confirmed;
    expect(store.get('comment/mine')).toBe(undefined);
    expect(await undo.undo().confirmed).toBe(true);
    expect([store.get('comment/mine/text'), store.get('element/door/checks/fit/text')]).toEqual(['hung', 'fits?']);

    await store.transact((t) => t.delete('element/window')).confirmed;
    expect(store.rejected.list).toMatchObject([
      { reason: { code: 'forbidden' }, changes: [{ path: 'element/window' }] },
    ]);
    expect(ids(store)).toContain('window');
  });

  it('lists offline typing as one readable text if the member gets other rows meanwhile (Z1)', async () => {
    const { project } = (await openSite(CONTRACTOR)).target;
    const admin = new Http({ url: server.url, token: server.token('ada', { admin: true }) }, createPlatform({}));
    const grant = (layer: string): Promise<unknown> =>
      admin.json('PUT', `/projects/${project}/members/eva`, {
        role: 'contractor',
        parameters: { layers: [layer], roots: [] },
      });
    await grant('walls');
    const page = await new Page().open(project, server.token('eva'));
    const notes = openText(page.store, 'element/wall/notes');
    await page.disconnect();
    for (const value of ['a', 'a crack']) notes.set(value);
    await grant('pipes');
    page.connect();
    await caughtUp(page.store);
    expect(page.store.rejected.list).toMatchObject([{ changes: [{ values: { notes: 'a crack' } }] }]);
  });

  it('keeps the edits, drafts and typing of a row that leaves (E5, E10, Z1)', async () => {
    const { page, store, mutate, commit } = await openSite(CONTRACTOR);
    const draft = store.draft();
    draft.set('element/wall/code', 'W1');
    draft.transact((t) => t.delete('element/wall/checks/level'));
    const notes = openText(store, 'element/wall/notes');
    await page.disconnect();
    store.set('element/wall/status', 'built');
    notes.set('damp');
    const version = await mutate(['u', 'element', ['wall'], { layer: 'pipes' }]);
    page.connect();
    await caughtUp(store, version);

    const rejected = store.rejected.list.flatMap(({ changes }) => changes.map(({ values }) => values));
    expect(rejected).toEqual(expect.arrayContaining([{ status: 'built' }, { notes: 'damp' }]));
    expect([draft.changes, draft.lost.length, notes.readOnly]).toEqual([[], 2, true]);
    await commit(['u', 'element', ['wall'], { layer: 'walls' }]);
    expect([store.get('element/wall/code'), store.get('element/wall/checks'), draft.lost]).toEqual(['W1', [], []]);
    expect(notes.readOnly).toBe(false);
    expect(await draft.save()!.confirmed).toMatchObject({ kind: 'committed' });
  });

  it('is told why it has no history, search or viewer (P31)', async () => {
    const { target } = await openSite('guest');
    const denied = { code: 'forbidden', message: expect.stringContaining('the role guest hides') };
    await expect(createHistory(target).commits()).rejects.toMatchObject(denied);
    await expect(createSearch(target)('wall')).rejects.toMatchObject(denied);
    const worker = (): Worker => ({ postMessage() {}, terminate() {} }) as unknown as Worker;
    await expect(openViewer({ ...target, worker })).rejects.toMatchObject(denied);
  });
});

describe('`select`', () => {
  it('replaces the rows, and keeps drafts and the edits that were made before (S27)', async () => {
    const { page, store } = await openSite('editor', storeys('S1'));
    expect(() => store.set('element/wall/storey', 'S2')).toThrow('outside the selection');
    const draft = store.draft();
    draft.set('element/door/status', 'built');
    const origins: string[] = [];
    store.subscribe('element/roof', (_, { origin }) => origins.push(origin));
    await page.disconnect();
    const { confirmed } = store.set('element/wall/status', 'built');

    await expect(store.select(storeys('S2'))).rejects.toMatchObject({ code: 'unreachable' });
    expect([store.status.only, store.get('element/wall/status')]).toEqual([storeys('S1'), 'built']);
    page.connect();
    await store.select(storeys('S2'));

    expect([store.status.only, ids(store), origins]).toEqual([storeys('S2'), ['gutter', 'roof'], ['load']]);
    expect([(await confirmed).kind, draft.lost.length]).toEqual(['committed', 1]);
    await store.select();
    expect([store.get('element/wall/status'), draft.changes]).toEqual(['built', ['element/door/status']]);
    await caughtUp(store);
    expect([store.status.only, store.status.scope, store.status.rules]).toEqual([undefined, undefined, undefined]);
  });

  it('keeps the selection if the new one is invalid, and ends with the last of several (S27)', async () => {
    const { page, store, commit } = await openSite(CONTRACTOR, storeys('S1'));
    await expect(store.select({ element: { floor: 'S2' } })).rejects.toThrow('floor');
    await commit(['u', 'element', ['roof'], { storey: 'S1' }]);
    expect(ids(store)).toEqual(['door', 'roof', 'wall', 'window']);
    await Promise.all(['S3', 'S4', 'S2'].map((storey) => store.select(storeys(storey))));
    expect([ids(store), page.downloads]).toEqual([['gutter'], 4]);
  });

  it('undoes steps whose rows are no longer selected (U7)', async () => {
    const { store, commit } = await openSite('editor', storeys('S1'));
    const undo = createUndoManager(store);
    store.transact((t) => t.delete('element/door'));
    await store.set('element/wall/status', 'built').confirmed;
    await store.select(storeys('S2'));
    for (const { done, skipped, confirmed } of [undo.undo(), undo.undo()])
      expect([done, skipped, await confirmed]).toEqual([false, [], true]);
    await store.select(storeys('S1', 'S2'));
    expect([store.get('element/wall/status'), store.get('element/door/code')]).toEqual(['planned', 'D1']);

    await store.set('element/gutter/status', 'built').confirmed;
    await store.select(storeys('S2'));
    await commit(['d', 'element', ['gutter']]);
    expect(await undo.undo().sent!.confirmed).toMatchObject({
      unreverted: [{ path: 'element/gutter/status', reason: 'not_found' }],
    });
  });

  it('does not turn a pending move into an insert that undo would delete (U7)', async () => {
    const { page, store } = await openSite('editor', storeys('S1', 'S2'));
    const undo = createUndoManager(store);
    await page.disconnect();
    const { confirmed } = store.set('element/window/storey', 'S2');
    page.connect();
    await Promise.all([store.select(storeys('S2')), confirmed]);
    await store.select(storeys('S1', 'S2'));
    expect(await undo.undo().confirmed).toBe(true);
    expect(store.get('element/window/storey')).toBe('S1');
  });
});

describe('a selection', () => {
  const FLOOR = { floor: { type: 'string', default: 'S1', 'x-sql': { renamedFrom: 'storey' } } };

  it('follows a rename, together with an edit that was made offline (S28)', async () => {
    const { page, store, changeStorey } = await openSite(CONTRACTOR, storeys('S2'));
    await page.disconnect();
    const { confirmed } = store.set('element/roof/status', 'built');
    await changeStorey(FLOOR);
    page.connect();
    expect((await confirmed).kind).toBe('committed');
    expect([store.status.only, ids(store)]).toEqual([{ element: { floor: ['S2'] } }, ['gutter', 'roof']]);
  });

  it('is reported if its property is dropped, and can be replaced (S28)', async () => {
    const { store, changeStorey } = await openSite('editor', storeys('S2'));
    await changeStorey({});
    await until(store, ({ connection }) => connection === 'offline');
    expect(store.status.error).toMatchObject({ code: 'contract_changed', message: expect.stringContaining('storey') });
    await store.select({ element: { layer: 'pipes' } });
    await caughtUp(store);
    expect([ids(store), store.status.error]).toEqual([['pipe'], undefined]);
  });
});

it('shows a past version only of the whole project (S19)', async () => {
  const { store, target, commit } = await openSite('editor', { element: { layer: 'walls' } });
  const { version } = store.status;
  await commit(['u', 'element', ['wall'], { layer: 'pipes' }]);
  const show = () => showPastVersion(store, createHistory(target), version);
  await expect(show()).rejects.toMatchObject({ code: 'outside_selection' });

  await store.select();
  await show();

  await expect(store.select({ element: false })).rejects.toThrow('a past version is shown');
  expect(store.get('element/wall/layer')).toBe('walls');
});
