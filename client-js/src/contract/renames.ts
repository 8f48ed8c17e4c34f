/**
 * Finds tables and properties by their former names (`x-sql.renamedFrom`), so that paths, edits and undo steps from
 * before a contract change still work.
 */
import type { Value } from '../api.js';
import { row } from '../capture/wire.js';
import type { Operation, Row } from '../core/core-types.js';
import { Real, type Cell } from '../engine/types.js';
import { propertyOf, type Branch, type Contract, type Leaf, type Node, type Table } from './model.js';
import { blankOf, storedValue } from './rows-to-trees.js';
import { coerce, storeLeaf } from './trees-to-rows.js';

export function tableOf({ tables, former }: Contract, name: string): Table | undefined {
  const [top, ...path] = name.split('.');
  const table = tables.get(top!) ?? former.get(top!);
  if (table && path.at(-1) === '_updates') return (within(table.root, path.slice(0, -1)) as Leaf | undefined)?.updates;
  const node = table && within(table.root, path);
  return node?.kind === 'list' ? node.table : path.length === 0 ? table : undefined;
}

/**
 * Lets a page that was loaded with the contract `before` continue to write: properties accept values of their former type,
 * and if the contract returns to former names, its parts can also be found by the names that they had in between.
 */
export function acceptFormer(now: Contract, before: Contract): void {
  addRevertedNames(now.tables, now.former, before.tables, before.former);
  for (const [name, { root }] of before.tables) {
    const table = tableOf(now, name);
    if (table) acceptFormerIn(table.root, root);
  }
}

function acceptFormerIn(now: Branch, before: Branch): void {
  addRevertedNames(now.properties, now.former, before.properties, before.former);
  for (const [name, node] of before.properties) {
    const inner = propertyOf(now, name);
    if (inner?.kind === 'branch' && node.kind === 'branch') acceptFormerIn(inner, node);
    if (inner?.kind === 'leaf' && node.kind === 'leaf') {
      inner.retyped ||= node.retyped || !isSameType(inner, node);
      inner.pinned ??= node.pinned;
    }
  }
  now.blank = blankOf(now);
}

function addRevertedNames<T extends { name: string }>(
  now: Map<string, T>,
  former: Map<string, T>,
  before: Map<string, T>,
  earlier: Map<string, T>,
): void {
  for (const [name, { name: later }] of earlier) {
    const part = now.get(name);
    if (part && before.has(later) && !now.has(later)) former.set(later, part);
  }
}

/**
 * An operation with the present names and types. Returns it unchanged if it has them, or if it names unknown parts.
 * `before`: the contract for which it was written, if that is known.
 */
export function renamed<T extends Operation>(contract: Contract, operation: T, before?: Contract): T {
  const table = tableOf(contract, operation[1]);
  if (table === undefined) return operation;
  const [op, , key, ...rows] = operation;
  const former = before?.tables.get(operation[1]);
  const now = [
    op,
    table.name,
    key,
    ...rows.map((cells) => cells && translateRow(table, cells as Row, former)),
  ] as unknown as T;
  return table.name === operation[1] && rows.every((cells, at) => cells === now[3 + at]) ? operation : now;
}

function translateRow(table: Table, cells: Row, former: Table | undefined): Row {
  let same = true;
  const entries = Object.entries(cells).map(([column, cell]): [string, Cell] => {
    const path = column.split('.');
    const leaf = within(table.root, path);
    if (leaf?.kind !== 'leaf') return [column, cell];
    const value = convertCell(leaf, former && (within(former.root, path) as Leaf | undefined), cell);
    same &&= leaf.column === column && value === cell;
    return [leaf.column, value];
  });
  return same ? cells : row(entries);
}

export function within(branch: Branch, path: readonly string[]): Node | undefined {
  let node: Node | undefined = branch;
  for (const name of path) {
    const inner: Branch | undefined =
      node?.kind === 'list' ? node.table.root : node?.kind === 'branch' ? node : undefined;
    node = inner && propertyOf(inner, name);
  }
  return node;
}

function isSameType(one: Leaf, other: Leaf): boolean {
  return one.type === other.type && one.form === other.form;
}

/** Converts a stored value like an upgrade. Returns a value that does not fit unchanged, so that it is reported. */
function convertCell(leaf: Leaf, oldLeaf: Leaf | undefined, cell: Cell): Cell {
  const same = oldLeaf
    ? isSameType(oldLeaf, leaf)
    : leaf.form !== 'plain' || leaf.type === 'ANY' || (leaf.type === 'TEXT') === (typeof cell === 'string');
  if (cell === null || same || leaf.form === 'base64' || oldLeaf?.form === 'base64') return cell;
  const value = oldLeaf ? storedValue(oldLeaf, cell instanceof Real ? cell.value : cell)! : (cell as Value);
  const now = coerce(leaf, value);
  return now === undefined ? cell : storeLeaf(leaf, now, '');
}
