/**
 * The StoreLite API for a store: a dictionary for each singleton of the contract and a list for each table, with
 * functions to read, set, delete and subscribe. Callbacks get the tag of the change. Types come from `sharelite types`:
 * `storeLite<Project, 'panel' | 'scene'>(store)`.
 */
import type {
  ChangeInfo,
  InputAt,
  Sent,
  Store,
  SubscribeOptions,
  Tag,
  Tree,
  Transaction,
  Unsubscribe,
  Value,
  WriteOptions,
} from '../api.js';
import { tableOf } from '../contract/renames.js';
import { StoreError, invalid } from '../errors.js';
import { keySegment } from '../paths/key.js';
import { pluginHost } from '../store/plugin-host.js';
import type { Names as TableNames } from '../typed.js';
import { From } from './where.js';

type Names<P, L extends boolean> = {
  [K in TableNames<P>]: P[K] extends readonly unknown[] ? (L extends true ? K : never) : L extends true ? never : K;
}[TableNames<P>];
type Item<P, K extends keyof P> = NonNullable<P[K]> extends readonly (infer T)[] ? T : never;
type Id = string | number | bigint | readonly (string | number | bigint)[];

/** Describes a change, with the application's own tags. */
export type Info<TAG extends string> = Omit<ChangeInfo, 'tag'> & { tag?: TAG };
type Options<TAG extends string> = Omit<WriteOptions, 'tag'> & { tag?: TAG };
type Listener<T, TAG extends string> = (value: T, info: Info<TAG>) => void;

/** Dictionaries and lists by name, typed by the contract (`P`) and the application's tags (`TAG`). */
export class StoreLite<P extends object = Record<string, Tree>, TAG extends string = Tag> {
  constructor(readonly store: Store) {
    pluginHost(store);
  }

  /** The whole dictionary, with defaults filled in. */
  readDictionary<K extends Names<P, false>>(name: K): P[K];
  /** One property of a dictionary. */
  readDictionary<K extends Names<P, false>, F extends keyof P[K] & string>(name: K, key: F): P[K][F];
  /** The result of a selector function. */
  readDictionary<K extends Names<P, false>, T>(name: K, selector: (dictionary: P[K]) => T): T;
  readDictionary(name: string, selector?: string | ((dictionary: never) => unknown)): unknown {
    if (typeof selector === 'string') return this.store.get(propertyPath(name, selector));
    const whole = this.store.get(name);
    return selector === undefined ? whole : selector(whole as never);
  }

  /** All items of a list, in order. */
  readList<K extends Names<P, true>>(name: K): readonly Item<P, K>[] {
    return this.store.get(name) as unknown as readonly Item<P, K>[];
  }

  /** An item by id, or undefined if there is none. */
  readListItemById<K extends Names<P, true>>(name: K, id: Id): Item<P, K> | undefined {
    return this.store.get(itemPath(name, id)) as unknown as Item<P, K> | undefined;
  }

  /** The items with these ids that exist, in the order of the ids. */
  readListByIds<K extends Names<P, true>>(name: K, ids: readonly Id[]): Item<P, K>[] {
    return ids.map((id) => this.readListItemById(name, id)).filter((item) => item !== undefined);
  }

  /** Builds a query: `.where(...)`, `.orderBy(...)`, `.limit(...)`, then `.do()` or `.subscribe(...)`. */
  select<K extends Names<P, true>>(name: K): From<Item<P, K>> {
    return new From(this.store, name);
  }

  /** Rows of a read-only SQL statement. Always pass values as `params`. */
  rawRead(sql: string, params: Value[] = []): Promise<Record<string, Value>[]> {
    return this.store.query(sql, params);
  }

  /** Sets a property or merges an object into the dictionary. `null` resets to the default. */
  setDictionary<K extends Names<P, false>>(name: K, value: InputAt<P, K>, options?: Options<TAG>): Sent;
  setDictionary<K extends Names<P, false>, F extends keyof P[K] & string>(
    name: K,
    key: F,
    value: InputAt<P, `${K}/${F}`>,
    options?: Options<TAG>,
  ): Sent;
  setDictionary(name: string, ...rest: unknown[]): Sent {
    if (typeof rest[0] === 'string')
      return this.store.set(propertyPath(name, rest[0]), rest[1] as Tree, rest[2] as WriteOptions);
    return this.store.set(name, rest[0] as Tree, rest[1] as WriteOptions);
  }

  /** Updates items with one mutation that has only the differences. Throws StoreError if one does not exist. */
  setListById<K extends Names<P, true>>(
    name: K,
    items: InputAt<P, `${K}/${string}`> | readonly InputAt<P, `${K}/${string}`>[],
    options?: Options<TAG>,
  ): Sent {
    const all = (Array.isArray(items) ? items : [items]) as { [property: string]: Tree }[];
    return this.store.transact((t) => all.forEach((item) => this.setItem(t, name, item)), options);
  }

  /** Like `setListById`, but inserts the items that do not exist. */
  upsertListById<K extends Names<P, true>>(
    name: K,
    items: InputAt<P, `${K}/${string}`> | readonly InputAt<P, `${K}/${string}`>[],
    options?: Options<TAG>,
  ): Sent {
    const all = (Array.isArray(items) ? items : [items]) as { [property: string]: Tree }[];
    return this.store.transact((t) => all.forEach((item) => this.upsertItem(t, name, item)), options);
  }

  /** Resets a property or the whole dictionary to the defaults. */
  deleteDictionary<K extends Names<P, false>>(name: K, key?: keyof P[K] & string, options?: Options<TAG>): Sent {
    return this.store.set(key === undefined ? name : propertyPath(name, key), null, options);
  }

  /** Deletes one or more items with one mutation. Items that do not exist are ignored. */
  deleteListById<K extends Names<P, true>>(name: K, ids: Id | readonly Id[], options?: Options<TAG>): Sent {
    // A composite key is itself a list, so a list of such ids is a list of lists.
    const composite = this.key(name).length > 1;
    const all = (Array.isArray(ids) && (!composite || Array.isArray(ids[0])) ? ids : [ids]) as Id[];
    return this.store.transact((t) => all.forEach((id) => t.delete(itemPath(name, id))), options);
  }

  /** Calls back when the dictionary changes. */
  subscribeDictionary<K extends Names<P, false>>(
    name: K,
    callback: Listener<P[K], TAG>,
    options?: SubscribeOptions,
  ): Unsubscribe;
  /** Calls back when one of its properties changes. */
  subscribeDictionary<K extends Names<P, false>, F extends keyof P[K] & string>(
    name: K,
    key: F,
    callback: Listener<P[K][F], TAG>,
    options?: SubscribeOptions,
  ): Unsubscribe;
  subscribeDictionary(name: string, ...rest: unknown[]): Unsubscribe {
    const [path, callback, options] =
      typeof rest[0] === 'string' ? [propertyPath(name, rest[0]), rest[1], rest[2]] : [name, rest[0], rest[1]];
    return this.store.subscribe(path, callback as never, options as SubscribeOptions);
  }

  /** Calls back with the list when one of its items changes. */
  subscribeList<K extends Names<P, true>>(
    name: K,
    callback: Listener<readonly Item<P, K>[], TAG>,
    options?: SubscribeOptions,
  ): Unsubscribe {
    return this.store.subscribe(name, callback as never, options);
  }

  /** Calls back with an item when it changes; with undefined when it is deleted. */
  subscribeListItemById<K extends Names<P, true>>(
    name: K,
    id: Id,
    callback: Listener<Item<P, K> | undefined, TAG>,
    options?: SubscribeOptions,
  ): Unsubscribe {
    return this.store.subscribe(itemPath(name, id), callback as never, options);
  }

  /** Calls back with all of these items that exist when one of them changes. */
  subscribeListByIds<K extends Names<P, true>>(
    name: K,
    ids: readonly Id[],
    callback: Listener<Item<P, K>[], TAG>,
    options?: SubscribeOptions,
  ): Unsubscribe {
    const unsubscribe = ids.map((id) =>
      this.store.subscribe(
        itemPath(name, id),
        (_, info) => callback(this.readListByIds(name, ids), info as Info<TAG>),
        options,
      ),
    );
    return () => unsubscribe.forEach((one) => one());
  }

  /**
   * Calls back with the rows immediately, and again when they change. The columns that the query depends on are
   * detected automatically.
   */
  rawSubscribe(
    sql: string,
    callback: Listener<Record<string, Value>[], TAG>,
    params: Value[] = [],
    options?: SubscribeOptions,
  ): Unsubscribe {
    return this.store.subscribe({ sql, params }, callback as never, options);
  }

  private setItem(t: Transaction, name: string, item: { [property: string]: Tree }): void {
    const path = this.pathOf(name, item);
    if (path === undefined) throw invalid(`an item of ${name} has no key; upsertListById inserts new items`);
    t.set(path, item);
  }

  private upsertItem(t: Transaction, name: string, item: { [property: string]: Tree }): void {
    const path = this.pathOf(name, item);
    if (path === undefined) t.insert(name, item);
    else t.upsert(path, item);
  }

  private pathOf(name: string, item: { [property: string]: Tree }): string | undefined {
    const key = this.key(name).map((column) =>
      column
        .split('.')
        .reduce<Tree | undefined>((inner, part) => (inner as { [property: string]: Tree } | undefined)?.[part], item),
    );
    return key.includes(undefined) ? undefined : itemPath(name, key as Id);
  }

  private key(name: string): readonly string[] {
    const table = tableOf(pluginHost(this.store).model, name);
    if (table === undefined || table.singleton) throw new StoreError('not_found', `the contract has no list ${name}`);
    return table.own;
  }
}

/** Wraps a store that `openStore` opened in this thread. */
export function storeLite<P extends object = Record<string, Tree>, TAG extends string = Tag>(
  store: Store,
): StoreLite<P, TAG> {
  return new StoreLite<P, TAG>(store);
}

function propertyPath(name: string, key: string): string {
  return `${name}/${key.replaceAll('%', '%25').replaceAll('/', '%2F')}`;
}

function itemPath(name: string, id: Id): string {
  return `${name}/${keySegment([id].flat() as Value[])}`;
}
