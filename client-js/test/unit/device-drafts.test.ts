import { expect, it } from 'vitest';
import type { Draft, Tree } from '../../src/api.js';
import { decodeRecords, encodeRecords } from '../../src/device/records.js';
import { shareDraft, showDrafts } from '../../src/drafts/share.js';
import { createUndoManager } from '../../src/undo/undo.js';
import { DeviceScenario, type Window } from '../fake/windows.js';

const A1 = 'annotation/a1';
const X = 'annotation/a1/x';

class DraftScenario extends DeviceScenario {
  async openTwo(): Promise<[Window, Window]> {
    return [await this.open(), await this.open()];
  }

  /** Lets enough time pass to store drafts. */
  async pause(): Promise<void> {
    await this.server.clock.advance(1000);
    await this.settle();
  }

  /** Closes a window after everything in it is stored. */
  async close(window: Window): Promise<void> {
    await this.pause();
    await window.kill();
  }

  /** Lets a frame pass in all windows. */
  async frame(ms = 20): Promise<void> {
    await this.settle();
    await this.server.clock.advance(ms);
    await this.settle();
  }
}

const onlyDraft = ({ store }: Window): Draft => {
  expect(store.drafts).toHaveLength(1);
  return store.drafts[0]!;
};
const valuesOfX = (windows: Window[]): (Tree | undefined)[] => windows.map(({ store }) => store.get(X));

it('appears in all windows in the next frame and is not sent to the server (B11)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  const seen: unknown[] = [];
  two.store.subscribe(X, (x) => seen.push(x));
  const draft = one.store.draft(A1, { name: 'properties' });
  for (let x = 1; x <= 5; x++) draft.set(X, x);
  await env.frame();
  for (let x = 6; x <= 9; x++) draft.set(X, x);
  await env.frame();
  expect([seen, env.server.version, two.store.status.pending]).toEqual([[5, 9], 2, 0]);
  expect(onlyDraft(two)).toMatchObject({ name: 'properties', scope: [A1], changes: [X], conflicts: [], state: 'open' });
});

it('is sent with every second update of a slider at 120 Hz, and with the last one (B11)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  const seen: unknown[] = [];
  two.store.subscribe(X, (x) => seen.push(x));
  const draft = one.store.draft();
  for (let x = 1; x <= 6; x++) {
    draft.set(X, x);
    await env.frame(1000 / 120);
  }
  await env.frame();
  expect(seen).toEqual([1, 3, 5, 6]);
});

it('can be edited in any window and is saved as one undo step (B11)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  const [undoOne] = [createUndoManager(one.store), createUndoManager(two.store)];
  const draft = one.store.draft();
  draft.set(X, 5);
  await env.frame();
  onlyDraft(two).set('annotation/a1/count', 1);
  await env.frame();
  expect(draft.changes).toEqual([X, 'annotation/a1/count']);
  const seen: unknown[] = [];
  one.store.subscribe(X, (x) => seen.push(x));
  onlyDraft(two).save();
  await env.frame();
  expect([draft.state, one.store.drafts, two.store.drafts, seen]).toEqual(['saved', [], [], []]);
  expect([env.server.version, env.server.read('SELECT x, count FROM annotation')]).toEqual([3, [[5, 1]]]);
  undoOne.undo();
  await env.frame();
  expect([env.server.read('SELECT x, count FROM annotation'), undoOne.canUndo, valuesOfX([one, two])]).toEqual([
    [[null, null]],
    false,
    [0, 0],
  ]);
});

it('is cancelled in all windows, together with nested drafts (B11)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  const draft = one.store.draft();
  draft.set(X, 5);
  const inner = draft.draft(A1);
  inner.set(X, 6);
  await env.frame();
  expect([valuesOfX([one, two]), two.store.drafts.length]).toEqual([[6, 6], 2]);
  two.store.drafts[0]!.cancel();
  await env.frame();
  expect([valuesOfX([one, two]), draft.state, inner.state, one.store.drafts]).toEqual([
    [0, 0],
    'cancelled',
    'cancelled',
    [],
  ]);
});

it('shows no intermediate value while a nested draft is saved (B11)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  const draft = one.store.draft();
  const inner = draft.draft(A1);
  inner.set(X, 6);
  await env.frame();
  const seen: unknown[] = [];
  two.store.subscribe(X, (x) => seen.push(x));
  inner.save();
  await env.frame();
  expect([seen, onlyDraft(two).changes]).toEqual([[], [X]]);
});

it('is closed even if another window edits it at the same time (B11)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  const draft = one.store.draft();
  draft.set(X, 5);
  await env.frame();
  onlyDraft(two).cancel();
  for (const x of [6, 7, 8]) draft.set(X, x);
  await env.frame();
  expect([one.store.drafts, two.store.drafts, valuesOfX([one, two])]).toEqual([[], [], [0, 0]]);
});

it('converges if several windows edit it in one frame (B11)', async () => {
  const env = new DraftScenario();
  const windows = [...(await env.openTwo()), await env.open()];
  windows[0]!.store.draft().set(X, 1);
  await env.frame();
  windows.forEach((window, at) => onlyDraft(window).set(X, 5 + at));
  await env.frame();
  await env.frame();
  expect(new Set(valuesOfX(windows)).size).toBe(1);
  expect(windows.map((window) => onlyDraft(window).changes)).toEqual(Array(3).fill([X]));
});

it('is not also shown as a draft of another user if it is shared (B11)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  const others = showDrafts(two.store);
  const draft = one.store.draft();
  draft.set(X, 5);
  shareDraft(one.store, draft);
  await env.frame();
  await env.frame();
  expect([others.paths.size, valuesOfX([one, two])]).toEqual([0, [5, 5]]);
});

it('shows an invalid input in all windows, so that none saves without it (B11)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  const draft = one.store.draft();
  draft.set(X, 'a lot');
  await env.frame();
  expect(onlyDraft(two).errors).toMatchObject([{ path: X }]);
  expect(() => onlyDraft(two).save()).toThrow();
  onlyDraft(two).set(X, 7);
  await env.frame();
  expect([draft.errors, valuesOfX([one, two])]).toEqual([[], [7, 7]]);
});

it('is reopened in all windows after the server has rejected it (B11)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  one.store.draft().set(X, 5);
  await env.frame();
  const [mine, theirs] = [onlyDraft(one), onlyDraft(two)];
  env.server.rejectionOf = () => 'invalid';
  mine.save();
  await env.frame();
  expect([mine.state, theirs.state, theirs.rejection?.code, valuesOfX([one, two])]).toEqual([
    'rejected',
    'rejected',
    'invalid',
    [0, 0],
  ]);
  theirs.reopen();
  await env.frame();
  expect([onlyDraft(one), onlyDraft(two), valuesOfX([one, two]), one.store.rejected.list]).toEqual([
    mine,
    theirs,
    [5, 5],
    [],
  ]);
});

it('appears in windows that open later and stays when a window closes (B11)', async () => {
  const env = new DraftScenario();
  const one = await env.open();
  one.store.draft(A1, { name: 'properties' }).set(X, 5);
  const two = await env.open();
  await one.kill();
  const three = await env.open();
  expect([valuesOfX([two, three]), onlyDraft(three).name]).toEqual([[5, 5], 'properties']);
  onlyDraft(three).save();
  await env.frame();
  expect([env.server.read('SELECT x FROM annotation'), env.server.version, two.store.drafts]).toEqual([[[5]], 3, []]);
});

it('is restored with its name, scope and nested drafts after all windows are closed (B3)', async () => {
  const env = new DraftScenario();
  const one = await env.open();
  const draft = one.store.draft(A1, { name: 'panel' });
  draft.transact((t) => {
    t.set(A1, { x: 5, label: 7, icon: new Uint8Array([1, 2]) });
    t.set('annotation/a1/points', [{ id: 'p2', x: 3, marks: [{ size: 1 }] }]);
  });
  draft.draft('annotation/a1/text', { name: 'font' }).set('annotation/a1/text/font/size', 20);
  draft.set('annotation/a1/count', 'many');
  const before = one.store.get(A1);
  await env.close(one);
  await env.goOffline();
  const { store } = await env.open();
  expect(store.get(A1)).toEqual(before);
  expect(store.drafts.map(({ name, scope, conflicts, lost }) => [name, scope, conflicts, lost])).toEqual([
    ['panel', [A1], [], []],
    ['font', ['annotation/a1/text'], [], []],
  ]);
  const [outer, inner] = store.drafts;
  expect(outer!.errors).toMatchObject([{ path: 'annotation/a1/count' }]);
  outer!.set('annotation/a1/count', 2);
  inner!.save();
  outer!.save();
  await env.goOnline();
  expect(env.server.read('SELECT x, label, icon, count, "text.font.size" FROM annotation')).toEqual([
    [5, 7, new Uint8Array([1, 2]), 2, 20],
  ]);
});

it('ends with the last window if it has no name, like an unfinished drag (B3)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  const session = one.store.draft([], { name: 'session' });
  session.set('annotation/a1/count', 1);
  session.draft().set(X, 6);
  one.store.draft().set(X, 7);
  await env.close(one);
  expect(valuesOfX([two])).toEqual([7]);
  await env.close(two);
  const again = await env.open();
  expect([onlyDraft(again).changes, valuesOfX([again])]).toEqual([['annotation/a1/count'], [0]]);
});

it('is restored with conflicts, and keeps edits that no longer apply (B3)', async () => {
  const env = new DraftScenario();
  env.server.commit([['i', 'annotation', ['a2'], { name: 'Two', order: 'a1' }]]);
  const one = await env.open();
  one.store.draft([], { name: 'panel' }).transact((t) => {
    t.set(A1, { x: 5, count: 1 });
    t.set('annotation/a2/x', 6);
    t.insert('annotation', { id: 'a3', name: 'Mine' });
  });
  await env.close(one);
  env.server.commit([
    ['u', 'annotation', ['a1'], { x: 8 }],
    ['d', 'annotation', ['a2']],
    ['i', 'annotation', ['a3'], { name: 'Theirs' }],
  ]);
  const again = await env.open();
  expect(onlyDraft(again)).toMatchObject({
    conflicts: [{ path: X, theirs: 8, mine: 5 }],
    changes: [X, 'annotation/a1/count'],
    lost: [
      { path: 'annotation/a2/x', value: 6, code: 'not_found' },
      { path: 'annotation/a3', code: 'exists' },
    ],
  });
  expect(again.store.get('annotation/a3/name')).toBe('Theirs');
});

it('is either open or saved wherever the browser crashes, never both (B3)', async () => {
  const env = new DraftScenario();
  const one = await env.open();
  await env.goOffline();
  const draft = one.store.draft([], { name: 'panel' });
  draft.set(X, 5);
  await env.pause();
  draft.save();
  await env.close(one);
  const [files] = [...env.device.folders.values()].filter(({ size }) => size > 0);
  const stored = new Map(files);
  const log = [...stored.keys()].findLast((name) => name.startsWith('log'))!;
  const records = decodeRecords(stored.get(log)!);
  const found: string[] = [];
  for (
    let end = records.findIndex((text) => text.startsWith('{"type":"draft"') && text.includes('"x":5')) + 1;
    end <= records.length;
    end++
  ) {
    files!.clear();
    for (const [name, bytes] of stored) files!.set(name, name === log ? encodeRecords(records.slice(0, end)) : bytes);
    const again = await env.open();
    found.push(`${again.store.drafts.length} open, ${again.store.status.pending} saved, ${String(again.store.get(X))}`);
    await again.kill();
  }
  expect([found[0], new Set(found.slice(1))]).toEqual(['1 open, 0 saved, 5', new Set(['0 open, 1 saved, 5'])]);
});

it('does not return after it was closed, although a frozen window has stored it (B3)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  one.store.draft([], { name: 'panel' }).set(X, 5);
  await env.pause();
  one.freeze();
  onlyDraft(two).cancel();
  await env.close(two);
  const three = await env.open();
  expect(three.store.drafts).toEqual([]);
  await env.close(three);
  expect((await env.open()).store.drafts).toEqual([]);
});

it('can be reopened after a rejection, and is then persisted again (B3, B11)', async () => {
  const env = new DraftScenario();
  const one = await env.open();
  const draft = one.store.draft([], { name: 'panel' });
  draft.set(X, 5);
  env.server.rejectionOf = () => 'invalid';
  draft.save();
  await env.frame();
  draft.reopen();
  await env.close(one);
  const again = await env.open();
  expect([onlyDraft(again).changes, again.store.rejected.list]).toEqual([[X], []]);
});

it('causes no download, even if a long text in it changes often (B1)', async () => {
  const env = new DraftScenario();
  const one = await env.open();
  const draft = one.store.draft([], { name: 'panel' });
  for (let i = 0; i < 30; i++) {
    draft.set('annotation/a1/note', 'long'.repeat(25_000) + i);
    await env.pause();
  }
  expect([env.downloads, env.device.used < 1_500_000]).toEqual([1, true]);
});

it('is listed as rejected if it cannot be opened, because its user may not write (B3, E10)', async () => {
  const env = new DraftScenario();
  const one = await env.open();
  one.store.draft([], { name: 'panel' }).set(X, 5);
  await env.close(one);
  env.server.welcomeOverrides = { role: 'reader' };
  for (const drafts of [1, 0]) {
    const window = await env.open();
    expect(window.store.drafts).toHaveLength(drafts);
    await env.close(window);
  }
  env.server.welcomeOverrides = {};
  const again = await env.open();
  again.store.draft([], { name: 'panel' }).set(`${A1}/name`, 'Second');
  await env.close(again);
  const { store } = await env.open();
  expect(store.rejected.list).toMatchObject([{ reason: { code: 'forbidden' }, changes: [{ values: { x: 5 } }] }]);
  store.rejected.retryValid();
  expect(store.get(A1)).toMatchObject({ x: 5, name: 'Second' });
});

it('is one draft if two windows open it under the same name at the same time (B3)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  const [mine, theirs] = [one, two].map(({ store }) => store.draft(A1, { name: 'properties' }));
  theirs!.set(X, 5);
  await env.frame();
  await env.frame();
  expect([onlyDraft(one), onlyDraft(two), valuesOfX([one, two])]).toEqual([mine, theirs, [5, 5]]);
  mine!.cancel();
  await env.frame();
  expect([theirs!.state, valuesOfX([one, two])]).toEqual(['cancelled', [0, 0]]);
});

it('is restored as one draft if two windows opened it under the same name at the same time (B3)', async () => {
  const env = new DraftScenario();
  const windows = await env.openTwo();
  for (const { store } of windows) store.draft(A1, { name: 'panel' }).set(X, 5);
  await env.pause();
  for (const window of windows) await env.close(window);
  const again = await env.open();
  onlyDraft(again).cancel();
  await env.close(again);
  expect((await env.open()).store.drafts).toEqual([]);
});

it('has no conflicts with the same user in another window (B11)', async () => {
  const env = new DraftScenario();
  const [one, two] = await env.openTwo();
  one.store.draft().set(X, 5);
  await env.frame();
  await one.store.set(X, 3).confirmed;
  await env.frame();
  expect([one, two].map((window) => onlyDraft(window).conflicts)).toEqual([[], []]);
  env.server.commit([['u', 'annotation', ['a1'], { x: 8 }]], { by: 'anna' });
  await env.frame();
  expect([one, two].map((window) => onlyDraft(window).conflicts)).toEqual(
    Array(2).fill([{ path: X, theirs: 8, mine: 5, by: 'anna' }]),
  );
  onlyDraft(two).resolve(X, 'mine');
  await env.frame();
  expect(onlyDraft(one).conflicts).toEqual([]);
});
