/**
 * The effects of `onDelete` are not sent. The server finds them in its own rows, where another user may have changed a
 * reference meanwhile.
 */
import { idOf } from './net-changes.js';
import type { Change, Operation, TableInfo } from './core-types.js';

const DELETE = /^\s*delete\s+from\s+(?:"([^"]+)"|([\p{L}\d_]+))(?:[\s;]|$)/iu;

/**
 * The rows that SQL statements have deleted in the tables that they name. undefined for other statements: these can
 * change or replace keys, and the server would not repeat the effects of that.
 */
export function deletedBySql(statements: readonly string[], captured: readonly Change[]): Change[] | undefined {
  const names = new Set(statements.map((sql) => DELETE.exec(sql)?.slice(1).join('').toLowerCase()));
  return names.has(undefined)
    ? undefined
    : captured.filter(([op, table]) => op === 'd' && names.has(table.toLowerCase()));
}

/** The net changes that references have caused: the operations name neither their rows nor a parent of these. */
export function findCascades(
  changes: readonly Change[],
  operations: readonly Operation[],
  tables: ReadonlyMap<string, TableInfo>,
): Set<Change> {
  const deletes = operations.filter(([op]) => op === 'd');
  if (deletes.length === 0) return new Set();
  // The server does not see the delete of a row that the edit has inserted again.
  const kept = new Set(operations.filter(([op]) => op === 'i' || op === 's').map(idOf));
  if (deletes.some((operation) => kept.has(idOf(operation)))) return new Set();
  const named = new Set(operations.map(idOf));
  const namedTables = [...new Set(operations.map(([, table]) => table))];
  const isNamed = ([op, table, key]: Change): boolean =>
    namedTables.some(
      (name) =>
        (table === name || (op === 'd' && table.startsWith(`${name}.`))) &&
        named.has(idOf([op, name, key.slice(0, tables.get(name)!.key.length)])),
    );
  return new Set(changes.filter((change) => change[0] !== 'i' && !isNamed(change)));
}
