/**
 * The layers above the confirmed rows, and how they are removed and applied again: pending mutations in a transaction
 * that is always open, and each draft in a savepoint above them.
 */
import { keyText } from '../capture/wire.js';
import type { Db } from '../engine/types.js';
import { Backlog, type Pending } from './backlog.js';
import { splitFailure, CoreDraft } from './core-draft.js';
import { Edits } from './core-edits.js';
import { findCascades } from './cascades.js';
import { CannotApply } from './core-errors.js';
import { readRow } from './core-rows.js';
import { net } from './net-changes.js';
import { mayHaveMoved } from './moves.js';
import { overlayToApply } from './overlays.js';
import { merge, touch } from './touched.js';
import type {
  Check,
  DraftId,
  EditResult,
  MutationId,
  Operation,
  Overlay,
  RebaseResult,
  Rename,
  ServerCommit,
  TableInfo,
  Writer,
} from './core-types.js';

export class Stack {
  edits: Edits;
  layers: Pending[] = [];
  /** The user's drafts, then the overlays. */
  drafts: CoreDraft[] = [];
  /** Number of drafts that are currently applied; the others are about to be applied again. */
  private applied = 0;
  /** Effects of a dry run, or of an operation that threw. The next operation reports them. */
  unreported = emptyRebase();
  /** Set from the first `patch` until the next rebase. */
  backlog: Backlog | undefined;

  /** `catchUp` applies the commits that were passed to `patch` to the confirmed rows. */
  constructor(
    private readonly db: Db,
    private tables: ReadonlyMap<string, TableInfo>,
    private readonly isScoped: boolean,
    private readonly catchUp: () => void,
  ) {
    this.edits = new Edits(db, tables);
    this.begin();
  }

  /** After a schema change: creates capture triggers and statements again, and translates mutations and drafts. */
  setTables(tables: ReadonlyMap<string, TableInfo>, captured: boolean, rename: Rename): void {
    this.tables = tables;
    this.edits = new Edits(this.db, tables);
    if (captured) this.edits.capture.install();
    this.rename(rename);
  }

  /** Translates mutations and drafts, and removes changes of tables and columns that no longer exist from drafts. */
  rename(rename: Rename): void {
    for (const layer of this.layers) layer.operations = layer.operations.map(rename);
    this.drafts = this.drafts.map((draft) => draft.renamed(rename));
    for (const draft of this.drafts) draft.dropMissing(this.tables);
  }

  /** Opens a draft on top of the user's other drafts. */
  push(draft: CoreDraft): void {
    const index = this.firstOverlay;
    const rebased = this.unwind(index);
    this.drafts.splice(index, 0, draft);
    this.restore(index, rebased);
    this.unreported = rebased;
  }

  /** Adds or replaces an overlay. Without one, removes it. */
  setOverlay(id: DraftId, overlay: Overlay | undefined): RebaseResult {
    const index = this.firstOverlay;
    const rebased = this.unwind(index);
    this.drafts = this.drafts.filter((draft) => draft.id !== id);
    if (overlay) this.drafts.push(new CoreDraft(id, overlay));
    this.restore(index, rebased);
    return rebased;
  }

  private get firstOverlay(): number {
    return this.drafts.findLastIndex(({ overlay }) => overlay === undefined) + 1;
  }

  private begin(): void {
    this.db.run('BEGIN');
    // References are checked at the end of a mutation, so its rows may be written in any order. The pragma is used only
    // if the schema does not defer them, because it makes SQLite prepare every statement again.
    if (!this.edits.deferred) this.db.all('PRAGMA defer_foreign_keys=ON');
  }

  /** Rolls back everything above the confirmed rows, runs `below`, and applies everything again. */
  rebase(below: () => void, done: readonly MutationId[] = []): RebaseResult {
    const rebased = this.takeUnreported();
    for (const layer of [...this.layers, ...this.drafts]) merge(rebased.touched, layer.touched);
    this.db.run('ROLLBACK');
    try {
      this.endBacklog(rebased);
      below();
      const answered = new Set(done.map(String));
      this.layers = this.layers.filter((layer) => !answered.has(String(layer.id)));
    } catch (error) {
      this.unreported = rebased;
      throw error;
    } finally {
      this.reapply(rebased);
    }
    return rebased;
  }

  /** Shows commits and removes answered mutations, in a time that does not depend on the pending ones. */
  patch(commits: readonly ServerCommit[], answered: readonly MutationId[]): RebaseResult {
    this.backlog ??= new Backlog(this.layers);
    const { backlog } = this;
    const rebased = this.unwind(0);
    const operations: Operation[] = [];
    for (const { id, changes } of [...answered.map((id) => ({ id, changes: [] })), ...commits]) {
      const layer = id && backlog.answer(id, changes);
      if (layer) this.layers.splice(this.layers.indexOf(layer), 1);
      for (const change of net(changes)) {
        const table = this.tables.get(change[1]);
        const operation = table ? backlog.uncovered(change, table) : change;
        if (operation) operations.push(operation);
      }
      touch(backlog.touched, changes);
    }
    const { failures, effects } = this.edits.reapply(operations, 'skip');
    // A cascade may be wrong: commits list their own, and a row that leaves a scope has none.
    const named = touch(new Map(), operations);
    const hasCascaded = effects.some(([op, table, key]) => {
      const columns = named.get(table)?.get(keyText(key));
      return columns === undefined || (op === 'd' && columns !== 'row');
    });
    backlog.isStale ||= failures.length > 0 || hasCascaded;
    touch(backlog.touched, effects);
    touch(rebased.touched, effects);
    this.restore(0, rebased);
    return rebased;
  }

  /** Must be called outside of a transaction. */
  private endBacklog(rebased: RebaseResult): void {
    if (this.backlog) merge(rebased.touched, this.backlog.touched);
    this.backlog = undefined;
    this.catchUp();
  }

  /** Records a mutation that was just applied. */
  add(layer: Pending): void {
    this.layers.push(layer);
    this.backlog?.add(layer);
  }

  /** Applies mutations on top of the pending ones. */
  append(layers: readonly Pending[]): RebaseResult {
    const rebased = this.unwind(0);
    for (let at = 0; at < layers.length; ) at += this.reapplyRun(layers, at, rebased);
    for (const layer of layers) this.add(layer);
    this.restore(0, rebased);
    return rebased;
  }

  private reapply(rebased: RebaseResult, drafts = this.drafts.length): void {
    this.begin();
    this.applied = 0;
    for (let at = 0; at < this.layers.length; ) at += this.reapplyRun(this.layers, at, rebased);
    this.restore(0, rebased, drafts);
  }

  /**
   * Applies the mutations from `at` up to the next failing one: together, or separately if that fails. The rows that
   * they touch are stored with the first one, because they are only needed for all layers at once.
   */
  private reapplyRun(layers: readonly Pending[], at: number, rebased: RebaseResult): number {
    let end = at;
    while (layers[end]?.failing === false) end++;
    const run = layers.slice(at, end);
    if (run.length < 2 || !this.reapplyAll(run, rebased)) for (const layer of run) this.reapplyPending(layer, rebased);
    if (end < layers.length) this.reapplyPending(layers[end]!, rebased);
    return run.length + 1;
  }

  private reapplyAll([first, ...others]: readonly Pending[], rebased: RebaseResult): boolean {
    const done = this.savepoint(() => {
      const effects = this.edits.reapplyEach([first!, ...others]);
      if (effects) first!.touched = touch(new Map(), effects);
      return effects !== undefined;
    });
    if (!done) return false;
    for (const other of others) other.touched = new Map();
    merge(rebased.touched, first!.touched);
    return true;
  }

  /** Mutations that do not apply stay pending: the server decides, and its rows may differ from the local ones. */
  private reapplyPending(layer: Pending, rebased: RebaseResult): void {
    layer.touched = new Map();
    layer.failing = !this.savepoint(() => {
      const { failures, effects } = this.edits.reapply(layer.operations, layer.missing);
      if (failures.length === 0) touch(layer.touched, effects);
      return failures.length === 0;
    });
    merge(rebased.touched, layer.touched);
  }

  private reapplyDraft(draft: CoreDraft, rebased: RebaseResult): void {
    this.db.run(draft.begin);
    if (draft.moves.length > 0) draft.restart();
    const whole = this.reapplyDrafted(draft.net.intents());
    const parts = this.reapplyDrafted(whole.failures.flatMap(splitFailure));
    const effects = [...whole.effects, ...parts.effects];
    for (const { operation, error } of parts.failures) draft.skip(operation, error);
    draft.refresh(draft.net.intents(), effects);
    this.retry(draft);
    merge(rebased.touched, draft.touched);
  }

  /** A missing row may only have moved or left the scope. Its deletion fails, and the draft keeps it until it returns. */
  private reapplyDrafted(operations: readonly Operation[]): ReturnType<Edits['reapply']> {
    const deleted = new Set(operations.filter(([op]) => op === 'd').map(([, , key]) => keyText(key)));
    const isGone = ([op, name, key]: Operation): boolean => {
      const table = this.tables.get(name);
      if (op !== 'd' || table?.key.length !== key.length || readRow(this.db, table, key) !== undefined) return false;
      return this.isScoped || mayHaveMoved(this.db, table, key, deleted);
    };
    const gone = new Set(operations.filter(isGone));
    const { failures, ...applied } = this.edits.reapply(operations.filter((operation) => !gone.has(operation)));
    for (const operation of gone) {
      const [, table, key] = operation;
      const error = new CannotApply('not_found', `there is no ${table} ${keyText(key)}`, table, key);
      failures.push({ operation, error });
    }
    return { failures, ...applied };
  }

  /**
   * After an edit of the draft itself: replaces unapplied edits at the same place, and retries the others.
   */
  afterEdit(draft: CoreDraft, edited: EditResult): void {
    draft.supersede(edited.changes);
    this.retry(draft);
    merge(edited.touched, draft.touched);
  }

  /** Applies the unapplied edits that fit again. */
  private retry(draft: CoreDraft): void {
    if (draft.unapplied.length === 0) return;
    const operations = draft.unapplied.map(({ operation }) => operation);
    const { failures, effects, moves } = this.reapplyDrafted(operations);
    const errors = new Map(failures.map(({ operation, error }) => [operation, error]));
    const applied = operations.filter((operation) => !errors.has(operation));
    const changes = net(effects);
    const cascades = findCascades(changes, applied, this.tables);
    if (draft.retried(errors, { changes, touched: touch(new Map(), effects), moves, cascades })) this.retry(draft);
  }

  /** Runs `action` at `index` without one of the drafts above. If it fails, the draft is restored. */
  without(draft: CoreDraft, action: () => EditResult, index: number): EditResult {
    return this.below(index, () => {
      const at = this.drafts.indexOf(draft);
      this.drafts.splice(at, 1);
      try {
        return action();
      } catch (error) {
        this.drafts.splice(at, 0, draft);
        throw error;
      }
    });
  }

  /** Runs `action` below the drafts from `index` on, and applies these again. */
  below(index: number, action: () => EditResult): EditResult {
    const rebased = this.unwind(index);
    try {
      const edited = action();
      merge(rebased.touched, edited.touched);
      return { ...edited, touched: rebased.touched };
    } catch (error) {
      merge(rebased.touched, this.unreported.touched);
      this.unreported = rebased;
      throw error;
    } finally {
      this.restore(index, rebased);
    }
  }

  /** Runs an edit below the drafts from `index` on, and rolls it back. Throws if `fn` or `check` does. */
  dryRun(index: number, fn: (writer: Writer) => void, check: Check): void {
    const rebased = this.unwind(index);
    try {
      this.savepoint(() => {
        this.edits.run(fn, check);
        return false;
      });
    } finally {
      this.unreported = rebased;
      this.restore(index, rebased);
    }
  }

  unwind(index: number): RebaseResult {
    const rebased = this.takeUnreported();
    for (const draft of this.drafts.slice(index)) merge(rebased.touched, draft.touched);
    this.drafts[index]?.end.forEach((sql) => this.db.run(sql));
    this.applied = Math.min(index, this.drafts.length);
    return rebased;
  }

  restore(index: number, rebased: RebaseResult, end = this.drafts.length): void {
    for (let at = index; at < end; at++) {
      const { id, overlay } = this.drafts[at]!;
      if (overlay) this.drafts[at] = overlayToApply(id, overlay, this.drafts);
      this.reapplyDraft(this.drafts[at]!, rebased);
    }
    this.applied = end;
  }

  attempt(fn: (writer: Writer) => void, check?: Check): EditResult {
    let edited: EditResult | undefined;
    this.savepoint(() => {
      edited = this.edits.run(fn, check);
      return true;
    });
    return edited!;
  }

  /** Keeps the changes of `action` only if it returns true. */
  private savepoint(action: () => boolean): boolean {
    this.db.run('SAVEPOINT edit');
    let done = false;
    try {
      done = action();
    } finally {
      if (!done) this.rollBack();
    }
    if (done) this.db.run('RELEASE edit');
    return done;
  }

  /** A statement with OR ROLLBACK has rolled back the whole transaction. In that case, everything is applied again. */
  private rollBack(): void {
    try {
      this.db.run('ROLLBACK TO edit');
      this.db.run('RELEASE edit');
    } catch {
      this.endBacklog(this.unreported);
      this.reapply(emptyRebase(), this.applied);
    }
  }

  private takeUnreported(): RebaseResult {
    const { unreported } = this;
    this.unreported = emptyRebase();
    return unreported;
  }

  draft(id: DraftId): CoreDraft {
    return this.drafts[this.indexOf(id)]!;
  }

  indexOf(id: DraftId): number {
    const index = this.drafts.findIndex((draft) => draft.id === id);
    if (index < 0) throw new Error(`draft ${id} is not open`);
    return index;
  }
}

function emptyRebase(): RebaseResult {
  return { touched: new Map(), schema: false };
}
