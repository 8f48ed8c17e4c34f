/** The public API of a project's history: commits, named versions and rollback. */
import type { ValidationError, OpenOptions, Value } from '../api.js';

/** Which project; the same options as for `openStore`. */
export type HistoryOptions = Pick<OpenOptions, 'url' | 'project' | 'token' | 'engine' | 'wasmUrl'>;

/** A commit, without its changes. */
export interface Commit {
  version: number;
  /** Server time in milliseconds since 1970. */
  at: number;
  by: string;
  /** The display name that `by` had at the time, if any. */
  byName?: string;
  kind: 'edit' | 'sql' | 'call' | 'schema' | 'rollback' | 'merge' | 'import';
  tag?: string;
  /** Rollbacks only: the version that was restored. */
  restored?: number;
  /** Merges: the merged project and version. First commit of a fork: the project and version it was created from. */
  source?: { project: string; version: number };
}

/** A version with a name. */
export interface NamedVersion {
  id: number;
  name: string;
  version: number;
  at: number;
  by: string;
}

/** One page of a longer result. Pass `next` as `from` to get the next page; it is undefined on the last one. */
export interface Page<T> {
  items: T[];
  next?: number;
}

/** Which page to return. */
export interface PageOptions {
  /** `next` of the previous page. */
  from?: number;
  limit?: number;
}

/** A changed row. Values are as stored: NULL and missing properties stand for the contract's defaults. */
export interface RowChange {
  table: string;
  key: Value[];
  change: 'inserted' | 'updated' | 'deleted';
  /** The properties that differ; all properties if the row was inserted or deleted. */
  old: Record<string, Value>;
  new: Record<string, Value>;
}

/** The rows of one table that a commit inserted, updated or deleted. */
export interface ChangeGroup {
  count: number;
  /** The first 20 properties that were updated. */
  properties: string[];
  /** The first of the rows, without the properties whose values are longer than 200 bytes. */
  first: RowChange;
}

/** A commit with a summary that stays small however much it changed. */
export interface CommitInfo extends Commit {
  /** The number of changed rows by table. */
  rows: Record<string, number>;
  /** The first 20, ordered by table. */
  groups: ChangeGroup[];
}

/** A row that differs between two versions. */
export interface RowDifference extends RowChange {
  /** The last commit that changed the row, and the last commit that wrote each of these properties. */
  last: Commit;
  by: Record<string, Commit>;
}

/** A commit that changed a row. */
export interface RowCommit extends Commit {
  change: RowDifference['change'];
  old: Record<string, Value>;
  new: Record<string, Value>;
}

/** How to roll back. */
export interface RollbackOptions {
  /**
   * Restore everything that is still allowed, and list the rest in `skipped`. Otherwise, a rollback that the contract or a
   * reference does not allow changes nothing.
   */
  partial?: boolean;
  tag?: string;
}

/** The result of a rollback or its preview. */
export interface RollbackResult {
  /** The current version: that of the rollback if it changed anything. */
  version: number;
  restored: number;
  changed: boolean;
  /** Number of changed rows by table. */
  rows: Record<string, { inserted: number; updated: number; deleted: number }>;
  /** Rows that could not be restored, and why. */
  skipped: ValidationError[];
}

/** How to merge. */
export interface MergeOptions {
  tag?: string;
  /**
   * Which side wins if both changed the same property: this project (`ours`) or the merged one (`theirs`). Without it,
   * the merge is rejected with a list of the conflicts.
   */
  prefer?: 'ours' | 'theirs';
}

/** The result of a merge or its preview. */
export interface MergeResult extends Omit<RollbackResult, 'restored' | 'skipped'> {
  source: { project: string; version: number };
  /**
   * The first hundred conflicts: places that both sides changed differently. Without `property`, the conflict is about
   * the row.
   */
  conflicts: { table: string; key: unknown[]; property: string | null; message: string }[];
  /** The total number of conflicts. */
  conflicting: number;
}

/**
 * The history of a project (`createHistory`). Each call is one HTTP request and rejects with StoreError if it fails.
 * Versions never change: a rollback is a new commit, which all open stores receive like any other.
 */
export interface History {
  /** Commits, newest first, with a summary of their changes. */
  commits(options?: PageOptions): Promise<Page<CommitInfo>>;
  /** All named versions, ordered by version. */
  namedVersions(): Promise<NamedVersion[]>;
  /** Names a version; by default, the current one. */
  name(name: string, version?: number): Promise<NamedVersion>;
  /** Changes the name of a named version. */
  rename(namedVersion: NamedVersion, name: string): Promise<NamedVersion>;
  /** Removes the name. The version itself stays. */
  removeName(namedVersion: NamedVersion): Promise<void>;
  /** Rows that differ between two versions. `to` defaults to the current version, which may change between pages. */
  diff(from: number, to?: number, options?: PageOptions): Promise<Page<RowDifference>>;
  /**
   * Commits that changed a row, newest first. With `property`, only those that wrote it, so the first one says who set
   * it last.
   */
  row(table: string, key: Value[], options?: PageOptions & { property?: string }): Promise<Page<RowCommit>>;
  /**
   * Creates a new project from a version number or a named version, by default from the current version. Resolves to
   * its id. `fork` of `createProjects` has more options.
   */
  fork(name: string, version?: number | string): Promise<string>;
  /** Restores all rows of a version, given by its number or name, with a new commit. */
  rollback(to: number | string, options?: RollbackOptions): Promise<RollbackResult>;
  /** What `rollback` would do. */
  preview(to: number | string, options?: RollbackOptions): Promise<RollbackResult>;
  /**
   * Merges the changes that another project (given by its id) has made since both had the same rows: a fork into its
   * origin, or the other way round. Changes are merged property by property. The next merge continues from there.
   */
  merge(from: string, options?: MergeOptions): Promise<MergeResult>;
  /** What `merge` would do. */
  previewMerge(from: string, options?: MergeOptions): Promise<MergeResult>;
  /** The SQLite file of a version. */
  file(version: number): Promise<Uint8Array>;
  /** The oldest version that the project has. It is greater than 1 if history was dropped. */
  firstVersion(): Promise<number>;
  /**
   * Drops all versions before a version, given by its number or name. Only owners can do this, and it cannot be undone.
   * Resolves to the oldest version that remains.
   */
  drop(before: number | string): Promise<number>;
}

/** A past version that the store currently shows (`showPastVersion`). */
export interface PastVersion {
  readonly version: number;
  /** Returns to the current version. */
  stop(): void;
}
