/**
 * React hooks for a store. Each hook reads one place and renders again only when its value changes.
 *
 *     <StoreProvider store={store}><Panel /></StoreProvider>
 *
 *     function Size({ id }) {
 *       const [size, setSize] = useValue(`annotation/${id}/icon/size`);
 *       return <input type="range" value={size} onChange={(event) => setSize(+event.target.value)} />;
 *     }
 *
 * Setters write into the draft of the nearest `DraftProvider`, or directly into the store if there is none.
 */
'use client';

import {
  createContext,
  createElement,
  useCallback,
  useContext,
  useEffect,
  useMemo,
  useRef,
  useState,
  useSyncExternalStore,
  type ReactElement,
  type ReactNode,
} from 'react';
import type {
  Draft,
  DraftOptions,
  ValidationError,
  PathOf,
  Presence,
  Registered,
  RejectedEdit,
  RowSelection,
  Sender,
  Sent,
  Status,
  Store,
  Tree,
  UndoManager,
  Value,
  WriteOptions,
} from '../api.js';
import { entryAt, writeInto } from '../bindings/entry.js';
import { applySelection, LOADED, type SelectionState } from '../bindings/selection.js';
import {
  canWriteSource,
  contractSource,
  draftSource,
  undoManagerOf,
  pathSource,
  peersSource,
  querySource,
  rejectedSource,
  statusSource,
  undoSource,
  type DraftSummary,
  type ObservableValue,
  type UndoState,
} from '../bindings/source.js';
import type { QueryRows } from '../reactive/query-watch.js';
import type { Entered, Shown, ShownItem } from '../typed.js';

const StoreContext = createContext<Store | undefined>(undefined);
const DraftContext = createContext<Draft | undefined>(undefined);

/** Provides the store to all hooks below. */
export function StoreProvider({ store, children }: { store: Store; children?: ReactNode }): ReactElement {
  return createElement(StoreContext.Provider, { value: store }, children);
}

/** Makes all setters below write into this draft; if it is undefined, directly into the store. */
export function DraftProvider({ draft, children }: { draft: Draft | undefined; children?: ReactNode }): ReactElement {
  return createElement(DraftContext.Provider, { value: draft }, children);
}

/** The store of the nearest `StoreProvider`. Throws if there is none. */
export function useStore(): Store {
  const store = useContext(StoreContext);
  if (store === undefined) throw new Error('no store found: put <StoreProvider store={store}> around it');
  return store;
}

/** The draft of the nearest `DraftProvider`, with its state. */
export function useOpenDraft(): DraftSummary & { draft: Draft | undefined } {
  const draft = useContext(DraftContext);
  const source = useMemo(() => draftSource(draft), [draft]);
  const state = useSource(source);
  return useMemo(() => ({ ...state, draft }), [state, draft]);
}

/** Sets a value. Returns the sent mutation, or undefined if the value went into a draft or is not valid yet. */
export type SetValue<T = Tree> = (value: T | null | undefined, options?: WriteOptions) => Sent | undefined;

/**
 * The value at a path (undefined if there is none), a setter, and the validation errors of the last input. While the
 * user types, the value is the text as typed, even if it is not valid yet.
 */
export function useValue<T = never, K extends string = string>(
  path: PathOf<Registered, K>,
): [
  value: Entered<T, Registered, K> | undefined,
  set: SetValue<Entered<T, Registered, K>>,
  errors: readonly ValidationError[],
] {
  const store = useStore();
  const draft = useContext(DraftContext);
  const { get, follow, set } = useMemo(() => entryAt(store, path, writeInto(store, draft)), [store, path, draft]);
  const { value, errors } = useSyncExternalStore(follow, get, get);
  return [value, set, errors] as never;
}

/** A row with its nested lists and defaults filled in, or undefined if it does not exist. */
export function useRow<T = never, K extends string = string>(
  path: PathOf<Registered, K>,
): Shown<T, Registered, K, { [property: string]: Tree }> | undefined {
  const store = useStore();
  const source = useMemo(() => pathSource(store, path), [store, path]);
  return useSource(source) as never;
}

/** The rows of a table or nested list, in order. Unchanged rows are the same objects as before. */
export function useList<T = never, K extends string = string>(
  path: PathOf<Registered, K>,
): readonly ShownItem<T, Registered, K>[] {
  return useRow<readonly ShownItem<T, Registered, K>[]>(path) ?? NONE;
}

/** The rows of a SQL query. It runs again only when columns that it reads have changed. */
export function useQuery<T = Record<string, Value>>(sql: string, params: Value[] = []): readonly T[] {
  const store = useStore();
  const values = useStable(params);
  const source = useMemo(() => querySource(store, sql, values), [store, sql, values]);
  return useSource<QueryRows>(source) as unknown as readonly T[];
}

/** The store's status: connection, version and number of pending mutations. */
export function useStatus(): Status {
  const store = useStore();
  const source = useMemo(() => statusSource(store), [store]);
  return useSource(source);
}

/** Whether the user may write at a path, or without one, anywhere. Follows the row's values and the user's rights. */
export function useCanWrite<K extends string>(path?: PathOf<Registered, K>): boolean {
  const store = useStore();
  const source = useMemo(() => canWriteSource(store, path), [store, path]);
  return useSource(source);
}

/**
 * Calls `store.select` whenever `only` has another content. A store has one selection, so use it in one component. The
 * selection stays when that component unmounts.
 */
export function useSelection(only: RowSelection | undefined): SelectionState {
  const store = useStore();
  const [state, setState] = useState(LOADED);
  // Callers usually pass a new object on each render.
  const text = JSON.stringify(only);
  // biome-ignore lint/correctness/useExhaustiveDependencies: `text` compares the content instead of the object.
  useEffect(() => applySelection(store, only, setState), [store, text]);
  return state;
}

/** This user's rejected edits. Retry, edit or drop them with `useStore().rejected`. */
export function useRejected(): readonly RejectedEdit[] {
  const store = useStore();
  const source = useMemo(() => rejectedSource(store), [store]);
  return useSource(source);
}

/** The other clients by client id, and a function to publish your own state. */
export function usePresence<T extends Tree = Tree>(): [
  peers: ReadonlyMap<string, Sender & { state: T }>,
  set: (state: T) => void,
] {
  const store = useStore();
  const source = useMemo(() => peersSource(store), [store]);
  const peers = useSource<Presence['peers']>(source);
  const set = useCallback((state: T) => store.presence.set(state), [store]);
  return [peers as ReadonlyMap<string, Sender & { state: T }>, set];
}

/** The current contract. Changes after an upgrade. */
export function useContract(): Store['contract'] {
  const store = useStore();
  const source = useMemo(() => contractSource(store), [store]);
  return useSource(source);
}

/** The state of a component's draft, and functions to begin and end it. */
export interface Editing extends DraftSummary {
  /** undefined before `begin` and after the draft was saved or cancelled. Pass it to a `DraftProvider`. */
  draft: Draft | undefined;
  /** Opens a draft, or returns the one that is open. */
  begin: () => Draft;
  /** Sends the changes. A rejected draft stays here; `draft.reopen()` continues with it. */
  save: (options?: WriteOptions) => Sent | undefined;
  /** Discards all changes. */
  cancel: () => void;
}

/**
 * A draft that belongs to a component, such as a dialog. It is cancelled when the component unmounts. A draft with a
 * name stays open instead, and is found again when the component mounts. With `device`, this also works after a reload,
 * and components in all windows of the user share the draft of this name.
 */
export function useDraft<K extends string>(
  scope?: PathOf<Registered, K> | readonly PathOf<Registered, K>[],
  { name }: DraftOptions = {},
): Editing {
  const store = useStore();
  // Callers usually pass a new array on each render.
  const scopeKey = JSON.stringify(scope);
  const find = useCallback(
    () => (name === undefined ? undefined : store.drafts.find((one) => one.name === name)),
    [store, name],
  );
  const [draft, setDraft] = useState(find);
  const source = useMemo(() => draftSource(draft), [draft]);
  const state = useSource(source);
  const latest = useRef(draft);
  latest.current = draft;
  // biome-ignore lint/correctness/useExhaustiveDependencies: another store or scope cancels the unnamed draft.
  useEffect(
    () => () => {
      if (name === undefined) latest.current?.cancel();
    },
    [store, scopeKey, name],
  );
  useEffect(
    () =>
      store.on('drafts', () => {
        if (!latest.current?.open) setDraft((current) => find() ?? current);
      }),
    [store, find],
  );
  const begin = useCallback((): Draft => {
    if (latest.current?.open) return latest.current;
    latest.current =
      find() ??
      store.draft(scopeKey && (JSON.parse(scopeKey) as string | string[]), name === undefined ? {} : { name });
    setDraft(latest.current);
    return latest.current;
  }, [store, scopeKey, name, find]);
  const release = (): void => {
    latest.current = undefined;
    setDraft(undefined);
  };
  const open = draft?.open || state.state === 'rejected' ? draft : undefined;
  return {
    ...state,
    draft: open,
    begin,
    save: (options) => {
      const sent = latest.current?.save(options);
      if (sent === undefined) release();
      return sent;
    },
    cancel: () => {
      latest.current?.cancel();
      release();
    },
  };
}

/**
 * Undo and redo, shared by the whole page. Recording starts with the first call, so call it in a component that is
 * mounted from the beginning.
 */
export function useUndo(): UndoState & Pick<UndoManager, 'undo' | 'redo'> & { manager: UndoManager } {
  const manager = undoManagerOf(useStore());
  const source = useMemo(() => undoSource(manager), [manager]);
  const state = useSource(source);
  return useMemo(
    () => ({ ...state, manager, undo: () => manager.undo(), redo: () => manager.redo() }),
    [state, manager],
  );
}

const NONE: readonly never[] = Object.freeze([]);

function useSource<T>({ follow, get }: ObservableValue<T>): T {
  return useSyncExternalStore(follow, get, get);
}

/** Returns the same array as long as its values are equal. */
function useStable(values: Value[]): Value[] {
  const text = values.map((value) => `${typeof value} ${String(value)}`).join('\0');
  // biome-ignore lint/correctness/useExhaustiveDependencies: `text` compares the values instead of the array.
  return useMemo(() => values, [text]);
}
