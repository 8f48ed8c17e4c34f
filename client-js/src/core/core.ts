/**
 * The core of the client: confirmed rows, pending mutations above them, and drafts on top, in one database.
 *
 * Pending mutations are in a transaction that is always open, and each draft is in a savepoint above them. A rebase
 * rolls everything back, applies the server's commits, and applies the rest again. The core is synchronous and has no
 * I/O, clock or randomness.
 */
import { keyText, row } from '../capture/wire.js';
import type { Db } from '../engine/types.js';
import type { Pending } from './backlog.js';
import { Confirmed } from './confirmed.js';
import { type UnappliedEdit, CoreDraft } from './core-draft.js';
import { checkMoves } from './moves.js';
import { idOf, net, reversed } from './net-changes.js';
import type { Position } from './position.js';
import { readRow } from './core-rows.js';
import type { References } from './references.js';
import { Stack } from './stack.js';
import { touch } from './touched.js';
import type {
  Change,
  Check,
  Clients,
  ServerCommit,
  DraftId,
  EditResult,
  Key,
  MutationId,
  Operation,
  Overlay,
  PendingOptions,
  RebaseResult,
  Rename,
  Row,
  TableInfo,
  TouchedRows,
  Writer,
} from './core-types.js';

/** With more pending mutations, commits do not cause a rebase (see `backlog.ts`), until too many are kept in memory. */
const MAX_REBASED = 100;
const MAX_DEFERRED = 100_000;

export class Core {
  private readonly confirmed: Confirmed;
  /** Only the core may change it. */
  readonly stack: Stack;
  private nextDraft = 1;

  /**
   * From here on, only the core may write to the database. `renames` is called after a schema change and returns a
   * function that translates earlier operations. `isScoped`: the database holds only a part of the project, so its
   * references may dangle.
   */
  constructor(
    readonly db: Db,
    private readonly renames: () => Rename = () => (operation) => operation,
    isScoped = false,
    private readonly maxRebased = MAX_REBASED,
  ) {
    this.confirmed = new Confirmed(db, isScoped);
    this.stack = new Stack(db, this.tables, isScoped, () => this.confirmed.catchUp(this.stack.edits));
  }

  get version(): number {
    return this.confirmed.version;
  }

  /** The server sends the digest with its commits. */
  get position(): Position {
    return this.confirmed.position;
  }

  get tables(): ReadonlyMap<string, TableInfo> {
    return this.confirmed.tables;
  }

  get pending(): readonly MutationId[] {
    return this.stack.layers.map((layer) => layer.id);
  }

  /**
   * Runs `fn` above pending mutations and below drafts. If `fn` or `check` throws, all its changes are rolled back. If
   * it changed anything, call `addPending` next.
   */
  edit(fn: (writer: Writer) => void, check?: Check): EditResult {
    this.prepareCapture();
    return this.stack.below(0, () => this.stack.attempt(fn, check));
  }

  /**
   * Records the last edit or saved draft as pending, so that it is applied again after each rebase until it is
   * answered.
   */
  addPending(
    id: MutationId,
    operations: readonly Operation[],
    { missing = 'reject', order = 0, effects }: PendingOptions = {},
  ): void {
    this.stack.add({
      id,
      operations,
      missing,
      order,
      touched: touch(new Map(), effects ?? operations),
      failing: false,
    });
  }

  /**
   * Applies commits, which must follow `version` without gaps (earlier ones are skipped), and removes the answered
   * no-ops and rejections. Throws `Diverged`. `own`: the ids of this client. Only commits of others can conflict with
   * drafts. `to`: the version that a scope reaches; its commits may have gaps.
   */
  receive(
    commits: readonly ServerCommit[],
    answered: readonly MutationId[] = [],
    own?: Clients,
    to?: number,
  ): RebaseResult {
    const fresh = this.confirmed.fresh(commits, to !== undefined);
    for (const { id, changes, by, by_name: byName } of fresh)
      if (own !== undefined && !(id && own.has(id[0])))
        for (const draft of this.stack.drafts) draft.receive(changes, { by, byName });
    const done = [...answered, ...fresh.flatMap((commit) => (commit.id ? [commit.id] : []))];
    const version = to ?? fresh.at(-1)?.v ?? this.version;
    const schema = fresh.some((commit) => commit.steps !== undefined);
    const remaining = this.stack.layers.length - done.length;
    const isDeferred = !schema && remaining > this.maxRebased && this.confirmed.deferredCount < MAX_DEFERRED;
    if (isDeferred) this.confirmed.defer(fresh, version);
    const rebased = isDeferred
      ? this.stack.patch(fresh, answered)
      : this.stack.rebase(() => this.confirm(fresh, version), done);
    for (const commit of fresh) touch(rebased.touched, commit.changes);
    return { ...rebased, schema };
  }

  /** Whether the rows need a `rebase` to show the server's answers. That happens only with a backlog. */
  get isStale(): boolean {
    return this.stack.backlog?.isStale === true;
  }

  /** Throws `Diverged`. */
  rebase(): RebaseResult {
    return this.stack.rebase(() => undefined);
  }

  /** Applies mutations of earlier pages and other windows, which stay pending until they are answered. */
  restore(mutations: readonly Omit<Pending, 'touched' | 'failing'>[]): RebaseResult {
    this.prepareCapture();
    const byOrder = (one: Pending, other: Pending): number => one.order - other.order;
    const layers = mutations.map((mutation) => ({ ...mutation, touched: new Map(), failing: false })).sort(byOrder);
    const last = this.stack.layers.at(-1)?.order ?? 0;
    if (layers.every(({ order }) => order >= last)) return this.stack.append(layers);
    return this.stack.rebase(() => {
      this.stack.layers = [...this.stack.layers, ...layers].sort(byOrder);
    });
  }

  openDraft(): DraftId {
    this.prepareCapture();
    const draft = new CoreDraft(this.nextDraft++);
    this.stack.push(draft);
    return draft.id;
  }

  /** Shows an overlay, in place of the one with this id. Without one, removes that. */
  setOverlay(overlay: Overlay | undefined, id = this.nextDraft++): RebaseResult & { id: DraftId } {
    this.prepareCapture();
    return { ...this.stack.setOverlay(id, overlay), id };
  }

  /** The overlay of the past version that is shown, if any. */
  get pastOverlay(): DraftId | undefined {
    return this.stack.drafts.findLast(({ overlay }) => overlay?.kind === 'past')?.id;
  }

  /** Edits a draft. Drafts that were opened later are above it. */
  editDraft(id: DraftId, fn: (writer: Writer) => void, check?: Check): EditResult {
    const draft = this.stack.draft(id);
    const index = this.stack.indexOf(id);
    let restoresRow = false;
    const outcome = this.stack.below(index + 1, () => {
      const edited = this.stack.attempt(fn, (result) => {
        const moves = [...draft.moves, ...(result.moves ?? [])];
        if (moves.length > 0) checkMoves(net([...draft.net.changes(), ...result.changes]), moves);
        check?.(result);
      });
      restoresRow = edited.changes.some((change) => draft.net.intent(change)?.[0] === 'd');
      draft.add(edited);
      if (draft.unapplied.length > 0) this.stack.afterEdit(draft, edited);
      return edited;
    });
    // Applying the draft again takes back the cascades of a delete that it no longer has.
    return restoresRow ? this.stack.below(index, () => outcome) : outcome;
  }

  /** The draft's content and state. Only the core may change it. */
  draft(id: DraftId): CoreDraft {
    return this.stack.draft(id);
  }

  /** Whether the draft writes to any of the touched rows. */
  touches(id: DraftId, touched: TouchedRows): boolean {
    for (const [table, rows] of this.stack.draft(id).touched)
      for (const key of rows.keys()) if (touched.get(table)?.has(key)) return true;
    return false;
  }

  /**
   * Removes these changes from the draft (for an update, only the given columns), and the edits for them that no longer
   * applied.
   */
  revertDraft(id: DraftId, changes: readonly Change[], isReverted: (operation: Operation) => boolean): EditResult {
    const draft = this.stack.draft(id);
    const edited = this.editDraft(id, (writer) => writer.applyAll(changes.toReversed().map(reversed)));
    for (const change of changes) if (change[0] === 'u') draft.net.release(change, Object.keys(change[3]));
    draft.unapplied = draft.unapplied.filter(({ operation }) => !isReverted(operation));
    draft.revision++;
    return edited;
  }

  /**
   * Creates a draft from these operations, or replaces the content of an open one. Operations that do not apply are
   * kept as unapplied edits.
   */
  restoreDraft(edits: readonly UnappliedEdit[], id = this.openDraft()): { id: DraftId; rebased: RebaseResult } {
    const index = this.stack.indexOf(id);
    const rebased = this.stack.unwind(index);
    this.stack.drafts[index] = this.stack.drafts[index]!.replaced(edits);
    this.stack.restore(index, rebased);
    return { id, rebased };
  }

  /** Merges a nested draft into its parent. If that fails, the draft stays open. */
  saveInto(id: DraftId, parent: DraftId): EditResult {
    const into = this.stack.draft(parent);
    const draft = this.stack.draft(id);
    return this.stack.without(
      draft,
      () => {
        const edited = this.stack.attempt((writer) => writer.applyAll(draft.operations()));
        into.add(edited);
        into.unapplied.push(...draft.unapplied);
        return edited;
      },
      this.stack.indexOf(parent) + 1,
    );
  }

  /** Throws the error that saving the draft would throw now. Changes nothing. */
  validateDraft(id: DraftId, check: Check, parent?: DraftId): void {
    const draft = this.stack.draft(id);
    const draftsBelow = parent === undefined ? 0 : this.stack.indexOf(parent) + 1;
    this.stack.dryRun(draftsBelow, (writer) => writer.applyAll(draft.operations()), check);
  }

  /** Removes the draft and restores the state without it. */
  cancelDraft(id: DraftId): RebaseResult {
    const index = this.stack.indexOf(id);
    const rebased = this.stack.unwind(index);
    this.stack.drafts.splice(index, 1);
    this.stack.restore(index, rebased);
    return rebased;
  }

  /**
   * Moves the draft's changes into the state above pending mutations and returns them for sending. If there are any,
   * call `addPending` next. If `check` throws, the draft stays open.
   */
  saveDraft(id: DraftId, check?: Check): EditResult {
    const draft = this.stack.draft(id);
    return this.stack.without(
      draft,
      () => this.stack.attempt((writer) => writer.applyAll(draft.operations()), check),
      0,
    );
  }

  /** Takes over the pending mutations and drafts of a previous core after its database was reloaded. */
  adopt(previous: Core): RebaseResult {
    this.stack.layers = previous.stack.layers;
    this.stack.drafts = previous.stack.drafts;
    this.nextDraft = previous.nextDraft;
    this.stack.rename(this.renames());
    for (const draft of this.stack.drafts) draft.reloaded();
    return this.stack.rebase(() => {
      if (previous.stack.edits.capture.ready) this.stack.edits.capture.install();
    });
  }

  /** A row in its current state. During an edit, this is the state below the drafts above it. */
  row(table: string, key: Key): Row | undefined {
    const info = this.tables.get(table);
    return info && readRow(this.db, info, key);
  }

  /** A row as it is below all drafts. `drafted`: only a draft has it. */
  rowBelowDrafts(table: string, key: Key): Row | 'drafted' | undefined {
    const id = idOf(['u', table, key]);
    const entries = this.stack.drafts.flatMap((draft) => draft.net.entries.get(id) ?? []);
    if (entries[0]?.before === false) return 'drafted';
    let found = this.row(table, key);
    for (const { whole, old } of entries.toReversed()) found = row(Object.entries(whole ? old : { ...found, ...old }));
    return found;
  }

  /** Whether a pending mutation may change a row. */
  isPending(table: string, key: Key): boolean {
    const text = keyText(key);
    const { layers, backlog } = this.stack;
    return backlog?.touched.get(table)?.has(text) || layers.some(({ touched }) => touched.get(table)?.has(text));
  }

  get references(): References {
    return this.stack.edits.references;
  }

  /** The confirmed rows as a database file. */
  exportConfirmed(): Uint8Array {
    let bytes = new Uint8Array();
    this.stack.unreported = this.stack.rebase(() => {
      bytes = new Uint8Array(this.db.export());
    });
    return bytes;
  }

  close(): void {
    this.db.close();
  }

  /** Capture triggers are created on demand, so read-only users do not pay for them. */
  prepareCapture(): void {
    if (!this.stack.edits.capture.ready)
      this.stack.unreported = this.stack.rebase(() => this.stack.edits.capture.install());
  }

  private confirm(commits: readonly ServerCommit[], version: number): void {
    if (version <= this.version) return;
    const schema = commits.some((commit) => commit.steps !== undefined);
    const captured = this.stack.edits.capture.ready;
    if (schema) this.stack.edits.capture.remove();
    try {
      this.confirmed.apply(commits, version, this.stack.edits);
    } finally {
      if (schema) this.stack.setTables(this.tables, captured, this.renames());
    }
  }
}
