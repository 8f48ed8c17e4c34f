/**
 * Follows tables and properties through the changes of a contract, so that paths, edits and undo steps from before
 * still mean the same thing. A name alone does not identify anything: a later contract may use it for something else.
 */
import type { RowSelection, Value } from '../api.js';
import { decodeValue, isObject, row } from '../capture/wire.js';
import type { Operation, Row } from '../core/core-types.js';
import { Real, type Cell } from '../engine/types.js';
import { StoreError } from '../errors.js';
import {
  propertyOf,
  topTableOf,
  type Branch,
  type Contract,
  type Leaf,
  type NameChanges,
  type Node,
  type Table,
} from './model.js';
import { blankOf, storedValue } from './rows-to-trees.js';
import { coerce, storeLeaf } from './trees-to-rows.js';

/** Finds a table by a name that a page uses. */
export function tableOf(contract: Contract, name: string): Table | undefined {
  const [top, ...path] = name.split('.');
  const table = topTableOf(contract, top!);
  if (table && path.at(-1) === '_updates') return (within(table.root, path.slice(0, -1)) as Leaf | undefined)?.updates;
  const node = table && within(table.root, path);
  return node?.kind === 'list' ? node.table : path.length === 0 ? table : undefined;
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

/** The changes after the contract with this stamp or hash. undefined if the project never had it. */
function changesSince({ hash, changes }: Pick<Contract, 'hash' | 'changes'>, stamp: string): NameChanges[] | undefined {
  const [digest, since] = stamp.split('@');
  const found = [...changes.map(({ former }) => former), hash].flatMap((each, at) => (each === digest ? [at] : []));
  const at = found.findLast((each) => String(changes[each - 1]?.version ?? 0) === since) ?? found.at(-1);
  return at === undefined ? undefined : changes.slice(at).map(({ names }) => names);
}

/** Like `changesSince`, but first goes back through the changes that a restore from a backup has taken away. */
function changesBetween(before: Contract, now: Contract): NameChanges[] | undefined {
  let back: NameChanges[] = [];
  let forward = changesSince(now, before.stamp);
  for (let at = before.changes.length - 1; forward === undefined && at >= 0; at--) {
    const { former, names } = before.changes[at]!;
    back = [...back, inverse(names)];
    forward = changesSince(now, `${former}@${before.changes[at - 1]?.version ?? 0}`);
  }
  return forward && [...back, ...forward];
}

function inverse({ tables = {}, columns = {}, rekeyed = [] }: NameChanges): NameChanges {
  const later = (table: string): string => own(tables, table) ?? table;
  const flip = (names: Record<string, string | null>): Record<string, string | null> =>
    Object.fromEntries([
      ...Object.keys(names).map((name) => [name, null]),
      ...Object.entries(names).flatMap(([name, now]) => (now === null ? [] : [[now, name]])),
    ]);
  return {
    tables: flip(tables),
    columns: Object.fromEntries(Object.entries(columns).map(([table, names]) => [later(table), flip(names)])),
    rekeyed: rekeyed.map(later),
  };
}

function own<T>(names: Record<string, T> | undefined, name: string): T | undefined {
  return names !== undefined && Object.hasOwn(names, name) ? names[name] : undefined;
}

/** The last name of a table, or of its `column`. */
function follow(changes: readonly NameChanges[], table: string, column?: string): { name: string; isKept: boolean } {
  for (const names of changes) {
    const nextTable = own(names.tables, table);
    const nextColumn = column === undefined ? undefined : own(own(names.columns, table), column);
    if (nextTable === null || nextColumn === null) return { name: column ?? table, isKept: false };
    table = nextTable ?? table;
    column = nextColumn ?? column;
  }
  return { name: column ?? table, isKept: true };
}

/** What upgrades have done to the rows of a table. `filled` is by present column name. */
function rowChanges(changes: readonly NameChanges[], table: string): { isRekeyed: boolean; filled: Map<string, Cell> } {
  let isRekeyed = false;
  const filled = new Map<string, Cell>();
  for (const [at, names] of changes.entries()) {
    const next = own(names.tables, table);
    if (next === null) break;
    isRekeyed ||= names.rekeyed?.includes(table) === true;
    for (const [column, value] of Object.entries(own(names.filled, table) ?? {})) {
      const { name, isKept } = follow(changes.slice(at + 1), next ?? table, column);
      if (isKept && !filled.has(name)) filled.set(name, decodeValue(value));
    }
    table = next ?? table;
  }
  return { isRekeyed, filled };
}

/** What was dropped keeps its name, so that it can be reported, unless something else has that name now. */
function presentName(
  { name, isKept }: ReturnType<typeof follow>,
  inUse: ReadonlyMap<string, unknown> | undefined,
): string {
  return isKept || !inUse?.has(name) ? name : `${name} (removed)`;
}

/** The present name of a table of an earlier version. */
export function tableSince(contract: Contract, table: string, version: number): string {
  const changes = contract.changes.filter((change) => change.version > version).map(({ names }) => names);
  return presentName(follow(changes, table), contract.tables);
}

/**
 * An operation with the present names and types. Returns the same object if nothing differs.
 * `before`: the contract for which it was written, or its stamp.
 */
export function renamed<T extends Operation>(contract: Contract, operation: T, before: Contract | string): T {
  const stamp = typeof before === 'string' ? before : before.stamp;
  if (stamp === contract.stamp) return operation;
  const changes =
    (typeof before === 'string' ? changesSince(contract, before) : changesBetween(before, contract)) ?? [];
  const [op, name, key, ...rows] = operation;
  const { isRekeyed, filled } = rowChanges(changes, name);
  const followed = presentName(follow(changes, name), contract.tables);
  // The former key could identify another row now.
  const present = isRekeyed && contract.tables.has(followed) ? `${followed} (former key)` : followed;
  const table = contract.tables.get(present);
  const former = typeof before === 'string' ? undefined : before.tables.get(name);
  const translate = (cells: Row): Row => {
    const translated = row(
      Object.entries(cells).map(([column, cell]): [string, Cell] => {
        const now = presentName(follow(changes, name, column), table?.types);
        const leaf = leafOf(table, now);
        return [now, leaf ? convertCell(leaf, leafOf(former, column), cell) : cell];
      }),
    );
    if (table) fill(table, translated, filled, op === 'i' || op === 'd');
    const entries = Object.entries(translated);
    const isSame = entries.length === Object.keys(cells).length && entries.every(([now, cell]) => cells[now] === cell);
    return isSame ? cells : translated;
  };
  const now = [op, present, key, ...rows.map((cells) => cells && translate(cells as Row))] as unknown as T;
  return present === name && rows.every((cells, at) => cells === now[3 + at]) ? operation : now;
}

/**
 * A selection that was made under the contract with this stamp, with the present names. Throws StoreError
 * `contract_changed` if it tests a property that was dropped.
 */
export function renamedSelection(
  only: RowSelection,
  contract: Pick<Contract, 'hash' | 'changes'>,
  stamp: string,
): RowSelection {
  const changes = changesSince(contract, stamp) ?? [];
  const translate = (table: string, condition: unknown): unknown => {
    if (Array.isArray(condition)) return condition.map((each) => translate(table, each));
    if (!isObject(condition)) return condition;
    const tests = Object.entries(condition).map(([column, test]) => {
      const { name, isKept } = follow(changes, table, column);
      if (isKept) return [name, test];
      const problem = `the selection names ${table}.${column}, which the contract no longer has`;
      throw new StoreError('contract_changed', `${problem}; call \`select\` with another one`);
    });
    return Object.fromEntries(tests);
  };
  const tables = Object.entries(only).flatMap(([table, condition]) => {
    const { name, isKept } = follow(changes, table);
    return isKept ? [[name, translate(table, condition)]] : [];
  });
  return Object.fromEntries(tables) as RowSelection;
}

/** Puts the values that upgrades have stored in place of NULL. A whole row omits its NULLs. */
function fill(table: Table, cells: Row, filled: ReadonlyMap<string, Cell>, isWhole: boolean): void {
  // NULL does not stand for a default inside an object that is missing.
  const missing = (branch: Branch): Leaf[] =>
    branch.sparse && branch.leaves.every(({ column }) => (cells[column] ?? null) === null)
      ? branch.leaves
      : [...branch.properties.values()].flatMap((node) => (node.kind === 'branch' ? missing(node) : []));
  const excluded = filled.size === 0 ? [] : missing(table.root);
  for (const [column, cell] of filled) {
    const leaf = leafOf(table, column);
    const isNull = cells[column] === null || (isWhole && cells[column] === undefined);
    if (leaf && isNull && !excluded.includes(leaf)) cells[column] = convertCell(leaf, undefined, cell);
  }
}

function leafOf(table: Table | undefined, column: string): Leaf | undefined {
  return table?.root.leaves.find((leaf) => leaf.column === column);
}

/**
 * Lets a page that was written for the contract `before` continue to work: properties accept values of their former
 * type, and can be found by their former names. If such a name has another meaning now, the former one counts only
 * with `isPinned`.
 */
export function acceptFormer(now: Contract, before: Contract, isPinned = false): void {
  const changes = changesSince(now, before.stamp);
  const tops = (contract: Contract): Map<string, Table> =>
    new Map([...contract.tables].filter(([, { parent }]) => parent === undefined));

  /** Adds the former names of tables or properties. Returns the ones that both contracts have. */
  function accept<T extends Table | Node>(
    present: Names<T>,
    earlier: Names<T>,
    find: (part: T, since: readonly NameChanges[]) => T | undefined,
  ): [now: T, before: T][] {
    const pairs = [...earlier.properties].map(([name, part]) => ({
      name,
      part,
      found: changes ? find(part, changes) : findByName(present, earlier, name),
    }));
    for (const { name, found } of pairs) {
      const holder = present.properties.get(name);
      const isFormer = holder === undefined ? changes || found : isPinned && holder !== found;
      if (!isFormer) continue;
      // The names of a pinned contract come last, where `shownName` looks first.
      present.former.delete(name);
      present.former.set(name, found);
    }
    return pairs.flatMap(({ part, found }) => (found ? [[found, part]] : []));
  }

  function acceptIn(branch: Branch, earlier: Branch, table: string): void {
    const find = (node: Node, since: readonly NameChanges[]): Node | undefined => {
      const { name, isKept } =
        node.kind === 'list' ? follow(since, node.table.name) : follow(since, table, storedName(node));
      return isKept ? [...branch.properties.values()].find((one) => storedName(one) === name) : undefined;
    };
    for (const [inner, node] of accept(branch, earlier, find)) {
      if (inner.kind === 'list' && node.kind === 'list') acceptIn(inner.table.root, node.table.root, node.table.name);
      if (inner.kind === 'branch' && node.kind === 'branch') acceptIn(inner, node, table);
      if (inner.kind === 'leaf' && node.kind === 'leaf') {
        inner.retyped ||= !isSameType(inner, node);
        if (isPinned) inner.pinned = node.pinned;
      }
    }
    branch.blank = blankOf(branch);
  }

  const findTable = (table: Table, since: readonly NameChanges[]): Table | undefined => {
    const { name, isKept } = follow(since, table.name);
    return isKept ? now.tables.get(name) : undefined;
  };
  const present = { properties: tops(now), former: now.former };
  for (const [table, earlier] of accept(present, { properties: tops(before), former: before.former }, findTable))
    acceptIn(table.root, earlier.root, earlier.name);
}

interface Names<T> {
  properties: ReadonlyMap<string, T>;
  former: Map<string, T | undefined>;
}

/** For a contract that the project never had, `renamedFrom` of either contract is all there is to follow. */
function findByName<T>(present: Names<T>, other: Names<T>, name: string): T | undefined {
  const part = other.properties.get(name);
  const [former] = [...other.former].find(([each, one]) => one === part && present.properties.has(each)) ?? [];
  return present.properties.get(name) ?? present.former.get(name) ?? present.properties.get(former ?? name);
}

function storedName(node: Node): string {
  return node.kind === 'leaf' ? node.column : node.kind === 'branch' ? node.prefix : node.table.name;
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
