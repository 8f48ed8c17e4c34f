/** A watch knows which values it depends on, what it last reported, and how to read it again. */
import type { Key } from '../api.js';
import type { RowReader } from '../paths/read-tree.js';

/** The values that a watch depends on, in rows whose key begins with `prefix`. */
export interface Scope {
  table: string;
  prefix: Key;
  /** undefined: all columns; empty: only the existence of rows. */
  columns: readonly string[] | undefined;
}

/** The changed columns of one row, or `row` if it was inserted or deleted. */
export interface TouchedRow {
  table: string;
  key: Key;
  columns: ReadonlySet<string> | 'row';
}

/** The current value, and the paths of its differences from the previous one. */
export interface WatchUpdate {
  value: unknown;
  paths: string[];
}

export interface Watch {
  /** Subscriptions with equal ids share one watch. */
  readonly id: string;
  readonly scopes: readonly Scope[];
  value: unknown;
  /** Takes over the last value of another watch for the same place. */
  inherit(before: Watch): void;
  /** Reads the value again; returns undefined if nothing differs. If `hits` is undefined, anything may have changed. */
  poll(db: RowReader, hits: readonly TouchedRow[] | undefined): WatchUpdate | undefined;
}
