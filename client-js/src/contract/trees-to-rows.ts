/** Converts trees to stored values: objects become columns, and values equal to their default become NULL. */
import type { Tree, Value } from '../api.js';
import { sameCell } from '../capture/capture.js';
import { invalid } from '../errors.js';
import { fromBase64 } from '../capture/base64.js';
import { memo } from '../memo.js';
import { isWellFormed } from '../engine/sql-error.js';
import { canonical } from './canonical.js';
import { propertyOf, shownName, type Branch, type Leaf, type List } from './model.js';
import { join, typesOf } from './contract-schema.js';

/** The changes of one row: values by column, and the nested lists to replace. */
export interface RowWrite {
  cells: Map<string, Value>;
  lists: [List, Tree[], pointer: string][];
}

export type Mode = 'merge' | 'replace';

/** JSON pointer of a column's value in the row; empty for the row itself. */
export function pointerOf(column: string): string {
  return column === '' ? '' : column.split('.').reduce(join, '');
}

/** Distributes an object over its columns. `replace` resets missing properties, `merge` leaves them unchanged. */
export function spread(branch: Branch, value: Tree, mode: Mode, into: RowWrite, pointer: string): void {
  if (value === null) return reset(branch, into);
  if (!isObject(value))
    throw invalid(
      `${pointer || '/'} must be an object${pointer ? '' : '; `t.delete(path)` in a `transact` deletes a row'}`,
      { pointer },
    );
  const values = new Map(
    Object.entries(value).map(([name, inner]) => {
      const node = propertyOf(branch, name);
      if (node === undefined)
        throw invalid(`the contract has no property ${name} here`, { pointer: join(pointer, name) });
      return [node, inner];
    }),
  );
  for (const [name, node] of branch.properties) {
    const provided = values.get(node);
    // A pinned page cannot have read a property that it has no name for.
    if (provided === undefined && (mode === 'merge' || shownName(branch.former, node) === undefined)) continue;
    const inner = join(pointer, name);
    if (node.kind === 'leaf')
      into.cells.set(
        node.column,
        storeLeaf(node, provided === undefined ? (node.storedDefault ?? null) : provided, inner),
      );
    else if (node.kind === 'branch') spread(node, provided ?? null, mode, into, inner);
    else into.lists.push([node, listOf(provided ?? null, inner), inner]);
  }
}

function reset(branch: Branch, into: RowWrite): void {
  for (const leaf of branch.leaves) into.cells.set(leaf.column, storeLeaf(leaf, leaf.storedDefault ?? null, ''));
  for (const list of branch.lists) into.lists.push([list, [], '']);
}

export function listOf(value: Tree, pointer: string): Tree[] {
  if (value === null) return [];
  if (!Array.isArray(value)) throw invalid(`${pointer || '/'} must be a list`, { pointer });
  return value;
}

export function isObject(value: Tree | undefined): value is { [property: string]: Tree } {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array);
}

export function storeLeaf(leaf: Leaf, value: Tree, pointer: string): Value {
  if (value === null) return null;
  const cell = cellOf(leaf, value, pointer);
  return isDefault(leaf, cell) ? null : cell;
}

const BOOLEAN_CONVERSIONS = new Map<Tree, Tree>([
  [true, 1],
  [false, 0],
  [1, true],
  [0, false],
  ['1', true],
  ['0', false],
]);

/** Converts a value of another type like an upgrade of the contract does. undefined: it does not fit. */
export function coerce(leaf: Leaf, value: Tree): Tree | undefined {
  if (leaf.form === 'json') return isList(leaf) && !Array.isArray(value) ? [value] : value;
  const single = Array.isArray(value) && value.length === 1 ? value[0]! : value;
  for (const convert of [
    () => single,
    () => JSON.parse(String(single)) as Tree,
    () => String(single),
    () => BOOLEAN_CONVERSIONS.get(single)!,
  ]) {
    if (typeof single === 'object') break;
    try {
      const now = convert();
      FORMS[leaf.form](leaf, now, '');
      return now;
    } catch {
      // The next form may fit.
    }
  }
  return undefined;
}

function isList({ schema }: Leaf): boolean {
  return (
    typesOf(schema)
      .filter((type) => type !== 'null')
      .join() === 'array'
  );
}

/** The stored form of a value, also if it is the default. */
export function cellOf(leaf: Leaf, value: Tree, pointer: string): Value {
  return value === null
    ? null
    : FORMS[leaf.form](leaf, (leaf.retyped ? coerce(leaf, value) : undefined) ?? value, pointer);
}

const DEFAULTS = new WeakMap<Leaf, Value>();

function isDefault(leaf: Leaf, cell: Value): boolean {
  if (leaf.default === undefined) return false;
  return sameCell(
    memo(DEFAULTS, leaf, () => FORMS[leaf.form](leaf, leaf.default!, '')),
    cell,
  );
}

const FORMS: Record<Leaf['form'], (leaf: Leaf, value: Tree, pointer: string) => Value> = {
  plain: plainCell,
  boolean: (leaf, value, pointer) =>
    typeof value === 'boolean'
      ? Number(value)
      : typeof value === 'string' && leaf.kinds.has('string')
        ? plainCell(leaf, value, pointer)
        : throwTypeError(leaf, describeKinds(leaf), pointer),
  json: (leaf, value, pointer) => {
    try {
      return canonical(value);
    } catch (error) {
      return throwTypeError(leaf, `a JSON value (${(error as Error).message})`, pointer);
    }
  },
  base64: (leaf, value, pointer) => {
    const bytes = typeof value === 'string' ? fromBase64(value) : value;
    return bytes instanceof Uint8Array ? bytes : throwTypeError(leaf, 'base64 text or a Uint8Array', pointer);
  },
};

const INT64 = 2n ** 63n;

function plainCell(leaf: Leaf, value: Tree, pointer: string): Value {
  if (typeof value === 'string' && leaf.kinds.has('string'))
    return isWellFormed(value) ? value : throwTypeError(leaf, 'text without lone surrogates', pointer);
  if (typeof value === 'number' && isNumeric(leaf)) return numberCell(leaf, value, pointer);
  if (typeof value === 'bigint' && isNumeric(leaf)) return bigintCell(leaf, value, pointer);
  if (value instanceof Uint8Array && leaf.kinds.has('bytes')) return value;
  return throwTypeError(leaf, describeKinds(leaf), pointer);
}

function isNumeric(leaf: Leaf): boolean {
  return leaf.kinds.has('number') || leaf.kinds.has('integer');
}

function numberCell(leaf: Leaf, value: number, pointer: string): Value {
  if (!Number.isFinite(value)) return throwTypeError(leaf, 'a finite number', pointer);
  if (!leaf.kinds.has('number') && !Number.isSafeInteger(value))
    return throwTypeError(leaf, describeKinds(leaf), pointer);
  return value === 0 ? 0 : value;
}

function bigintCell(leaf: Leaf, value: bigint, pointer: string): Value {
  if (leaf.type === 'REAL') return Number(value);
  if (value < -INT64 || value >= INT64) return throwTypeError(leaf, 'an integer of 64 bits', pointer);
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

const KINDS: Record<string, string> = {
  string: 'text',
  integer: 'an integer (a bigint beyond 2^53)',
  number: 'a number',
  boolean: 'true or false',
  bytes: 'a Uint8Array',
};

function describeKinds(leaf: Leaf): string {
  return [...leaf.kinds].map((kind) => KINDS[kind]).join(' or ');
}

function throwTypeError(leaf: Leaf, expected: string, pointer: string): never {
  throw invalid(`${leaf.column} must be ${expected}`, { pointer });
}
