/**
 * The content of a draft: its net changes, the original values below them, changes by others, and edits that no longer
 * apply.
 */
import { sameCell } from '../capture/capture.js';
import { encodeValue, row } from '../capture/wire.js';
import { memo } from '../memo.js';
import { CannotApply } from './core-errors.js';
import { idOf, Net, net } from './net-changes.js';
import type { Failure } from './operations.js';
import { merge, touch } from './touched.js';
import type { Cell, Change, DraftId, Edited, Key, Operation, Rename, Row, TableInfo, Touched } from './core-types.js';

/** An edit of a draft that does not apply to the current rows. It is tried again whenever they change. */
export interface Aside extends Failure {
  /** The values below its properties when they were first written. */
  base: Row;
}

/** A property that both the draft and another user have changed. Without a column: a row that the draft deletes. */
export interface Clash {
  table: string;
  key: Key;
  column?: string;
  theirs: Cell;
  mine: Cell;
  by?: string;
}

/** Used instead of a column if the row was inserted or deleted, or if it is unknown what changed. */
const ALL = '*';

export class CoreDraft {
  readonly net = new Net();
  touched: Touched = new Map();
  aside: Aside[] = [];
  /** Incremented whenever the draft's content or state may have changed. */
  stamp = 0;
  /** By row, the value below each property when the draft first wrote it, or when the user last resolved a conflict. */
  private readonly bases = new Map<string, Row>();
  /** By row and column (or `ALL`), the other user who has written there since. */
  private readonly met = new Map<string, Map<string, string | undefined>>();

  constructor(readonly id: DraftId) {}

  get begin(): string {
    return `SAVEPOINT draft_${this.id}`;
  }

  /** Ends this draft and every draft above it. */
  get end(): string[] {
    return [`ROLLBACK TO draft_${this.id}`, `RELEASE draft_${this.id}`];
  }

  /** The same draft with other content, which is still to be applied. */
  replaced(asides: readonly Aside[]): CoreDraft {
    const draft = new CoreDraft(this.id);
    draft.aside = [...asides];
    draft.stamp = this.stamp + 1;
    for (const [id, by] of this.met) draft.met.set(id, by);
    return draft;
  }

  /** The same draft for renamed tables and columns. */
  renamed(rename: Rename): CoreDraft {
    const held = this.holdings();
    const now = held.map(rename);
    return now.every((change, at) => change === held[at]) ? this : this.replaced(now.map((change) => asideOf(change)));
  }

  add(edited: Pick<Edited, 'changes' | 'touched'>): void {
    for (const change of edited.changes) {
      this.net.add(change);
      this.rebase(change);
    }
    merge(this.touched, edited.touched);
    this.stamp++;
  }

  /** Records a commit of another client. `by` is the user's name. */
  meet(changes: readonly Change[], by: string | undefined): void {
    for (const change of changes) if (this.net.intent(change) !== undefined) this.note(change, change[0] === 'u' ? Object.keys(change[3]) : [ALL], by);
  }

  /**
   * After a reload, it is unknown what happened: every difference from the original value counts as another user's
   * change.
   */
  meetAll(): void {
    for (const intent of this.net.intents()) this.note(intent, [ALL], undefined);
  }

  /** Removes changes of tables and columns that no longer exist. */
  dropMissing(tables: ReadonlyMap<string, TableInfo>): void {
    for (const intent of this.net.intents()) {
      const [op, table, key, now] = intent;
      const info = tables.get(table);
      if (key.length !== info?.key.length) {
        this.setAside(intent, new CannotApply('invalid', `there is no table ${table} with this key`, table));
        continue;
      }
      const gone = op === 'd' ? [] : Object.keys(now).filter((column) => !info.types.has(column));
      if (gone.length === 0) continue;
      const error = new CannotApply('invalid', `${table} has no ${gone.join(', ')}`, table, key);
      this.aside.push({ operation: ['u', table, key, pick(now!, gone)], error, base: this.baseOf(intent, gone) });
      this.net.release(intent, gone);
      this.stamp++;
    }
  }

  setAside(operation: Operation, error: Error): void {
    const columns = operation[0] === 'u' ? Object.keys(operation[3]) : [];
    this.aside.push({ operation, error, base: this.baseOf(operation, columns) });
    if (operation[0] === 'u') this.net.release(operation, columns);
    else this.net.forget(operation);
    this.forgetBases(operation);
    this.stamp++;
  }

  /** New edits replace those that were set aside at the same place. */
  supersede(changes: readonly Change[]): void {
    this.aside = this.aside.flatMap((aside) => {
      const [op, table, key, now] = aside.operation;
      const mine = changes.filter((change) => idOf(change) === idOf(aside.operation));
      if (mine.some((change) => change[0] !== 'u')) return [];
      if (op !== 'u' || mine.length === 0) return [aside];
      const left = Object.entries(now).filter(([column]) => !mine.some((change) => column in change[3]!));
      return left.length === 0 ? [] : [{ ...aside, operation: ['u', table, key, row(left)] }];
    });
  }

  /**
   * Restores the edits that apply again. Returns true if failed ones were split into more parts, which should then be
   * tried.
   */
  takeUp(errors: ReadonlyMap<Operation, Error>, effects: readonly Change[]): boolean {
    const fitting = this.aside.filter(({ operation }) => !errors.has(operation));
    this.aside = this.aside.flatMap(({ operation, base }) => {
      const error = errors.get(operation);
      if (error === undefined) return [];
      return apart({ operation, error }).map((part) => ({ operation: part, error, base: part[0] === 'u' ? pick(base, Object.keys(part[3])) : base }));
    });
    if (fitting.length > 0) this.add({ changes: net(effects), touched: touch(new Map(), effects) });
    for (const { operation, base } of fitting) {
      const known = this.bases.get(idOf(operation));
      if (known === undefined) continue;
      Object.assign(known, pick(base, Object.keys(known)));
      const below = this.net.intent(operation)?.[4] ?? row();
      if (Object.entries(known).some(([column, cell]) => !sameCell(cell, below[column] ?? null))) this.note(operation, [ALL], undefined);
    }
    return this.aside.length > errors.size;
  }

  /** Updates the net changes after the draft was applied to other rows. */
  refresh(intents: readonly Change[], effects: readonly Change[]): void {
    const byRow = new Map(net(effects).map((effect) => [idOf(effect), effect]));
    for (const intent of intents) {
      const before = textOf(this.clashesOf(intent));
      this.net.refresh(intent, byRow.get(idOf(intent)));
      this.follow(this.net.intent(intent));
      if (textOf(this.clashesOf(this.net.intent(intent))) !== before) this.stamp++;
    }
    this.touched = touch(new Map(), effects);
  }

  /** All changes of the draft. Their old values are those below when the draft first wrote there. */
  holdings(): Change[] {
    const held = this.net.intents().map((intent): Change => {
      if (intent[0] === 'i') return intent;
      const base = this.bases.get(idOf(intent)) ?? row();
      return intent[0] === 'u' ? ['u', intent[1], intent[2], intent[3], base] : ['d', intent[1], intent[2], null, base];
    });
    return [...held, ...this.aside.map(({ operation: [op, table, key, now], base }): Change =>
      op === 'd' ? ['d', table, key, null, base] : op === 'u' ? ['u', table, key, now, base] : ['i', table, key, now])];
  }

  clashes(): Clash[] {
    return this.met.size === 0 ? [] : this.net.intents().flatMap((intent) => this.clashesOf(intent));
  }

  /** Resolves conflicts in favour of the draft: the current values below become its original values. */
  settle(change: Change): void {
    const intent = this.net.intent(change);
    const base = intent && this.bases.get(idOf(intent));
    if (base === undefined || intent![0] === 'i') return;
    const old = intent![4];
    for (const column of Object.keys(change[3] ?? { ...base, ...old })) base[column] = old[column] ?? null;
    this.stamp++;
  }

  /** This user's own changes below the draft are not conflicts. */
  private follow(intent: Change | undefined): void {
    const base = intent && this.bases.get(idOf(intent));
    if (base === undefined || intent![0] === 'i') return;
    for (const column of Object.keys(base)) if (!this.hasMet(intent!, column)) base[column] = intent![4][column] ?? null;
  }

  private note(operation: Operation, columns: readonly string[], by: string | undefined): void {
    const known = memo(this.met, idOf(operation), () => new Map<string, string | undefined>());
    for (const column of columns) known.set(column, by);
  }

  private hasMet(change: Change, column: string): boolean {
    const met = this.met.get(idOf(change));
    return met !== undefined && (met.has(column) || met.has(ALL));
  }

  private clashesOf(intent: Change | undefined): Clash[] {
    const met = intent && this.met.get(idOf(intent));
    if (met === undefined || intent === undefined || intent[0] === 'i') return [];
    const [op, table, key, now, old] = intent;
    const base = this.bases.get(idOf(intent)) ?? row();
    const differs = (column: string): boolean => this.hasMet(intent, column) && !sameCell(base[column] ?? null, old[column] ?? null);
    const clash = (column: string): Pick<Clash, 'table' | 'key' | 'by'> => {
      const by = met.get(column) ?? met.get(ALL);
      return { table, key, ...(by === undefined ? {} : { by }) };
    };
    if (op === 'd') return Object.keys({ ...base, ...old }).filter(differs).slice(0, 1).map((column) => ({ ...clash(column), theirs: null, mine: null }));
    return Object.keys(now)
      .filter((column) => column in base && differs(column) && !sameCell(now[column]!, old[column] ?? null))
      .map((column) => ({ ...clash(column), column, theirs: old[column] ?? null, mine: now[column]! }));
  }

  /**
   * Records the original value when the draft first writes a property, and removes it when the draft no longer does.
   */
  private rebase(change: Change): void {
    const intent = this.net.intent(change);
    if (intent === undefined || intent[0] === 'i') return this.forgetBases(change);
    const id = idOf(intent);
    const known = this.bases.get(id) ?? row();
    const old = intent[4];
    const columns = intent[0] === 'd' ? Object.keys({ ...known, ...old }) : Object.keys(intent[3]);
    this.bases.set(id, row(columns.map((column) => [column, (column in known ? known[column] : old[column]) ?? null] as const)));
  }

  private forgetBases(operation: Operation): void {
    if (this.net.intent(operation) !== undefined) return;
    this.bases.delete(idOf(operation));
    this.met.delete(idOf(operation));
  }

  private baseOf(operation: Operation, columns: readonly string[]): Row {
    return pick(this.bases.get(idOf(operation)) ?? row(), columns);
  }
}

/**
 * Converts a change into one that is still to be applied. `saved`: if a row to be inserted exists, it is the same row;
 * otherwise it is another user's.
 */
export function asideOf(change: Change, saved = false): Aside {
  const [op, table, key, now] = change;
  const operation: Operation = op === 'd' ? ['d', table, key] : [saved && op === 'i' ? 's' : op, table, key, now];
  return { operation, error: new Error('not tried yet'), base: op === 'i' ? row() : change[4] };
}

/** Splits a failed update or an invalid insert into its properties, which may apply separately, unless the row is gone. */
export function apart({ operation, error }: Failure): Operation[] {
  const [op, table, key, now] = operation;
  // An error without a key is about the table.
  const { code, key: about } = error as CannotApply;
  if (op === 'd' || (op === 'u' ? code === 'not_found' : code !== 'invalid' || !about)) return [operation];
  const updates = Object.keys(now).map((column): Operation => ['u', table, key, pick(now, [column])]);
  return op === 'u' ? updates : [[op, table, key, row()], ...updates];
}

function textOf(clashes: readonly Clash[]): string {
  return JSON.stringify(clashes.map(({ column, theirs, mine }) => [column, encodeValue(theirs), encodeValue(mine)]));
}

function pick(cells: Row, columns: readonly string[]): Row {
  return row(columns.filter((column) => column in cells).map((column) => [column, cells[column]!] as const));
}
