/**
 * Converts stored rows to trees: fills in defaults and leaves out missing objects.
 *
 * Trees are frozen, because all subscribers get the same tree and unchanged parts are reused.
 */
import type { Tree, Value } from '../api.js';
import { shownName, type Branch, type Leaf, type List } from './model.js';
import { toBase64 } from '../capture/base64.js';

export type Fields = { [property: string]: Tree };

/** Returns the items of a nested list; undefined leaves the list out. */
export type ListsOf = (list: List) => Tree[] | undefined;

/** The value as the page reads it. undefined: the property is missing. */
export function showLeaf(leaf: Leaf, cell: Value | undefined): Tree | undefined {
  const value = storedValue(leaf, cell);
  return leaf.retyped && leaf.pinned && value !== undefined && value !== null ? leaf.pinned(value) : value;
}

/** The value in the type of the project's contract. */
export function storedValue(leaf: Leaf, cell: Value | undefined): Tree | undefined {
  if (cell === null || cell === undefined) {
    if (leaf.default !== undefined) return leaf.default;
    return leaf.required && leaf.nullable ? null : undefined;
  }
  if (leaf.form === 'boolean') return cell === 1 ? true : cell === 0 ? false : cell;
  if (leaf.form === 'json') return typeof cell === 'string' ? parseJson(cell) : cell;
  if (leaf.form === 'base64') return cell instanceof Uint8Array ? toBase64(cell) : cell;
  return cell;
}

/** SQL statements may have stored text that is not JSON. Validation reports it; reading shows the text. */
function parseJson(text: string): Tree {
  try {
    return freeze(JSON.parse(text) as Tree);
  } catch {
    return text;
  }
}

export function isBlank(branch: Branch, row: readonly Value[]): boolean {
  for (const leaf of branch.leaves) if (row[leaf.index] !== null) return false;
  return true;
}

/** undefined: the object is missing. */
export function showBranch(branch: Branch, row: readonly Value[], listsOf: ListsOf): Tree | undefined {
  if (isBlank(branch, row)) {
    if (branch.sparse) return branch.absent;
    if (branch.blank !== undefined) return branch.blank;
  }
  const fields: Fields = {};
  for (const node of branch.properties.values()) {
    const name = shownName(branch.former, node);
    const value =
      node.kind === 'leaf'
        ? showLeaf(node, row[node.index])
        : node.kind === 'branch'
          ? showBranch(node, row, listsOf)
          : listsOf(node);
    if (name !== undefined && value !== undefined) put(fields, name, value);
  }
  return freezeBranch(branch, fields);
}

/**
 * Freezes an object. Renamed properties can also be read under their former names, for pages from before the rename;
 * these are not enumerable.
 */
export function freezeBranch(branch: Branch, fields: Fields): Tree {
  for (const [name, node] of branch.former) {
    const shown = node && shownName(branch.former, node);
    if (shown !== undefined && shown !== name) Object.defineProperty(fields, name, { value: fields[shown] });
  }
  return Object.freeze(fields);
}

/** The value of an object without lists while all its leaves are NULL. */
export function blankOf(branch: Branch): Tree | undefined {
  if (branch.lists.length > 0) return undefined;
  const fields: Fields = {};
  for (const node of branch.properties.values()) {
    if (node.kind === 'list') continue;
    const name = shownName(branch.former, node);
    const value = node.kind === 'leaf' ? showLeaf(node, null) : node.sparse ? node.absent : node.blank;
    if (name !== undefined && value !== undefined) put(fields, name, freeze(value));
  }
  return freezeBranch(branch, fields);
}

/** Sets a property, also if it is called `__proto__`. */
export function put(fields: Fields, name: string, value: Tree): void {
  if (name !== '__proto__') fields[name] = value;
  else Object.defineProperty(fields, name, { value, enumerable: true, configurable: true, writable: true });
}

export function freeze(value: Tree): Tree {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array || Object.isFrozen(value))
    return value;
  for (const inner of Object.values(value)) freeze(inner as Tree);
  return Object.freeze(value) as Tree;
}
