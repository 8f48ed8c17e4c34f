/**
 * A query builder for one table of the contract. It uses property names, binds all values and includes defaults.
 *
 *     from(store, 'annotation').where((w) => w.eq('locked', false).moreThan('x', 3)).orderBy('name').read()
 */
import type { ChangeInfo, Registered, Store, SubscribeOptions, Tree, Unsubscribe, Value } from '../api.js';
import { quoted } from '../capture/quote-sql.js';
import { sameCell } from '../capture/capture.js';
import { propertyOf, type Branch, type Leaf, type Table } from '../contract/model.js';
import { tableOf, within } from '../contract/renames.js';
import { put, showBranch, showLeaf, type Fields } from '../contract/rows-to-trees.js';
import { cellOf } from '../contract/trees-to-rows.js';
import { StoreError, invalid } from '../errors.js';
import { pluginHost } from '../store/plugin-host.js';
import { query } from '../reactive/queries.js';
import type { RowOf, TableOf } from '../typed.js';

/** The names of the scalar properties of a row, nested ones with dots: `text.font.size`. */
export type FieldName<T> = T extends object
  ? {
      [K in keyof T & string]-?: NonNullable<T[K]> extends readonly unknown[] | string | number | boolean | bigint
        ? K
        : NonNullable<T[K]> extends object
          ? K | `${K}.${FieldName<NonNullable<T[K]>>}`
          : K;
    }[keyof T & string]
  : string;

type At<T, F> = F extends keyof T
  ? NonNullable<T[F]>
  : F extends `${infer K}.${infer R}`
    ? K extends keyof T
      ? At<NonNullable<T[K]>, R>
      : Tree
    : Tree;

/** A query under construction. Its methods return the same object. */
export class From<T = Fields> {
  private condition: SqlFragment = { sql: 'TRUE', params: [] };
  private order: SqlFragment[] = [];
  private groups: string[] = [];
  private limitClause: SqlFragment = { sql: '', params: [] };
  private fields: string[] | undefined;

  constructor(
    private readonly store: Store,
    private readonly name: string,
  ) {
    this.table();
  }

  /** Returns only these properties, under their full names (`text.font.size`). */
  select<F extends FieldName<T>>(...fields: F[]): From<{ [K in F]: At<T, K> }> {
    fields.forEach((field) => this.leaf(field));
    this.fields = fields;
    return this as never;
  }

  /** Filters rows. All conditions must hold, also those of several calls. */
  where(build: (where: Where<T>) => unknown): this {
    const part = conditionOf<T>((field) => this.leaf(field), build, ' AND ');
    this.condition = {
      sql: `${this.condition.sql} AND ${part.sql}`,
      params: [...this.condition.params, ...part.params],
    };
    return this;
  }

  /** Sorts by a property; further calls add lower-priority ones. Default: the order of the list, then the key. */
  orderBy(field: FieldName<T>, direction: 'ASC' | 'DESC' = 'ASC'): this {
    if (direction !== 'ASC' && direction !== 'DESC') throw invalid('the direction must be ASC or DESC');
    const { sql, params } = column(this.leaf(field));
    this.order.push({ sql: `${sql} ${direction}`, params });
    return this;
  }

  /** Returns one row for each combination of these properties, with the number of rows as `count`. */
  groupBy<F extends FieldName<T>>(...fields: F[]): From<{ [K in F]: At<T, K> } & { count: number }> {
    this.select(...fields);
    this.groups = fields;
    return this as never;
  }

  /** Returns at most `count` rows, after skipping `offset` rows. */
  limit(count: number, offset = 0): this {
    if (![count, offset].every((one) => Number.isSafeInteger(one) && one >= 0))
      throw invalid('limit and offset must be integers from 0');
    this.limitClause = { sql: ' LIMIT ? OFFSET ?', params: [count, offset] };
    return this;
  }

  /** The generated SQL, which you can also pass to `store.query` and `store.subscribe`. */
  get query(): { sql: string; params: Value[] } {
    const table = this.table();
    const selected = this.fields?.map((field) => ({ field, ...column(this.leaf(field)) }));
    const columns =
      selected?.map(({ field, sql }) => `${sql} AS ${quoted(field)}`) ?? table.columns.map((name) => quoted(name));
    if (this.groups.length > 0) columns.push('count(*) AS count');
    const group = this.groups.length > 0 ? ` GROUP BY ${this.groups.map((_, at) => at + 1).join(', ')}` : '';
    const natural =
      this.groups.length > 0 ? [] : [...(table.order === undefined ? [] : [table.order]), ...table.key].map(quoted);
    const order = this.order.length > 0 ? this.order.map((one) => one.sql) : natural;
    const sorted = order.length > 0 ? ` ORDER BY ${order.join(', ')}` : '';
    return {
      sql: `SELECT ${columns.join(', ')} FROM ${quoted(table.name)} WHERE ${this.condition.sql}${group}${sorted}${this.limitClause.sql}`,
      params: [
        ...(selected ?? []).flatMap((one) => one.params),
        ...this.condition.params,
        ...this.order.flatMap((one) => one.params),
        ...this.limitClause.params,
      ],
    };
  }

  /** Returns the rows. Without `select`, each is a tree without its nested lists. */
  read(): T[] {
    const { sql, params } = this.query;
    return query(pluginHost(this.store).loaded.db, sql, params).map((row) => this.toTree(row));
  }

  /** Returns the first row, or undefined if there is none. */
  readOne(): T | undefined {
    return this.read()[0];
  }

  /** The StoreLite name of `read`. */
  do(): T[] {
    return this.read();
  }

  /** Calls back with the rows immediately, and again when they change. */
  subscribe(callback: (rows: T[], info: ChangeInfo) => void, options?: SubscribeOptions): Unsubscribe {
    return this.store.subscribe(
      this.query,
      (rows, info) =>
        callback(
          rows.map((row) => this.toTree(row)),
          info,
        ),
      options,
    );
  }

  private toTree(row: Record<string, Value>): T {
    const { root, columns } = this.table();
    if (this.fields === undefined)
      return showBranch(
        root,
        columns.map((name) => row[name] ?? null),
        () => undefined,
      ) as T;
    const fields: Fields = {};
    for (const field of this.fields) {
      const leaf = this.leaf(field);
      // The query has already replaced missing values with the defaults that apply.
      const value =
        row[field] === null ? (leaf.required && leaf.nullable ? null : undefined) : showLeaf(leaf, row[field]);
      if (value !== undefined) put(fields, field, value);
    }
    if (this.groups.length > 0) fields.count = row.count as number;
    return Object.freeze(fields) as T;
  }

  private table(): Table {
    const table = tableOf(pluginHost(this.store).model, this.name);
    if (table === undefined) throw new StoreError('not_found', `the contract has no table ${this.name}`);
    return table;
  }

  private leaf(field: string): Property {
    const leaf = within(this.table().root, field.split('.'));
    if (leaf?.kind !== 'leaf' || !this.table().root.leaves.includes(leaf))
      throw new StoreError('not_found', `${this.name} has no property ${field} with a single value`);
    return { ...leaf, optionalParent: optionalParentOf(this.table().root, field) };
  }
}

/**
 * Starts a query for a table of the contract. Nested lists have dotted names: `annotation.points`. Throws StoreError if
 * there is no such table.
 */
export function from<T = never, P = Registered, N extends string = string>(
  store: Store<P>,
  table: TableOf<P, N>,
): From<[T] extends [never] ? RowOf<P, N> : T> {
  return new From(store as Store, table);
}

interface SqlFragment {
  sql: string;
  params: Value[];
}
/**
 * `optionalParent`: the innermost optional object that contains the property. If the object is missing, the default
 * does not apply.
 */
type Property = Leaf & { optionalParent: Branch | undefined };

function optionalParentOf(root: Branch, column: string): Branch | undefined {
  let branch: Branch = root;
  let sparse: Branch | undefined;
  for (const name of column.split('.').slice(0, -1)) {
    const inner = propertyOf(branch, name);
    if (inner?.kind !== 'branch') break;
    branch = inner;
    if (branch.sparse) sparse = branch;
  }
  return sparse;
}

/** The value of a property: the default if nothing is stored. */
function column(leaf: Property): SqlFragment {
  const name = quoted(leaf.column);
  if (leaf.default === undefined) return { sql: name, params: [] };
  const value = `coalesce(${name}, ?)`;
  const params = [cellOf(leaf, leaf.default, '')];
  if (leaf.optionalParent === undefined) return { sql: value, params };
  const present = leaf.optionalParent.leaves.map((one) => `${quoted(one.column)} IS NOT NULL`).join(' OR ');
  return { sql: `CASE WHEN ${present} THEN ${value} END`, params };
}

/** Conditions on the properties of a row. Values are always bound, never inserted into the SQL text. */
export class Where<T = Fields> {
  readonly parts: SqlFragment[] = [];

  constructor(private readonly leaf: (field: string) => Property) {}

  /** Equal in value and type. Properties that are not stored have their default. */
  eq<F extends FieldName<T>>(field: F, value: At<T, F>): this {
    const leaf = this.leaf(field);
    const cell = cellOf(leaf, value as Tree, '');
    // Written so that SQLite can use an index: values equal to the default are not stored.
    if (leaf.default === undefined || !sameCell(cell, cellOf(leaf, leaf.default, '')))
      return this.add({ sql: `${quoted(leaf.column)} = ?`, params: [cell] });
    return this.compare(leaf, '=', cell);
  }

  /** Has a value that is not equal. */
  notEq<F extends FieldName<T>>(field: F, value: At<T, F>): this {
    return this.compare(this.leaf(field), '<>', cellOf(this.leaf(field), value as Tree, ''));
  }

  /** Has neither a value nor a default. */
  isNull(field: FieldName<T>): this {
    return this.test(field, 'IS NULL');
  }

  /** Has a value or a default. */
  notNull(field: FieldName<T>): this {
    return this.test(field, 'IS NOT NULL');
  }

  /** Greater than. Text is compared by code points. */
  moreThan<F extends FieldName<T>>(field: F, value: At<T, F>): this {
    return this.compare(this.leaf(field), '>', cellOf(this.leaf(field), value as Tree, ''));
  }

  /** Greater than or equal. */
  moreThanOrEq<F extends FieldName<T>>(field: F, value: At<T, F>): this {
    return this.compare(this.leaf(field), '>=', cellOf(this.leaf(field), value as Tree, ''));
  }

  /** Less than. */
  lessThan<F extends FieldName<T>>(field: F, value: At<T, F>): this {
    return this.compare(this.leaf(field), '<', cellOf(this.leaf(field), value as Tree, ''));
  }

  /** Less than or equal. */
  lessThanOrEq<F extends FieldName<T>>(field: F, value: At<T, F>): this {
    return this.compare(this.leaf(field), '<=', cellOf(this.leaf(field), value as Tree, ''));
  }

  /** Between two values, both included. */
  betweenAnd<F extends FieldName<T>>(field: F, min: At<T, F>, limitClause: At<T, F>): this {
    return this.moreThanOrEq(field, min).lessThanOrEq(field, limitClause);
  }

  /** Matches a pattern, in which `%` stands for any text and `_` for one character. `contains` has no wildcards. */
  like(field: FieldName<T>, pattern: string): this {
    const { sql, params } = column(this.leaf(field));
    return this.add({ sql: `${sql} LIKE ?`, params: [...params, pattern] });
  }

  /** Contains the text (case-sensitive). */
  contains(field: FieldName<T>, text: string): this {
    const { sql, params } = column(this.leaf(field));
    return this.add({ sql: `instr(${sql}, ?) > 0`, params: [...params, text] });
  }

  /** Equal to one of these values. An empty list matches no rows. */
  in<F extends FieldName<T>>(field: F, values: readonly At<T, F>[]): this {
    return this.among(field, values as readonly Tree[], 'IN');
  }

  /** Has a value that is equal to none of these. */
  notIn<F extends FieldName<T>>(field: F, values: readonly At<T, F>[]): this {
    return this.among(field, values as readonly Tree[], 'NOT IN');
  }

  /** All of these conditions hold. */
  andX(build: (where: Where<T>) => unknown): this {
    return this.add(conditionOf(this.leaf, build, ' AND '));
  }

  /** Any of these conditions holds. */
  orX(build: (where: Where<T>) => unknown): this {
    return this.add(conditionOf(this.leaf, build, ' OR '));
  }

  private compare(leaf: Property, operator: string, cell: Value): this {
    const { sql, params } = column(leaf);
    return this.add({ sql: `${sql} ${operator} ?`, params: [...params, cell] });
  }

  private test(field: string, sql: string): this {
    const part = column(this.leaf(field));
    return this.add({ sql: `${part.sql} ${sql}`, params: part.params });
  }

  private among(field: string, values: readonly Tree[], operator: string): this {
    const leaf = this.leaf(field);
    const { sql, params } = column(leaf);
    const cells = values.map((value) => cellOf(leaf, value, ''));
    return this.add({ sql: `${sql} ${operator} (${cells.map(() => '?').join(', ')})`, params: [...params, ...cells] });
  }

  private add(part: SqlFragment): this {
    this.parts.push(part);
    return this;
  }
}

function conditionOf<T>(
  leaf: (field: string) => Property,
  build: (where: Where<T>) => unknown,
  operator: ' AND ' | ' OR ',
): SqlFragment {
  const where = new Where<T>(leaf);
  build(where);
  if (where.parts.length === 0) return { sql: operator === ' OR ' ? 'FALSE' : 'TRUE', params: [] };
  return {
    sql: `(${where.parts.map((part) => part.sql).join(operator)})`,
    params: where.parts.flatMap((part) => part.params),
  };
}
