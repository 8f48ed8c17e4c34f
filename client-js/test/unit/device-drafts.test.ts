import { expect, it } from 'vitest';
import type { Draft, Tree } from '../../src/api.js';
import { decodeRecords, encodeRecords } from '../../src/device/records.js';
import { shareDraft, showDrafts } from '../../src/drafts/share.js';
import { createUndoManager } from '../../src/undo/undo.js';
import { Setting, type Window } from '../fake/windows.js';

const A1 = 'annotation/a1';
const X = 'annotation/a1/x';

class DraftSetting extends Setting {
  async two(): Promise<[Window, Window]> {
    return [await this.open(), await this.open()];
  }

  /** Lets enough time pass to store drafts. */
  async pause(): Promise<void> {
    await this.server.clock.advance(1000);
    await this.rest();
  }

  /** Closes a window after everything in it is stored. */
  async end(window: Window): Promise<void> {
    await this.pause();
    await window.kill();
  }

  /** Lets a frame pass in all windows. */
  async frame(ms = 20): Promise<void> {
    await this.rest();
    await this.server.clock.advance(ms);
    await this.rest();
  }
}

const only = ({ store }: Window): Draft => {
  expect(store.drafts).toHaveLength(1);
  return store.drafts[0]!;
};
const shown = (windows: Window[]): (Tree | undefined)[] => windows.map(({ store }) => store.get(X));

it('appears in all windows in the next frame and is not sent to the server (S400)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  const seen: unknown[] = [];
  two.store.subscribe(X, (x) => seen.push(x));
  const draft = one.store.draft(A1, { name: 'properties' });
  for (let x = 1; x <= 5; x++) draft.set(X, x);
  await here.frame();
  for (let x = 6; x <= 9; x++) draft.set(X, x);
  await here.frame();
  expect([seen, here.server.version, two.store.status.pending]).toEqual([[5, 9], 2, 0]);
  expect(only(two)).toMatchObject({ name: 'properties', scope: [A1], changes: [X], conflicts: [], state: 'open' });
});

it('is sent with every second update of a slider at 120 Hz, and with the last one (S400)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  const seen: unknown[] = [];
  two.store.subscribe(X, (x) => seen.push(x));
  const draft = one.store.draft();
  for (let x = 1; x <= 6; x++) {
    draft.set(X, x);
    await here.frame(1000 / 120);
  }
  await here.frame();
  expect(seen).toEqual([1, 3, 5, 6]);
});

it('can be edited in any window and is saved as one undo step (S401)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  const [undoOne] = [createUndoManager(one.store), createUndoManager(two.store)];
  const draft = one.store.draft();
  draft.set(X, 5);
  await here.frame();
  only(two).set('annotation/a1/count', 1);
  await here.frame();
  expect(draft.changes).toEqual([X, 'annotation/a1/count']);
  const seen: unknown[] = [];
  one.store.subscribe(X, (x) => seen.push(x));
  only(two).save();
  await here.frame();
  expect([draft.state, one.store.drafts, two.store.drafts, seen]).toEqual(['saved', [], [], []]);
  expect([here.server.version, here.server.read('SELECT x, count FROM annotation')]).toEqual([3, [[5, 1]]]);
  undoOne.undo();
  await here.frame();
  expect([here.server.read('SELECT x, count FROM annotation'), undoOne.canUndo, shown([one, two])]).toEqual([[[null, null]], false, [0, 0]]);
});

it('is cancelled in all windows, together with nested drafts (S401)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  const draft = one.store.draft();
  draft.set(X, 5);
  const inner = draft.draft(A1);
  inner.set(X, 6);
  await here.frame();
  expect([shown([one, two]), two.store.drafts.length]).toEqual([[6, 6], 2]);
  two.store.drafts[0]!.cancel();
  await here.frame();
  expect([shown([one, two]), draft.state, inner.state, one.store.drafts]).toEqual([[0, 0], 'cancelled', 'cancelled', []]);
});

it('shows no intermediate value while a nested draft is saved (S401)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  const draft = one.store.draft();
  const inner = draft.draft(A1);
  inner.set(X, 6);
  await here.frame();
  const seen: unknown[] = [];
  two.store.subscribe(X, (x) => seen.push(x));
  inner.save();
  await here.frame();
  expect([seen, only(two).changes]).toEqual([[], [X]]);
});

it('is closed even if another window edits it at the same time (S401)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  const draft = one.store.draft();
  draft.set(X, 5);
  await here.frame();
  only(two).cancel();
  for (const x of [6, 7, 8]) draft.set(X, x);
  await here.frame();
  expect([one.store.drafts, two.store.drafts, shown([one, two])]).toEqual([[], [], [0, 0]]);
});

it('converges if several windows edit it in one frame (S400)', async () => {
  const here = new DraftSetting();
  const windows = [...(await here.two()), await here.open()];
  windows[0]!.store.draft().set(X, 1);
  await here.frame();
  windows.forEach((window, at) => only(window).set(X, 5 + at));
  await here.frame();
  await here.frame();
  expect(new Set(shown(windows)).size).toBe(1);
  expect(windows.map((window) => only(window).changes)).toEqual(Array(3).fill([X]));
});

it('is not also shown as a draft of another user if it is shared (S400)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  const others = showDrafts(two.store);
  const draft = one.store.draft();
  draft.set(X, 5);
  shareDraft(one.store, draft);
  await here.frame();
  await here.frame();
  expect([others.paths.size, shown([one, two])]).toEqual([0, [5, 5]]);
});

it('shows an invalid input in all windows, so that none saves without it (S401)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  const draft = one.store.draft();
  draft.set(X, 'a lot');
  await here.frame();
  expect(only(two).errors).toMatchObject([{ path: X }]);
  expect(() => only(two).save()).toThrow();
  only(two).set(X, 7);
  await here.frame();
  expect([draft.errors, shown([one, two])]).toEqual([[], [7, 7]]);
});

it('is reopened in all windows after the server has rejected it (S401)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  one.store.draft().set(X, 5);
  await here.frame();
  const [mine, theirs] = [only(one), only(two)];
  here.server.rejectionOf = () => 'invalid';
  mine.save();
  await here.frame();
  expect([mine.state, theirs.state, theirs.rejection?.code, shown([one, two])]).toEqual(['rejected', 'rejected', 'invalid', [0, 0]]);
  theirs.reopen();
  await here.frame();
  expect([only(one), only(two), shown([one, two]), one.store.rejected.list]).toEqual([mine, theirs, [5, 5], []]);
});

it('appears in windows that open later and stays when a window closes (S402)', async () => {
  const here = new DraftSetting();
  const one = await here.open();
  one.store.draft(A1, { name: 'properties' }).set(X, 5);
  const two = await here.open();
  await one.kill();
  const three = await here.open();
  expect([shown([two, three]), only(three).name]).toEqual([[5, 5], 'properties']);
  only(three).save();
  await here.frame();
  expect([here.server.read('SELECT x FROM annotation'), here.server.version, two.store.drafts]).toEqual([[[5]], 3, []]);
});

it('is there again with its name, its scope and the drafts in it after all windows are closed (S98)', async () => {
  const here = new DraftSetting();
  const one = await here.open();
  const draft = one.store.draft(A1, { name: 'panel' });
  draft.transact((t) => {
    t.set(A1, { x: 5, label: 7, icon: new Uint8Array([1, 2]) });
    t.set('annotation/a1/points', [{ id: 'p2', x: 3, marks: [{ size: 1 }] }]);
  });
  draft.draft('annotation/a1/text', { name: 'font' }).set('annotation/a1/text/font/size', 20);
  draft.set('annotation/a1/count', 'many');
  const before = one.store.get(A1);
  await here.end(one);
  await here.goOffline();
  const { store } = await here.open();
  expect(store.get(A1)).toEqual(before);
  expect(store.drafts.map(({ name, scope, conflicts, lost }) => [name, scope, conflicts, lost])).toEqual([['panel', [A1], [], []], ['font', ['annotation/a1/text'], [], []]]);
  const [outer, inner] = store.drafts;
  expect(outer!.errors).toMatchObject([{ path: 'annotation/a1/count' }]);
  outer!.set('annotation/a1/count', 2);
  inner!.save();
  outer!.save();
  await here.goOnline();
  expect(here.server.read('SELECT x, label, icon, count, "text.font.size" FROM annotation')).toEqual([[5, 7, new Uint8Array([1, 2]), 2, 20]]);
});

it('ends with the last window if it has no name, like an unfinished drag (S98)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  const session = one.store.draft([], { name: 'session' });
  session.set('annotation/a1/count', 1);
  session.draft().set(X, 6);
  one.store.draft().set(X, 7);
  await here.end(one);
  expect(shown([two])).toEqual([7]);
  await here.end(two);
  const again = await here.open();
  expect([only(again).changes, shown([again])]).toEqual([['annotation/a1/count'], [0]]);
});

it('marks what others did meanwhile, and keeps what does not fit (S98)', async () => {
  const here = new DraftSetting();
  here.server.commit([['i', 'annotation', ['a2'], { name: 'Two', order: 'a1' }]]);
  const one = await here.open();
  one.store.draft([], { name: 'panel' }).transact((t) => {
    t.set(A1, { x: 5, count: 1 });
    t.set('annotation/a2/x', 6);
    t.insert('annotation', { id: 'a3', name: 'Mine' });
  });
  await here.end(one);
  here.server.commit([['u', 'annotation', ['a1'], { x: 8 }], ['d', 'annotation', ['a2']], ['i', 'annotation', ['a3'], { name: 'Theirs' }]]);
  const again = await here.open();
  expect(only(again)).toMatchObject({
    conflicts: [{ path: X, theirs: 8, mine: 5 }], changes: [X, 'annotation/a1/count'],
    lost: [{ path: 'annotation/a2/x', value: 6, code: 'not_found' }, { path: 'annotation/a3', code: 'exists' }],
  });
  expect(again.store.get('annotation/a3/name')).toBe('Theirs');
});

it('is either open or saved wherever the browser crashes, never both (S403)', async () => {
  const here = new DraftSetting();
  const one = await here.open();
  await here.goOffline();
  const draft = one.store.draft([], { name: 'panel' });
  draft.set(X, 5);
  await here.pause();
  draft.save();
  await here.end(one);
  const [files] = [...here.device.folders.values()].filter(({ size }) => size > 0);
  const stored = new Map(files);
  const log = [...stored.keys()].findLast((name) => name.startsWith('log'))!;
  const records = decodeRecords(stored.get(log)!);
  const found: string[] = [];
  for (let end = records.findIndex((text) => text.startsWith('{"type":"draft"') && text.includes('"x":5')) + 1; end <= records.length; end++) {
    files!.clear();
    for (const [name, bytes] of stored) files!.set(name, name === log ? encodeRecords(records.slice(0, end)) : bytes);
    const again = await here.open();
    found.push(`${again.store.drafts.length} open, ${again.store.status.pending} saved, ${String(again.store.get(X))}`);
    await again.kill();
  }
  expect([found[0], new Set(found.slice(1))]).toEqual(['1 open, 0 saved, 5', new Set(['0 open, 1 saved, 5'])]);
});

it('does not return after it was closed, although a frozen window has stored it (S403)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  one.store.draft([], { name: 'panel' }).set(X, 5);
  await here.pause();
  one.freeze();
  only(two).cancel();
  await here.end(two);
  const three = await here.open();
  expect(three.store.drafts).toEqual([]);
  await here.end(three);
  expect((await here.open()).store.drafts).toEqual([]);
});

it('can be reopened after a rejection, and is then kept again (S401, S98)', async () => {
  const here = new DraftSetting();
  const one = await here.open();
  const draft = one.store.draft([], { name: 'panel' });
  draft.set(X, 5);
  here.server.rejectionOf = () => 'invalid';
  draft.save();
  await here.frame();
  draft.reopen();
  await here.end(one);
  const again = await here.open();
  expect([only(again).changes, again.store.rejected.list]).toEqual([[X], []]);
});

it('costs no download, however often a long text in it changes (S376)', async () => {
  const here = new DraftSetting();
  const one = await here.open();
  const draft = one.store.draft([], { name: 'panel' });
  for (let i = 0; i < 30; i++) {
    draft.set('annotation/a1/note', 'long'.repeat(25_000) + i);
    await here.pause();
  }
  expect([here.downloads, here.device.used < 1_500_000]).toEqual([1, true]);
});

it('is kept but not shown while its user may not write (S98)', async () => {
  const here = new DraftSetting();
  const one = await here.open();
  one.store.draft([], { name: 'panel' }).set(X, 5);
  await here.end(one);
  here.server.welcomeMore = { role: 'reader' };
  for (const drafts of [1, 0]) {
    const window = await here.open();
    expect(window.store.drafts).toHaveLength(drafts);
    await here.end(window);
  }
  here.server.welcomeMore = {};
  await here.end(await here.open());
  expect((await here.open()).store.drafts).toHaveLength(1);
});

it('is one draft if two windows open it under the same name at the same time (S403)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  const [mine, theirs] = [one, two].map(({ store }) => store.draft(A1, { name: 'properties' }));
  theirs!.set(X, 5);
  await here.frame();
  await here.frame();
  expect([only(one), only(two), shown([one, two])]).toEqual([mine, theirs, [5, 5]]);
  mine!.cancel();
  await here.frame();
  expect([theirs!.state, shown([one, two])]).toEqual(['cancelled', [0, 0]]);
});

it('is one draft later, too, if two windows opened it under the same name at the same time (S403)', async () => {
  const here = new DraftSetting();
  const windows = await here.two();
  for (const { store } of windows) store.draft(A1, { name: 'panel' }).set(X, 5);
  await here.pause();
  for (const window of windows) await here.end(window);
  const again = await here.open();
  only(again).cancel();
  await here.end(again);
  expect((await here.open()).store.drafts).toEqual([]);
});

it('has no conflicts with the same user in another window (S400)', async () => {
  const here = new DraftSetting();
  const [one, two] = await here.two();
  one.store.draft().set(X, 5);
  await here.frame();
  await one.store.set(X, 3).confirmed;
  await here.frame();
  expect([one, two].map((window) => only(window).conflicts)).toEqual([[], []]);
  here.server.commit([['u', 'annotation', ['a1'], { x: 8 }]], { by: 'anna' });
  await here.frame();
  expect([one, two].map((window) => only(window).conflicts)).toEqual(Array(2).fill([{ path: X, theirs: 8, mine: 5, by: 'anna' }]));
  only(two).resolve(X, 'mine');
  await here.frame();
  expect(only(one).conflicts).toEqual([]);
});
