/** Types of the core: tables, changes, commits and touched rows. */
import type { Key, MutationId, SkippedPath, Value } from '../api.js';
import type { ColumnType, NameChanges } from '../contract/model.js';
import type { Cell } from '../engine/types.js';

export type { Cell } from '../engine/types.js';
export type { Key, MutationId } from '../api.js';
export type { ColumnType } from '../contract/model.js';

/** A table as reported by `pragma table_xinfo`, without generated columns. */
export interface TableInfo {
  name: string;
  /** Key columns, in the order of the key. */
  key: readonly string[];
  /** All stored columns in table order, including key columns. */
  columns: readonly string[];
  types: ReadonlyMap<string, ColumnType>;
}

/** Values by column. Created with `row()`, without a prototype, so that a column may be called `__proto__`. */
export interface Row {
  [column: string]: Cell;
}

/** A captured change of one row. `i` and `d` leave out NULLs and key columns. */
export type Change = ['i', string, Key, Row] | ['u', string, Key, Row, Row] | ['d', string, Key, null, Row];

/**
 * A requested change. Every Change is also an Operation, whose old values are ignored. `i` (insert) fails if the key
 * exists, `u` (update) if it does not. `d` (delete) of a missing row has no effect. `s` (upsert) inserts the row or
 * updates only these columns.
 */
export type Operation = Change | ['u', string, Key, Row] | ['d', string, Key] | Upsert | Move;

/** Moves a row with its lists to another parent: an update whose values begin with the key of that parent. */
export type Move = ['m', table: string, key: Key, now: Row, old?: Row];

/** What an undo has left alone. Without a `row`, the server cannot name it; without `columns`, it is the whole row. */
export interface Unreverted {
  reason: SkippedPath['reason'];
  row?: [table: string, key: Key, columns: string[]];
}

/** `ifNew` applies only if the row is inserted. It is not sent, because the server takes it from the contract. */
export type Upsert = ['s', table: string, key: Key, now: Row, ifNew?: Row];

/** Translates an operation to the present names and types. Returns the same object if nothing differs. */
export type Rename = <T extends Operation>(operation: T) => T;

/** A decoded commit of the server. Only schema commits have `contract`, `contract_hash`, `steps` and `names`. */
export interface ServerCommit {
  v: number;
  kind: 'edit' | 'sql' | 'call' | 'schema' | 'rollback' | 'merge' | 'import';
  changes: Change[];
  at?: number;
  by?: string;
  /** The display name of `by`. */
  by_name?: string;
  id?: MutationId;
  tag?: string;
  /** The operations that missed their row, by their index in the push. */
  skipped?: number[];
  unreverted?: Unreverted[];
  contract?: Record<string, unknown>;
  contract_hash?: string;
  steps?: string[];
  names?: NameChanges;
}

/** A set of client ids. */
export type Clients = Pick<ReadonlySet<string>, 'has'>;

/**
 * Rows that an operation may have changed: by table and `keyText(key)`, the columns, or `row` if the row was inserted
 * or deleted.
 */
export type TouchedRows = Map<string, Map<string, Set<string> | 'row'>>;

/** The result of an edit: at most one net change per row, empty if nothing differs. */
export interface EditResult {
  changes: Change[];
  touched: TouchedRows;
  /** The upserts that the edit has applied. `changes` has their effects. */
  upserts?: readonly Upsert[];
  /** One for each row that the edit has moved, including those of nested lists. `changes` has their effects. */
  moves?: readonly Move[];
  /** Those of `changes` that only follow from a delete, through references. */
  cascades?: ReadonlySet<Change>;
}

/** The result of a rebase. */
export interface RebaseResult {
  touched: TouchedRows;
  /** Tables have changed, so everything must be read again. */
  schema: boolean;
}

export type DraftId = number;

/**
 * Changes that a store only shows. They lie above all of the user's drafts, so no write reads them. `shared`: drafts of
 * other users, which leave the user's own drafted values visible. `past`: the difference from the confirmed rows to an
 * earlier version, which hides shared drafts.
 */
export interface Overlay {
  kind: 'shared' | 'past';
  changes: readonly Change[];
}

export interface PendingOptions {
  /** What to do with an update of a missing row. Default `reject`. */
  missing?: 'reject' | 'skip' | undefined;
  /** Its place among the pending mutations. */
  order?: number;
  /** What the operations have changed, if they name fewer rows. */
  effects?: readonly Change[];
}

/** Validates an edit while it can still be rolled back. If it throws, the edit is undone; a draft stays open. */
export type Check = (edited: EditResult) => void;

/** The only way to write during an edit, which ensures that changes are captured from the first write on. */
export interface Writer {
  /** Applies one operation with the server's semantics. Throws `CannotApply`. */
  apply(operation: Operation): void;
  /** Applies several operations that may collide temporarily (such as swapping unique values). */
  applyAll(operations: readonly Operation[]): void;
  /** Runs a single SQL statement and returns its rows. */
  sql(sql: string, params?: readonly Cell[]): Value[][];
}
