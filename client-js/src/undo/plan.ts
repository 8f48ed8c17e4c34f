/**
 * Decides which parts of a step can be undone now: only values that have not changed since. The rest is returned with
 * the reason.
 */
import type { Expectation, SkippedPath, Store, Value } from '../api.js';
import { sameCell } from '../capture/capture.js';
import { allEqual, quoted } from '../capture/quote-sql.js';
import { keyText, row } from '../capture/wire.js';
import { canonical } from '../contract/canonical.js';
import { sqlOf } from '../contract/contract-schema.js';
import type { Contract } from '../contract/model.js';
import { storedValue } from '../contract/rows-to-trees.js';
import { idOf } from '../core/net-changes.js';
import { properties } from '../core/write-statements.js';
import type { Change, Key, Operation, Row, TableInfo } from '../core/core-types.js';
import type { References } from '../core/references.js';
import { Real, type Db } from '../engine/types.js';
import { memo } from '../memo.js';
import { RowValidator } from '../validate/row-validator.js';

export type Reason = SkippedPath['reason'];

export interface SkippedChange {
  change: Change;
  reason: Reason;
  message?: string;
}

export interface UndoPlan {
  operations: Operation[];
  /** Preconditions for the server, so that commits that have not arrived here yet are not overwritten. */
  expect: Expectation[];
  skipped: SkippedChange[];
}

/** The current rows: confirmed ones with pending mutations, without drafts. */
export interface ConfirmedRows {
  tables: ReadonlyMap<string, TableInfo>;
  row(table: string, key: Key): Row | undefined;
  references: Pick<References, 'incoming' | 'valuesBefore'>;
  db: Pick<Db, 'all'>;
  /** The confirmed version, and the pending mutations above it. */
  version: number;
  pending: readonly unknown[];
}

/** `sharelite/text` registers here, so that undo itself does not need Yjs. */
export const textUndos = new WeakMap<Store, { adapt(changes: readonly Change[]): Change[] }>();

/** The updates of a shared text are deleted only with their row, because later updates build on them. */
function isTextUpdate(table: string): boolean {
  return table.endsWith('._updates');
}

const VALIDATORS = new WeakMap<Contract, RowValidator>();

/** Moves the values that a later contract does not allow to `skipped`, so that the rest of the row can be restored. */
export function withoutInvalid(contract: Contract, change: Change, skipped: SkippedChange[]): Change {
  const [op, name, key, restored] = change;
  const table = contract.tables.get(name);
  if (op === 'd' || table === undefined) return change;
  const validator = memo(VALIDATORS, contract, () => new RowValidator(contract));
  const valid = Object.entries(restored).filter(([column, cell]) => {
    const leaf = table.root.leaves.find((one) => one.column === column);
    const [error] = leaf ? validator.cell(leaf, cell instanceof Real ? cell.value : cell) : [];
    const part: Change = ['u', name, key, pick(restored, [column]), row()];
    if (!table.types.has(column)) skipped.push({ change: part, reason: 'unknown' });
    else if (error)
      skipped.push({
        change: part,
        reason: 'rejected',
        message: `${String(cell instanceof Real ? cell.value : cell)}: ${error.message}`,
      });
    return table.types.has(column) && !error;
  });
  return op === 'i' ? [op, name, key, row(valid)] : [op, name, key, row(valid), change[4]];
}

/** A number that became a text and then a list is `["1"]` in the row, but `[1]` if a step is converted at once. */
export function withStoredLists(contract: Contract, rows: ConfirmedRows, change: Change): Change {
  if (change[0] !== 'u') return change;
  const [op, name, key, restored, written] = change;
  const table = contract.tables.get(name);
  const lists =
    table?.key.length === key.length ? table.root.leaves.filter(({ retyped, form }) => retyped && form === 'json') : [];
  const unquoted = (cell: unknown): string => String(cell).replace(/^\["([^",]*)"\]$/, '[$1]');
  const stored = lists.map(({ column }) => [column, rows.row(name, key)?.[column] ?? null] as const);
  return [
    op,
    name,
    key,
    restored,
    row([
      ...Object.entries(written),
      ...stored.filter(([column, cell]) => unquoted(cell) === unquoted(written[column])),
    ]),
  ];
}

/** `excluded`: rows (by `idOf`) to leave unchanged. */
export function plan(
  contract: Contract,
  changes: readonly Change[],
  rows: ConfirmedRows,
  excluded: ReadonlySet<string>,
): UndoPlan {
  const result: UndoPlan = { operations: [], expect: [], skipped: [] };
  const deleted = new Set(changes.filter((change) => change[0] === 'd' && !excluded.has(idOf(change))).map(idOf));
  const updated = new Map<string, Row>();
  for (const change of changes) {
    const isSame = sameValues(contract, change[1]);
    if (excluded.has(idOf(change))) result.skipped.push({ change, reason: 'rejected' });
    else if (rows.tables.get(change[1])?.key.length !== change[2].length)
      result.skipped.push({ change, reason: 'unknown' });
    else if (change[0] === 'u') updated.set(idOf(change), planUpdate(result, rows, change, isSame));
    else if (change[0] === 'i') planInsert(result, rows, change);
    else if (!isTextUpdate(change[1])) planDelete(result, rows, change, deleted, updated, isSame);
    else if (!changes.some((other) => deletesText(other, change))) result.skipped.push({ change, reason: 'changed' });
  }
  return result;
}

/**
 * Stored triggers also fire for an undo. The values that they computed for the step must be restored after that, or
 * the effect counts twice. So updates are sent last and in their original order, except those of references.
 */
export function effectsLast({ document }: Contract, { references }: ConfirmedRows, changes: Change[]): Change[] {
  if (sqlOf(document).triggers === undefined) return changes;
  const all = [...references.incoming.values()].flat();
  const isLate = ([op, table, , now]: Change): boolean =>
    op === 'u' && !all.some((one) => one.table === table && one.columns.some((column) => column in now));
  return [...changes.filter((change) => !isLate(change)), ...changes.filter(isLate).reverse()];
}

type SameValues = (column: string, one: Row, other: Row) => boolean;

/** SQL and triggers can store the default for which edits store NULL. */
function sameValues({ tables }: Contract, table: string): SameValues {
  return (column, one, other) => {
    const cells = [one[column] ?? null, other[column] ?? null] as const;
    if (sameCell(...cells)) return true;
    const leaf = tables.get(table)?.root.leaves.find((each) => each.column === column);
    if (leaf?.default === undefined || !cells.includes(null)) return false;
    const cell = cells[0] ?? cells[1];
    return canonical(storedValue(leaf, cell instanceof Real ? cell.value : cell)) === canonical(leaf.default);
  };
}

function deletesText([op, table, key]: Change, update: Change): boolean {
  return op === 'd' && update[1].startsWith(`${table}.`) && keyText(key) === keyText(update[2].slice(0, -1));
}

/** Returns the values that will be written. */
function planUpdate(
  result: UndoPlan,
  rows: ConfirmedRows,
  change: Extract<Change, ['u', ...unknown[]]>,
  isSame: SameValues,
): Row {
  const [, table, key, restored, written] = change;
  const current = rows.row(table, key);
  const skip = (columns: string[], reason: Reason): void => {
    if (columns.length > 0)
      result.skipped.push({ change: ['u', table, key, pick(restored, columns), pick(written, columns)], reason });
  };
  const columns = Object.keys(restored);
  const unchanged = columns.filter((column) => current !== undefined && isSame(column, current, written));
  skip(
    columns.filter((column) => !unchanged.includes(column)),
    current === undefined ? 'not_found' : 'changed',
  );
  if (unchanged.length > 0) {
    result.operations.push(['u', table, key, pick(restored, unchanged)]);
    result.expect.push(expectValues(table, key, pick(written, unchanged)));
  }
  return pick(restored, unchanged);
}

function planInsert(result: UndoPlan, rows: ConfirmedRows, change: Extract<Change, ['i', ...unknown[]]>): void {
  const [, table, key, restored] = change;
  if (rows.row(table, key) !== undefined) return void result.skipped.push({ change, reason: 'exists' });
  result.operations.push(['i', table, key, restored]);
}

/**
 * An inserted row is deleted only if it has not changed since and no rows of other users refer to it. `updated`: the
 * values that are written before.
 */
function planDelete(
  result: UndoPlan,
  rows: ConfirmedRows,
  change: Extract<Change, ['d', ...unknown[]]>,
  deleted: Set<string>,
  updated: ReadonlyMap<string, Row>,
  isSame: SameValues,
): void {
  const [, table, key, , written] = change;
  const current = rows.row(table, key);
  if (current === undefined) return void result.skipped.push({ change, reason: 'not_found' });
  const { types } = rows.tables.get(table)!;
  const columns = [...new Set([...Object.keys(current), ...Object.keys(written)])].filter((column) =>
    types.has(column),
  );
  const unchanged = columns.every((column) => isSame(column, current, written));
  const isReferenced = (): boolean =>
    referrers(rows, table, key, current).some(([name, own, reference]) => {
      const id = idOf(['d', name, own]);
      return (
        !isTextUpdate(name) && !deleted.has(id) && !reference.some((column) => updated.get(id)?.[column] !== undefined)
      );
    });
  if (!unchanged || isReferenced()) {
    deleted.delete(idOf(change));
    return void result.skipped.push({ change, reason: unchanged ? 'referenced' : 'changed' });
  }
  result.operations.push(['d', table, key]);
  result.expect.push(expectUnchanged(rows, table, key, written));
}

/**
 * The rows that refer to this row or to rows of its nested lists. Deleting it would change or delete them, or fail
 * because of them.
 */
function referrers(
  { db, tables, references }: ConfirmedRows,
  table: string,
  key: Key,
  row: Row,
): [table: string, key: Key, columns: string[]][] {
  return (references.incoming.get(table) ?? []).flatMap((reference) => {
    const values = references.valuesBefore(table, key, row, reference.targetColumns);
    const where = allEqual(reference.columns);
    const keys = tables.get(reference.table)!.key.map(quoted).join(',');
    return db
      .all(`SELECT ${keys} FROM main.${quoted(reference.table)} WHERE ${where}`, values)
      .map((found): [string, Key, string[]] => [reference.table, found, reference.columns]);
  });
}

/** Columns that are NULL must still be NULL, too. Without pending mutations, the shorter `since` says the same. */
function expectUnchanged(
  { tables, version, pending }: ConfirmedRows,
  table: string,
  key: Key,
  written: Row,
): Expectation {
  if (pending.length === 0) return { kind: 'since', table, key, version };
  return expectValues(table, key, pick(written, properties(tables.get(table)!)));
}

function expectValues(table: string, key: Key, cells: Row): Expectation {
  // Expectations created here may contain a Real, which is encoded like any other value.
  return { kind: '=', table, key, cells: cells as Record<string, Value> };
}

function pick(cells: Row, columns: readonly string[]): Row {
  return row(columns.map((column) => [column, cells[column] ?? null] as const));
}
