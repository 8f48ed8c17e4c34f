/** Which rows a store must have to validate an operation as if it had all rows, and the SQL that finds them. */
import { quoted } from '../capture/quote-sql.js';
import { encodeValue, type Json } from '../capture/wire.js';
import type { Table } from '../contract/model.js';
import type { Cell, Key, Operation } from '../core/core-types.js';
import { properties } from '../core/write-statements.js';
import { memo } from '../memo.js';
import type { LoadedProject } from '../store/loaded.js';

/** The rows of a table that have these values: the last `limit` of their list. */
export interface Lookup {
  table: string;
  columns: readonly string[];
  values: readonly Cell[];
  limit: number;
}

/** No limit, as SQLite writes it. */
const ALL = -1;
const LOOKUPS_PER_STATEMENT = 500;
const UNIQUE_COLUMNS = `SELECT json_group_array(info.name) FROM pragma_index_list(?) AS list, pragma_index_info(list.name) AS info
  WHERE list."unique" GROUP BY list.name HAVING count(*) = count(info.name)`;

/** The rows whose key begins with `prefix`. */
const byPrefix = ({ name, key }: Table, prefix: Key, limit: number): Lookup => ({
  table: name,
  columns: key.slice(0, prefix.length),
  values: prefix,
  limit,
});

/** A row and the rows that contain it. */
export function withParents(table: Table, key: Key): Lookup[] {
  return [
    byPrefix(table, key, ALL),
    ...(table.parent ? withParents(table.parent, key.slice(0, -table.own.length)) : []),
  ];
}

/** The items of all nested lists of a row. */
export function nestedRows(table: Table, key: Key): Lookup[] {
  return table.children.flatMap((list) => [byPrefix(list.table, key, ALL), ...nestedRows(list.table, key)]);
}

/** The other rows on which it depends whether operations are valid. The store must have their own rows already. */
export function relatedRows({ contract, core, db }: LoadedProject, operations: readonly Operation[]): Lookup[] {
  const references = [...core.references.incoming.values()].flat();
  const uniques = new Map<string, string[][]>();
  // At least one of this many rows is not changed by the operations.
  const enough = operations.length + 1;
  return operations.flatMap(([op, name, key, cells]) => {
    const table = contract.tables.get(name)!;
    const row = {
      ...core.row(name, key),
      ...Object.fromEntries(key.map((part, at) => [table.key[at]!, part])),
      ...cells,
    };
    const find = (other: string, columns: readonly string[], own: readonly string[], limit: number): Lookup[] => {
      const values = own.map((column) => row[column] ?? null);
      const isWritten = op !== 'u' || own.some((column) => column in cells);
      return isWritten && !values.includes(null) ? [{ table: other, columns, values, limit }] : [];
    };
    const unique = memo(uniques, name, () =>
      db.all(UNIQUE_COLUMNS, [name]).map(([columns]) => JSON.parse(String(columns)) as string[]),
    );
    const needsSiblings =
      op !== 'u' && (table.minimum > 0 || (op !== 'd' && table.order !== undefined && !(table.order in cells)));
    return [
      ...references.flatMap((each) =>
        each.target === name && op !== 'i' ? find(each.table, each.columns, each.targetColumns, enough) : [],
      ),
      ...references.flatMap((each) =>
        each.table === name && op !== 'd' ? find(each.target, each.targetColumns, each.columns, ALL) : [],
      ),
      ...(op === 'd' ? [] : unique.flatMap((columns) => find(name, columns, columns, ALL))),
      ...(needsSiblings ? [byPrefix(table, key.slice(0, -table.own.length), table.minimum + enough)] : []),
      // Lengths are validated only in mutations that insert or delete rows.
      ...table.children.flatMap((list) =>
        list.table.minimum > 0 && op === 'u' && operations.length > 1
          ? [byPrefix(list.table, key, list.table.minimum)]
          : [],
      ),
    ];
  });
}

/** Statements that return the key and then the properties of each row that is found. */
export function statementsFor(
  { contract, core }: LoadedProject,
  lookups: readonly Lookup[],
): { table: string; sql: string; params: Json[] }[] {
  const groups = new Map<string, { lookup: Lookup; tuples: Map<string, Json[]> }>();
  for (const lookup of lookups) {
    const values = lookup.values.map((value) => encodeValue(value));
    memo(groups, JSON.stringify([lookup.table, lookup.columns, lookup.limit]), () => ({
      lookup,
      tuples: new Map<string, Json[]>(),
    })).tuples.set(JSON.stringify(values), values);
  }
  return [...groups.values()].flatMap(({ lookup: { table, columns, limit }, tuples }) => {
    const stored = core.tables.get(table)!;
    const { order } = contract.tables.get(table)!;
    const select = (alias: string): string =>
      [...stored.key, ...properties(stored)].map((name) => `${alias}.${quoted(name)} AS ${quoted(name)}`).join();
    const matches = (value: (at: number) => string): string =>
      columns.map((column, at) => `t.${quoted(column)} = ${value(at)}`).join(' AND ') || 'TRUE';
    const last = order === undefined || limit === ALL ? '' : `ORDER BY t.${quoted(order)} DESC`;
    const all = [...tuples.values()];
    // A window would sort the whole list.
    if (all.length === 1)
      return [
        {
          table,
          sql: `SELECT ${select('t')} FROM ${quoted(table)} AS t WHERE ${matches(() => '?')} ${last} LIMIT ${limit}`,
          params: all[0]!,
        },
      ];
    return Array.from({ length: Math.ceil(all.length / LOOKUPS_PER_STATEMENT) }, (_, at) => {
      const batch = all.slice(at * LOOKUPS_PER_STATEMENT, (at + 1) * LOOKUPS_PER_STATEMENT);
      const placeholders = batch.map((values) => `(${values.map(() => '?').join()})`).join();
      const from = `FROM (VALUES ${placeholders}) AS v CROSS JOIN ${quoted(table)} AS t WHERE ${matches((part) => `v.column${part + 1}`)}`;
      const rowNumber = `row_number() OVER (PARTITION BY ${columns.map((column) => `t.${quoted(column)}`).join()} ${last})`;
      const sql =
        limit === ALL
          ? `SELECT ${select('t')} ${from}`
          : `SELECT ${select('n')} FROM (SELECT ${select('t')}, ${rowNumber} AS _place ${from}) AS n WHERE _place <= ${limit}`;
      return { table, sql, params: batch.flat() };
    });
  });
}
