/** Combines changes into net changes: at most one per row, with only the properties that differ in the end. */
import { sameCell } from '../capture/capture.js';
import { keyText, row } from '../capture/wire.js';
import type { Cell, Change, Key, Operation, Row } from './core-types.js';

/** The net change of one row. `whole`: `old` is the complete row, and missing values were NULL. */
interface Entry {
  table: string;
  key: Key;
  before: boolean;
  after: boolean;
  whole: boolean;
  old: Row;
  now: Row;
}

export function net(changes: readonly Change[]): Change[] {
  const all = new NetChanges();
  changes.forEach((change) => all.add(change));
  return all.changes();
}

export class NetChanges {
  /** By `idOf`. */
  readonly entries = new Map<string, Entry>();

  add(change: Change): void {
    const id = idOf(change);
    const entry = this.entries.get(id);
    if (entry === undefined) {
      this.entries.set(id, firstEntry(change));
      return;
    }
    if (change[0] === 'd') {
      // Keeps deletes in the order in which they happened: in a cascade, children before their parent.
      this.entries.delete(id);
      this.entries.set(id, entry);
    }
    fold(entry, change);
    if (isNoOp(entry)) this.entries.delete(id);
  }

  /**
   * Inserts and updates in the order in which rows were first touched, then deletes, so that rows that moved to another
   * parent have left before the old one is deleted.
   */
  changes(): Change[] {
    return deletesLast([...this.entries.values()].map(toChange).filter((change) => change !== undefined));
  }

  /** Like `changes`, but includes properties that are currently equal to the values below. */
  intents(): Change[] {
    return deletesLast([...this.entries.values()].map(toIntent));
  }

  /**
   * Updates a row after its change was applied to other rows. `effect`: what it changed there, or undefined for
   * nothing.
   */
  refresh(intent: Change, effect: Change | undefined): void {
    const id = idOf(intent);
    const entry = this.entries.get(id);
    if (entry === undefined) return;
    if (intent[0] === 'd' && effect?.[0] === 'd') entry.old = row(Object.entries(effect[4]));
    else if (intent[0] === 'd') this.entries.delete(id);
    if (intent[0] !== 'u') return;
    entry.whole = false;
    entry.now = row(Object.entries(intent[3]));
    entry.old = row(Object.keys(entry.now).map((column) => [column, oldCell(effect, column, entry.now)] as const));
  }

  /** The net change of a row, as in `intents`. */
  intent(change: readonly [string, string, Key, ...unknown[]]): Change | undefined {
    const entry = this.entries.get(idOf(change));
    return entry && toIntent(entry);
  }

  delete(operation: Operation): void {
    this.entries.delete(idOf(operation));
  }

  /** Removes these properties of a row from the net changes. */
  release(change: readonly [string, string, Key, ...unknown[]], columns: readonly string[]): void {
    const entry = this.entries.get(idOf(change));
    if (entry === undefined || !entry.after) return;
    for (const column of columns) {
      delete entry.now[column];
      delete entry.old[column];
    }
    if (entry.before && Object.keys({ ...entry.now, ...entry.old }).length === 0) this.entries.delete(idOf(change));
  }
}

function deletesLast(changes: Change[]): Change[] {
  return [...changes.filter((change) => change[0] !== 'd'), ...changes.filter((change) => change[0] === 'd')];
}

function oldCell(effect: Change | undefined, column: string, now: Row): Cell {
  return (effect?.[0] === 'u' && column in effect[4] ? effect[4][column] : now[column]) ?? null;
}

/** The change that reverses this one. */
export function reversed([op, table, key, now, old]: Change): Change {
  if (op === 'i') return ['d', table, key, null, now];
  if (op === 'd') return ['i', table, key, old];
  return ['u', table, key, old, now];
}

export function idOf(change: readonly [string, string, Key, ...unknown[]]): string {
  return `${change[1]} ${keyText(change[2])}`;
}

function firstEntry(change: Change): Entry {
  const [op, table, key, now, old] = change;
  return {
    table,
    key,
    before: op !== 'i',
    after: op !== 'd',
    whole: op !== 'u',
    old: row(Object.entries(old ?? {})),
    now: row(Object.entries(now ?? {})),
  };
}

function fold(entry: Entry, change: Change): void {
  if (change[0] === 'u') foldUpdate(entry, change[3], change[4]);
  else if (change[0] === 'i') foldInsert(entry, change[3]);
  else foldDelete(entry, change[4]);
}

function foldUpdate(entry: Entry, now: Row, old: Row): void {
  for (const column of Object.keys(now)) {
    if (!entry.whole && !(column in entry.old)) entry.old[column] = old[column] ?? null;
    entry.now[column] = now[column] ?? null;
    if (!entry.whole && sameCell(entry.old[column]!, entry.now[column]!)) {
      delete entry.old[column];
      delete entry.now[column];
    }
  }
}

function foldInsert(entry: Entry, now: Row): void {
  entry.now = row(Object.entries(now));
  entry.after = true;
}

function foldDelete(entry: Entry, old: Row): void {
  if (!entry.whole) entry.old = row([...Object.entries(old), ...Object.entries(entry.old)]);
  entry.whole = true;
  entry.after = false;
  entry.now = row();
}

function isNoOp(entry: Entry): boolean {
  if (!entry.before && !entry.after) return true;
  return entry.before && entry.after && changedColumns(entry).length === 0;
}

function changedColumns(entry: Entry): string[] {
  return Object.keys({ ...entry.old, ...entry.now }).filter(
    (column) => !sameCell(entry.old[column] ?? null, entry.now[column] ?? null),
  );
}

function toChange(entry: Entry): Change | undefined {
  if (!entry.before || !entry.after) return isNoOp(entry) ? undefined : toIntent(entry);
  const columns = changedColumns(entry);
  return columns.length === 0 ? undefined : update(entry, columns);
}

function toIntent(entry: Entry): Change {
  const { table, key, before, after } = entry;
  if (!before) return ['i', table, key, withoutNulls(entry.now)];
  if (!after) return ['d', table, key, null, withoutNulls(entry.old)];
  return update(entry, Object.keys({ ...entry.old, ...entry.now }));
}

function update(entry: Entry, columns: readonly string[]): Change {
  return ['u', entry.table, entry.key, pick(entry.now, columns), pick(entry.old, columns)];
}

/** Selects columns of a row. Missing ones are NULL. */
export function pick(cells: Row, columns: readonly string[]): Row {
  return row(columns.map((column) => [column, cells[column] ?? null] as const));
}

function withoutNulls(cells: Row): Row {
  return row(Object.entries(cells).filter(([, cell]) => cell !== null));
}
