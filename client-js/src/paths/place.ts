/** Parses paths (see api.ts): a path names a list, a row, an object in it or a property. */
import type { Key } from '../api.js';
import {
  SINGLETON,
  propertyOf,
  shownName,
  topTableOf,
  type Branch,
  type Contract,
  type Leaf,
  type Table,
} from '../contract/model.js';
import { StoreError, invalid } from '../errors.js';
import { keySegment, parseKey } from './key.js';

interface InRow {
  table: Table;
  key: Key;
  path: string;
}
/** A table or, with `parent`, the nested list of that row. */
export interface ListPlace {
  kind: 'list';
  table: Table;
  parent: Key;
  path: string;
}
export interface RowPlace extends InRow {
  kind: 'row';
  node: Branch;
}
export interface BranchPlace extends InRow {
  kind: 'branch';
  node: Branch;
  sparse: Branch[];
}
/** `sparse`: the optional objects that contain it, outermost first. If one is missing, the default does not apply. */
export interface LeafPlace extends InRow {
  kind: 'leaf';
  node: Leaf;
  sparse: Branch[];
}
export type Place = ListPlace | RowPlace | BranchPlace | LeafPlace;

/** The paths of one contract. Parsed paths are cached, because editors use the same ones repeatedly. */
export class Paths {
  private readonly cache = new Map<string, Place>();

  constructor(private readonly contract: Contract) {}

  place(path: string): Place {
    let place = this.cache.get(path);
    if (place === undefined) {
      if (this.cache.size >= MAX_CACHED) this.cache.clear();
      place = parsePath(this.contract, path);
      this.cache.set(path, place);
    }
    return place;
  }
}

const MAX_CACHED = 20_000;

export function parsePath(contract: Contract, path: string): Place {
  const segments = path.split('/');
  const table = topTableOf(contract, segments[0]!);
  if (table === undefined || table.parent !== undefined)
    throw new StoreError('not_found', `${path}: the contract has no table ${segments[0]}`);
  return inList(table, [], segments.slice(1), path, shownName(contract.former, table)!);
}

function inList(table: Table, parent: Key, rest: string[], path: string, at: string): Place {
  if (table.singleton) return inRow(table, SINGLETON, rest, path, at);
  const [segment, ...remaining] = rest;
  if (segment === undefined) return { kind: 'list', table, parent, path: at };
  const own = parseKey(table, segment, path);
  return inRow(table, [...parent, ...own], remaining, path, `${at}/${keySegment(own)}`);
}

function inRow(table: Table, key: Key, rest: string[], path: string, at: string): Place {
  let branch = table.root;
  const sparse: Branch[] = [];
  // A segment may contain several names (`text.font.size`), because names have no dots.
  const names = rest.flatMap((segment, index) => segment.split('.').map((name) => ({ name: decodeName(name), index })));
  for (const [position, { name }] of names.entries()) {
    const node = propertyOf(branch, name);
    if (node === undefined)
      throw new StoreError('not_found', `${path}: ${table.name} has no property ${columnName(branch, name)}`);
    at += `/${encodeName(shownName(branch.former, node)!)}`;
    if (node.kind === 'list') return inList(node.table, key, segmentsAfterList(rest, names, position, path), path, at);
    if (node.kind === 'leaf') {
      if (position < names.length - 1)
        throw invalid(`${path}: ${node.column} is a single value and has no nested paths`);
      return { kind: 'leaf', table, key, node, sparse, path: at };
    }
    if (node.sparse) sparse.push(node);
    branch = node;
  }
  return branch === table.root
    ? { kind: 'row', table, key, node: branch, path: at }
    : { kind: 'branch', table, key, node: branch, sparse, path: at };
}

/** The names after a list's name. The key of a row is a segment of its own. */
function segmentsAfterList(rest: string[], names: { index: number }[], position: number, path: string): string[] {
  const { index } = names[position]!;
  if (names[position + 1]?.index === index) throw invalid(`${path}: a key must be a segment of its own, after a slash`);
  return rest.slice(index + 1);
}

/** Encodes a property name as a segment, because names may contain slashes. */
export function encodeName(name: string): string {
  return name.replaceAll('%', '%25').replaceAll('/', '%2F');
}

function decodeName(text: string): string {
  return text.replaceAll('%2F', '/').replaceAll('%25', '%');
}

function columnName(branch: Branch, name: string): string {
  return branch.prefix ? `${branch.prefix}.${name}` : name;
}
