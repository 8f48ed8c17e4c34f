/** Three users with drafts and undo on one fake server, and the invariants that must hold. */
import fc from 'fast-check';
import type { Draft, Store, Tree, Transaction, UndoManager } from '../../src/api.js';
import { keyText } from '../../src/capture/wire.js';
import type { Change } from '../../src/core/core-types.js';
import { pluginHost } from '../../src/store/plugin-host.js';
import { mutationOf } from '../../src/store/rejected.js';
import { createUndoManager } from '../../src/undo/undo.js';
import { ENGINES } from '../engines.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';
import { attempt, digestOf } from '../helpers.js';

const id = { type: 'string' };
/** Each value is written only once, so it identifies its writer. */
export const contractWith = (more: object): object => ({
  type: 'object',
  properties: {
    note: {
      type: 'array',
      'x-sql': { order: 'rank' },
      items: {
        type: 'object',
        required: ['id'],
        properties: {
          id,
          rank: { type: 'string' },
          a: { type: 'integer' },
          b: { type: 'integer' },
          c: { type: 'integer' },
          ...more,
          points: {
            type: 'array',
            maxItems: 4,
            items: { type: 'object', required: ['id'], properties: { id, v: { type: 'integer' } } },
          },
        },
      },
    },
  },
});
const OLD = contractWith({ extra: { type: 'integer' } });
const NEW = contractWith({ other: { type: 'integer' } });

export interface Editor {
  store: Store;
  undo: UndoManager;
  drafts: Draft[];
  /** Ids of the mutations made by undo or redo. */
  undos: Set<string>;
  /** The changes of all other mutations, as the page made them, by counter. */
  edits: Map<number, Change[]>;
  /** The counters of the mutations that were undone at some time. */
  undone: Set<number>;
  /** Other users' values that this editor has overwritten with a normal edit; a redo may do so again. */
  replaced: Set<unknown>;
}

/** The state that steps act on, backed by the fake or the real server. */
export interface Scenario {
  editors: Editor[];
  stats: Record<'undone' | 'skipped' | 'late' | 'rejected' | 'conflicts' | 'lost' | 'nested', number>;
  /** A value that has not been written before. */
  uniqueValue(editor: Editor): number;
  column(n: number): string;
}

/** Creates an editor, with listeners that record its actions. */
export function createEditor(store: Store, stats: Scenario['stats']): Editor {
  const editor: Editor = {
    store,
    undo: createUndoManager(store, { captureTimeout: Infinity }),
    drafts: [],
    undos: new Set(),
    edits: new Map(),
    undone: new Set(),
    replaced: new Set(),
  };
  editor.undo.subscribe((late) => (stats.late += late.length));
  store.on('rejected', () => stats.rejected++);
  pluginHost(store).onWritten(({ id: [client, counter], origin, changes }) => {
    const { undo } = mutationOf(pluginHost(store).outbox.stored.at(-1)!.body);
    for (const [, first, last] of undo?.reverts ?? []) for (let at = first; at <= last; at++) editor.undone.add(at);
    if (origin === 'undo') return void editor.undos.add(`${client} ${counter}`);
    editor.edits.set(counter, changes);
    for (const change of changes) Object.values(change[4] ?? {}).forEach((value) => editor.replaced.add(value));
  });
  return editor;
}

export class FakeScenario implements Scenario {
  editors: Editor[] = [];
  /** The client that wrote a value. */
  readonly writers = new Map<number, string>();
  readonly stats = { undone: 0, skipped: 0, late: 0, rejected: 0, conflicts: 0, lost: 0, nested: 0 };
  private value = 1;
  private upgraded = false;

  private constructor(readonly server: FakeServer) {}

  static async open(): Promise<FakeScenario> {
    const scenario = new FakeScenario(new FakeServer(ENGINES[0]!, OLD));
    scenario.server.commit(
      ['x', 'y'].flatMap(
        (key, at) =>
          [
            ['i', 'note', [key], { rank: `a${at}` }],
            ['i', 'note.points', [key, 'p'], { _order: 'a0' }],
          ] as never,
      ),
    );
    for (let i = 0; i < 3; i++) await scenario.addEditor(ENGINES[i % 2]!.name);
    return scenario;
  }

  private async addEditor(engine: 'sqlite-wasm' | 'sqljs'): Promise<void> {
    const store = await connectStore(this.server, { engine });
    this.editors.push(createEditor(store, this.stats));
  }

  uniqueValue({ store }: Editor): number {
    const value = this.value++;
    this.writers.set(value, store.status.client);
    return value;
  }

  column(n: number): string {
    return ['a', 'b', 'c', this.upgraded ? 'other' : 'extra'][n % 4]!;
  }

  /** Upgrade the contract: it loses one column and gains another. */
  upgrade(): void {
    if (this.upgraded) return;
    this.upgraded = true;
    const steps = ['ALTER TABLE note DROP COLUMN extra', 'ALTER TABLE note ADD COLUMN other INTEGER'];
    this.server.append([], { kind: 'schema', contract: NEW as never, contract_hash: 'hash-2', steps });
  }

  /** Wait until all messages have arrived and all pushes are acknowledged. */
  async settle(): Promise<void> {
    this.server.rejectionOf = () => undefined;
    this.server.paused = false;
    this.server.flush();
    for (
      let i = 0;
      i < 60 &&
      this.editors.some(
        ({ store }) =>
          store.status.pending > 0 ||
          store.status.connection !== 'online' ||
          store.status.version < this.server.version,
      );
      i++
    ) {
      await this.server.clock.advance(i < 10 ? 100 : 5000);
      await waitForIdle();
    }
  }

  close(): void {
    for (const { undo, store } of this.editors) {
      undo.close();
      store.close();
    }
  }
}

type Step = (scenario: FakeScenario) => void | Promise<void>;
export type EditorStep = (scenario: Scenario) => void;

const editorIndex = fc.nat({ max: 2 });
const row = fc.constantFrom('x', 'y', 'z');
const point = fc.constantFrom('p', 'q');
const n = fc.nat({ max: 3 });
const tag = fc.option(fc.constantFrom('drag', 'panel'), { nil: undefined });

type Write = (t: Transaction, scenario: Scenario, editor: Editor) => void;
const write: fc.Arbitrary<Write> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.tuple(row, n).map(
      ([key, column]): Write =>
        (t, scenario, editor) =>
          t.set(`note/${key}/${scenario.column(column)}`, scenario.uniqueValue(editor)),
    ),
  },
  {
    weight: 3,
    arbitrary: fc.tuple(row, point).map(
      ([key, p]): Write =>
        (t, scenario, editor) =>
          t.set(`note/${key}/points/${p}/v`, scenario.uniqueValue(editor)),
    ),
  },
  {
    weight: 2,
    arbitrary: row.map(
      (key): Write =>
        (t, scenario, editor) =>
          void t.insert('note', {
            id: key,
            a: scenario.uniqueValue(editor),
            points: [{ id: 'q', v: scenario.uniqueValue(editor) }],
          }),
    ),
  },
  {
    weight: 2,
    arbitrary: row.map(
      (key): Write =>
        (t) =>
          t.delete(`note/${key}`),
    ),
  },
  {
    weight: 2,
    arbitrary: fc.tuple(row, point).map(
      ([key, p]): Write =>
        (t, scenario, editor) =>
          void t.insert(`note/${key}/points`, { id: p, v: scenario.uniqueValue(editor) }),
    ),
  },
  {
    weight: 1,
    arbitrary: fc.tuple(row, point).map(
      ([key, p]): Write =>
        (t) =>
          t.delete(`note/${key}/points/${p}`),
    ),
  },
  {
    weight: 1,
    arbitrary: n.map(
      (column): Write =>
        (t, scenario, editor) =>
          t.sql(`UPDATE note SET "${scenario.column(column)}" = ? WHERE id <> 'z'`, [scenario.uniqueValue(editor)]),
    ),
  },
);

const act =
  (fn: (editor: Editor, scenario: Scenario) => void) =>
  (index: number): EditorStep =>
  (scenario) => {
    const editor = scenario.editors[index]!;
    attempt(() => fn(editor, scenario));
    editor.drafts = editor.drafts.filter((draft) => draft.open);
  };
const inDraft = (fn: (draft: Draft, editor: Editor, scenario: Scenario) => void): fc.Arbitrary<EditorStep> =>
  fc.tuple(editorIndex, n).map(([index, at]) =>
    act((editor, scenario) => {
      const draft = editor.drafts[at % Math.max(1, editor.drafts.length)];
      if (draft !== undefined) fn(draft, editor, scenario);
    })(index),
  );

const undoOrRedo = (editor: Editor, scenario: Scenario, which: 'undo' | 'redo'): void => {
  const { done, skipped } = editor.undo[which]();
  if (done) scenario.stats.undone++;
  scenario.stats.skipped += skipped.length;
};

/** A random action of one editor. */
export const editorStep: fc.Arbitrary<EditorStep> = fc.oneof(
  {
    weight: 10,
    arbitrary: fc.tuple(editorIndex, write, tag, fc.boolean()).map(([index, fn, tagName, skip]) =>
      act(
        (editor, scenario) =>
          void editor.store.transact((t) => fn(t, scenario, editor), {
            missing: skip ? 'skip' : 'reject',
            ...(tagName === undefined ? {} : { tag: tagName }),
          }),
      )(index),
    ),
  },
  { weight: 6, arbitrary: editorIndex.map(act((editor, scenario) => undoOrRedo(editor, scenario, 'undo'))) },
  { weight: 3, arbitrary: editorIndex.map(act((editor, scenario) => undoOrRedo(editor, scenario, 'redo'))) },
  { weight: 1, arbitrary: editorIndex.map(act((editor) => editor.undo.stopCapturing())) },
  {
    weight: 4,
    arbitrary: editorIndex.map(
      act((editor) => void (editor.drafts.length < 2 && editor.drafts.push(editor.store.draft()))),
    ),
  },
  {
    weight: 12,
    arbitrary: write.chain((fn) =>
      inDraft((draft, editor, scenario) => draft.transact((t) => fn(t, scenario, editor))),
    ),
  },
  {
    weight: 3,
    arbitrary: inDraft((draft, editor, scenario) => {
      if (editor.drafts.length < 4) editor.drafts.push(draft.draft());
      scenario.stats.nested++;
    }),
  },
  { weight: 2, arbitrary: inDraft((draft) => void draft.save()) },
  { weight: 1, arbitrary: inDraft((draft) => draft.cancel()) },
  { weight: 1, arbitrary: row.chain((key) => inDraft((draft) => draft.revert(`note/${key}`))) },
  {
    weight: 4,
    arbitrary: inDraft((draft, _, scenario) => {
      scenario.stats.conflicts += draft.conflicts.length;
      scenario.stats.lost += draft.lost.length;
      for (const { path } of draft.conflicts.slice(0, 1)) draft.resolve(path, 'theirs');
      void draft.errors;
    }),
  },
);

/** A random action of one editor, or a fault of the network or the server. */
export const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 50, arbitrary: editorStep },
  { weight: 6, arbitrary: fc.constant<Step>(() => waitForIdle()) },
  {
    weight: 1,
    arbitrary: fc.constant<Step>((scenario) => {
      scenario.server.paused = true;
    }),
  },
  {
    weight: 2,
    arbitrary: fc.constant<Step>((scenario) => {
      scenario.server.paused = false;
      scenario.server.flush();
    }),
  },
  {
    weight: 1,
    arbitrary: fc.constant<Step>(async ({ server }) => {
      await server.disconnectAll();
      await server.clock.advance(2000);
    }),
  },
  {
    weight: 2,
    arbitrary: fc.constant<Step>(({ server }) => {
      const previous = server.rejectionOf;
      server.rejectionOf = () => {
        server.rejectionOf = previous;
        return 'invalid';
      };
    }),
  },
  { weight: 1, arbitrary: fc.constant<Step>((scenario) => scenario.upgrade()) },
);

export const renderRows = ({ store }: Editor): string => JSON.stringify(store.get('note'), (_, value: Tree) => value);

export async function play(steps: readonly Step[]): Promise<FakeScenario> {
  const scenario = await FakeScenario.open();
  for (const runStep of steps) await runStep(scenario);
  await scenario.settle();
  for (const { drafts } of scenario.editors) {
    for (const draft of drafts) {
      scenario.stats.conflicts += draft.conflicts.length;
      scenario.stats.lost += draft.lost.length;
      draft.cancel();
    }
  }
  await scenario.settle();
  return scenario;
}

/** Describes the first client whose rows differ from the server's, if there is one. */
export async function findDivergence(scenario: FakeScenario): Promise<string | undefined> {
  const expected = digestOf(scenario.server.core.exportConfirmed());
  for (const [at, { store }] of scenario.editors.entries()) {
    if (store.status.pending > 0 || store.status.error)
      return `editor ${at} has not settled: ${JSON.stringify(store.status)}`;
    if (digestOf(await store.export()) !== expected) return `editor ${at} shows ${renderRows(scenario.editors[at]!)}`;
  }
  return undefined;
}

/** A commit as clients receive it. */
export interface ReceivedCommit {
  id?: readonly [client: string, counter: number];
  changes: readonly Change[];
}

/**
 * Finds an undo that overwrote another user's value. An undo may only replace values that this editor wrote, has once
 * overwritten, or left there with the last undo or redo (the row may have been deleted and restored in between).
 * Rows that the server deleted in a cascade do not count.
 */
export function findOverwrite(
  scenario: Pick<FakeScenario, 'editors' | 'writers'>,
  history: readonly ReceivedCommit[],
): string | undefined {
  const undos = new Set(scenario.editors.flatMap((editor) => [...editor.undos]));
  const replaced = new Map(scenario.editors.map((editor) => [editor.store.status.client, editor.replaced]));
  const lastWritten = new Map<string, unknown>();
  for (const { id: by, changes } of history) {
    const deleted = new Set(
      changes.filter((change) => change[0] === 'd' && change[1] === 'note').map((change) => keyText(change[2])),
    );
    for (const [op, table, key, now, old] of changes) {
      const cellOf = (column: string): string => `${by?.[0]} ${table} ${keyText(key)} ${column}`;
      const isExempt =
        by === undefined ||
        !undos.has(by.join(' ')) ||
        op === 'i' ||
        (op === 'd' && table !== 'note' && deleted.has(keyText(key.slice(0, 1))));
      for (const [column, cell] of Object.entries(isExempt ? {} : old)) {
        const mine =
          scenario.writers.get(cell as number) === by![0] ||
          replaced.get(by![0])!.has(cell) ||
          lastWritten.get(cellOf(column)) === cell;
        if (typeof cell === 'number' && !mine)
          return `${by!.join(' ')} undid ${table} ${keyText(key)} ${column} ${cell} of ${scenario.writers.get(cell)}`;
      }
      for (const [column, cell] of Object.entries(now ?? {})) lastWritten.set(cellOf(column), cell);
    }
  }
  return undefined;
}

/** Undoes everything, then redoes it. Returns the difference, if there is one. */
export async function checkUndoRedo(scenario: FakeScenario): Promise<string | undefined> {
  for (const [at, editor] of scenario.editors.entries()) {
    const before = renderRows(editor);
    let count = 0;
    while (editor.undo.canUndo) if (editor.undo.undo().sent) count++;
    if (at % 2 === 0) await scenario.settle();
    while (count-- > 0) editor.undo.redo();
    await scenario.settle();
    if (renderRows(editor) !== before) return `editor ${at}: ${before} became ${renderRows(editor)}`;
  }
  return undefined;
}
