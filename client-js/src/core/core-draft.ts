/**
 * The content of a draft: its net changes, the original values below them, changes by others, and edits that no longer
 * apply.
 */
import { sameCell } from '../capture/capture.js';
import { encodeValue, row } from '../capture/wire.js';
import { memo } from '../memo.js';
import { CannotApply } from './core-errors.js';
import { netMoves, withMoves } from './moves.js';
import { idOf, NetChanges, net } from './net-changes.js';
import type { Failure } from './operations.js';
import { merge, touch } from './touched.js';
import type {
  Cell,
  Change,
  DraftId,
  EditResult,
  Key,
  Move,
  Operation,
  Overlay,
  Rename,
  Row,
  TableInfo,
  TouchedRows,
  Upsert,
} from './core-types.js';

/** An edit of a draft that does not apply to the current rows. It is tried again whenever they change. */
export interface UnappliedEdit extends Failure {
  /** The values below its properties when they were first written. */
  base: Row;
}

/** The user of a commit and their display name, as far as they are known. */
interface Author {
  by?: string | undefined;
  byName?: string | undefined;
}

/** A property that both the draft and another user have changed. Without a column: a row that the draft deletes. */
export interface CoreConflict extends Author {
  table: string;
  key: Key;
  column?: string;
  theirs: Cell;
  mine: Cell;
}

/** Used instead of a column if the row was inserted or deleted, or if it is unknown what changed. */
const ALL = '*';
const NOT_TRIED = new Error('not tried yet');

export class CoreDraft {
  readonly net = new NetChanges();
  touched: TouchedRows = new Map();
  unapplied: UnappliedEdit[] = [];
  /** The moves among the deletes and inserts of `net`. */
  moves: Move[] = [];
  /** Incremented whenever the draft's content or state may have changed. */
  revision = 0;
  /** By row, the value below each property when the draft first wrote it, or when the user last resolved a conflict. */
  private readonly bases = new Map<string, Row>();
  /** By row and column (or `ALL`), the other user who has written there since. */
  private readonly remote = new Map<string, Map<string, Author>>();

  /** With `overlay`, it is not a draft of this user, and only shows these changes. */
  constructor(
    readonly id: DraftId,
    readonly overlay?: Overlay,
  ) {}

  get begin(): string {
    return `SAVEPOINT draft_${this.id}`;
  }

  /** Ends this draft and every draft above it. */
  get end(): string[] {
    return [`ROLLBACK TO draft_${this.id}`, `RELEASE draft_${this.id}`];
  }

  /** The same draft with other content, which is still to be applied. */
  replaced(edits: readonly UnappliedEdit[]): CoreDraft {
    const draft = new CoreDraft(this.id);
    draft.unapplied = [...edits];
    draft.revision = this.revision + 1;
    for (const [id, by] of this.remote) draft.remote.set(id, by);
    return draft;
  }

  /** The same draft for renamed tables and columns. */
  renamed(rename: Rename): CoreDraft {
    if (this.overlay) return new CoreDraft(this.id, { ...this.overlay, changes: this.overlay.changes.map(rename) });
    const changes = this.contents();
    const now = changes.map(rename);
    return this.moves.length === 0 && now.every((change, at) => change === changes[at])
      ? this
      : this.replaced(now.map((change) => toUnapplied(change)));
  }

  /** What saving the draft writes. */
  operations(): readonly Operation[] {
    return withMoves(this.net.changes(), this.moves);
  }

  /** Makes all edits unapplied. `net` has copies of moved rows, which go stale when the rows below change. */
  restart(): void {
    this.unapplied = this.contents().map((change) => toUnapplied(change));
    this.net.entries.clear();
    this.bases.clear();
    this.moves = [];
  }

  add(edited: EditResult): void {
    for (const change of edited.changes) {
      // A cascade happens again whenever the draft is applied, to the rows that have the reference then.
      if (edited.cascades?.has(change) && this.net.intent(change) === undefined) continue;
      this.net.add(change);
      this.addBase(change);
    }
    const moves = [...netMoves([...this.moves, ...(edited.moves ?? [])])];
    this.moves = moves.filter(([to]) => this.net.entries.has(to)).map(([, move]) => move);
    merge(this.touched, edited.touched);
    this.revision++;
  }

  /** Records a commit of another client. */
  receive(changes: readonly Change[], author: Author): void {
    for (const change of changes)
      if (this.net.intent(change) !== undefined)
        this.addRemote(change, change[0] === 'u' ? Object.keys(change[3]) : [ALL], author);
  }

  /**
   * After a reload, it is unknown what happened: every difference from the original value counts as another user's
   * change.
   */
  reloaded(): void {
    for (const intent of this.net.intents()) this.addRemote(intent, [ALL], {});
  }

  /** Removes changes of tables and columns that no longer exist. */
  dropMissing(tables: ReadonlyMap<string, TableInfo>): void {
    for (const intent of this.net.intents()) {
      const [op, table, key, now] = intent;
      const info = tables.get(table);
      if (key.length !== info?.key.length) {
        this.skip(intent, new CannotApply('invalid', `there is no table ${table} with this key`, table));
        continue;
      }
      const gone = op === 'd' ? [] : Object.keys(now).filter((column) => !info.types.has(column));
      if (gone.length === 0) continue;
      const error = new CannotApply('invalid', `${table} has no ${gone.join(', ')}`, table, key);
      this.unapplied.push({ operation: ['u', table, key, pick(now!, gone)], error, base: this.baseOf(intent, gone) });
      this.net.release(intent, gone);
      this.revision++;
    }
  }

  skip(operation: Operation, error: Error): void {
    const columns = operation[0] === 'u' ? Object.keys(operation[3]) : [];
    this.unapplied.push({ operation, error, base: this.baseOf(operation, columns) });
    if (operation[0] === 'u') this.net.release(operation, columns);
    else this.net.delete(operation);
    this.dropBases(operation);
    this.revision++;
  }

  /** New edits replace unapplied ones at the same place. */
  supersede(changes: readonly Change[]): void {
    this.unapplied = this.unapplied.flatMap((unapplied) => {
      const [op, table, key, now] = unapplied.operation;
      const mine = changes.filter((change) => idOf(change) === idOf(unapplied.operation));
      if (mine.some((change) => change[0] !== 'u')) return [];
      if (op !== 'u' || mine.length === 0) return [unapplied];
      const left = Object.entries(now).filter(([column]) => !mine.some((change) => column in change[3]!));
      return left.length === 0 ? [] : [{ ...unapplied, operation: ['u', table, key, row(left)] }];
    });
  }

  /**
   * Restores the edits that apply again. Returns true if failed ones were split into more parts, which should then be
   * tried.
   */
  retried(errors: ReadonlyMap<Operation, Error>, edited: EditResult): boolean {
    const applied = this.unapplied.filter(({ operation }) => !errors.has(operation));
    this.unapplied = this.unapplied.flatMap(({ operation, base }) => {
      const error = errors.get(operation);
      if (error === undefined) return [];
      return splitFailure({ operation, error }).map((part) => ({
        operation: part,
        error,
        base: part[0] === 'u' ? pick(base, Object.keys(part[3])) : base,
      }));
    });
    if (applied.length > 0) this.add(edited);
    for (const { operation, base } of applied) {
      const known = this.bases.get(idOf(operation));
      if (known === undefined) continue;
      Object.assign(known, pick(base, Object.keys(known)));
      const below = this.net.intent(operation)?.[4] ?? row();
      if (Object.entries(known).some(([column, cell]) => !sameCell(cell, below[column] ?? null)))
        this.addRemote(operation, [ALL], {});
    }
    return this.unapplied.length > errors.size;
  }

  /** Updates the net changes after the draft was applied to other rows. */
  refresh(intents: readonly Change[], effects: readonly Change[]): void {
    const byRow = new Map(net(effects).map((effect) => [idOf(effect), effect]));
    for (const intent of intents) {
      const before = textOf(this.conflictsOf(intent));
      this.net.refresh(intent, byRow.get(idOf(intent)));
      this.updateBase(this.net.intent(intent));
      if (textOf(this.conflictsOf(this.net.intent(intent))) !== before) this.revision++;
    }
    this.touched = touch(new Map(), effects);
  }

  /** All changes of the draft. Their old values are those below when the draft first wrote there. */
  contents(moves = this.moves): (Change | Move)[] {
    const changes = withMoves(this.net.intents(), moves).map((intent): Change | Move => {
      if (intent[0] === 'i' || intent[0] === 'm') return intent;
      const base = this.bases.get(idOf(intent)) ?? row();
      return intent[0] === 'u' ? ['u', intent[1], intent[2], intent[3], base] : ['d', intent[1], intent[2], null, base];
    });
    return [
      ...changes,
      ...this.unapplied.map(({ operation: [op, table, key, now], base }): Change | Move =>
        op === 'd'
          ? ['d', table, key, null, base]
          : op === 'u'
            ? ['u', table, key, now, base]
            : ([op === 'm' ? op : 'i', table, key, now] as Change | Move),
      ),
    ];
  }

  conflicts(): CoreConflict[] {
    return this.remote.size === 0 ? [] : this.net.intents().flatMap((intent) => this.conflictsOf(intent));
  }

  /** Resolves conflicts in favour of the draft: the current values below become its original values. */
  keepMine(change: Change): void {
    const intent = this.net.intent(change);
    const base = intent && this.bases.get(idOf(intent));
    if (base === undefined || intent![0] === 'i') return;
    const old = intent![4];
    for (const column of Object.keys(change[3] ?? { ...base, ...old })) base[column] = old[column] ?? null;
    this.revision++;
  }

  /** This user's own changes below the draft are not conflicts. */
  private updateBase(intent: Change | undefined): void {
    const base = intent && this.bases.get(idOf(intent));
    if (base === undefined || intent![0] === 'i') return;
    for (const column of Object.keys(base))
      if (!this.hasRemote(intent!, column)) base[column] = intent![4][column] ?? null;
  }

  private addRemote(operation: Operation, columns: readonly string[], author: Author): void {
    const known = memo(this.remote, idOf(operation), () => new Map<string, Author>());
    for (const column of columns) known.set(column, author);
  }

  private hasRemote(change: Change, column: string): boolean {
    const remote = this.remote.get(idOf(change));
    return remote !== undefined && (remote.has(column) || remote.has(ALL));
  }

  private conflictsOf(intent: Change | undefined): CoreConflict[] {
    const remote = intent && this.remote.get(idOf(intent));
    if (remote === undefined || intent === undefined || intent[0] === 'i') return [];
    const [op, table, key, now, old] = intent;
    const base = this.bases.get(idOf(intent)) ?? row();
    const differs = (column: string): boolean =>
      this.hasRemote(intent, column) && !sameCell(base[column] ?? null, old[column] ?? null);
    const conflict = (column: string): Pick<CoreConflict, 'table' | 'key' | keyof Author> => ({
      table,
      key,
      ...(remote.get(column) ?? remote.get(ALL)),
    });
    if (op === 'd')
      return Object.keys({ ...base, ...old })
        .filter(differs)
        .slice(0, 1)
        .map((column) => ({ ...conflict(column), theirs: null, mine: null }));
    return Object.keys(now)
      .filter((column) => column in base && differs(column) && !sameCell(now[column]!, old[column] ?? null))
      .map((column) => ({ ...conflict(column), column, theirs: old[column] ?? null, mine: now[column]! }));
  }

  /**
   * Records the original value when the draft first writes a property, and removes it when the draft no longer does.
   */
  private addBase(change: Change): void {
    const intent = this.net.intent(change);
    if (intent === undefined || intent[0] === 'i') return this.dropBases(change);
    const id = idOf(intent);
    const known = this.bases.get(id) ?? row();
    const old = intent[4];
    const columns = intent[0] === 'd' ? Object.keys({ ...known, ...old }) : Object.keys(intent[3]);
    this.bases.set(
      id,
      row(columns.map((column) => [column, (column in known ? known[column] : old[column]) ?? null] as const)),
    );
  }

  private dropBases(operation: Operation): void {
    if (this.net.intent(operation) !== undefined) return;
    this.bases.delete(idOf(operation));
    this.remote.delete(idOf(operation));
  }

  private baseOf(operation: Operation, columns: readonly string[]): Row {
    return pick(this.bases.get(idOf(operation)) ?? row(), columns);
  }
}

/**
 * Converts a change into one that is still to be applied. `saved`: if a row to be inserted exists, it is the same row;
 * otherwise it is another user's.
 */
export function toUnapplied(change: Change | Upsert | Move, saved = false): UnappliedEdit {
  if (change[0] === 's' || change[0] === 'm') return { operation: change, error: NOT_TRIED, base: row() };
  const [op, table, key, now] = change;
  const operation: Operation = op === 'd' ? ['d', table, key] : [saved && op === 'i' ? 's' : op, table, key, now];
  return { operation, error: NOT_TRIED, base: op === 'i' ? row() : change[4] };
}

/** Splits a failed update or an invalid insert into its properties, which may apply separately, unless the row is gone. */
export function splitFailure({ operation, error }: Failure): Operation[] {
  const [op, table, key, now] = operation;
  // An error without a key is about the table.
  const { code, key: about } = error as CannotApply;
  if (op === 'd' || op === 'm' || (op === 'u' ? code === 'not_found' : code !== 'invalid' || !about))
    return [operation];
  const updates = Object.keys(now).map((column): Operation => ['u', table, key, pick(now, [column])]);
  return op === 'u' ? updates : [[op, table, key, row()], ...updates];
}

function textOf(conflicts: readonly CoreConflict[]): string {
  return JSON.stringify(conflicts.map(({ column, theirs, mine }) => [column, encodeValue(theirs), encodeValue(mine)]));
}

function pick(cells: Row, columns: readonly string[]): Row {
  return row(columns.filter((column) => column in cells).map((column) => [column, cells[column]!] as const));
}
