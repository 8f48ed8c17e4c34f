/**
 * Predicts what the server will revert of a step: only values that have not changed since. The rest is returned with
 * the reason.
 */
import type { SkippedPath, Store, TypedText } from '../api.js';
import { sameCell } from '../capture/capture.js';
import { allEqual, quoted } from '../capture/quote-sql.js';
import { keyText, row } from '../capture/wire.js';
import { canonical } from '../contract/canonical.js';
import type { Contract } from '../contract/model.js';
import { storedValue } from '../contract/rows-to-trees.js';
import { idOf, pick } from '../core/net-changes.js';
import { parentOf } from '../core/moves.js';
import type { Change, Key, Move, Operation, Row, TableInfo } from '../core/core-types.js';
import type { References } from '../core/references.js';
import { Real, type Db } from '../engine/types.js';
import { memo } from '../memo.js';
import { RowValidator } from '../validate/row-validator.js';

export type Reason = SkippedPath['reason'];

export interface SkippedChange {
  change: Change | Move;
  reason: Reason;
  message?: string;
}

export interface UndoPlan {
  operations: Operation[];
  skipped: SkippedChange[];
}

/** The current rows: confirmed ones with pending mutations, without drafts. */
export interface ConfirmedRows {
  tables: ReadonlyMap<string, TableInfo>;
  row(table: string, key: Key): Row | undefined;
  references: Pick<References, 'incoming' | 'valuesBefore'>;
  db: Pick<Db, 'all'>;
}

/** The changes that reverse a step. `typing`: those of them that are new updates of shared texts. */
export interface Reversal {
  changes: readonly (Change | Move)[];
  typing: Change[];
  /** These texts afterwards. */
  typed: TypedText[];
}

/** `sharelite/text` registers here, so that undo itself does not need Yjs. */
export const textUndos = new WeakMap<Store, { adapt(changes: Reversal['changes']): Reversal }>();

/** The updates of a shared text are deleted only with their row, because later updates build on them. */
function isTextUpdate(table: string): boolean {
  return table.endsWith('._updates');
}

const VALIDATORS = new WeakMap<Contract, RowValidator>();

/** Moves the values that a later contract does not allow to `skipped`, so that the rest of the row can be restored. */
export function withoutInvalid(contract: Contract, change: Change | Move, skipped: SkippedChange[]): Change | Move {
  const [op, name, key, restored] = change;
  const table = contract.tables.get(name);
  if (op === 'd' || op === 'm' || table === undefined) return change;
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

/** `excluded`: rows (by `idOf`) to leave unchanged. */
export function plan(
  contract: Contract,
  changes: Reversal['changes'],
  rows: ConfirmedRows,
  excluded: ReadonlySet<string>,
): UndoPlan {
  const result: UndoPlan = { operations: [], skipped: [] };
  const deleted = new Set(changes.filter((change) => change[0] === 'd' && !excluded.has(idOf(change))).map(idOf));
  const updated = new Map<string, Row>();
  for (const change of changes) {
    const isSame = sameValues(contract, change[1]);
    if (excluded.has(idOf(change))) result.skipped.push({ change, reason: 'rejected' });
    else if (rows.tables.get(change[1])?.key.length !== change[2].length)
      result.skipped.push({ change, reason: 'unknown' });
    else if (change[0] === 'u' || change[0] === 'm')
      updated.set(idOf(change), planUpdate(result, rows, change, isSame));
    else if (change[0] === 'i') planInsert(result, rows, change);
    else if (!isTextUpdate(change[1])) planDelete(result, rows, change, deleted, updated, isSame);
    else if (!changes.some((other) => deletesText(other, change))) result.skipped.push({ change, reason: 'changed' });
  }
  return result;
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

function deletesText([op, table, key]: Change | Move, update: Change): boolean {
  return op === 'd' && update[1].startsWith(`${table}.`) && keyText(key) === keyText(update[2].slice(0, -1));
}

/** Returns the values that will be written. */
function planUpdate(
  result: UndoPlan,
  rows: ConfirmedRows,
  change: Extract<Change, ['u', ...unknown[]]> | Move,
  isSame: SameValues,
): Row {
  const [, table, key, restored, written = row()] = change;
  const current = rows.row(table, key);
  if (current === undefined) {
    result.skipped.push({ change, reason: 'not_found' });
    return row();
  }
  const parent = change[0] === 'm' ? parentOf(change) : row();
  const columns = Object.keys(restored);
  const unchanged = columns.filter((column) => column in parent || isSame(column, current, written));
  const changed = columns.filter((column) => !unchanged.includes(column));
  if (changed.length > 0)
    result.skipped.push({ change: ['u', table, key, pick(restored, changed), row()], reason: 'changed' });
  if (unchanged.length > 0) result.operations.push([change[0], table, key, pick(restored, unchanged)] as Operation);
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
