/** SQL statements that write rows. All values are bound. */
import { memo } from '../memo.js';
import { allEqual, quoted } from '../capture/quote-sql.js';
import type { TableInfo } from './core-types.js';

export function insertSql(table: TableInfo): string {
  const columns = [...table.key, ...properties(table)];
  return `INSERT INTO main.${quoted(table.name)}(${columns.map(quoted).join(',')}) VALUES(${columns.map(() => '?').join(',')})`;
}

export function updateSql(table: TableInfo, columns: readonly string[]): string {
  return once(table, `u${columns.join('\0')}`, () => {
    const set = columns.map((column) => `${quoted(column)}=?`).join(',');
    return `UPDATE main.${quoted(table.name)} SET ${set} WHERE ${allEqual(table.key)}`;
  });
}

export function deleteSql(table: TableInfo): string {
  return `DELETE FROM main.${quoted(table.name)} WHERE ${allEqual(table.key)}`;
}

export function existsSql(table: TableInfo): string {
  return `SELECT 1 FROM main.${quoted(table.name)} WHERE ${allEqual(table.key)}`;
}

/** A condition that a column has exactly the bound value. For ANY columns, the type must be bound as well. */
export function holdsSql(table: TableInfo, column: string): string {
  const name = quoted(column);
  const type = table.types.get(column);
  if (type === 'ANY') return `${name} IS ? COLLATE BINARY AND typeof(${name})=?`;
  return type === 'TEXT' ? `${name} IS ? COLLATE BINARY` : `${name} IS ?`;
}

export function properties(table: TableInfo): string[] {
  return table.columns.filter((column) => !table.key.includes(column));
}

const texts = new WeakMap<TableInfo, Map<string, string>>();

/** Caches the SQL text, because a rebase needs the same few statements hundreds of times. */
export function once(table: TableInfo, name: string, make: () => string): string {
  return memo(
    memo(texts, table, () => new Map<string, string>()),
    name,
    make,
  );
}
