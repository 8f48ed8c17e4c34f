/**
 * The public API of the client.
 *
 * A path names a place in the document:
 *   `annotation`                   a table (list)
 *   `annotation/a1`                a row, with its nested lists
 *   `annotation/a1/text/font/size` a property (`text.font.size` as one segment means the same)
 *   `annotation/a1/points`         a nested list;  `annotation/a1/points/p7/x` a property in it
 *   `scene` , `scene/title`        a singleton and one of its properties (singletons have no key segment)
 * Key segments are percent-encoded (encodeURIComponent). The parts of a composite key are joined with `,`.
 */
import type { InputAt, ItemAt, PathOf, Registered, RowInputAt, RowSelection, Tag, ValueAt } from './typed.js';
import type { Json, Tree, Value, WireChange, Key } from './values.js';

export type {
  InputAt,
  ItemAt,
  PathOf,
  Register,
  Registered,
  RowCondition,
  RowInputAt,
  RowSelection,
  Tag,
  ValueAt,
  ValueCondition,
} from './typed.js';
export type { Key, Tree, Value } from './values.js';

/** Ends the subscription. Further calls do nothing. */
export type Unsubscribe = () => void;

/** Where a change came from. Use it to ignore your own changes. */
export type Origin = 'local' | 'remote' | 'rebase' | 'undo' | 'draft' | 'load';
/** Describes a change to a subscriber. */
export interface ChangeInfo {
  origin: Origin;
  /** The tag that the writer gave to the mutation. */
  tag?: Tag;
  /** User and version of the commit, if it is confirmed. */
  by?: string;
  /** The display name of `by`, if they have one. */
  byName?: string;
  version?: number;
  /** Paths of the changed properties, rows or lists at or below the subscribed path. */
  paths: string[];
}

/** When to call a subscriber. */
export interface SubscribeOptions {
  /**
   * `now` (default): synchronously, before the call that made the change returns. `frame`: at most once per animation
   * frame, with the newest value and origin and all paths changed since the last call; not at all if the value is the
   * same again.
   */
  when?: 'now' | 'frame';
}

/** A validation error and its place. */
export interface ValidationError {
  message: string;
  table?: string;
  key?: unknown[];
  /** JSON pointer into the row. */
  pointer?: string;
  /** The same place as a path. Missing if the contract has no such place. */
  path?: string;
  /** In a draft: the error code that the server would reject it with. */
  code?: string;
}
/** Why a mutation was rejected: the server's error code, a readable message and all validation errors. */
export interface Rejection {
  code: string;
  message: string;
  errors: ValidationError[];
}
/** Identifies a mutation permanently, so it is always safe to send it again. */
export type MutationId = [client: string, counter: number];
/** The result of a mutation. */
export type Outcome =
  | {
      kind: 'committed' | 'no_op';
      id: MutationId;
      version: number;
      /** Rows that were not found: those of updates with `missing: 'skip'`, and of deletes in a scope or after a move. */
      skipped?: string[];
      /** What an undo or redo has left alone. */
      unreverted?: SkippedPath[];
    }
  | { kind: 'rejected'; id: MutationId; version: number; rejection: Rejection };

/**
 * `offline`: the store reconnects automatically. `closed`: it does not, because it was closed or the server ended the
 * session.
 */
export type Connection = 'connecting' | 'online' | 'offline' | 'closed';
/** State of the connection, and the user it is authenticated as. */
export interface Status {
  connection: Connection;
  /** The latest confirmed version of the project. */
  version: number;
  /** Number of mutations that the server has not answered yet. */
  pending: number;
  /** Number of added assets that are not uploaded yet. Rejected ones are in `store.rejected` instead. */
  uploads: number;
  /** Why the store is not online, or its mutations wait (`over_quota`): the server's error code and a readable message. */
  error?: { code: string; message: string };
  client: string;
  user?: string;
  /** The user's display name, once the store has connected. */
  name?: string;
  /** `reader`, `editor`, `owner`, or a role of the contract. */
  role?: string;
  /**
   * Where the user may write, by table. Missing for a built-in role without a selection. Use `canWrite` to check a path.
   */
  rules?: { readonly [table: string]: WriteRule };
  /** Set if the store holds only a part of the project. It changes whenever that part is another one. */
  scope?: string;
  /** Whether the role hides something. Then history, search, snapshots and SQL on the server are denied. */
  hides?: boolean;
  /** Set if the role hides something. It changes whenever the role reads another part, regardless of the selection. */
  readable?: string;
  /** The selection that is loaded (`OpenOptions.only`, `Store.select`). */
  only?: RowSelection;
  engine: string;
  /**
   * Where unanswered and rejected edits are stored: on this device (see `OpenOptions.device`), on it until the browser
   * is closed (private windows), or in memory until the page is closed.
   */
  storage: 'device' | 'session' | 'memory';
}

/** Where a user may write in a table. A row must meet all three conditions before and after a change. */
export interface WriteRule {
  /** The rows that the role may read. */
  read: RuleCondition;
  /** What the selection adds to `read`. */
  selected: RuleCondition;
  /** What the role's `write` adds to `read`. */
  write: RuleCondition;
  /** The only columns that the user may update. null: all columns, and the user may also insert and delete. */
  change: readonly string[] | null;
}
/** Holds if all tests of at least one clause pass. */
export type RuleCondition = readonly (readonly RuleTest[])[];
/** A column has one of some values, is in a range, or refers to a row in the scope. Values are encoded as on the wire. */
export type RuleTest =
  | { column: string; in: readonly Json[] }
  | { column: string; min: Json; max: Json; null: boolean }
  | { columns: readonly string[]; table: string; target: readonly string[]; writable: boolean };

/** How to send a mutation. */
export interface WriteOptions {
  tag?: Tag;
  /**
   * What the server does with updates and moves of rows that another user has deleted or moved. Default `reject`. With
   * `skip`, it applies the rest. A write to a row that is already missing in this store throws in both cases.
   */
  missing?: 'reject' | 'skip';
  expect?: Expectation[];
}
/**
 * A precondition that the server checks; if it fails, the mutation is rejected with `conflict`. `=`: the row has these
 * values. `absent`: the row does not exist. `since`: the row has not changed since this version.
 */
export type Expectation =
  | { kind: '='; table: string; key: Key; cells: Record<string, Value> }
  | { kind: 'absent'; table: string; key: Key }
  | { kind: 'since'; table: string; key: Key; version: number };

/**
 * A mutation that was sent. `confirmed` resolves with its result, also if it was rejected; it never settles if the
 * store is closed first. A mutation that changes nothing is not sent: it resolves immediately and has counter 0.
 */
export interface Sent {
  id: MutationId;
  confirmed: Promise<Outcome>;
}

/**
 * A transaction: the argument of the function that you give to `transact`. Reads include earlier writes of the transaction.
 */
export interface Transaction<P = Registered> {
  /**
   * Sets a property, merges a partial object into a row, or replaces a nested list. `null` resets to the default. Throws
   * StoreError `not_found` if the row does not exist.
   */
  set<K extends string>(path: PathOf<P, K>, value: InputAt<P, K>): void;
  /**
   * Like `set` for a row, but creates the row if it does not exist. If another user creates it first, the server merges
   * these properties into their row. In a draft, a new row is an insert, which is listed in `lost` in that case.
   * If the store already has the row, this is an update, which does not bring it back after another user's delete.
   */
  upsert<K extends string>(path: PathOf<P, K>, value: RowInputAt<P, K>): void;
  /** Inserts a row with its nested lists and returns its path. The key is taken from the value. */
  insert<K extends string>(listPath: PathOf<P, K>, value: ItemAt<P, K>): string;
  /**
   * Deletes a row with its nested lists. Does nothing if the row does not exist. Throws StoreError if the path is not a
   * row.
   */
  delete<K extends string>(path: PathOf<P, K>): void;
  /** Runs any SQL statement. Its changes are captured by triggers. */
  sql(sql: string, params?: Value[]): void;
  /** The tree at a path, or undefined if there is none. Includes earlier writes. */
  get<K extends string>(path: PathOf<P, K>): ValueAt<P, K> | undefined;
  /** Rows of a read-only SQL statement, with values as SQLite stores them. Always pass values as `params`. */
  query(sql: string, params?: Value[]): Record<string, Value>[];
}

/** A property that both the draft and another user have changed, or a changed row that the draft deletes. */
export interface Conflict {
  path: string;
  /** The current value outside the draft. */
  theirs: Tree | undefined;
  /** The draft's value; undefined if the draft deletes the row. */
  mine: Tree | undefined;
  /** The user who wrote `theirs`, if known, and their display name. */
  by?: string;
  byName?: string;
}

/**
 * An edit of a draft that no longer applies, for example because its row was deleted or the contract no longer has its
 * property.
 */
export interface LostEdit {
  path: string;
  /** undefined if the edit inserted or deleted the row at the path. */
  value: Tree | undefined;
  /**
   * `not_found`: the row was deleted, was moved to another list or has left the scope.
   * `exists`: another row with its key was inserted. Otherwise the code that the
   * server would reject it with.
   */
  code: string;
  message: string;
}

/** Options of a draft. */
export interface DraftOptions {
  /**
   * Name by which to find the draft in `store.drafts`. With `device`, a draft with a name is kept until it is saved or
   * cancelled, also after a reload.
   */
  name?: string;
}

/**
 * Local changes that you can save or cancel. All subscribers of this store see them immediately; other users do not,
 * unless you call `shareDraft`.
 *
 * Changes by other users appear below the draft, and the draft keeps its own values. Properties that both have changed
 * are listed in `conflicts`. Edits that no longer apply are listed in `lost`, and return when they apply again.
 */
export interface Draft<P = Registered> {
  /** Paths at and below which the draft may write; empty: everywhere. */
  readonly scope: readonly string[];
  readonly name: string | undefined;
  /** `sending` until the server has answered. A rejected draft can be reopened. */
  readonly state: 'open' | 'sending' | 'saved' | 'rejected' | 'cancelled';
  readonly open: boolean;
  /** Paths of the properties that the draft changes. */
  readonly changes: string[];
  readonly conflicts: Conflict[];
  readonly lost: LostEdit[];
  /**
   * Validation errors that the draft would be rejected with if you saved it now. After a rejection, the server's
   * errors.
   */
  readonly errors: ValidationError[];
  /** Why the server rejected the draft when it was last saved. */
  readonly rejection: Rejection | undefined;
  /**
   * Like `Transaction.set`, but writes into the draft. Throws StoreError if the path is outside the scope or the draft is not
   * open.
   */
  set<K extends string>(path: PathOf<P, K>, value: InputAt<P, K>): void;
  /** Makes several changes to the draft. If `fn` throws, none of them is kept. */
  transact(fn: (t: Transaction<P>) => void): void;
  /** Discards the draft's changes at and below paths, lost edits included. Without an argument, discards all changes. */
  revert<K extends string>(path?: PathOf<P, K> | readonly PathOf<P, K>[]): void;
  /** Resolves the conflicts at and below paths: `theirs` discards the draft's value, `mine` keeps it. */
  resolve<K extends string>(path: PathOf<P, K> | readonly PathOf<P, K>[], which: 'mine' | 'theirs'): void;
  /** Opens a nested draft. Saving it adds its changes to this draft; cancelling it discards them. */
  draft<K extends string>(scope?: PathOf<P, K> | readonly PathOf<P, K>[], options?: DraftOptions): Draft<P>;
  /** Calls back when any of the properties above may have changed. */
  subscribe(callback: () => void): Unsubscribe;
  /** Discards all changes, those of nested drafts included. */
  cancel(): void;
  /**
   * Sends the changes as one mutation; returns undefined if there are none. Updates of deleted rows are skipped unless
   * `missing` is `reject`. Throws StoreError, and leaves the draft open, if it is invalid or a nested draft is open.
   */
  save(options?: WriteOptions): Sent | undefined;
  /** Reopens a rejected draft with all its changes. */
  reopen(): void;
}

/** A place that an undo or redo did not change, and why. */
export interface SkippedPath {
  /** Empty for places that the server does not name, because the role may not see them or they are too many. */
  path: string;
  /**
   * `changed`: it was written again since. `not_found`: its row, or one that it would refer to, was deleted or moved.
   * `exists`: a row with the same key exists again.
   * `referenced`: rows of other users refer to it. `unknown`: the contract no longer has it. `rejected`: the contract or the
   * server does not allow the change.
   */
  reason: 'changed' | 'not_found' | 'exists' | 'referenced' | 'unknown' | 'rejected';
  /** More details for the user, if there are any. */
  message?: string;
}

/** The result of an undo or redo. */
export interface UndoResult {
  /** Whether anything was undone or redone in this page. Like any edit, this is visible before the server answers. */
  done: boolean;
  /** Resolves to whether the server has changed anything. It may also undo changes of rows that are not selected. */
  confirmed: Promise<boolean>;
  /** The tag of the step, if it had one. */
  tag?: Tag;
  /** The paths that were changed. */
  paths: string[];
  skipped: SkippedPath[];
  sent?: Sent;
}

/**
 * Undo and redo for the changes made through this store (`createUndoManager`). A step is one mutation, or several consecutive
 * mutations with the same tag, such as those of a drag. Later changes by other users are never overwritten. Undoing any
 * number of steps and redoing them restores the same state.
 */
export interface UndoManager {
  readonly canUndo: boolean;
  readonly canRedo: boolean;
  /** Tags of the next steps to undo and redo. */
  readonly undoTag: Tag | undefined;
  readonly redoTag: Tag | undefined;
  /**
   * Undoes the last step with one mutation that has the step's tag. Throws StoreError if the user may not write here.
   */
  undo(): UndoResult;
  /** Redoes the step that was undone last, with one mutation. Throws StoreError if the user may not write here. */
  redo(): UndoResult;
  /** Ends the current step. The next mutation starts a new one even if it has the same tag. */
  stopCapturing(): void;
  /**
   * Adds a rollback or merge that you just made (`createHistory`) to the undo steps, by its version. Resolves to true once
   * it can be undone, or to false if the commit was too large for the changefeed or the store holds only a part of the
   * project.
   */
  adopt(version: number): Promise<boolean>;
  /** Combines all mutations into one step until you call the returned function. */
  group(): () => void;
  /**
   * Calls back when any of the properties above changes. `late` lists changes of an earlier undo that the server did
   * not accept.
   */
  subscribe(callback: (late: SkippedPath[]) => void): Unsubscribe;
  /** Removes all steps. */
  clear(): void;
  /** Stops recording. The steps on the device are kept. */
  close(): void;
}

/**
 * A rejected edit as plain JSON, which you can show, copy or save to a file. The server rejected it or an upload,
 * its row was gone, or its draft could not be opened again.
 */
export interface RejectedEdit {
  /** Identifies the edit in the list. */
  id: string;
  /** Time of the rejection, in milliseconds since 1970. */
  at: number;
  reason: Rejection;
  tag?: string;
  /**
   * What the edit would have changed in each row. `values` has properties by name, nested ones with dots: `icon.size`.
   * A moved row has its old path, and the key of its new parent in `values`: `_parent.id`.
   */
  changes: {
    change: 'inserted' | 'updated' | 'moved' | 'deleted';
    path: string;
    values: { [property: string]: Tree };
  }[];
  /** The shared texts that it has typed into. `changes` shows each of them as a whole. */
  typed?: TypedText[];
  /** Only for an asset that could not be uploaded. Then `changes` and `mutation` are empty. */
  upload?: { id: string; paths: readonly string[] };
  /** The mutation as it was sent. `call` and `args` belong to a server function. */
  mutation: {
    /** The contract that it was written for. */
    contract?: string;
    /** The selection under which it was made. */
    only?: RowSelection;
    changes?: WireChange[];
    missing?: 'reject' | 'skip';
    expect?: Json[][];
    tag?: string;
    call?: string;
    args?: Record<string, unknown>;
    /** Of an undo or redo, only this was sent. `changes` are what the page predicted. */
    undo?: UndoPush;
  };
}

/** An undo or redo as it is sent: the mutations to revert, and the `changes` that undo their typing. */
export interface UndoPush {
  reverts: [client: string, firstCounter: number, lastCounter: number][];
  contract?: string;
  changes?: WireChange[];
  tag?: string;
}

/** A shared text as its author saw it after typing, without formatting. */
export interface TypedText {
  value: string;
  /** The table and the column of its property, with the names of this contract. */
  table: string;
  column: string;
  contract: string;
  /** The id of the last update that the author has made. */
  update: string;
}

/** This user's rejected edits (`store.rejected`). They are kept until you retry, edit or drop them. */
export interface RejectedEdits<P = Registered> {
  /** Oldest first. Every change creates a new array. */
  readonly list: readonly RejectedEdit[];
  /**
   * Sends the edit again as a new mutation. Throws StoreError, and keeps it in the list, if it cannot be applied
   * locally.
   */
  retry(id: string): Sent;
  /**
   * Retries these edits, by default all, oldest first and as far as they are still valid. Invalid values and rows stay
   * in the list, and so do the deletes of their edit. It leaves out what needs a decision: calls, uploads, texts that
   * were reset, edits that may have been saved (`expired_id`), and what an undo has only predicted (`not_restored`,
   * `version_gone`).
   */
  retryValid(ids?: readonly string[]): Sent[];
  /**
   * Moves the edit from the list into a draft. Parts that no longer apply are in its `lost`, and return to the list when
   * you save. Cancelling the draft discards the edit.
   */
  edit(id: string, options?: DraftOptions): Draft<P>;
  /** Removes the edit from the list. For an upload, this discards its files. */
  drop(id: string): void;
  /** Calls back when the list changes. */
  subscribe(callback: () => void): Unsubscribe;
}

/** Drafts that other users share (`showDrafts`). Subscribers see their changes with origin `remote` and no version. */
export interface SharedDrafts {
  /** The changed paths of each draft, by client id. */
  readonly paths: ReadonlyMap<string, string[]>;
  /** Calls back when a shared draft changes. */
  subscribe(callback: () => void): Unsubscribe;
  /** Hides all shared drafts and stops following them. */
  stop(): void;
}

/** How to divide changes into undo steps, and how many steps to remember. */
export interface UndoOptions {
  /** Maximum number of steps. Default 200. */
  depth?: number;
  /**
   * Consecutive writes with the same tag form one step if they are less than this many milliseconds apart. Default
   * 1000.
   */
  captureTimeout?: number;
}

/** The sender of a presence state or signal, as authenticated by the server. Clients cannot forge it. */
export interface Sender {
  user?: string;
  /** The display name in their token, if it has one. Unlike `user`, it need not be unique. */
  name?: string;
  /** `reader`, `editor`, `owner`, or a role of the contract. */
  role: string;
  /**
   * Whether the sender may write anything in this project. Do not treat messages of senders who cannot as trusted data.
   */
  canEdit: boolean;
  /**
   * Only with a signal of a role of the contract: the tables that the sender may write. `change`: as in `WriteRule`.
   * `owners`: the columns that must have the sender's name. Other conditions of the role are not revealed.
   */
  writes?: { readonly [table: string]: { change: readonly string[] | null; owners: readonly string[] } };
}

/** The clients that have the project open, and the state that each of them publishes. Never stored. */
export interface Presence {
  /**
   * Publishes your state, such as a cursor position, to all other clients. Updates are sent a few times per second, the
   * newest state last. Limited to 4 KiB of JSON by default; the server can change this.
   */
  set(state: Tree): void;
  /** The other clients, by client id. */
  readonly peers: ReadonlyMap<string, Sender & { state: Tree }>;
  /** Calls back with all peers when one joins, leaves or changes its state. */
  subscribe(callback: (peers: Presence['peers']) => void): Unsubscribe;
}

/**
 * An open project: a local database that is kept in sync with the server. It holds the user's scope: the rows and
 * properties that their role may read, narrowed by `only`.
 */
export interface Store<P = Registered> {
  /** The project id. */
  readonly project: string;
  readonly status: Status;
  readonly presence: Presence;
  /** The contract's hash and JSON Schema document. */
  readonly contract: { hash: string; document: Record<string, unknown> };
  /** The tree at a path with defaults filled in, or undefined if there is none. */
  get<K extends string>(path: PathOf<P, K>): ValueAt<P, K> | undefined;
  /**
   * Rows of a read-only SQL statement, with values as SQLite stores them. Always pass values as `params`. Rejects with
   * StoreError if the statement writes.
   */
  query(sql: string, params?: Value[]): Promise<Record<string, Value>[]>;
  /** Calls back when the value at or below a path changes. Writes that change nothing do not trigger it. */
  subscribe<K extends string>(
    path: PathOf<P, K>,
    callback: (value: ValueAt<P, K> | undefined, info: ChangeInfo) => void,
    options?: SubscribeOptions,
  ): Unsubscribe;
  /**
   * Calls back with the rows immediately, and again when a change to the columns that the query reads alters its
   * result.
   */
  subscribe(
    query: { sql: string; params?: Value[] },
    callback: (rows: Record<string, Value>[], info: ChangeInfo) => void,
    options?: SubscribeOptions,
  ): Unsubscribe;
  /**
   * Calls back with the paths of changed rows in a list, without reading them. Use it for views that keep very many
   * rows in their own data structure. After a rebase, some of the rows may be unchanged. If `paths` has the path of the
   * list itself, any row may have changed.
   */
  subscribe<K extends string>(
    list: { rows: PathOf<P, K> },
    callback: (value: undefined, info: ChangeInfo) => void,
    options?: SubscribeOptions,
  ): Unsubscribe;
  /**
   * Runs `fn` and sends its changes as one mutation. They are visible immediately, and rebased onto other users'
   * commits until the server answers. Throws if they cannot be applied locally.
   */
  transact(fn: (t: Transaction<P>) => void, options?: WriteOptions): Sent;
  /** Like `transact` with a single `set`. */
  set<K extends string>(path: PathOf<P, K>, value: InputAt<P, K>, options?: WriteOptions): Sent;
  /** Like `transact` with a single `upsert`. */
  upsert<K extends string>(path: PathOf<P, K>, value: RowInputAt<P, K>, options?: WriteOptions): Sent;
  /**
   * Whether the user may write at a path: set a property, add to a list or delete a row. Without a path: whether they
   * may write anything. False for places that are not in the contract. With a role of the contract, the answer depends
   * on the row's present values. The server makes the final decision.
   */
  canWrite<K extends string>(path?: PathOf<P, K>): boolean;
  /**
   * Replaces the selection (see `OpenOptions.only`); without one, loads all rows. Resolves when the rows are loaded.
   * Subscribers are told the differences with the origin `load`. Pending edits, drafts and undo steps are kept.
   *
   * Rejects with StoreError, and keeps the present selection, if the new one is invalid or too large, or the server
   * cannot be reached. Of several calls, the last one wins; a call that it overtakes settles together with it.
   */
  select(only?: RowSelection<P>): Promise<void>;
  /**
   * Calls a server function. Its changes appear when its commit arrives. They can be undone only if the store holds the
   * whole project.
   */
  call(name: string, args: Record<string, unknown>): Sent;
  /** Opens a draft for the whole project, or for what is at and below the given paths. */
  draft<K extends string>(scope?: PathOf<P, K> | readonly PathOf<P, K>[], options?: DraftOptions): Draft<P>;
  /** The open drafts, from the lowest to the topmost. With `device`, they are the same in all windows of the user. */
  readonly drafts: readonly Draft<P>[];
  /** Rejected edits, with their content and the reason. */
  readonly rejected: RejectedEdits<P>;
  /** Sends a short-lived message to all other connected clients. Messages are neither stored nor sent again. */
  signal(topic: string, data: unknown): void;
  /**
   * Calls back with each signal of a topic, the sender's client id and the sender. Visitors of a public project can
   * send signals too.
   */
  onSignal(topic: string, callback: (data: unknown, from: string, by: Sender) => void): Unsubscribe;
  /** Calls back when the status changes. */
  on(event: 'status', callback: (status: Status) => void): Unsubscribe;
  /** Calls back with each rejected mutation, whether or not its `confirmed` is awaited. */
  on(event: 'rejected', callback: (outcome: Extract<Outcome, { kind: 'rejected' }>) => void): Unsubscribe;
  /** Calls back after an upgrade of the contract. `store.contract` is already the new one. */
  on(event: 'contract', callback: (hash: string) => void): Unsubscribe;
  /** Calls back when a draft was opened, changed or closed. With `device`, also if another window did it. */
  on(event: 'drafts', callback: (drafts: readonly Draft<P>[]) => void): Unsubscribe;
  /** The confirmed state as a SQLite database file. */
  export(): Promise<Uint8Array>;
  /** Closes the store. Unanswered mutations are not sent any more, and their `confirmed` never settles. */
  close(): void;
}

/** Which project to open, and how. */
export interface OpenOptions<P = Registered> {
  /**
   * URL of the server, e.g. `http://127.0.0.1:8080`, or of several cluster nodes; the client uses one that answers.
   * Optional in pages that the server itself serves.
   */
  url?: string | readonly string[];
  /**
   * Project id, or `name:acme/Plan` for the project named `Plan` in the workspace `acme` (`name:Plan`: in `default`). A
   * project with this name is created from `contract` if there is none and the user may do so. With a link, or because
   * a project is public, you can open it only by its id.
   */
  project: string;
  /**
   * Contract for a new project: the name of a contract on the server, or a contract document. A copy on the device that
   * has this document opens without asking the server for a newer one.
   */
  contract?: string | Record<string, unknown>;
  /**
   * Loads only the rows that meet a condition, by table: `{ element: { storey: ['S1', 'S2'] } }`. Tables that are not
   * named load whole. Rows enter and leave as they change. You can change only the rows that the store holds, and an
   * edit that would move a row out fails with `outside_selection`.
   */
  only?: RowSelection<P> | undefined;
  /** JWT, API key or the token of a link. A function is called again for each connection. */
  token?: string | (() => string | Promise<string>);
  /**
   * Keeps the project and the user's edits on this device. Next time, the store opens from there, also without a network,
   * and downloads only what has changed. Each user has a copy of their own. The server is asked who the user is, with a
   * JWT only the first time. To start offline with a cookie login, pass the user's name on the server as `user`. Default
   * false.
   */
  device?: boolean | { user: string };
  engine?: 'sqlite-wasm' | 'sqljs';
  /** URL of the engine's .wasm file, if the bundler does not find it. */
  wasmUrl?: string;
}

/** An edit on the device that the server has not accepted, an unsaved draft, or an asset that is not uploaded. */
export interface UnsentEdit {
  /** The id of the project. */
  project: string;
  /** Plain JSON. Empty for an asset. */
  mutation: RejectedEdit['mutation'];
  /** The shared texts that it has typed into. Of several keystrokes in a text, the last one has it. */
  typed?: TypedText[] | undefined;
  /** Only for an asset: its id, and its files by path. */
  asset?: { id: string; files: Record<string, Blob> };
  /** Only if the server rejected the edit or the asset. */
  reason?: Rejection;
}

/** What a user has stored on this device (`deviceCopy`). */
export interface DeviceCopy {
  /** The edits that `delete` would discard. */
  readonly unsent: readonly UnsentEdit[];
  /**
   * Deletes the projects, edits and files. Windows that are still open continue in memory, and send their edits if they can.
   * Rejects with StoreError `unavailable` if an unresponsive window still uses the copy.
   */
  delete(): Promise<void>;
}

/** Opens a project and keeps it in sync. Rejects with StoreError if it cannot be loaded. */
export type OpenStore = <P = Registered>(options: OpenOptions<NoInfer<P>>) => Promise<Store<P>>;
