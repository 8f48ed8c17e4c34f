/**
 * Vue composables for a store. Each one returns a ref that changes only when the value at its path changes.
 *
 *     const store = useStore();  // after provideStore(store) in a component above, or app.use(storePlugin(store))
 *     const size = useValue(() => `annotation/${props.id}/icon/size`);  // a writable ref: v-model="size"
 */
import {
  computed,
  inject,
  onScopeDispose,
  provide,
  shallowRef,
  toValue,
  watch,
  type App,
  type ComputedRef,
  type InjectionKey,
  type MaybeRef,
  type MaybeRefOrGetter,
  type Plugin,
  type ShallowRef,
  type WritableComputedRef,
} from 'vue';
import type {
  Draft,
  ValidationError,
  PathOf,
  Registered,
  RejectedEdit,
  RowSelection,
  Sender,
  Status,
  Store,
  Tree,
  UndoManager,
  Value,
} from '../api.js';
import type { AssetStatus } from '../assets/assets-api.js';
import { assetSource } from '../assets/asset-source.js';
import { entryAt, writeInto } from '../bindings/entry.js';
import { applySelection, LOADED, type SelectionState } from '../bindings/selection.js';
import {
  canWriteSource,
  contractSource,
  undoManagerOf,
  pathSource,
  peersSource,
  querySource,
  rejectedSource,
  statusSource,
  undoSource,
  type ObservableValue,
  type UndoState,
} from '../bindings/source.js';
import type { Entered, Shown, ShownItem } from '../typed.js';

const STORE: InjectionKey<Store> = Symbol('sharelite store');
const DRAFT: InjectionKey<MaybeRefOrGetter<Draft | undefined>> = Symbol('sharelite draft');

/** Provides the store to all components of an application. */
export function storePlugin(store: Store): Plugin {
  return { install: (app: App) => void app.provide(STORE, store) };
}

/** Provides the store to the components below this one. */
export function provideStore(store: Store): void {
  provide(STORE, store);
}

/** Makes all components below write into this draft; if it is undefined, directly into the store. */
export function provideDraft(draft: MaybeRefOrGetter<Draft | undefined>): void {
  provide(DRAFT, draft);
}

/** The store provided by a component above or the application. Throws if there is none. */
export function useStore(): Store {
  const store = inject(STORE, undefined);
  if (store === undefined)
    throw new Error('no store found: call provideStore(store) in a component above, or app.use(storePlugin(store))');
  return store;
}

/** A path, a ref of one, or a function that returns one, whose type is `G`. */
type PathRef<K extends string, G extends string> = MaybeRef<PathOf<Registered, K>> | (() => PathOf<Registered, G>);
/** TypeScript infers `string` for the one that was not passed. */
type Either<K extends string, G extends string> = string extends G ? K : G;

/** A writable ref with the validation errors of the last input. */
export type ValueRef<T> = WritableComputedRef<T | undefined> & { errors: ComputedRef<readonly ValidationError[]> };

/**
 * A writable ref for the value at a path. Setting it writes into the nearest draft, or directly into the store if there
 * is none. While the user types, the value is the text as typed, even if it is not valid yet; `errors` has the
 * validation errors.
 */
export function useValue<T = never, K extends string = string, G extends string = string>(
  path: PathRef<K, G>,
): ValueRef<Entered<T, Registered, Either<K, G>>> {
  const store = useStore();
  const draft = inject(DRAFT, undefined);
  const entry = computed(() => entryAt(store, toValue<string>(path), writeInto(store, toValue(draft))));
  const entered = useSource(() => entry.value);
  const value = computed({ get: () => entered.value.value, set: (next) => void entry.value.set(next) });
  return Object.assign(value, { errors: computed(() => entered.value.errors) }) as never;
}

/** A row with its nested lists and defaults filled in, or undefined if it does not exist. */
export function useRow<T = never, K extends string = string, G extends string = string>(
  path: PathRef<K, G>,
): Readonly<ShallowRef<Shown<T, Registered, Either<K, G>, { [property: string]: Tree }> | undefined>> {
  const store = useStore();
  return useSource(() => pathSource(store, toValue<string>(path))) as never;
}

/** The rows of a table or nested list, in order. */
export function useList<T = never, K extends string = string, G extends string = string>(
  path: PathRef<K, G>,
): ComputedRef<readonly ShownItem<T, Registered, Either<K, G>>[]> {
  const rows = useRow<readonly ShownItem<T, Registered, Either<K, G>>[], K, G>(path);
  return computed(() => rows.value ?? []);
}

/** The rows of a SQL query. It runs again only when columns that it reads have changed. */
export function useQuery<T = Record<string, Value>>(
  sql: MaybeRefOrGetter<string>,
  params: MaybeRefOrGetter<Value[]> = [],
): Readonly<ShallowRef<readonly T[]>> {
  const store = useStore();
  return useSource(() => querySource(store, toValue(sql), toValue(params))) as unknown as Readonly<
    ShallowRef<readonly T[]>
  >;
}

/** The store's status: connection, version and number of pending mutations. */
export function useStatus(): Readonly<ShallowRef<Status>> {
  const store = useStore();
  return useSource(() => statusSource(store));
}

/** Whether the user may write at a path, or without one, anywhere. Follows the row's values and the user's rights. */
export function useCanWrite<K extends string = string, G extends string = string>(
  path?: PathRef<K, G>,
): Readonly<ShallowRef<boolean>> {
  const store = useStore();
  return useSource(() => canWriteSource(store, toValue<string | undefined>(path)));
}

/**
 * Calls `store.select` whenever `only` has another content. A store has one selection, so use it in one component. The
 * selection stays when that component unmounts.
 */
export function useSelection(only: MaybeRefOrGetter<RowSelection | undefined>): Readonly<ShallowRef<SelectionState>> {
  const store = useStore();
  const state = shallowRef(LOADED);
  watch(
    () => JSON.stringify(toValue(only) ?? null),
    (text, _, onCleanup) => {
      // A plain copy, because the application may change its reactive object.
      const copy = (JSON.parse(text) as RowSelection | null) ?? undefined;
      onCleanup(applySelection(store, copy, (next) => (state.value = next)));
    },
    { immediate: true },
  );
  return state;
}

/** This user's rejected edits. Retry, edit or drop them with `useStore().rejected`. */
export function useRejected(): Readonly<ShallowRef<readonly RejectedEdit[]>> {
  const store = useStore();
  return useSource(() => rejectedSource(store));
}

/** The other clients by client id, and a function to publish your own state. */
export function usePresence<T extends Tree = Tree>(): {
  /** Their states. */
  peers: Readonly<ShallowRef<ReadonlyMap<string, Sender & { state: T }>>>;
  /** Publishes your own state. */
  set: (state: T) => void;
} {
  const store = useStore();
  return { peers: useSource(() => peersSource(store)) as never, set: (state) => store.presence.set(state) };
}

/** The URL and state of the file that a reference names. Without a reference, the state is `missing`. */
export function useAsset(ref: MaybeRefOrGetter<string | null | undefined>): Readonly<ShallowRef<AssetStatus>> {
  const store = useStore();
  return useSource(() => assetSource(store, toValue(ref)));
}

/** The current contract. Changes after an upgrade. */
export function useContract(): Readonly<ShallowRef<Store['contract']>> {
  const store = useStore();
  return useSource(() => contractSource(store));
}

/** Undo and redo, shared by the whole page. Recording starts with the first call. */
export function useUndo(): { [Name in keyof UndoState]: ComputedRef<UndoState[Name]> } & Pick<
  UndoManager,
  'undo' | 'redo'
> & { manager: UndoManager } {
  const manager = undoManagerOf(useStore());
  const state = useSource(() => undoSource(manager));
  return {
    canUndo: computed(() => state.value.canUndo),
    canRedo: computed(() => state.value.canRedo),
    undoTag: computed(() => state.value.undoTag),
    redoTag: computed(() => state.value.redoTag),
    undo: () => manager.undo(),
    redo: () => manager.redo(),
    manager,
  };
}

/**
 * Follows the source that `make` returns, and replaces it when a reactive dependency (a path or parameters) changes.
 * Ends with the component.
 */
function useSource<T>(make: () => ObservableValue<T>): Readonly<ShallowRef<T>> {
  const first = make();
  const value = shallowRef(first.get()) as ShallowRef<T>;
  let unsubscribe = (): void => undefined;
  const follow = ({ follow, get }: ObservableValue<T>): void => {
    unsubscribe();
    unsubscribe = follow(() => (value.value = get()));
    value.value = get();
  };
  follow(first);
  watch(make, follow, { flush: 'sync' });
  onScopeDispose(() => unsubscribe());
  return value;
}
