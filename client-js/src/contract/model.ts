/**
 * The contract as the client uses it: its tables, and how the columns of a row form a tree of properties.
 *
 * `read-contract.ts` creates this model from the JSON Schema document.
 */
import type { Tree, Value } from '../api.js';

export type ColumnType = 'TEXT' | 'INTEGER' | 'REAL' | 'BLOB' | 'ANY';
/**
 * How a stored value is shown: `plain`: as it is; `boolean`: 0 and 1 as a boolean (text stays text if both are
 * allowed); `json`: the value of the JSON text; `base64`: bytes as base64 text.
 */
export type Form = 'plain' | 'boolean' | 'json' | 'base64';

/** A property with its own column. */
export interface Leaf {
  kind: 'leaf';
  name: string;
  column: string;
  type: ColumnType;
  form: Form;
  /** The allowed scalar JSON types without null; empty: any JSON value. */
  kinds: ReadonlySet<string>;
  /** For validation and forms. */
  schema: Record<string, unknown>;
  /** undefined: no default. */
  default: Tree | undefined;
  /** The default of a nullable property. NULL stands for null there, so new rows store this value. */
  storedDefault: Tree | undefined;
  /** Index of its value in a row that is read with all columns. */
  index: number;
  required: boolean;
  nullable: boolean;
  /** Whether its type has changed since the page was loaded, so that values of the former type must be converted. */
  retyped: boolean;
  /** Converts a value to the type that the page was written for (`pinContract`). */
  pinned?: ((value: Tree) => Tree | undefined) | undefined;
  /** If it is a shared text, the table with its Yjs updates. */
  updates?: Table;
}

/** An object whose properties are stored as columns (and child tables) of the row. */
export interface Branch {
  kind: 'branch';
  name: string;
  /** The column prefix, such as `text.font`; empty for the row itself. */
  prefix: string;
  schema: Record<string, unknown>;
  properties: Map<string, Node>;
  /** Properties by the former names that the page may use. undefined: that property was dropped. */
  former: Map<string, Node | undefined>;
  /** Whether the object is missing while all its leaves are NULL, because defaults alone would not make it valid. */
  sparse: boolean;
  /** What a sparse object reads as while it is missing: null if it is required and nullable. */
  absent: null | undefined;
  /** All leaves at or below it. */
  leaves: Leaf[];
  /** All lists at or below it, except those inside other lists. */
  lists: List[];
  /** Its value if all leaves are NULL and it has no lists. Built once and shared. */
  blank: Tree | undefined;
}

/** A nested array of objects, stored as a child table. */
export interface List {
  kind: 'list';
  name: string;
  table: Table;
}

export type Node = Leaf | Branch | List;

/** A table of the database: a top-level list, a singleton or a nested list. */
export interface Table {
  name: string;
  singleton: boolean;
  /** The whole stored key, beginning with the parent's columns. */
  key: string[];
  /** The row's own part of the key, which paths use. */
  own: string[];
  /** All columns in the order in which rows are read: key columns first. */
  columns: string[];
  types: Map<string, ColumnType>;
  /** Whether its own key is a hidden `_id` (text) or `_rowid_` (integer), which the writer chooses. */
  hidden: boolean;
  /** The column that orders the list; undefined: ordered by key. */
  order: string | undefined;
  /** The column that refers to a parent row in the same table. */
  tree: string | undefined;
  /** Of the array, for its title. That of a row is `root.schema`. Empty for a singleton. */
  schema: Record<string, unknown>;
  root: Branch;
  parent: Table | undefined;
  /** Nested lists of its rows, in objects of any depth. */
  children: List[];
  minimum: number;
  maximum: number | undefined;
  formerNames: readonly string[];
  /** The shared text whose updates this table holds. Paths and trees do not show such tables. */
  text?: Leaf;
}

/**
 * What the tables and columns of one contract are called in the next one; `columns` is by earlier table name. Names that
 * are not listed stay. null: the next contract has nothing that had this name before.
 */
export interface NameChanges {
  tables?: Record<string, string | null>;
  columns?: Record<string, Record<string, string | null>>;
  /** Tables, by earlier name, in which an earlier key no longer identifies a row. */
  rekeyed?: string[];
  /**
   * The wire values that the upgrade stored in new columns, and in place of a NULL that stood for a changed default. By
   * earlier table name and later column name.
   */
  filled?: Record<string, Record<string, unknown>>;
}

/** The project replaced the contract with the hash `former` at `version`. */
export interface ContractChange {
  version: number;
  former: string;
  names: NameChanges;
}

/** A contract and the tables in which it is stored. */
export interface Contract {
  hash: string;
  /** The hash, `@` and the version since which the project has this contract. It may have had the same one before. */
  stamp: string;
  /** The changes that led to this contract, oldest first. */
  changes: readonly ContractChange[];
  document: Record<string, unknown>;
  tables: Map<string, Table>;
  /** Like `Branch.former`. */
  former: Map<string, Table | undefined>;
}

/** The key of a singleton's only row. */
export const SINGLETON: Value[] = [1];

/** Finds a property by its present name or a former one. */
export function propertyOf(branch: Branch, name: string): Node | undefined {
  return branch.former.has(name) ? branch.former.get(name) : branch.properties.get(name);
}

/** Finds a top-level table by its present name or a former one. */
export function topTableOf(contract: Contract, name: string): Table | undefined {
  return contract.former.has(name) ? contract.former.get(name) : contract.tables.get(name);
}

/**
 * The name under which a page sees a table or property: its own, unless a pinned page means something else by that.
 * undefined if the page then has no name for it.
 */
export function shownName<T extends { name: string }>(former: Map<string, T | undefined>, part: T): string | undefined {
  return former.has(part.name) ? [...former].findLast(([, one]) => one === part)?.[0] : part.name;
}
