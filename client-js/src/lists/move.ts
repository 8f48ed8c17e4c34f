/**
 * Moves rows within their list, into another list or in a tree. Only the moved rows are written. If there is no room
 * between their new neighbours, as few of those as possible are written too.
 */
import type { Key, PathOf, Registered, Store, Tree, Transaction, Value } from '../api.js';
import { quoted } from '../capture/quote-sql.js';
import { keyText, row as cellsOf } from '../capture/wire.js';
import type { Leaf, Table } from '../contract/model.js';
import { showLeaf } from '../contract/rows-to-trees.js';
import { where } from '../contract/read-statements.js';
import { cellOf, pointerOf, storeLeaf } from '../contract/trees-to-rows.js';
import { invalid, notFound } from '../errors.js';
import { arrange } from '../paths/order.js';
import { keySegment } from '../paths/key.js';
import type { ListPlace, RowPlace } from '../paths/place.js';
import { maxOrderLength } from '../paths/list-position.js';
import { pluginHost } from '../store/plugin-host.js';
import type { TransactionBody } from '../store/transaction.js';

/** Where to move rows. By default, to the end of their list. */
export interface MoveTarget<P = Registered, K extends string = string> {
  /** Path of the row before or after which to insert the moved rows. */
  before?: PathOf<P, K>;
  after?: PathOf<P, K>;
  /** Index among the rows that are not moved, starting at 0. */
  at?: number;
  /**
   * A nested list of another row (`layer/l2/items`). The rows move there with their nested lists and keep their own
   * keys. They also keep values that the role hides, and the changes of other users that reach the server first.
   */
  list?: PathOf<P, K>;
  /** In a tree: path of the new parent row; null moves the rows to the top level. */
  under?: PathOf<P, K> | null;
  /** For lists formed by rows with equal values: the property (`layer` of a shape) and the new value. */
  among?: string;
  value?: Tree;
}

interface Sibling {
  key: Key;
  order: string | null;
}

/**
 * Moves rows of one list in the given order and returns their paths, which change if they move to another row's list.
 * Call it in a transaction of the store or of a draft. The transaction fails if the move would create a cycle in a
 * tree. With `missing: 'skip'`, the server skips rows that another user has deleted meanwhile.
 */
export function move<P, K extends string>(
  store: Store<P>,
  t: Transaction<P>,
  paths: PathOf<P, K> | readonly PathOf<P, K>[],
  target: MoveTarget<P, K>,
): string[] {
  const { loaded } = pluginHost(store);
  const rows = [paths].flat().map((path) => rowAt(loaded.place(path), path));
  const [first] = rows;
  if (first === undefined) return [];
  if (rows.some((row) => row.table !== first.table))
    throw invalid('rows from different lists cannot be moved together');
  if (target.list === undefined)
    return new Mover(t, first.table, (path) => rowAt(loaded.place(path), path)).move(rows, target as never);
  const list = loaded.place(target.list);
  if (list.kind !== 'list' || list.table !== first.table) throw invalid(`${target.list} is not a list of these rows`);
  const { list: _, ...position } = target;
  const moved = rows.map((row) => loaded.place(moveToList(t, row, list)) as RowPlace);
  return new Mover(t, first.table, (path) => rowAt(loaded.place(path), path)).move(moved, position);
}

/** Moves a row with its nested lists into another list of the same type. */
function moveToList(t: Transaction, row: RowPlace, list: ListPlace): string {
  const own = keySegment(row.key.slice(list.parent.length));
  if (keyText(row.key.slice(0, list.parent.length)) === keyText(list.parent)) return row.path;
  const parent = cellsOf(list.parent.map((part, at) => [row.table.key[at]!, part]));
  (t as TransactionBody).apply(['m', row.table.name, row.key, parent]);
  return `${list.path}/${own}`;
}

class Mover {
  constructor(
    private readonly t: Transaction,
    private readonly table: Table,
    private readonly row: (path: string) => RowPlace,
  ) {}

  move(rows: readonly RowPlace[], target: MoveTarget): string[] {
    const by = this.grouping(target);
    const group = this.group(rows[0]!, target, by);
    if (by !== undefined) for (const row of rows) this.write(row.key, by.column, group);
    if (this.table.order !== undefined) this.arrange(rows, target, by, group);
    else if (target.before !== undefined || target.after !== undefined || target.at !== undefined)
      throw invalid(`${this.table.name} has no order; set x-sql.order in its contract`);
    return rows.map((row) => row.path);
  }

  /** The property whose equal values form a list within the table. */
  private grouping({ among, under }: MoveTarget): Leaf | undefined {
    const column = among?.replaceAll('/', '.') ?? this.table.tree;
    if (under !== undefined && this.table.tree === undefined)
      throw invalid(`${this.table.name} is not a tree; set x-sql.tree in its contract`);
    const by = this.table.root.leaves.find((leaf) => leaf.column === column);
    if (column !== undefined && by === undefined) throw invalid(`${this.table.name} has no property ${column}`);
    return by;
  }

  /** The value as stored: NULL for the default. */
  private group({ key }: RowPlace, { under, among, value }: MoveTarget, by: Leaf | undefined): Value {
    if (by === undefined) return null;
    if (among !== undefined && value !== undefined) return storeLeaf(by, value, pointerOf(by.column));
    if (typeof under === 'string') return this.row(under).key[0]!;
    if (under === null) return null;
    const [found] = this.select([by.column], where(this.table), key);
    if (found === undefined) throw notFound(`there is no ${this.table.name} ${keyText(key)}`);
    return storeLeaf(by, showLeaf(by, found[by.column]) ?? null, '');
  }

  private arrange(rows: readonly RowPlace[], target: MoveTarget, by: Leaf | undefined, group: Value): void {
    const moving = new Set(rows.map((row) => keyText(row.key)));
    const siblings = this.siblings(rows[0]!.key, by, group).filter((sibling) => !moving.has(keyText(sibling.key)));
    const at = this.position(siblings, target);
    // Rows without an order value come first, sorted by key. Those before the insertion point can stay as they are.
    const from = siblings.slice(0, at).findLastIndex((sibling) => sibling.order === null) + 1;
    const all: Sibling[] = [
      ...siblings.slice(from, at),
      ...rows.map(({ key }) => ({ key, order: null })),
      ...siblings.slice(at),
    ];
    for (const [i, order] of arrange(
      all.map((one) => one.order),
      maxOrderLength(this.table),
    ).entries())
      if (order !== all[i]!.order) this.write(all[i]!.key, this.table.order!, order);
  }

  private position(siblings: readonly Sibling[], { before, after, at }: MoveTarget): number {
    const anchor = before ?? after;
    if (anchor === undefined) return Math.min(Math.max(at ?? siblings.length, 0), siblings.length);
    const key = keyText(this.row(anchor).key);
    const found = siblings.findIndex((sibling) => keyText(sibling.key) === key);
    if (found < 0) throw invalid(`${anchor} is not in the target list; choose another list with list, under or among`);
    return before === undefined ? found + 1 : found;
  }

  private siblings(key: Key, by: Leaf | undefined, group: Value): Sibling[] {
    const { table } = this;
    const parent = key.slice(0, key.length - table.own.length);
    // SQL statements may have stored the default value explicitly.
    const groups = by === undefined ? [] : [group, group ?? cellOf(by, by.default ?? null, '')];
    const within = by === undefined ? '' : ` AND (${quoted(by.column)} IS ? OR ${quoted(by.column)} IS ?)`;
    const sorted = ` ORDER BY ${[table.order!, ...table.own].map(quoted).join(', ')}`;
    const found = this.select([...table.key, table.order!], `${where(table, parent.length)}${within}${sorted}`, [
      ...parent,
      ...groups,
    ]);
    return found.map((row) => ({
      key: table.key.map((name) => row[name]!),
      order: row[table.order!] as string | null,
    }));
  }

  private select(columns: readonly string[], rest: string, params: Key): Record<string, Value>[] {
    return this.t.query(
      `SELECT ${columns.map(quoted).join(', ')} FROM ${quoted(this.table.name)} WHERE ${rest}`,
      params,
    );
  }

  private write(key: Key, column: string, value: Value): void {
    if (this.select([column], where(this.table), key).length > 0)
      (this.t as TransactionBody).apply(['u', this.table.name, key, cellsOf([[column, value]])]);
  }
}

function rowAt(place: { kind: string }, path: string): RowPlace {
  if (place.kind !== 'row') throw invalid(`${path} is not a row`);
  return place as RowPlace;
}

/** Creates a row id: 128 random bits as 22 characters that need no escaping in paths. */
export function newId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return btoa(String.fromCharCode(...bytes))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .slice(0, 22);
}
