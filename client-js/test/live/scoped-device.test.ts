/** A store with a role or a selection on the device, and in several windows. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Store } from '../../src/api.js';
import { createUndoManager } from '../../src/undo/undo.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { until } from '../helpers.js';
import { OF_PIPES, SECRET, Site } from './device-site.js';

const SOON = { timeout: 30_000 };
const S1 = { element: { storey: 'S1' } };
const S2 = { element: { storey: 'S2' } };

const server = new ServerProcess().withLogin();
let site: Site;
beforeAll(() => server.start());
afterAll(() => server.stop());
beforeEach(async () => {
  site = await new Site(server).create();
});
afterEach(() => site.close());

const idsIn = (store: Store): string[] => (store.get('element') as { id: string }[]).map(({ id }) => id).sort();

/** Waits until a file of this kind has the text. */
const stored = (text: string, kind = 'log'): Promise<void> =>
  expect.poll(() => site.filesWith(text).join(), SOON).toContain(kind);

describe('a scope on the device', () => {
  it('opens offline with the commits of a feed that has gaps, and continues it (B1, B2)', async () => {
    const first = await site.open({ only: S1 });
    await site.commit(['u', 'element', ['wall'], { secret_cost: 'secret 2' }]);
    await site.synced(first.store);
    await site.commit(['u', 'element', ['roof'], { storey: 'S1' }], ['u', 'element', ['door'], { storey: 'S2' }]);
    await site.commit(['u', 'secret_invoice', ['secret-1'], { text: 'secret 3' }]);
    await site.synced(first.store);
    await stored(`"to":${site.version}`);
    first.crash();
    site.setOnline(false);
    const files = site.device.names.filter((name) => name.startsWith('snapshot'));
    const { store } = await site.open({ only: S1 });
    expect([idsIn(store), store.status.version]).toEqual([['pipe', 'roof', 'wall'], site.version]);
    expect(() => store.set('element/wall/storey', 'S2')).toThrow(/outside the selection/);
    const { confirmed } = store.set('element/wall/note', 'offline');
    site.setOnline(true);
    expect((await confirmed).kind).toBe('committed');
    expect([site.device.names.filter((name) => name.startsWith('snapshot')), site.filesWith(SECRET)]).toEqual([
      files,
      [],
    ]);
  });

  it('sends an edit of an earlier page under the selection in which it was made (B2, B17)', async () => {
    const first = await site.open({ only: S1 });
    site.setOnline(false);
    first.store.set('element/wall/note', 'offline');
    await stored('offline');
    first.crash();
    site.setOnline(true);
    const { store } = await site.open({ only: S2 });
    await site.synced(store);
    expect([idsIn(store), store.rejected.list]).toEqual([['roof', 'tap'], []]);
    expect(await site.elementsFor('con')).toContainEqual(expect.objectContaining({ id: 'wall', note: 'offline' }));
  });
});

describe('the selection', () => {
  it('is the same in all windows, and in later ones without `only` (B17)', async () => {
    const { store: one } = await site.open({ only: S1 });
    const { store: two } = await site.open();
    expect(two.status.only).toEqual(S1);
    await two.select(S2);
    await expect.poll(() => idsIn(one), SOON).toEqual(['roof', 'tap']);
    await expect(two.select({ element: { secret_cost: 'x' } })).rejects.toMatchObject({ code: 'bad_request' });
    const { store: three } = await site.open({ only: {} });
    await expect.poll(() => [one, two, three].map((store) => idsIn(store).length), SOON).toEqual([5, 5, 5]);
  });

  it('of a page that opens offline is loaded when the network is back (B17)', async () => {
    const first = await site.open({ only: S1 });
    await stored('"type":"snapshot"');
    first.crash();
    site.setOnline(false);
    const { store } = await site.open({ only: S2 });
    expect([store.status.only, idsIn(store)]).toEqual([S1, ['door', 'pipe', 'wall']]);
    site.setOnline(true);
    await expect.poll(() => [store.status.only, idsIn(store)], SOON).toEqual([S2, ['roof', 'tap']]);
  });

  it('does not drop the undo steps (B3)', async () => {
    const { store } = await site.open({ only: S1 });
    const undo = createUndoManager(store);
    await store.set('element/wall/note', 'first draft of a note').confirmed;
    await store.select({});
    undo.close();
    await stored('first draft of a note', 'steps');
    expect(createUndoManager((await site.open()).store).undo().paths).toEqual(['element/wall/note']);
  });
});

describe('other rights', () => {
  it.each(['online', 'offline'])(
    'remove what is no longer readable and keep unsent content, if they change while %s (B18)',
    async (network) => {
      let { store } = await site.open();
      let undo = createUndoManager(store);
      await store.transact((t) => t.delete('element/tap')).confirmed;
      store.draft([], { name: 'panel' }).set('element/pipe/note', 'my draft');
      await Promise.all([stored('plumbing tap', 'steps'), stored('my draft')]);
      if (network === 'offline') {
        site.setOnline(false);
        store.set('element/pipe/name', 'my edit');
        store.close();
      }
      await site.grant('walls');
      if (network === 'offline') {
        ({ store } = await site.open());
        undo = createUndoManager(store);
        expect(undo.canUndo).toBe(true);
        site.setOnline(true);
      }
      await expect.poll(() => idsIn(store), SOON).toEqual(['door', 'roof', 'wall']);
      await site.synced(store);
      expect(undo.canUndo).toBe(false);
      store.drafts[0]!.set('element/wall/note', 'later');
      await stored('later');
      await expect.poll(() => site.filesWith(OF_PIPES), SOON).toEqual([]);

      site.setOnline(false);
      const { store: later } = await site.open();
      expect(idsIn(later)).toEqual(['door', 'roof', 'wall']);
      expect(later.drafts[0]!.lost).toMatchObject([{ path: 'element/pipe/note', value: 'my draft' }]);
      expect(later.rejected.list.flatMap(({ changes }) => changes.map(({ values }) => values))).toEqual(
        network === 'offline' ? [{ name: 'my edit' }] : [],
      );
    },
  );

  it('leave only what was entered in a draft, if the user loses all access (B18)', async () => {
    const { store } = await site.open();
    store.draft([], { name: 'panel' }).set('element/pipe/note', 'my draft');
    await stored('my draft');
    await site.revoke();
    await expect.poll(() => site.filesWith(OF_PIPES), SOON).toEqual([]);
    await stored('my draft');
  });

  it('remove the log of a window that ends before it learns of them (B18)', async () => {
    const { store } = await site.open();
    const frozen = await site.open();
    await site.commit(['u', 'element', ['pipe'], { note: 'plumbing again' }]);
    await expect.poll(() => site.filesWith('plumbing again').length, SOON).toBe(2);
    frozen.freeze();
    await site.grant('walls');
    await until(store, () => idsIn(store).length === 3);
    await expect.poll(() => site.filesWith(OF_PIPES).length, SOON).toBe(1);
    frozen.crash();
    await expect.poll(() => site.filesWith(OF_PIPES), SOON).toEqual([]);
  });
});
