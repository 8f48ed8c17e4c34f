/** The viewer in the page. It sends queries to the worker, caches the results and checks for newer snapshots. */
import type { ChangeInfo, Status, Store, Tree, Unsubscribe, Value } from '../api.js';
import { encodeKey } from '../capture/wire.js';
import { readContract } from '../contract/read-contract.js';
import { StoreError, attempt, invalid, report } from '../errors.js';
import { Paths, type Place } from '../paths/place.js';
import type { QueryRows } from '../reactive/query-watch.js';
import type { QueryCallback, PathCallback, RowsCallback } from '../reactive/subscriptions.js';
import { Callbacks } from '../store/callbacks.js';
import type { OpenedSnapshot, Opening } from '../worker/worker-messages.js';
import type { JoinOptions, QueryOptions, Viewer } from './viewer-api.js';
import { ViewerQueries, type ViewerInternals } from './viewer-queries.js';
import type { Calls } from './worker-calls.js';
import type { Snapshot } from './snapshot.js';
import type { SnapshotSource } from './snapshot-source.js';
import type { Budget, Traffic } from './traffic.js';
import { comparePlace, compareRows, Known } from './watched-results.js';

type Query = { sql: string; params?: Value[] };
type Anything = Known<Tree | undefined> | Known<QueryRows>;

/** Maximum number of cached paths without subscribers. */
const KEPT = 20_000;
const LOST = new Set(['retired', 'replaced', 'gone']);

export class LazyViewer implements Viewer {
  newer: Snapshot | undefined;
  traffic: Traffic = { bytes: 0, requests: 0 };
  contract!: Store['contract'];
  private paths!: Paths;
  private reported: Pick<Status, 'connection' | 'error'> = { connection: 'connecting' };
  private readonly places = new Map<string, Known<Tree | undefined>>();
  private readonly queries = new Map<string, Known<QueryRows>>();
  private readonly lists = new Map<string, Callbacks<[undefined, ChangeInfo]>>();
  private readonly onStatus = new Callbacks<[Status]>();
  private readonly onNewer = new Callbacks<[Snapshot]>();
  private readonly onTraffic = new Callbacks<[Traffic]>();
  private readonly onContract = new Callbacks<[string]>();
  private readonly sender: ViewerQueries;
  private moving: Promise<boolean> | undefined;
  private renewing: Promise<void> | undefined;
  /** Set when the snapshot is no longer available: the number of requests at that time. */
  private lost: number | undefined;
  /** Set by `open.ts`. Stops the checks for newer snapshots. */
  stopLooking: () => void = () => undefined;

  constructor(
    public snapshot: Snapshot,
    private readonly calls: Calls,
    private readonly source: SnapshotSource,
    world: Pick<ViewerInternals, 'timers' | 'sign'>,
    budget: Budget,
    private readonly live: (file: () => Promise<Uint8Array>, snapshot: Snapshot, options: JoinOptions) => Promise<Store>,
  ) {
    const internals: ViewerInternals = {
      ...world, address: () => this.snapshot.url, readdress: (expired) => this.readdress(expired), answered: () => this.answered(), failed: (error) => this.failed(error),
    };
    this.sender = new ViewerQueries(calls, internals, budget);
  }

  /** Opens the snapshot in the worker. Must be called first. */
  async open(how: Omit<Opening, 'op' | 'snapshot'>): Promise<void> {
    this.opened(await this.sender.persist(() => this.calls.ask<'open'>({ op: 'open', snapshot: this.snapshot, ...how })));
  }

  get status(): Status {
    return { ...this.reported, version: this.snapshot.version, pending: 0, client: '', role: 'reader', engine: 'sqlite-wasm', kept: 'memory' };
  }

  async fetch(path: string, options?: QueryOptions): Promise<Tree | undefined> {
    const place = this.place(path);
    if (place.known) return place.value;
    if (options === undefined) return place.again();
    return this.read(path, options);
  }

  get(path: string): Tree | undefined {
    const place = this.place(path);
    place.need();
    return place.value;
  }

  query(sql: string, params: Value[] = [], options?: QueryOptions): Promise<QueryRows> {
    this.mustBeOpen();
    return this.sender.ask<'query'>((extra) => ({ op: 'query', sql, params, ...extra }), options).then((rows) => rows.map((row) => Object.freeze(row)));
  }

  subscribe(path: string, callback: PathCallback): Unsubscribe;
  subscribe(query: Query, callback: QueryCallback): Unsubscribe;
  subscribe(list: { rows: string }, callback: RowsCallback): Unsubscribe;
  subscribe(what: string | Query | { rows: string }, callback: PathCallback | QueryCallback | RowsCallback): Unsubscribe {
    if (typeof what === 'string') return this.watch(this.place(what), callback as PathCallback);
    if ('rows' in what) return this.watchList(what.rows, callback as RowsCallback);
    const { sql, params = [] } = what;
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
    return (this.moving ??= this.move().finally(() => (this.moving = undefined)));
  }

  async export(progress: JoinOptions['progress'] = () => undefined): Promise<Uint8Array> {
    this.mustBeOpen();
    const { size } = this.snapshot;
    return this.sender.persist(() => this.calls.ask<'file'>({ op: 'file' }, { progress: (bytes) => progress(bytes, size) }));
  }

  async join(options: JoinOptions = {}): Promise<Store> {
    this.mustBeOpen();
    return this.live(() => this.export(options.progress), this.snapshot, options);
  }

  close(): void {
    if (this.closed) return;
    this.stopLooking();
    this.state('closed');
    this.calls.end(new StoreError('closed', 'the viewer is closed'));
    for (const callbacks of [this.onStatus, this.onNewer, this.onTraffic, this.onContract]) callbacks.clear();
    for (const known of [...this.places.values(), ...this.queries.values()]) known.watchers.clear();
    this.lists.clear();
  }

  get closed(): boolean {
    return this.reported.connection === 'closed';
  }

  /** Checks for a newer snapshot and announces it. Errors are shown in `status`. */
  async look(): Promise<void> {
    try {
      this.announced(await this.source.newest(false));
      this.answered();
    } catch (error) {
      if (!(error instanceof StoreError)) return report(error);
      this.state('offline', error);
    }
  }

  counted(total: Traffic): void {
    this.traffic = total;
    this.onTraffic.emit(total);
  }

  private announced(snapshot: Snapshot): void {
    const known = this.newer ?? this.snapshot;
    if (this.closed || snapshot.hash === known.hash || snapshot.version <= known.version) return;
    this.newer = snapshot;
    this.onNewer.emit(snapshot);
  }

  private async move(): Promise<boolean> {
    const before = this.snapshot;
    const snapshot = await this.sender.persist(() => this.source.newest(true));
    // Caches may return an old announcement. An older snapshot is used only if the current one is no longer available.
    if (snapshot.hash === before.hash || (snapshot.version <= before.version && this.lost === undefined)) return false;
    const changed = await this.source.changed(before, snapshot);
    this.mustBeOpen();
    // From here on, queries are answered from the other snapshot.
    this.snapshot = snapshot;
    try {
      this.opened(await this.sender.persist(() => this.calls.ask<'move'>({ op: 'move', snapshot, ...(changed === undefined ? {} : { changed }) })));
    } catch (error) {
      this.snapshot = before;
      throw error;
    }
    this.lost = undefined;
    this.newer = undefined;
    this.reported = { connection: 'online' };
    this.onStatus.emit(this.status);
    await this.lookAgain();
    return true;
  }

  private async lookAgain(): Promise<void> {
    const again = (kept: Map<string, Anything>): Promise<unknown>[] =>
      [...kept].flatMap(([id, known]) => (known.watchers.size > 0 ? [known.again()] : (kept.delete(id), [])));
    for (const [path, callbacks] of this.lists) callbacks.emit(undefined, { origin: 'load', version: this.snapshot.version, paths: [path] });
    for (const result of await Promise.allSettled([...again(this.places), ...again(this.queries)])) if (result.status === 'rejected') report(result.reason);
  }

  private opened({ hash, document }: OpenedSnapshot): void {
    const before = this.contract?.hash;
    if (before === hash) return;
    this.contract = { hash, document };
    this.paths = new Paths(readContract(document, hash));
    if (before !== undefined) this.onContract.emit(hash);
  }

  /** Queries that fail at the same time share one renewal. */
  private async readdress(expired: string): Promise<boolean> {
    if (this.snapshot.url === expired) await (this.renewing ??= this.renew().finally(() => (this.renewing = undefined)));
    return this.snapshot.url !== expired;
  }

  private async renew(): Promise<void> {
    const newest = await this.source.newest(false);
    const url = new URL(this.snapshot.url);
    // The signature is valid for the whole project, so it also opens older snapshots.
    url.search = new URL(newest.url).search;
    if (url.href === this.snapshot.url) return;
    this.snapshot = { ...this.snapshot, url: url.href };
    await this.calls.ask<'address'>({ op: 'address', url: url.href });
  }

  /** Cached data can be read even if the snapshot is lost. Only new requests show that it is available again. */
  private answered(): void {
    if (this.lost !== undefined && this.traffic.requests > this.lost) this.lost = undefined;
    if (this.lost === undefined) this.state('online');
  }

  private failed(error: StoreError): void {
    if (LOST.has(error.code)) {
      const first = this.lost === undefined;
      this.lost = this.traffic.requests;
      if (first) void this.look();
    }
    if (LOST.has(error.code) || UNREACHABLE.has(error.code)) this.state('offline', error);
  }

  private state(connection: Status['connection'], error?: StoreError): void {
    if (this.closed || (connection === this.reported.connection && error?.code === this.reported.error?.code)) return;
    this.reported = { connection, ...(error === undefined ? {} : { error: { code: error.code, message: error.message } }) };
    this.onStatus.emit(this.status);
  }

  private place(path: string): Known<Tree | undefined> {
    this.mustBeOpen();
    const find = (): Place | undefined => attempt(() => this.paths.place(path));
    return this.kept(this.places, find()?.path ?? path, () => new Known(() => this.read(path), comparePlace(find, path), () => this.snapshot));
  }

  private rows(sql: string, params: Value[]): Known<QueryRows> {
    return this.kept(this.queries, JSON.stringify([sql, encodeKey(params)]), () => new Known(() => this.query(sql, params), compareRows, () => this.snapshot));
  }

  private kept<K extends Anything>(all: Map<string, K>, id: string, make: () => K): K {
    let known = all.get(id);
    if (known === undefined) all.set(id, (known = make()));
    if (all.size > KEPT) for (const [oldest, { watchers }] of all) if (watchers.size === 0 && oldest !== id) return all.delete(oldest), known;
    return known;
  }

  /** A later contract may not have this place, which then has no value. */
  private async read(path: string, options?: QueryOptions): Promise<Tree | undefined> {
    try {
      return await this.sender.ask<'read'>((extra) => ({ op: 'read', path, ...extra }), options);
    } catch (error) {
      if (error instanceof StoreError && error.code === 'not_found') return undefined;
      throw error;
    }
  }

  private watch<T>(known: Known<T>, callback: (value: never, info: ChangeInfo) => void): Unsubscribe {
    this.mustBeOpen();
    const leave = known.watchers.add(callback as (value: T, info: ChangeInfo) => void);
    known.need();
    return leave;
  }

  /** Subscribers of rows are also called immediately. */
  private watchRows(rows: Known<QueryRows>, callback: QueryCallback): Unsubscribe {
    const leave = this.watch(rows, callback);
    let here = true;
    if (rows.known) queueMicrotask(() => here && callback(rows.value!, { origin: 'load', paths: [] }));
    return () => {
      here = false;
      leave();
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

const UNREACHABLE = new Set(['unreachable', 'unavailable', 'truncated', 'no_ranges', 'unreadable', 'forbidden']);
