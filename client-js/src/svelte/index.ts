/**
 * Svelte stores for a Sharelite store. Each one changes only when the value at its path changes.
 *
 *     const size = value(store, 'annotation/a1/icon/size');     // <input type="range" bind:value={$size} />
 *     const notes = list(store, 'note');                        // {#each $notes as note (note.id)}
 *
 * This module does not import Svelte: any object with `subscribe`, and `set` if it is writable, is a Svelte store.
 */
import type {
  Draft,
  ValidationError,
  PathOf,
  Presence,
  Registered,
  RowSelection,
  Status,
  Store,
  Tree,
  UndoManager,
  Unsubscribe,
  Value,
} from '../api.js';
import type { AssetStatus } from '../assets/assets-api.js';
import { assetSource } from '../assets/asset-source.js';
import { entryAt, writeInto } from '../bindings/entry.js';
import { applySelection, type SelectionState } from '../bindings/selection.js';
import {
  canWriteSource,
  contractSource,
  undoManagerOf,
  pathSource,
  peersSource,
  querySource,
  statusSource,
  undoSource,
  type ObservableValue,
  type UndoState,
} from '../bindings/source.js';
import type { Entered, ShownItem } from '../typed.js';

/** A readable Svelte store, used as `$name`. */
export interface Readable<T> {
  /** Calls `run` immediately and after each change, until you call the returned function. */
  subscribe(run: (value: T) => void): Unsubscribe;
}

/** A writable Svelte store, used with `$name = ...` and `bind:`. */
export interface Writable<T> extends Readable<T> {
  /** Writes the value; undefined resets to the contract's default. */
  set(value: T): void;
  /** Writes a value computed from the current one. */
  update(change: (value: T) => T): void;
}

/**
 * A writable store for the value at a path. Setting it writes into the draft while that is open, otherwise directly
 * into the store. While the user types, the value is the text as typed, even if it is not valid yet; `errors` has the
 * validation errors.
 */
export function value<T = never, P = Registered, K extends string = string>(
  store: Store<P>,
  path: PathOf<P, K>,
  draft?: Draft<P>,
): Writable<Entered<T, P, K> | undefined> & { errors: Readable<readonly ValidationError[]> } {
  const {
    get,
    follow,
    set: enter,
  } = entryAt(store as Store, path, writeInto(store as Store, draft as Draft | undefined));
  const current = (): Entered<T, P, K> | undefined => get().value as Entered<T, P, K> | undefined;
  const set = (next: Entered<T, P, K> | undefined): void => void enter(next as Tree | undefined);
  return {
    ...readable({ get: current, follow }),
    set,
    update: (change) => set(change(current())),
    errors: readable({ get: () => get().errors, follow }),
  };
}

/** The rows of a table or nested list, in order. */
export function list<T = never, P = Registered, K extends string = string>(
  store: Store<P>,
  path: PathOf<P, K>,
): Readable<readonly ShownItem<T, P, K>[]> {
  const { get, follow } = pathSource(store as Store, path);
  return readable({ get: () => (get() ?? EMPTY) as readonly ShownItem<T, P, K>[], follow });
}

/** The rows of a SQL query. It runs again only when columns that it reads have changed. */
export function query<T = Record<string, Value>>(
  store: Store,
  sql: string,
  params: Value[] = [],
): Readable<readonly T[]> {
  return readable(querySource(store, sql, params)) as Readable<unknown> as Readable<readonly T[]>;
}

/** The store's status: connection, version and number of pending mutations. */
export const status = (store: Store): Readable<Status> => readable(statusSource(store));

/** Whether the user may write at a path, or without one, anywhere. Follows the row's values and the user's rights. */
export function canWrite<P = Registered, K extends string = string>(
  store: Store<P>,
  path?: PathOf<P, K>,
): Readable<boolean> {
  return readable(canWriteSource(store as Store, path));
}

/** Calls `store.select` when you subscribe, unless the store has this selection, and tells how far it is. */
export function selection<P = Registered>(
  store: Store<P>,
  only: RowSelection<P> | undefined,
): Readable<SelectionState> {
  return { subscribe: (run) => applySelection(store as Store, only as RowSelection | undefined, run) };
}

/** The other clients, by client id. */
export const peers = (store: Store): Readable<Presence['peers']> => readable(peersSource(store));

/** The URL and state of the file that a reference names. Without a reference, the state is `missing`. */
export function asset<P = Registered>(store: Store<P>, ref: string | null | undefined): Readable<AssetStatus> {
  return readable(assetSource(store, ref));
}

/** The current contract. Changes after an upgrade. */
export const contract = (store: Store): Readable<Store['contract']> => readable(contractSource(store));

/** Undo and redo, shared by the whole page. Recording starts with the first call. */
export function undo(store: Store): Readable<UndoState> & { manager: UndoManager } {
  const manager = undoManagerOf(store);
  return { ...readable(undoSource(manager)), manager };
}

const EMPTY: readonly never[] = Object.freeze([]);

function readable<T>({ get, follow }: ObservableValue<T>): Readable<T> {
  return {
    subscribe: (run) => {
      const first = get();
      const unsubscribe = follow(() => run(get()));
      run(first);
      return unsubscribe;
    },
  };
}
