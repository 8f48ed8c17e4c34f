/** Reads pages of a table with SQL on the server. */
import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { createSearch, type Key, type Tree, type Value } from 'sharelite';
import { caselessGlob, keyText, numberOf, quoted, rowPath, showLeaf, type Leaf, type Table } from 'sharelite/tables';
import { clientOptions, runSql, type SqlResult, type Statement } from '../app/api';
import { href } from '../app/route';
import { liveKey, useProject } from '../project/context';

export const PAGE_SIZE = 50;
export const MAX_MATCHES = 1000;

const COMPARISONS = { '=': '=', '≠': 'IS NOT', '<': '<', '≤': '<=', '>': '>', '≥': '>=' };
export const OPERATORS = ['=', '≠', '<', '≤', '>', '≥', 'contains', 'is empty', 'is not empty'] as const;
export type Operator = (typeof OPERATORS)[number];
export type Filter = [column: string, operator: Operator, text: string];
export const isComparison = (operator: Operator): operator is keyof typeof COMPARISONS => operator in COMPARISONS;

/** Which rows of a table to show. `at`: an earlier version. */
export interface View {
  filters: Filter[];
  page: number;
  search?: string;
  sort?: string;
  isDescending?: boolean;
  at?: number;
}

/** `cells`: by column, with defaults. Bytes are replaced by their length. `lengths`: of the nested lists. */
export interface Row {
  id: string;
  key: Key;
  path: string;
  cells: Map<string, Value>;
  lengths: number[];
}

/** Whether the path of a row identifies it. If a key allows text and integers, the path of "12" is that of 12. */
export function hasPath(table: Table, key: Key): boolean {
  return !key.some(
    (part, index) =>
      table.types.get(table.key[index]!) === 'ANY' && typeof part === 'string' && /^(0|-?[1-9]\d*)$/.test(part),
  );
}

/** The condition for the rows whose key begins with `key`. */
export const whereKey = (table: Table, key: Key): string =>
  `WHERE ${key.map((_, index) => `${quoted(table.key[index]!)} = ?`).join(' AND ')}`;

export const equalTo = (columns: string[], values: (Tree | undefined)[]): Filter[] =>
  values.map((value, index) => [columns[index]!, '=', String(value)]);

export function rowsHref(project: string, table: string, filters: Filter[], at?: number): string {
  return href(`projects/${project}/data`, { table, filter: JSON.stringify(filters), at });
}

export function cellValue(leaf: Leaf, cell: Value | undefined): Tree {
  return cell === null || cell === undefined ? null : (showLeaf(leaf, cell) ?? null);
}

export const byColumn = ({ columns, rows }: SqlResult): Map<string, Value>[] =>
  rows.map((row) => new Map(columns.map((column, index) => [column, row[index]!])));

/** With the alias of the table, because SQLite may read an unknown quoted name as a string. */
const column = (name: string): string => `t.${quoted(name)}`;
export const fromTable = (table: Table): string => `FROM ${quoted(`${table.name}_full`)} AS t`;

export function orderBy(table: Table, sort?: string, isDescending = false): string {
  const defaultOrder = [...table.key.slice(0, -table.own.length), ...(table.order ? [table.order] : []), ...table.own];
  return `ORDER BY ${(sort ? [sort, ...table.key] : defaultOrder).map((name) => column(name) + (isDescending ? ' DESC' : '')).join(', ')}`;
}

export function combine(conditions: Statement[], operator: 'AND' | 'OR'): Statement {
  const sql = conditions.map((part) => `(${part.sql})`).join(` ${operator} `) || (operator === 'AND' ? '1' : '0');
  return { sql, params: conditions.flatMap(({ params = [] }) => params) };
}

export function condition(table: Table, [name, operator, text]: Filter): Statement {
  // LIKE is faster in large tables, but ignores the case of ASCII letters only.
  if (operator === 'contains' && /\P{ASCII}/u.test(text))
    return { sql: `${column(name)} GLOB ?`, params: [`*${caselessGlob(text)}*`] };
  if (operator === 'contains')
    return { sql: `${column(name)} LIKE ? ESCAPE '\\'`, params: [`%${text.replace(/[\\%_]/g, '\\$&')}%`] };
  if (!isComparison(operator))
    return { sql: `coalesce(${column(name)}, '') ${operator === 'is empty' ? '=' : '<>'} ''` };
  const type = table.types.get(name);
  const value = type === 'TEXT' ? text : text === 'true' ? 1 : text === 'false' ? 0 : (numberOf(text) as Value);
  if (type === 'ANY' && operator === '=') return { sql: `${column(name)} IN (?, ?)`, params: [value, text] };
  return { sql: `${column(name)} ${COMPARISONS[operator]} ?`, params: [value] };
}

export function useRows(table: Table, { filters, page, search = '', sort, isDescending, at }: View) {
  const {
    project: { id },
    schema,
  } = useProject();
  const hasIndex = at === undefined && schema.info.get(table.name)!.fulltext.length > 0;

  const searchCondition = async (): Promise<Statement & { isCut?: boolean }> => {
    const words = search.split(/\s+/).filter(Boolean);
    if (words.length > 0 && hasIndex) {
      const { rows, more } = await createSearch(clientOptions(id))(search, { table: table.name, limit: MAX_MATCHES });
      const keys = rows.map(({ key }) => `(${key.map(() => '?').join()})`).join();
      return {
        sql: keys ? `(${table.key.map(column).join()}) IN (VALUES ${keys})` : '0',
        params: rows.flatMap(({ key }) => key),
        isCut: more,
      };
    }
    const texts = table.root.leaves.filter(
      (leaf) => (leaf.type === 'TEXT' || leaf.type === 'ANY') && leaf.column !== table.order,
    );
    return combine(
      words.map((word) =>
        combine(
          texts.map((leaf) => condition(table, [leaf.column, 'contains', word])),
          'OR',
        ),
      ),
      'AND',
    );
  };

  const select = async (columns: string, rest = '') => {
    const found = await searchCondition();
    const { sql, params } = combine([found, ...filters.map((filter) => condition(table, filter))], 'AND');
    const { version, results } = await runSql(
      id,
      [{ sql: `SELECT ${columns} ${fromTable(table)} WHERE ${sql} ${rest}`, params }],
      at,
    );
    return { version, result: results[0]!, isCut: found.isCut };
  };

  const readPage = async () => {
    const columns = table.columns.map(
      (name) => `${table.types.get(name) === 'BLOB' ? `length(${column(name)})` : column(name)} AS ${quoted(name)}`,
    );
    const lengths = table.children.map(({ table: child }, index) => {
      const isChild = table.key.map((name, part) => `c.${quoted(child.key[part]!)} = ${column(name)}`).join(' AND ');
      return `(SELECT count(*) FROM ${quoted(child.name)} AS c WHERE ${isChild}) AS _length${index}`;
    });
    const { version, result, isCut } = await select(
      [...columns, ...lengths].join(', '),
      `${orderBy(table, sort, isDescending)} LIMIT ${PAGE_SIZE + 1} OFFSET ${page * PAGE_SIZE}`,
    );
    const rows = byColumn(result)
      .slice(0, PAGE_SIZE)
      .map((cells): Row => {
        const key = table.key.map((name) => cells.get(name)!);
        return {
          id: keyText(key),
          key,
          path: rowPath(table, key),
          cells,
          lengths: lengths.map((_, index) => Number(cells.get(`_length${index}`))),
        };
      });
    return { version, rows, isCut, hasMore: result.rows.length > PAGE_SIZE };
  };

  const selection = [schema.hash, table.name, filters, search];
  const key = at ? ['rows', id, at, ...selection] : liveKey(id, ...selection);
  return {
    rows: useQuery({
      queryKey: [...key, page, sort, isDescending],
      queryFn: readPage,
      placeholderData: keepPreviousData,
      structuralSharing: false,
    }),
    // On its own, because counting reads all rows.
    count: useQuery({
      queryKey: [...key, 'count'],
      queryFn: async () => Number((await select('count(*)')).result.rows[0]![0]),
    }),
  };
}
