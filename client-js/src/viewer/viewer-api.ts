/** The public API of the viewer, which reads a published snapshot page by page instead of loading the whole project. */
import type { OpenOptions, Status, Store, Tree, Unsubscribe, Value } from '../api.js';
import type { Snapshot } from './snapshot.js';
import type { Budget, Traffic } from './traffic.js';

export type { Snapshot } from './snapshot.js';
export type { Budget, Traffic } from './traffic.js';

/** What to open, and how much to fetch. */
export interface ViewerOptions extends Partial<Pick<OpenOptions, 'project' | 'token' | 'wasmUrl'>> {
  /** URL of the server, or of one cluster node. Optional in pages that the server itself serves. */
  url?: string;
  /**
   * Instead of a server and project: URL of a folder written by `sharelite publish`, on any static file host. If it has
   * another origin, the host must expose the headers Content-Range and ETag (CORS).
   */
  base?: string;
  /** Limits for a single query. Default: 8 MiB and 256 requests. */
  budget?: Partial<Budget>;
  /** Size of the page cache in bytes. Default: 32 MiB. */
  cacheBytes?: number;
  /** If the host ignores range requests, download files up to this size (in bytes) completely. Default: 32 MiB. */
  maxDownloadBytes?: number;
  /** Seconds between checks for a newer snapshot while the page is visible; 0 disables them. Default: 30. */
  pollSeconds?: number;
  /** Creates the worker, if the bundler does not find its script. */
  worker?: () => Worker;
}

/** Options of a single query. */
export interface QueryOptions {
  budget?: Partial<Budget>;
  /** Cancels the query, also while SQLite is running it. */
  signal?: AbortSignal;
  /** Called with the requests and bytes that the query needed. */
  traffic?: (spent: Traffic) => void;
}

/** Options for turning a viewer into a live store. */
export interface JoinOptions extends Pick<OpenOptions, 'device' | 'engine' | 'wasmUrl'> {
  /** The server, if it is not the viewer's. */
  url?: string;
  /** The token for the server, if it is not the viewer's. */
  token?: OpenOptions['token'];
  /** Called with the number of bytes that are loaded and the total. */
  progress?: (bytes: number, total: number) => void;
}

/**
 * A read-only view of one snapshot. All results come from exactly this snapshot.
 *
 * Queries that fail reject with StoreError: `budget` (the limits would be exceeded), `retired` and `replaced` (the
 * snapshot is no longer available; call `refresh()` to continue with a newer one), `unreachable`, `unavailable`,
 * `truncated` (try again), `no_ranges` and `unreadable` (the host does not serve ranges correctly), `aborted`.
 */
export interface Viewer extends Pick<Store, 'contract'> {
  readonly snapshot: Snapshot;
  /** A newer snapshot, once one is known. */
  readonly newer: Snapshot | undefined;
  readonly status: Status;
  /** Total traffic so far. */
  readonly traffic: Traffic;
  /**
   * The cached tree at a path. If it is not cached, returns undefined and loads it; subscribers of the path are called
   * when it is there.
   */
  get(path: string): Tree | undefined;
  /** Loads the tree at a path, with defaults filled in; undefined if there is none. */
  fetch(path: string, options?: QueryOptions): Promise<Tree | undefined>;
  /** Rows of a read-only SQL statement, with values as SQLite stores them. Always pass values as `params`. */
  query(sql: string, params?: Value[], options?: QueryOptions): Promise<Record<string, Value>[]>;
  /**
   * Like `Store.subscribe`. Values change when they are first loaded and after `refresh`. Errors are reported with
   * `reportError` and shown in `status`.
   */
  subscribe: Store['subscribe'];
  /** Calls back when the status changes. */
  on(event: 'status', callback: (status: Status) => void): Unsubscribe;
  /** Calls back when a newer snapshot is available. */
  on(event: 'newer', callback: (snapshot: Snapshot) => void): Unsubscribe;
  /** Calls back after each query. */
  on(event: 'traffic', callback: (total: Traffic) => void): Unsubscribe;
  /** Calls back when `refresh` has opened a snapshot with another contract. */
  on(event: 'contract', callback: (hash: string) => void): Unsubscribe;
  /**
   * Switches to the current version, which the server publishes if necessary. Cached pages that did not change are
   * kept. Resolves to whether there was a newer snapshot.
   */
  refresh(): Promise<boolean>;
  /** The complete file of the snapshot. Loads the missing pages and verifies all of them. */
  export(progress?: JoinOptions['progress']): Promise<Uint8Array>;
  /**
   * Loads the rest of the file and opens a live store that continues from this version. The viewer stays open until you
   * close it. Rejects with StoreError, before loading anything, if there is no server or the user may not read the
   * project. If the file was published for a role, the store loads the user's scope from the server instead.
   */
  join(options?: JoinOptions): Promise<Store>;
  /** Stops the worker. Running queries reject with `closed`. */
  close(): void;
}

/** Opens the newest snapshot. Rejects with StoreError if that fails. */
export type OpenViewer = (options: ViewerOptions) => Promise<Viewer>;
