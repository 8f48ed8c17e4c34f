/** Reads rows and compares them with captured changes. */
import { allEqual, quoted } from '../capture/quote-sql.js';
import { sameCell, typed } from '../capture/capture.js';
import { row } from '../capture/wire.js';
import type { Db } from '../engine/types.js';
import { idOf, net, pick } from './net-changes.js';
import { properties } from './write-statements.js';
import type { Change, Key, Row, TableInfo } from './core-types.js';

/** The properties of a row without NULLs; undefined if the row does not exist. */
export function readRow(db: Db, table: TableInfo, key: Key): Row | undefined {
  const columns = properties(table);
  const cells = columns.flatMap((column) => [`typeof(${quoted(column)})`, quoted(column)]);
  const found = db.get(
    `SELECT ${['1', ...cells].join(',')} FROM main.${quoted(table.name)} WHERE ${allEqual(table.key)}`,
    key,
  );
  if (found === undefined) return undefined;
  const pairs = columns.map(
    (column, i) => [column, typed(table, column, found[2 * i + 1]!, found[2 * i + 2]!)] as const,
  );
  return row(pairs.filter(([, cell]) => cell !== null));
}

/** Whether the changes are consistent with each other, row by row, and lead to the current rows. */
export function areConsistent(db: Db, tables: ReadonlyMap<string, TableInfo>, changes: readonly Change[]): boolean {
  return areSequential(changes) && matchRows(db, tables, net(changes));
}

/**
 * Checks that inserted rows did not exist, that updated and deleted ones did, and that each change found the values
 * that the previous one left.
 */
function areSequential(changes: readonly Change[]): boolean {
  const rows = new Map<string, Row | undefined>();
  return changes.every((change) => {
    const id = idOf(change);
    const follows = !rows.has(id) || isValidAfter(rows.get(id), change);
    rows.set(id, change[0] === 'd' ? undefined : row(Object.entries({ ...rows.get(id), ...change[3] })));
    return follows;
  });
}

function isValidAfter(known: Row | undefined, [op, , , , old]: Change): boolean {
  if (op === 'i' || known === undefined) return op === 'i' && known === undefined;
  return Object.keys(old).every((column) => !(column in known) || sameCell(known[column]!, old[column]!));
}

function matchRows(db: Db, tables: ReadonlyMap<string, TableInfo>, changes: readonly Change[]): boolean {
  return changes.every(([op, name, key, now]) => {
    const found = readRow(db, tables.get(name)!, key);
    if (op === 'd' || found === undefined) return op === 'd' && found === undefined;
    const columns = Object.keys(op === 'i' ? { ...now, ...found } : now);
    return columns.every((column) => sameCell(found[column] ?? null, now[column] ?? null));
  });
}

/** The change that turns `before` into `after`. */
export function difference(
  table: string,
  key: Key,
  before: Row | undefined,
  after: Row | undefined,
): Change | undefined {
  if (before === undefined) return after && ['i', table, key, after];
  if (after === undefined) return ['d', table, key, null, before];
  const changed = Object.keys({ ...before, ...after }).filter(
    (column) => !sameCell(before[column] ?? null, after[column] ?? null),
  );
  return changed.length === 0 ? undefined : ['u', table, key, pick(after, changed), pick(before, changed)];
}
