/** SQL statements that read a table of the contract, cached after their first use. */
import { memo } from '../memo.js';
import { allEqual, quoted } from '../capture/quote-sql.js';
import type { Leaf, Table } from './model.js';

/** `"a"=? AND "b"=?` for the first key columns. */
export function where(table: Table, columns = table.key.length): string {
  return allEqual(table.key.slice(0, columns));
}

/** Reads whole rows by the first `prefixLength` key columns, each parent's list in order. */
export function rowsSql(table: Table, prefixLength: number): string {
  return cachedSql(ROWS, table, prefixLength, () => listSql(table, prefixLength, table.columns));
}

/** Reads only the keys of those rows. */
export function keysSql(table: Table, prefixLength: number): string {
  return cachedSql(KEYS, table, prefixLength, () => listSql(table, prefixLength, table.key));
}

export function cellSql(table: Table, leaf: Leaf): string {
  return memo(CELLS, leaf, () => `SELECT ${quoted(leaf.column)} FROM ${quoted(table.name)} WHERE ${where(table)}`);
}

type SqlCache = WeakMap<Table, string[]>;
const ROWS: SqlCache = new WeakMap();
const KEYS: SqlCache = new WeakMap();
const CELLS = new WeakMap<Leaf, string>();

function cachedSql(cache: SqlCache, table: Table, prefixLength: number, make: () => string): string {
  const statements = memo(cache, table, () => []);
  statements[prefixLength] ??= make();
  return statements[prefixLength];
}

function listSql(table: Table, prefixLength: number, columns: string[]): string {
  const select = `SELECT ${columns.map(quoted).join(', ')} FROM ${quoted(table.name)} WHERE ${where(table, prefixLength)}`;
  if (prefixLength === table.key.length) return select;
  const parents = table.key.slice(prefixLength, table.key.length - table.own.length).map(quoted);
  const order = table.order === undefined ? [] : [`${quoted(table.order)}`];
  return `${select} ORDER BY ${[...parents, ...order, ...table.own.map(quoted)].join(', ')}`;
}
