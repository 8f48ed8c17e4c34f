/**
 * What user interfaces read from a store, in a form that all frameworks can observe: a current value and a callback for
 * changes. Equal values are the same object, so components do not render without a change.
 */
import type {
  Conflict,
  Draft,
  ValidationError,
  LostEdit,
  Presence,
  RejectedEdit,
  Status,
  Store,
  Tree,
  UndoManager,
  Unsubscribe,
  Value,
} from '../api.js';
import { attempt } from '../errors.js';
import type { QueryRows } from '../reactive/query-watch.js';
import { createUndoManager } from '../undo/undo.js';
import { sameTree } from './same.js';

export interface ObservableValue<T> {
  /** Returns the same object as long as the value is equal. */
  get: () => T;
  /** Calls back after each change. */
  follow: (listener: () => void) => Unsubscribe;
}

/** The tree at a path; undefined if the contract has no such place or the store is closed. */
export function pathSource(store: Store, path: string): ObservableValue<Tree | undefined> {
  return source(
    () => attempt(() => store.get(path)),
    (notify) => attempt(() => store.subscribe(path, notify)) ?? (() => undefined),
    sameTree,
  );
}

/**
 * The rows of a query; empty if the project has no such tables or columns. The page may be newer than the contract, so
 * the query is tried again after each upgrade.
 */
export function querySource(store: Store, sql: string, params: Value[]): ObservableValue<QueryRows> {
  let latest: QueryRows = [];
  const watch = (notify: (rows: QueryRows) => void): Unsubscribe => {
    const onRows = (rows: QueryRows): void => {
      latest = rows;
      notify(rows);
    };
    // Calls back immediately with the rows.
    const subscribe = (): Unsubscribe | undefined => attempt(() => store.subscribe({ sql, params }, onRows));
    let unsubscribe = subscribe();
    const stop = store.on('contract', () => {
      unsubscribe ??= subscribe();
    });
    return () => {
      stop();
      unsubscribe?.();
    };
  };
  return source(() => latest, watch, sameTree);
}

export function statusSource(store: Store): ObservableValue<Status> {
  return source(
    () => store.status,
    (notify) => store.on('status', notify),
    sameTree,
  );
}

/** The answer may depend on the role and on any row, and each commit and each write changes the status. */
export function canWriteSource(store: Store, path: string | undefined): ObservableValue<boolean> {
  const read = (): boolean => store.canWrite(path);
  const watch = (notify: (canWrite: boolean) => void): Unsubscribe => {
    const update = (): void => notify(read());
    const cleanup = [store.on('status', update), store.on('drafts', update)];
    return () => cleanup.forEach((unsubscribe) => unsubscribe());
  };
  return source(read, watch, Object.is);
}

export function rejectedSource({ rejected }: Store): ObservableValue<readonly RejectedEdit[]> {
  return source(
    () => rejected.list,
    (notify) => rejected.subscribe(() => notify(rejected.list)),
    Object.is,
  );
}

export function peersSource(store: Store): ObservableValue<Presence['peers']> {
  return source(
    () => store.presence.peers,
    (notify) => store.presence.subscribe(notify),
    Object.is,
  );
}

export function contractSource(store: Store): ObservableValue<Store['contract']> {
  return source(
    () => store.contract,
    (notify) => store.on('contract', () => notify(store.contract)),
    (a, b) => a.hash === b.hash,
  );
}

/** The undo state that buttons show. */
export type UndoState = Pick<UndoManager, 'canUndo' | 'canRedo' | 'undoTag' | 'redoTag'>;

export function undoSource(undo: UndoManager): ObservableValue<UndoState> {
  const read = (): UndoState => ({
    canUndo: undo.canUndo,
    canRedo: undo.canRedo,
    undoTag: undo.undoTag,
    redoTag: undo.redoTag,
  });
  return source(read, (notify) => undo.subscribe(() => notify(read())), sameTree);
}

/** The state of a draft that panels show. */
export interface DraftSummary {
  state: Draft['state'] | 'none';
  changes: readonly string[];
  conflicts: readonly Conflict[];
  lost: readonly LostEdit[];
  errors: readonly ValidationError[];
}

export const NO_DRAFT: DraftSummary = Object.freeze({
  state: 'none',
  changes: [],
  conflicts: [],
  lost: [],
  errors: [],
});

export function draftSource(draft: Draft | undefined): ObservableValue<DraftSummary> {
  if (draft === undefined) return { get: () => NO_DRAFT, follow: () => () => undefined };
  const read = (): DraftSummary => {
    const { state, changes, conflicts, lost, errors } = draft;
    return { state, changes, conflicts, lost, errors };
  };
  return source(read, (notify) => draft.subscribe(() => notify(read())), sameTree);
}

const managers = new WeakMap<Store, UndoManager>();

/** The undo manager shared by all parts of a page. Recording starts with the first call. */
export function undoManagerOf(store: Store): UndoManager {
  const manager = managers.get(store) ?? createUndoManager(store);
  managers.set(store, manager);
  return manager;
}

/**
 * Milliseconds for which a value that was read is kept up to date without subscribers, because frameworks render before
 * they subscribe.
 */
const GRACE_MS = 2000;

/**
 * Shares one subscription among all subscribers. It starts with the first read, so no change is missed and nothing is
 * read twice.
 */
export function source<T>(
  read: () => T,
  watch: (notify: (value: T) => void) => Unsubscribe,
  same: (a: T, b: T) => boolean,
): ObservableValue<T> {
  const listeners = new Set<() => void>();
  let cached: { value: T } | undefined;
  let stop: Unsubscribe | undefined;
  let graceTimer: ReturnType<typeof setTimeout> | undefined;
  const notify = (value: T): void => {
    if (cached !== undefined && same(cached.value, value)) return;
    cached = { value };
    for (const wrapper of [...listeners]) wrapper();
  };
  const start = (): void => {
    if (stop !== undefined) return;
    stop = watch(notify);
    notify(read());
  };
  /** Subscribers that return before this time find the same objects, for example when a component is mounted again. */
  const scheduleStop = (ms: number): void => {
    clearTimeout(graceTimer);
    graceTimer = setTimeout(() => {
      if (listeners.size > 0) return;
      stop?.();
      stop = undefined;
    }, ms);
  };
  return {
    get: () => {
      if (stop === undefined) scheduleStop(GRACE_MS);
      start();
      return cached!.value;
    },
    follow: (listener) => {
      // The same function may be passed twice; each subscription ends separately.
      const wrapper = (): void => listener();
      listeners.add(wrapper);
      start();
      return () => void (listeners.delete(wrapper) && listeners.size === 0 && scheduleStop(0));
    },
  };
}
