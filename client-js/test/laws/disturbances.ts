/** Everything that can happen while an edit is on its way. The colleague is Bob, and his values begin with `bob`. */
import { move, type RowSelection, type Transaction } from '../../src/index.js';
import { type } from './actions.js';
import { RENAMED } from './building.js';
import type { Trial } from './trial.js';

export interface Disturbance {
  /** The author's role and selection at the start. Default: an editor of the whole project. */
  role?: string;
  only?: RowSelection;
  /** What may be refused even if all its rows are still there. Without it, this is an ordinary concurrent edit. */
  mayRefuse?: 'undo' | 'anything';
  /** Runs before the author starts, who sees its result. */
  prepare?(trial: Trial): unknown;
  run(trial: Trial): unknown;
  /** Runs just before the author's network is restored. */
  finish?(trial: Trial): unknown;
}

const FIRST_STOREY = { element: { storey: 1 } };

/** Edits of the colleague, by row. A row is left out if the author has deleted it, or has not inserted it. */
const edits = (byRow: Record<string, (t: Transaction, path: string, trial: Trial) => unknown>): Disturbance => ({
  run: (trial) =>
    trial.colleague.transact((t) => {
      for (const [row, edit] of Object.entries(byRow)) for (const path of trial.pathsOf(row)) edit(t, path, trial);
    }),
});
const set = (values: Record<string, string | number>) => (t: Transaction, path: string) => t.set(path, values);
const remove = (t: Transaction, path: string): void => t.delete(path);

/** The colleague shares a draft, and cancels it. */
const preview = (edit: (t: Transaction) => unknown): Disturbance => ({
  prepare: (trial) => trial.showPreview(edit),
  run: ({ previewing }) => previewing!.drafts[0]!.cancel(),
});

const overwrites = edits({
  wall: set({ name: 'bobName', color: 'bobColor', area: 45 }),
  fire: set({ label: 'bobLabel' }),
  stair: set({ name: 'bobStair' }),
  damp: set({ label: 'bobDamp' }),
});
const addsChildren = edits({
  wall: (t, path) => t.insert(`${path}/checks`, { id: 'paint', label: 'bobPaint' }),
  door: (t, path) => t.insert(`${path}/checks`, { id: 'hinge', label: 'bobHinge' }),
  stair: (t, path) => t.insert(`${path}/checks`, { id: 'tread', label: 'bobTread' }),
  fire: (t, path) => t.insert(`${path}/steps`, { id: 'quench', task: 'bobTask' }),
});
const types = (trial: Trial): void => {
  for (const [row, text] of [
    ['wall', 'report'],
    ['wall', 'story'],
    ['fire', 'remark'],
  ] as const)
    for (const path of trial.pathsOf(row)) type(trial.colleague, `${path}/${text}`, 'bobWord');
};
const movesUpstairs = edits({ wall: set({ storey: 2 }), door: set({ storey: 2 }) });

export const DISTURBANCES: Record<string, Disturbance> = {
  nothing: { run: () => undefined },
  'Bob edits other properties': edits({ roof: set({ area: 120 }), door: set({ area: 3 }), fire: set({ fee: 600 }) }),
  'Bob edits the same properties': overwrites,
  'Bob makes the same edit': edits({ wall: set({ name: 'annName', area: 31 }), sound: remove }),
  'Bob types': { run: types },
  'Bob adds children': addsChildren,
  'Bob adds references': edits({
    wall: (t) => {
      t.insert('comment', { id: 'praise', body: 'bobPraise', about: 'wall' });
      t.insert('comment', { id: 'aside', body: 'bobAside', mentions: 'wall' });
    },
    stair: (t) => t.insert('comment', { id: 'doubt', body: 'bobDoubt', about: 'stair' }),
  }),
  'Bob removes references': edits({ question: set({ about: 'roof' }), hint: set({ mentions: 'roof' }) }),
  'Bob blocks the deletion': edits({ wall: (t) => t.insert('comment', { id: 'veto', blocks: 'wall' }) }),
  'Bob takes the key': edits({
    roof: (t) => t.get('element/stair') ?? t.insert('element', { id: 'stair', storey: 1, color: 'bobColor' }),
  }),
  'Bob deletes the wall': edits({ wall: remove }),
  'Bob deletes the door': edits({ door: remove }),
  'Bob deletes the child': edits({ fire: remove }),
  'Bob reorders': edits({ wall: (t, path, { colleague }) => move(colleague, t, path, { after: 'element/roof' }) }),
  'Bob moves the child': edits({
    fire: (t, path, { colleague }) => move(colleague, t, path, { list: 'element/roof/checks' }),
  }),
  'Bob previews the same edit': preview((t) => {
    t.set('element/wall', { name: 'annName', color: 'annEnd', area: 31 });
    t.insert('element/wall/checks', { id: 'damp', label: 'annLabel' });
  }),
  'Bob previews other edits': preview((t) => {
    t.set('element/wall/checks/fire/label', 'bobLabel');
    t.insert('element/wall/checks/fire/steps', { id: 'quench' });
    t.delete('element/door');
  }),

  'Bob adds children in a selection': { ...addsChildren, only: FIRST_STOREY },
  'rows leave the selection': { ...movesUpstairs, only: FIRST_STOREY, mayRefuse: 'anything' },
  'Ann selects other rows': {
    only: FIRST_STOREY,
    mayRefuse: 'anything',
    run: (trial) => trial.network.withHttp(() => trial.author.select({ element: { storey: 2 } })),
  },

  'Bob edits hidden values': {
    ...edits({ fire: set({ fee: 600 }), sound: set({ fee: 70 }), damp: set({ fee: 90 }) }),
    role: 'mason',
    mayRefuse: 'anything',
  },
  'rows leave the role': { ...movesUpstairs, role: 'mason', mayRefuse: 'anything' },
  'Ann becomes a reader': { mayRefuse: 'anything', run: (trial) => trial.grant('reader') },
  'Ann gets another role': { role: 'mason', mayRefuse: 'anything', run: (trial) => trial.grant('roofer') },
  'Ann is promoted': { role: 'mason', mayRefuse: 'anything', run: (trial) => trial.grant('editor') },

  'the contract renames': { run: (trial) => trial.upgrade(RENAMED) },
  'the contract renames after edits': {
    run: async (trial) => {
      overwrites.run(trial);
      await trial.upgrade(RENAMED);
    },
  },
  'the contract drops properties': { run: (trial) => trial.upgrade({ color: undefined, report: undefined }) },
  'the contract forbids the value': {
    mayRefuse: 'anything',
    run: async (trial) => {
      edits({ wall: set({ color: 'red' }), door: set({ color: 'tan' }) }).run(trial);
      await trial.upgrade({ color: { type: 'string', maxLength: 3 } });
    },
  },

  'Bob rolls back': {
    mayRefuse: 'anything',
    prepare: (trial) => {
      overwrites.run(trial);
      types(trial);
    },
    run: (trial) => trial.history.rollback(trial.firstVersion),
  },
  'history is dropped after edits': { ...overwrites, mayRefuse: 'undo', finish: (trial) => trial.dropHistory() },
  'history is dropped after a deletion': {
    ...edits({ wall: remove }),
    mayRefuse: 'undo',
    finish: (trial) => trial.dropHistory(),
  },
};
