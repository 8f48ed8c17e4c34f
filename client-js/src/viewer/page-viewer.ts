/** The viewer in the page. It sends queries to the worker, caches the results and checks for newer snapshots. */
import type { ChangeInfo, Status, Store, Tree, Unsubscribe, Value } from '../api.js';
import { encodeKey } from '../capture/wire.js';
import { readContract } from '../contract/read-contract.js';
import { StoreError, attempt, invalid, report } from '../errors.js';
import { memo } from '../memo.js';
import { Paths, type Place } from '../paths/place.js';
import type { QueryRows } from '../reactive/query-watch.js';
import type { QueryCallback, PathCallback, RowsCallback } from '../reactive/subscriptions.js';
import { Callbacks } from '../callbacks.js';
import type { OpenedSnapshot, OpenRequest } from '../worker/worker-messages.js';
import type { JoinOptions, QueryOptions, Viewer } from './viewer-api.js';
import { ViewerQueries, type ViewerInternals } from './viewer-queries.js';
import type { WorkerCalls } from './worker-calls.js';
import type { Snapshot } from './snapshot.js';
import type { SnapshotSource } from './snapshot-source.js';
import type { Budget, Traffic } from './traffic.js';
import { comparePlace, compareRows, CachedResult } from './cached-result.js';

type Query = { sql: string; params?: Value[] };
type AnyResult = CachedResult<Tree | undefined> | CachedResult<QueryRows>;

/** Maximum number of cached paths without subscribers. */
const MAX_CACHED = 20_000;
const SNAPSHOT_LOST_CODES = new Set(['retired', 'replaced', 'gone']);

export class LazyViewer implements Viewer {
  newer: Snapshot | undefined;
  traffic: Traffic = { bytes: 0, requests: 0 };
  contract!: Store['contract'];
  private paths!: Paths;
  private reported: Pick<Status, 'connection' | 'error'> = { connection: 'connecting' };
  private readonly places = new Map<string, CachedResult<Tree | undefined>>();
  private readonly queries = new Map<string, CachedResult<QueryRows>>();
  private readonly lists = new Map<string, Callbacks<[undefined, ChangeInfo]>>();
  private readonly onStatus = new Callbacks<[Status]>();
  private readonly onNewer = new Callbacks<[Snapshot]>();
  private readonly onTraffic = new Callbacks<[Traffic]>();
  private readonly onContract = new Callbacks<[string]>();
  private readonly sender: ViewerQueries;
  private refreshing: Promise<boolean> | undefined;
  private renewing: Promise<void> | undefined;
  /** Set when the snapshot is no longer available: the number of requests at that time. */
  private lostAtRequest: number | undefined;

  constructor(
    public snapshot: Snapshot,
    private readonly calls: WorkerCalls,
    readonly source: SnapshotSource,
    readonly platform: Pick<ViewerInternals, 'timers' | 'sign'>,
    budget: Budget,
    private readonly openLive: (
      file: () => Promise<Uint8Array<ArrayBuffer>>,
      snapshot: Snapshot,
      options: JoinOptions,
    ) => Promise<Store>,
  ) {
    const internals: ViewerInternals = {
      ...platform,
      address: () => this.snapshot.url,
      renewUrl: (expired) => this.renewUrl(expired),
      onSuccess: () => this.onSuccess(),
      onFailure: (error) => this.onFailure(error),
    };
    this.sender = new ViewerQueries(calls, internals, budget);
  }

  /** Opens the snapshot in the worker. Must be called first. */
  async open(options: Omit<OpenRequest, 'op' | 'snapshot'>): Promise<void> {
    this.setContract(
      await this.sender.withRetries(() => this.calls.call<'open'>({ op: 'open', snapshot: this.snapshot, ...options })),
    );
  }

  get status(): Status {
    return {
      ...this.reported,
      version: this.snapshot.version,
      pending: 0,
      uploads: 0,
      client: '',
      role: 'reader',
      engine: 'sqlite-wasm',
      storage: 'memory',
    };
  }

  async fetch(path: string, options?: QueryOptions): Promise<Tree | undefined> {
    const place = this.place(path);
    if (place.isLoaded) return place.value;
    if (options === undefined) return place.reload();
    return this.read(path, options);
  }

  get(path: string): Tree | undefined {
    const place = this.place(path);
    place.ensureLoaded();
    return place.value;
  }

  query(sql: string, params: Value[] = [], options?: QueryOptions): Promise<QueryRows> {
    this.mustBeOpen();
    return this.sender
      .send<'query'>((extra) => ({ op: 'query', sql, params, ...extra }), options)
      .then((rows) => rows.map((row) => Object.freeze(row)));
  }

  subscribe(path: string, callback: PathCallback): Unsubscribe;
  subscribe(query: Query, callback: QueryCallback): Unsubscribe;
  subscribe(list: { rows: string }, callback: RowsCallback): Unsubscribe;
  subscribe(
    target: string | Query | { rows: string },
    callback: PathCallback | QueryCallback | RowsCallback,
  ): Unsubscribe {
    if (typeof target === 'string') return this.watch(this.place(target), callback as PathCallback);
    if ('rows' in target) return this.watchList(target.rows, callback as RowsCallback);
    const { sql, params = [] } = target;
    return this.watchRows(this.rows(sql, params), callback as QueryCallback);
  }

  on(event: 'status', callback: (status: Status) => void): Unsubscribe;
  on(event: 'newer', callback: (snapshot: Snapshot) => void): Unsubscribe;
  on(event: 'traffic', callback: (total: Traffic) => void): Unsubscribe;
  on(event: 'contract', callback: (hash: string) => void): Unsubscribe;
  on(event: 'status' | 'newer' | 'traffic' | 'contract', callback: (argument: never) => void): Unsubscribe {
    if (event === 'status') return this.onStatus.add(callback as (status: Status) => void);
    if (event === 'newer') return this.onNewer.add(callback as (snapshot: Snapshot) => void);
    if (event === 'traffic') return this.onTraffic.add(callback as (total: Traffic) => void);
    return this.onContract.add(callback as (hash: string) => void);
  }

  refresh(): Promise<boolean> {
    this.mustBeOpen();
    this.refreshing ??= this.switchToNewest().finally(() => {
      this.refreshing = undefined;
    });
    return this.refreshing;
  }

  async export(progress: JoinOptions['progress'] = () => undefined): Promise<Uint8Array<ArrayBuffer>> {
    this.mustBeOpen();
    const { size } = this.snapshot;
    return this.sender.withRetries(() =>
      this.calls.call<'file'>({ op: 'file' }, { progress: (bytes) => progress(bytes, size) }),
    );
  }

  async join(options: JoinOptions = {}): Promise<Store> {
    this.mustBeOpen();
    return this.openLive(() => this.export(options.progress), this.snapshot, options);
  }

  close(): void {
    if (this.closed) return;
    this.setConnection('closed');
    this.calls.end(new StoreError('closed', 'the viewer is closed'));
    for (const callbacks of [this.onStatus, this.onNewer, this.onTraffic, this.onContract]) callbacks.clear();
    for (const entry of [...this.places.values(), ...this.queries.values()]) entry.watchers.clear();
    this.lists.clear();
  }

  get closed(): boolean {
    return this.reported.connection === 'closed';
  }

  /** Checks for a newer snapshot and announces it. Errors are shown in `status`. */
  async checkForNewer(): Promise<void> {
    try {
      this.announceIfNewer(await this.source.newest(false));
      this.onSuccess();
    } catch (error) {
      if (!(error instanceof StoreError)) return report(error);
      this.setConnection('offline', error);
    }
  }

  updateTraffic(total: Traffic): void {
    this.traffic = total;
    this.onTraffic.emit(total);
  }

  private announceIfNewer(snapshot: Snapshot): void {
    const latest = this.newer ?? this.snapshot;
    if (this.closed || snapshot.hash === latest.hash || snapshot.version <= latest.version) return;
    this.newer = snapshot;
    this.onNewer.emit(snapshot);
  }

  private async switchToNewest(): Promise<boolean> {
    const before = this.snapshot;
    const snapshot = await this.sender.withRetries(() => this.source.newest(true));
    // Caches may return an old announcement. An older snapshot is used only if the current one is no longer available.
    if (snapshot.hash === before.hash || (snapshot.version <= before.version && this.lostAtRequest === undefined))
      return false;
    const changed = await this.source.changedPages(before, snapshot);
    this.mustBeOpen();
    // From here on, queries are answered from the other snapshot.
    this.snapshot = snapshot;
    try {
      this.setContract(
        await this.sender.withRetries(() =>
          this.calls.call<'move'>({ op: 'move', snapshot, ...(changed === undefined ? {} : { changed }) }),
        ),
      );
    } catch (error) {
      this.snapshot = before;
      throw error;
    }
    this.lostAtRequest = undefined;
    this.newer = undefined;
    this.reported = { connection: 'online' };
    this.onStatus.emit(this.status);
    await this.reloadResults();
    return true;
  }

  private async reloadResults(): Promise<void> {
    const reloadAll = (results: Map<string, AnyResult>): Promise<unknown>[] =>
      [...results].flatMap(([id, entry]) => {
        if (entry.watchers.size > 0) return [entry.reload()];
        results.delete(id);
        return [];
      });
    for (const [path, callbacks] of this.lists)
      callbacks.emit(undefined, { origin: 'load', version: this.snapshot.version, paths: [path] });
    for (const result of await Promise.allSettled([...reloadAll(this.places), ...reloadAll(this.queries)]))
      if (result.status === 'rejected') report(result.reason);
  }

  private setContract({ hash, document }: OpenedSnapshot): void {
    const before = this.contract?.hash;
    if (before === hash) return;
    this.contract = { hash, document };
    this.paths = new Paths(readContract(document, hash));
    if (before !== undefined) this.onContract.emit(hash);
  }

  /** Queries that fail at the same time share one renewal. */
  private async renewUrl(expired: string): Promise<boolean> {
    if (this.snapshot.url === expired) {
      this.renewing ??= this.renew().finally(() => {
        this.renewing = undefined;
      });
      await this.renewing;
    }
    return this.snapshot.url !== expired;
  }

  private async renew(): Promise<void> {
    const expired = this.snapshot;
    const url = await this.source.renewUrl(expired);
    // `refresh` may have switched to another snapshot meanwhile.
    if (this.snapshot !== expired || url === expired.url) return;
    this.snapshot = { ...expired, url };
    await this.calls.call<'address'>({ op: 'address', url });
  }

  /** Cached data can be read even if the snapshot is lost. Only new requests show that it is available again. */
  private onSuccess(): void {
    if (this.lostAtRequest !== undefined && this.traffic.requests > this.lostAtRequest) this.lostAtRequest = undefined;
    if (this.lostAtRequest === undefined) this.setConnection('online');
  }

  private onFailure(error: StoreError): void {
    if (SNAPSHOT_LOST_CODES.has(error.code)) {
      const first = this.lostAtRequest === undefined;
      this.lostAtRequest = this.traffic.requests;
      if (first) void this.checkForNewer();
    }
    if (SNAPSHOT_LOST_CODES.has(error.code) || OFFLINE_CODES.has(error.code)) this.setConnection('offline', error);
  }

  private setConnection(connection: Status['connection'], error?: StoreError): void {
    if (this.closed || (connection === this.reported.connection && error?.code === this.reported.error?.code)) return;
    this.reported = {
      connection,
      ...(error === undefined ? {} : { error: { code: error.code, message: error.message } }),
    };
    this.onStatus.emit(this.status);
  }

  private place(path: string): CachedResult<Tree | undefined> {
    this.mustBeOpen();
    const find = (): Place | undefined => attempt(() => this.paths.place(path));
    return this.cached(
      this.places,
      find()?.path ?? path,
      () =>
        new CachedResult(
          () => this.read(path),
          comparePlace(find, path),
          () => this.snapshot,
        ),
    );
  }

  private rows(sql: string, params: Value[]): CachedResult<QueryRows> {
    return this.cached(
      this.queries,
      JSON.stringify([sql, encodeKey(params)]),
      () =>
        new CachedResult(
          () => this.query(sql, params),
          compareRows,
          () => this.snapshot,
        ),
    );
  }

  private cached<K extends AnyResult>(all: Map<string, K>, id: string, make: () => K): K {
    const entry = memo(all, id, make);
    if (all.size <= MAX_CACHED) return entry;
    for (const [oldest, { watchers }] of all) {
      if (watchers.size === 0 && oldest !== id) {
        all.delete(oldest);
        break;
      }
    }
    return entry;
  }

  /** A later contract may not have this place, which then has no value. */
  private async read(path: string, options?: QueryOptions): Promise<Tree | undefined> {
    try {
      return await this.sender.send<'read'>((extra) => ({ op: 'read', path, ...extra }), options);
    } catch (error) {
      if (error instanceof StoreError && error.code === 'not_found') return undefined;
      throw error;
    }
  }

  private watch<T>(entry: CachedResult<T>, callback: (value: never, info: ChangeInfo) => void): Unsubscribe {
    this.mustBeOpen();
    const unsubscribe = entry.watchers.add(callback as (value: T, info: ChangeInfo) => void);
    entry.ensureLoaded();
    return unsubscribe;
  }

  /** Subscribers of rows are also called immediately. */
  private watchRows(rows: CachedResult<QueryRows>, callback: QueryCallback): Unsubscribe {
    const unsubscribe = this.watch(rows, callback);
    let isSubscribed = true;
    if (rows.isLoaded) queueMicrotask(() => isSubscribed && callback(rows.value!, { origin: 'load', paths: [] }));
    return () => {
      isSubscribed = false;
      unsubscribe();
    };
  }

  private watchList(path: string, callback: RowsCallback): Unsubscribe {
    const place = attempt(() => this.paths.place(path));
    if (place && place.kind !== 'list') throw invalid(`${path} is not a list`);
    const at = place?.path ?? path;
    const callbacks = this.lists.get(at) ?? new Callbacks();
    this.lists.set(at, callbacks);
    return callbacks.add(callback);
  }

  private mustBeOpen(): void {
    if (this.closed) throw new StoreError('closed', 'the viewer is closed');
  }
}

const OFFLINE_CODES = new Set([
  'unreachable',
  'unavailable',
  'truncated',
  'no_ranges',
  'unreadable',
  'forbidden',
  'invalid_link',
]);
