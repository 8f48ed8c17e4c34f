/** Compares the old and new tree of a place: lists the differences as paths and reuses unchanged parts. */
import type { Tree, Value } from '../api.js';
import { propertyOf, type Branch, type Node, type Table } from '../contract/model.js';
import { freezeBranch, put, type Fields } from '../contract/rows-to-trees.js';
import { isObject } from '../contract/trees-to-rows.js';
import { keySegment } from '../paths/key.js';
import { encodeName } from '../paths/place.js';
import { valueAt } from '../paths/list-position.js';

/** Returns the tree to show, which is `before` itself if nothing differs, and adds the path of each difference. */
export function merge(
  node: Node | undefined,
  before: Tree | undefined,
  now: Tree | undefined,
  path: string,
  paths: string[],
): Tree | undefined {
  if (before === now) return before;
  if (before === undefined || now === undefined) {
    paths.push(path);
    return now;
  }
  // A contract upgrade may have turned a scalar value into an object or list, and an object may be nullable.
  if (node?.kind === 'branch' && isObject(before) && isObject(now)) return mergeBranch(node, before, now, path, paths);
  if (node?.kind === 'list' && Array.isArray(before)) return mergeList(node.table, before, now as Tree[], path, paths);
  if (sameTree(before, now)) return before;
  paths.push(path);
  return now;
}

export function mergeBranch(branch: Branch, before: Fields, now: Fields, path: string, paths: string[]): Tree {
  const fields: Fields = {};
  let same = true;
  // Also compares properties outside the branch: hidden keys, and properties that a contract upgrade has removed.
  for (const name in { ...now, ...before }) {
    const old = own(before, name);
    const next = own(now, name);
    const value = old === next ? old : merge(propertyOf(branch, name), old, next, `${path}/${encodeName(name)}`, paths);
    same &&= value === old;
    if (value !== undefined) put(fields, name, value);
  }
  return same ? before : freezeBranch(branch, fields);
}

function own(fields: Fields, name: string): Tree | undefined {
  return Object.hasOwn(fields, name) ? fields[name] : undefined;
}

export function mergeList(table: Table, before: Tree[], now: Tree[], path: string, paths: string[]): Tree[] {
  const old = new Map(before.map((item) => [itemSegment(table, item), item]));
  let sameOrder = before.length === now.length;
  const items = now.map((item, at) => {
    const segment = itemSegment(table, item);
    sameOrder &&= before[at] !== undefined && itemSegment(table, before[at]) === segment;
    const was = old.get(segment);
    old.delete(segment);
    return merge(table.root, was, item, `${path}/${segment}`, paths) as Tree;
  });
  for (const segment of old.keys()) paths.push(`${path}/${segment}`);
  if (sameOrder && items.every((item, at) => item === before[at])) return before;
  if (!sameOrder && isReordered(table, before, now)) paths.push(path);
  return Object.freeze(items) as Tree[];
}

/** Whether the items that are in both lists have changed their order. */
function isReordered(table: Table, before: Tree[], now: Tree[]): boolean {
  const current = new Set(now.map((item) => itemSegment(table, item)));
  const common = before.map((item) => itemSegment(table, item)).filter((segment) => current.has(segment));
  const was = new Set(common);
  const order = now.map((item) => itemSegment(table, item)).filter((segment) => was.has(segment));
  return order.some((segment, at) => segment !== common[at]);
}

/** The key of an item, taken from its tree, as a path segment. */
export function itemSegment(table: Table, item: Tree): string {
  return keySegment(table.own.map((column) => valueAt(item, column) as Value));
}

/** Deep equality of values. */
export function sameTree(a: Tree | undefined, b: Tree | undefined): boolean {
  if (a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (a instanceof Uint8Array || b instanceof Uint8Array)
    return (
      a instanceof Uint8Array &&
      b instanceof Uint8Array &&
      a.length === b.length &&
      a.every((byte, at) => byte === b[at])
    );
  if (Array.isArray(a) !== Array.isArray(b)) return false;
  const names = Object.keys(a);
  return (
    names.length === Object.keys(b).length &&
    names.every((name) => Object.hasOwn(b, name) && sameTree((a as Fields)[name], (b as Fields)[name]))
  );
}
