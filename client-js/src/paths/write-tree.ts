/** Converts writes of trees to as few row operations as possible. */
import type { Key, Tree, Value } from '../api.js';
import { sameCell } from '../capture/capture.js';
import { keyText, row } from '../capture/wire.js';
import { SINGLETON, type Branch, type List, type Table } from '../contract/model.js';
import { rowsSql } from '../contract/read-statements.js';
import { isObject, pointerOf, spread, storeLeaf, type Mode, type RowWrite } from '../contract/trees-to-rows.js';
import type { Row } from '../core/core-types.js';
import { StoreError, invalid, notFound } from '../errors.js';
import { arrange } from './order.js';
import { maxOrderLength, orderIn, assignOrder, valueAt } from './list-position.js';
import { readRow, type RowReader } from './read-tree.js';
import type { LeafPlace, Place } from './place.js';
import type { Target } from './target.js';

export function setPlace(to: Target, place: Place, value: Tree): void {
  if (place.kind === 'list') return replaceList(to, place.table, place.parent, requireList(value, place.path));
  if (place.kind === 'leaf') return setLeaf(to, place, value);
  if (place.kind === 'row') return setRow(to, place.table, place.key, value);
  const write = spreadAt(place.table, place.key, place.node, value, 'merge', pointerOf(place.node.prefix));
  update(to, place.table, place.key, write);
}

export function deletePlace(to: Target, place: Place): void {
  if (place.kind !== 'row') return setPlace(to, place, null);
  if (place.table.singleton) throw invalid(`${place.path}: a singleton cannot be deleted; set it to null to reset it`);
  to.apply(['d', place.table.name, place.key]);
}

/** Inserts a row at the end of its list and returns its key. */
export function insertRow(to: Target, table: Table, parent: Key, value: Tree, order?: string): Key {
  const key = [...parent, ...ownKey(to, table, value)];
  const write = spreadAt(table, key, table.root, withoutId(table, value), 'replace', '');
  insert(to, table, key, write, order);
  return key;
}

/** Merges an object into a row, or creates the row at the end of its list. */
export function upsertPlace(to: Target, place: Place, value: Tree): void {
  if (place.kind !== 'row') throw invalid(`${place.path} is not a row; use set`);
  if (!isObject(value)) throw invalid(`${place.path}: a row must be an object`);
  const { table, key } = place;
  if (readRow(to.db, table, key) !== undefined) return setRow(to, table, key, value);
  const write = spreadAt(table, key, table.root, withoutId(table, value), 'merge', '');
  dropKey(table, key, write);
  if (table.order !== undefined) assignOrder(to, table, key, write, undefined);
  to.apply(['s', table.name, key, row(write.cells), newRowCells(table)]);
  for (const [list, items] of write.lists) insertItems(to, list, key, items);
}

/** What a new row stores for the properties that are left out. */
export function newRowCells(table: Table): Row {
  return row([...spreadAt(table, [], table.root, {}, 'replace', '').cells].filter(([, cell]) => cell !== null));
}

function setLeaf(to: Target, place: LeafPlace, value: Tree): void {
  const { table, key, node } = place;
  const cell = withRowContext(table, key, () => storeLeaf(node, value, pointerOf(node.column)));
  const at = table.key.indexOf(node.column);
  if (at < 0) to.apply(['u', table.name, key, row([[node.column, cell]])]);
  else if (!sameCell(cell, key[at]!)) throw keyChangeError(table, key, node.column);
}

function setRow(to: Target, table: Table, key: Key, value: Tree): void {
  if (readRow(to.db, table, key) === undefined)
    throw notFound(`${table.name} has no row ${JSON.stringify(keyToJson(key))}; insert or upsert creates one`);
  update(to, table, key, spreadAt(table, key, table.root, withoutId(table, value), 'merge', ''));
}

function update(to: Target, table: Table, key: Key, write: RowWrite): void {
  dropKey(table, key, write);
  // Applied even if no value changes, so that writing to a deleted row fails.
  if (write.cells.size > 0) to.apply(['u', table.name, key, row(write.cells)]);
  else if (write.lists.length > 0 && readRow(to.db, table, key) === undefined)
    throw notFound(`${table.name} has no row ${JSON.stringify(keyToJson(key))}`);
  for (const [list, items] of write.lists) replaceList(to, list.table, key, items);
}

function insert(to: Target, table: Table, key: Key, write: RowWrite, order?: string): void {
  dropKey(table, key, write);
  if (table.order !== undefined) assignOrder(to, table, key, write, order);
  const cells = [...write.cells].filter(([, cell]) => cell !== null);
  to.apply(['i', table.name, key, row(cells)]);
  for (const [list, items] of write.lists) insertItems(to, list, key, items);
}

/** If all items have order values, these define the order; otherwise the order of the array does. */
function insertItems(to: Target, { table }: List, parent: Key, items: Tree[]): void {
  const explicit = items.map((item) => orderIn(table, item));
  const orders =
    table.order === undefined || !explicit.includes(null) ? explicit : arrange(explicit, maxOrderLength(table));
  for (const [at, item] of items.entries()) insertRow(to, table, parent, item, orders[at] ?? undefined);
}

interface ExistingRow {
  key: Key;
  row: Value[];
  order: string | null;
}

/**
 * Makes the list contain exactly these items. Rows are matched by key, and items without their hidden key by position.
 */
function replaceList(to: Target, table: Table, parent: Key, items: Tree[]): void {
  const rest = readExisting(to.db, table, parent);
  const keys = items.map((item) =>
    table.hidden && hiddenId(table, item) === undefined ? undefined : keyText([...parent, ...ownKey(to, table, item)]),
  );
  const named = keys.filter((key) => key !== undefined);
  if (new Set(named).size < named.length)
    throw new StoreError('exists', `${table.name}: two items of the list have the same key`);
  const matched = keys.map((key) => (key === undefined ? undefined : take(rest, key)));
  for (const [at, key] of keys.entries()) if (key === undefined) matched[at] = takeFirst(rest);
  for (const removed of rest.values()) to.apply(['d', table.name, removed.key]);
  const orders =
    table.order === undefined
      ? []
      : arrange(
          items.map((item, at) => orderIn(table, item) ?? matched[at]?.order ?? null),
          maxOrderLength(table),
        );
  for (const [at, item] of items.entries()) {
    const row = matched[at];
    if (row === undefined) insertRow(to, table, parent, item, orders[at]);
    else replaceRow(to, table, row, item, orders[at]);
  }
}

function readExisting(db: RowReader, table: Table, parent: Key): Map<string, ExistingRow> {
  const order = table.order === undefined ? undefined : table.columns.indexOf(table.order);
  const rows = db.all(rowsSql(table, parent.length), parent);
  return new Map(
    rows.map((row) => {
      const key = row.slice(0, table.key.length);
      return [keyText(key), { key, row, order: order === undefined ? null : (row[order] as string | null) }];
    }),
  );
}

function take(rest: Map<string, ExistingRow>, key: string): ExistingRow | undefined {
  const found = rest.get(key);
  rest.delete(key);
  return found;
}

function takeFirst(rest: Map<string, ExistingRow>): ExistingRow | undefined {
  const first = rest.keys().next();
  return first.done ? undefined : take(rest, first.value);
}

function replaceRow(to: Target, table: Table, at: ExistingRow, item: Tree, order: string | undefined): void {
  const write = spreadAt(table, at.key, table.root, withoutId(table, item), 'replace', '');
  dropKey(table, at.key, write);
  if (order !== undefined) write.cells.set(table.order!, order);
  const differing = [...write.cells].filter(
    ([column, cell]) => !sameCell(cell, at.row[table.columns.indexOf(column)]!),
  );
  if (differing.length > 0) to.apply(['u', table.name, at.key, row(differing)]);
  for (const [list, items] of write.lists) replaceList(to, list.table, at.key, items);
}

function ownKey(to: Target, table: Table, value: Tree): Key {
  if (table.singleton) return SINGLETON;
  if (!isObject(value)) throw invalid(`an item of ${table.name} must be an object`, { table: table.name, pointer: '' });
  if (table.hidden)
    return [hiddenId(table, value) ?? (isText(table) ? to.newId() : parseInt(to.newId().slice(0, 13), 16))];
  return table.own.map((column) => {
    const leaf = table.root.leaves.find((candidate) => candidate.column === column)!;
    const explicit = valueAt(value, column);
    const pointer = pointerOf(column);
    if (explicit === undefined || explicit === null)
      throw invalid(`${table.name}: the key ${column} is missing`, { table: table.name, pointer });
    const cell = storeLeaf(leaf, explicit, pointer);
    if (typeof cell === 'string' && cell.includes('\0'))
      throw invalid(`${table.name}: a key may not contain U+0000`, { table: table.name, pointer });
    return cell;
  });
}

function isText(table: Table): boolean {
  return table.types.get(table.own[0]!) === 'TEXT';
}

/** The hidden key in an item, if it has a valid one. */
function hiddenId(table: Table, value: Tree): Value | undefined {
  const explicit = isObject(value) ? value[table.own[0]!] : undefined;
  const fits = isText(table)
    ? typeof explicit === 'string'
    : Number.isSafeInteger(explicit) || typeof explicit === 'bigint';
  return fits ? (explicit as Value) : undefined;
}

function withoutId(table: Table, value: Tree): Tree {
  if (!table.hidden || !isObject(value)) return value;
  const { [table.own[0]!]: _, ...rest } = value;
  return rest;
}

/** The key comes from the path. The value may repeat it but must not differ. */
function dropKey(table: Table, key: Key, write: RowWrite): void {
  for (const [at, column] of table.key.entries()) {
    const cell = write.cells.get(column) ?? null;
    if (cell !== null && !sameCell(cell, key[at]!)) throw keyChangeError(table, key, column);
    write.cells.delete(column);
  }
}

function keyChangeError(table: Table, key: Key, column: string): StoreError {
  return invalid(`${table.name}: the key ${column} cannot be changed; delete the row and insert a new one`, {
    table: table.name,
    key: keyToJson(key),
    pointer: pointerOf(column),
  });
}

function spreadAt(table: Table, key: Key, branch: Branch, value: Tree, mode: Mode, pointer: string): RowWrite {
  const write: RowWrite = { cells: new Map(), lists: [] };
  withRowContext(table, key, () => spread(branch, value, mode, write, pointer));
  return write;
}

/** Adds the row to validation errors that only name a property. */
function withRowContext<T>(table: Table, key: Key, fn: () => T): T {
  try {
    return fn();
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    throw new StoreError(
      error.code,
      `${table.name} ${JSON.stringify(keyToJson(key))}: ${error.message}`,
      error.errors.map((each) => ({ table: table.name, key: keyToJson(key), ...each })),
    );
  }
}

/** Converts a key to JSON values. */
export function keyToJson(key: Key): unknown[] {
  return key.map((part) => (typeof part === 'bigint' || part instanceof Uint8Array ? String(part) : part));
}

function requireList(value: Tree, path: string): Tree[] {
  if (value === null) return [];
  if (!Array.isArray(value)) throw invalid(`${path} must be a list`);
  return value;
}
