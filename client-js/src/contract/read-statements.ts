/** SQL statements that read a table of the contract, cached after their first use. */
import { memo } from '../memo.js';
import { allEqual, quoted } from '../capture/quote-sql.js';
import type { Leaf, Table } from './model.js';

/** `"a"=? AND "b"=?` for the first key columns. */
export function where(table: Table, columns = table.key.length): string {
  return allEqual(table.key.slice(0, columns));
}

/** Reads whole rows by the first `given` key columns, each parent's list in order. */
export function rowsSql(table: Table, given: number): string {
  return kept(ROWS, table, given, () => listSql(table, given, table.columns));
}

/** Reads only the keys of those rows. */
export function keysSql(table: Table, given: number): string {
  return kept(KEYS, table, given, () => listSql(table, given, table.key));
}

export function cellSql(table: Table, leaf: Leaf): string {
  return memo(CELLS, leaf, () => `SELECT ${quoted(leaf.column)} FROM ${quoted(table.name)} WHERE ${where(table)}`);
}

type Made = WeakMap<Table, string[]>;
const ROWS: Made = new WeakMap();
const KEYS: Made = new WeakMap();
const CELLS = new WeakMap<Leaf, string>();

function kept(all: Made, table: Table, given: number, make: () => string): string {
  return (memo(all, table, () => [])[given] ??= make());
}

function listSql(table: Table, given: number, columns: string[]): string {
  const select = `SELECT ${columns.map(quoted).join(', ')} FROM ${quoted(table.name)} WHERE ${where(table, given)}`;
  if (given === table.key.length) return select;
  const parents = table.key.slice(given, table.key.length - table.own.length).map(quoted);
  const order = table.order === undefined ? [] : [`${quoted(table.order)}`];
  return `${select} ORDER BY ${[...parents, ...order, ...table.own.map(quoted)].join(', ')}`;
}
