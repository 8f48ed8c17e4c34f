/**
 * The store that `openStore` returns. It connects the loaded project, its subscriptions and the connection to the
 * server. Writes go through `writing.ts`; the server's commits arrive in `commits`.
 */
import type {
  Draft,
  DraftOptions,
  Outcome,
  RowSelection,
  Sender,
  Sent,
  Status,
  Store,
  SubscribeOptions,
  Tree,
  Transaction,
  Unsubscribe,
  Value,
  WriteOptions,
} from '../api.js';
import type { ServerCommit, RebaseResult, Writer } from '../core/core-types.js';
import { Diverged } from '../core/core-errors.js';
import type { Contract } from '../contract/model.js';
import { renamedSelection } from '../contract/renames.js';
import { defined } from '../defined.js';
import { invalid } from '../errors.js';
import { withPaths } from '../paths/error-paths.js';
import { encodeKey } from '../capture/wire.js';
import { cellPath } from './cells.js';
import type { DescribeChange } from '../reactive/reactive.js';
import { Subscriptions, type PathCallback, type QueryCallback, type RowsCallback } from '../reactive/subscriptions.js';
import { ServerConnection, type ConnectionListener, type FeedPosition } from '../sync/connection.js';
import type { Http } from '../sync/http.js';
import type { Answer, Identity } from '../sync/server-messages.js';
import type { Outbox, StoredPush } from '../sync/outbox.js';
import type { Platform } from '../sync/platform.js';
import { mustFit } from '../sync/text.js';
import type { Timers } from '../sync/timers.js';
import { memo } from '../memo.js';
import { Callbacks } from '../callbacks.js';
import { Drafts } from '../drafts/drafts.js';
import type { LoadedProject } from './loaded.js';
import { PLUGIN_HOST, type PluginHost, type WindowChannel } from './plugin-host.js';
import { StorePresence } from './presence.js';
import { query, rejectWriting } from '../reactive/queries.js';
import { aboutBatch, hitsOf, isOf } from './change-origin.js';
import { Rejected, ROW_GONE, mutationOf, operationOf, idOf } from './rejected.js';
import { Reload } from './reload.js';
import type { OpenedProject, RowSource } from './row-source.js';
import { Rights } from './rights.js';
import { asStoreError } from './transaction.js';
import { NOT_RESTORED, notRestored, unrevertedPaths } from './unreverted.js';
import { WritePath, type AddedMutation, type WriteRequest, type WriteResult } from './writing.js';

type RejectedOutcome = Extract<Outcome, { kind: 'rejected' }>;
type Query = { sql: string; params?: Value[] };

/** Milliseconds without an answer after which a backlog is rebased, if it shows stale rows. */
const STALE_MS = 1000;

export interface StoreParts {
  source: RowSource;
  /** The rows to start with. */
  opened: OpenedProject;
  http: Http;
  outbox: Outbox;
  platform: Platform;
  /** Only if the project is kept on the device. */
  channel?: WindowChannel;
}

export class LiveStore implements Store, PluginHost, ConnectionListener {
  readonly presence: StorePresence;
  readonly subscriptions: Subscriptions;
  private readonly onStatus = new Callbacks<[Status]>();
  private readonly onRejected = new Callbacks<[RejectedOutcome]>();
  private readonly onContract = new Callbacks<[string]>();
  private readonly applied = new Callbacks<[readonly ServerCommit[]]>();
  private readonly settled = new Callbacks<[Outcome]>();
  readonly writing: WritePath;
  readonly localDrafts: Drafts;
  private readonly topics = new Map<string, Callbacks<[data: unknown, from: string, by: Sender]>>();
  readonly rejected: Rejected;
  /** Actions that wait until the changefeed has reached a version. */
  private waiting: { version: number; act: () => void }[] = [];
  private isWatchingStale = false;
  private reported: Pick<Status, 'connection' | 'error' | 'storage' | 'uploads'> & Identity;
  readonly connection: ServerConnection;
  private readonly reloading: Reload;
  private readonly source: RowSource;
  readonly http: Http;
  readonly outbox: Outbox;
  readonly platform: Platform;
  readonly channel: WindowChannel | undefined;
  loaded: LoadedProject;

  /** The store does not connect until `connection.start` is called. */
  constructor({ source, opened: { loaded, identity }, http, outbox, platform, channel }: StoreParts) {
    this.source = source;
    this.http = http;
    this.loaded = loaded;
    this.outbox = outbox;
    this.platform = platform;
    this.channel = channel;
    this.connection = new ServerConnection(platform, http, loaded.project, outbox, this);
    this.reloading = new Reload(this, source, platform.timers);
    this.reported = { connection: 'connecting', storage: 'memory', uploads: 0, ...identity };
    this.subscriptions = new Subscriptions(
      () => this.loaded,
      (fn) => platform.frame(fn),
    );
    this.writing = new WritePath(this, outbox);
    this.rejected = new Rejected(this);
    this.localDrafts = new Drafts(this);
    const sendMessage = (message: Record<string, unknown>): boolean => this.connection.sendMessage(message);
    this.presence = new StorePresence(platform.timers, outbox.own, sendMessage, () => this.connection.limits.presence);
    // Installing the triggers takes long for wide tables, and would otherwise delay the first edit.
    platform.idle(() => {
      if (this.canWrite()) this.loaded.core.prepareCapture();
    });
  }

  // The public API.

  get project(): string {
    return this.loaded.project;
  }

  get status(): Status {
    const { core, engine, scope } = this.loaded;
    return {
      ...this.reported,
      ...(scope.only && { only: scope.only }),
      version: core.version,
      pending: this.outbox.size,
      client: this.outbox.client,
      engine,
    };
  }

  get contract(): { hash: string; document: Record<string, unknown> } {
    const { hash, document } = this.loaded.contract;
    return { hash, document };
  }

  get(path: string): Tree | undefined {
    this.writing.mustBeOpen();
    const shown = this.writing.busy ? undefined : this.subscriptions.shown(path);
    return shown === undefined ? this.loaded.read(path) : shown.value;
  }

  async query(sql: string, params: Value[] = []): Promise<Record<string, Value>[]> {
    this.writing.mustBeOpen();
    return query(this.loaded.db, sql, params);
  }

  subscribe(path: string, callback: PathCallback, options?: SubscribeOptions): Unsubscribe;
  subscribe(query: Query, callback: QueryCallback, options?: SubscribeOptions): Unsubscribe;
  subscribe(list: { rows: string }, callback: RowsCallback, options?: SubscribeOptions): Unsubscribe;
  subscribe(
    what: string | Query | { rows: string },
    callback: PathCallback | QueryCallback | RowsCallback,
    { when }: SubscribeOptions = {},
  ): Unsubscribe {
    this.writing.mustNotBeWriting();
    if (typeof what === 'string') return this.subscriptions.path(what, callback as PathCallback, when);
    if ('rows' in what) return this.subscriptions.rows(what.rows, callback as RowsCallback, when);
    const { sql, params = [] } = what;
    try {
      rejectWriting(this.loaded.db, sql, params);
      return this.subscriptions.query(sql, params, callback as QueryCallback, when);
    } catch (error) {
      throw asStoreError(error);
    }
  }

  transact(fn: (t: Transaction) => void, options: WriteOptions = {}): Sent {
    const edit = (writer: Writer): void => this.writing.body(writer).run(fn);
    return this.write({ origin: 'local', options, edit })?.sent ?? this.writing.noOp();
  }

  set(path: string, value: Tree, options: WriteOptions = {}): Sent {
    return this.transact((t) => t.set(path, value), options);
  }

  upsert(path: string, value: { [property: string]: Tree }, options: WriteOptions = {}): Sent {
    return this.transact((t) => t.upsert(path, value), options);
  }

  canWrite(path?: string): boolean {
    if (this.closed) return false;
    if (path === undefined) return this.rights.any;
    const place = this.loaded.find(path);
    return place !== undefined && this.rights.at(place);
  }

  async select(only?: RowSelection): Promise<void> {
    this.writing.mustNotBeWriting();
    if (only !== undefined && this.loaded.core.pastOverlay !== undefined)
      throw invalid('a past version is shown, which needs the whole project; stop it first');
    return this.reloading.select(only);
  }

  call(name: string, args: Record<string, unknown>): Sent {
    return this.writing.call(name, args);
  }

  draft(scope: string | readonly string[] = [], options: DraftOptions = {}): Draft {
    return this.localDrafts.begin([scope].flat(), options);
  }

  get drafts(): readonly Draft[] {
    return this.localDrafts.open;
  }

  signal(topic: string, data: unknown): void {
    this.writing.mustBeOpen();
    const message = { type: 'signal', topic, data: data ?? null };
    mustFit('signal', message, this.connection.limits.signal);
    this.connection.sendMessage(message);
  }

  onSignal(topic: string, callback: (data: unknown, from: string, by: Sender) => void): Unsubscribe {
    return memo(this.topics, topic, () => new Callbacks<[data: unknown, from: string, by: Sender]>()).add(callback);
  }

  on(event: 'status', callback: (status: Status) => void): Unsubscribe;
  on(event: 'rejected', callback: (outcome: RejectedOutcome) => void): Unsubscribe;
  on(event: 'contract', callback: (hash: string) => void): Unsubscribe;
  on(event: 'drafts', callback: (drafts: readonly Draft[]) => void): Unsubscribe;
  on(event: 'status' | 'rejected' | 'contract' | 'drafts', callback: (argument: never) => void): Unsubscribe {
    if (event === 'drafts')
      return this.localDrafts.changed.add(() => (callback as (drafts: readonly Draft[]) => void)(this.drafts));
    if (event === 'status') return this.onStatus.add(callback as (status: Status) => void);
    if (event === 'rejected') return this.onRejected.add(callback as (outcome: RejectedOutcome) => void);
    return this.onContract.add(callback as (hash: string) => void);
  }

  async export(): Promise<Uint8Array> {
    this.writing.mustNotBeWriting();
    return this.loaded.core.exportConfirmed();
  }

  close(): void {
    if (this.closed) return;
    this.writing.mustNotBeWriting();
    this.localDrafts.leaving.emit();
    this.connection.pause();
    this.presence.close();
    this.subscriptions.clear();
    this.topics.clear();
    this.rejected.clear();
    this.state('closed', undefined);
    for (const callbacks of [
      this.onStatus,
      this.onRejected,
      this.onContract,
      this.writing.onWritten,
      this.applied,
      this.settled,
    ])
      callbacks.clear();
    this.loaded.core.close();
  }

  get closed(): boolean {
    return this.reported.connection === 'closed';
  }

  // The interface for plugins.

  get [PLUGIN_HOST](): PluginHost {
    return this;
  }

  get model(): Contract {
    return this.loaded.contract;
  }

  get timers(): Timers {
    return this.platform.timers;
  }

  write(request: WriteRequest): WriteResult | undefined {
    return this.writing.write(request);
  }

  onWritten(callback: (mutation: AddedMutation) => void): Unsubscribe {
    return this.writing.onWritten.add(callback);
  }

  onCommits(callback: (commits: readonly ServerCommit[]) => void): Unsubscribe {
    return this.applied.add(callback);
  }

  onSettled(callback: (outcome: Outcome) => void): Unsubscribe {
    return this.settled.add(callback);
  }

  isOwn(commit: ServerCommit): boolean {
    return isOf(commit, this.outbox.own);
  }

  atVersion(version: number, act: () => void): void {
    this.waiting.push({ version, act });
    this.runDue();
  }

  setUploads(uploads: number): void {
    if (uploads === this.reported.uploads || this.closed) return;
    this.reported = { ...this.reported, uploads };
    this.onStatus.emit(this.status);
  }

  // Interfaces for the store's own parts.

  get rights(): Rights {
    return new Rights(this.loaded, this.reported);
  }

  flush(): void {
    this.connection.flush();
    if (this.onStatus.size > 0) this.onStatus.emit(this.status);
  }

  refreshStale(): void {
    if (this.closed || !this.loaded.core.isStale) return;
    try {
      this.notify(this.loaded.core.rebase(), () => ({ origin: 'rebase' }));
    } catch (error) {
      if (!(error instanceof Diverged)) throw error;
      this.connection.pause();
      this.reload(error);
    }
  }

  /** The end of a backlog causes a rebase, but the connection may be lost before. */
  private watchStale(): void {
    if (this.isWatchingStale || !this.loaded.core.isStale) return;
    this.isWatchingStale = true;
    const { size } = this.outbox;
    this.timers.after(STALE_MS, () => {
      this.isWatchingStale = false;
      if (this.outbox.size < size) this.watchStale();
      else this.refreshStale();
    });
  }

  step<T extends Pick<RebaseResult, 'touched'>>(fn: () => T, origin: 'draft' | 'remote' = 'draft'): T {
    const stepped = this.writing.guarded(fn);
    this.notify(stepped, () => ({ origin }));
    return stepped;
  }

  // Called by the copy on the device.

  setStorage(storage: Status['storage']): void {
    if (storage === this.reported.storage || this.closed) return;
    this.reported = { ...this.reported, storage };
    this.onStatus.emit(this.status);
  }

  /**
   * Shows unanswered mutations of earlier pages and sends them, unless another window does it (`elsewhere`). Returns
   * those that were not known.
   */
  restore(pushes: readonly StoredPush[], elsewhere = false): StoredPush[] {
    const fresh = this.outbox.restore(pushes, elsewhere);
    const pending = fresh.map(({ id, order, body }) => {
      const { changes = [], missing = 'reject', contract } = mutationOf(body);
      return { id, order, missing, operations: changes.map(operationOf).map(this.loaded.present(contract)) };
    });
    if (fresh.length > 0) {
      this.rebased(this.loaded.core.restore(pending), () => ({ origin: elsewhere ? 'remote' : 'load' }));
      this.flush();
    }
    return fresh;
  }

  takeOver(ids: readonly Sent['id'][]): void {
    this.outbox.takeOver(ids);
    this.connection.flush();
  }

  /** Another window was told that a mutation was rejected or changed nothing. */
  answeredElsewhere(id: Sent['id'], version: number): void {
    this.atVersion(version, () => {
      // This window gets answers of its own to the mutations that it has made.
      if (!this.outbox.isElsewhere(id)) return;
      this.answer({ kind: 'no_op', id, version });
      this.rebased(this.loaded.core.receive([], [id]), () => ({ origin: 'rebase' }));
      this.flush();
    });
  }

  // Called by the connection.

  position(): FeedPosition {
    const { core, contract, scope, selection } = this.loaded;
    const { version: cursor, digest, epoch } = core.position;
    return { cursor, digest, epoch, contract: contract.hash, only: selection, loaded: scope.signature };
  }

  accepts(identity: Identity): boolean {
    return this.source.accepts?.(identity) ?? true;
  }

  welcome(identity: Identity): void {
    this.setIdentity(identity);
    this.onStatus.emit(this.status);
    this.presence.welcome();
    this.source.keepIdentity?.(identity);
  }

  private setIdentity(identity: Identity): void {
    const { rules: _rules, scope: _scope, hides: _hides, readable: _readable, ...kept } = this.reported;
    this.reported = { ...kept, ...identity };
  }

  commits(commits: ServerCommit[], digest: string, text: string, to?: number): void {
    const { own } = this.outbox;
    const rebased = this.loaded.core.receive(this.source.filter?.(commits, own) ?? commits, [], own, to);
    this.loaded.core.position.digest = digest;
    if (commits.length > 0) this.applied.emit(commits);
    for (const { id, v, skipped = [], unreverted = [] } of commits.filter((commit) => isOf(commit, own)))
      this.settle({ kind: 'committed', id: id!, version: v, skipped, unreverted });
    this.rebased(rebased, commits.length > 0 ? aboutBatch(commits, own) : () => ({ origin: 'rebase' }));
    this.runDue();
    this.onStatus.emit(this.status);
    this.source.keepCommits?.(text, this.loaded.scope);
    this.reloading.trusted();
  }

  answered(answer: Answer): void {
    // A subscriber may have closed the store before this action was due.
    if (this.closed) return;
    const isRejected = answer.kind === 'rejected';
    // Other windows report their own rejections.
    if (isRejected && this.outbox.isElsewhere(answer.id)) return;
    if (!isRejected && answer.version > this.loaded.core.version)
      return this.atVersion(answer.version, () => this.answered(answer));
    if (!this.outbox.isWaiting(answer.id)) return this.settle(answer);
    // The rows come first, because a subscriber of the list may retry the edit at once.
    const rebased = this.loaded.core.receive([], [answer.id]);
    this.settle(answer);
    if (this.closed) return;
    this.rebased(rebased, () => ({ origin: 'rebase' }));
    if (isRejected) this.onRejected.emit(answer);
    this.onStatus.emit(this.status);
  }

  /** Takes a mutation out of the outbox, and lists all of it that the server has not saved (SPEC E10). */
  private settle(answer: Answer): void {
    const push = this.outbox.get(answer.id);
    if (answer.kind === 'rejected') {
      const series = this.outbox.typing.series.get(push?.series ?? '');
      answer.rejection.errors = withPaths(this.model, answer.rejection.errors);
      this.answer(answer);
      if (push?.undo && this.rejected.dropUndone(push, this.outbox, answer.rejection.code)) return;
      if (push !== undefined) this.rejected.addPush(push, answer.rejection, series);
      return;
    }
    const { skipped, unreverted, ...outcome } = answer;
    if (push?.undo && outcome.kind === 'no_op') this.rejected.dropUndone(push, this.outbox);
    if (push !== undefined && unreverted.length > 0) {
      const { undo: _undo, ...predicted } = mutationOf(push.body);
      const changes = notRestored(this.loaded, predicted, unreverted, outcome.version);
      this.answer({ ...outcome, unreverted: unrevertedPaths(this.loaded, unreverted, outcome.version) });
      if (changes.length > 0) this.rejected.add({ ...predicted, changes }, NOT_RESTORED, idOf(push.id));
      return;
    }
    if (push === undefined || skipped.length === 0) return this.answer(outcome);
    const mutation = mutationOf(push.body);
    const changes = skipped.map((index) => mutation.changes![index]!);
    const errors = changes
      .map(operationOf)
      .map(this.loaded.present(mutation.contract))
      .map(([, table, key]) => ({
        message: ROW_GONE.message,
        table,
        key: encodeKey(key),
        path: cellPath(this.model, table, key),
      }));
    this.answer({ ...outcome, skipped: errors.map(({ path }) => path) });
    this.rejected.add({ ...mutation, changes }, { ...ROW_GONE, errors }, idOf(push.id));
  }

  private answer(outcome: Outcome): void {
    if (this.outbox.answer(outcome) !== undefined) this.settled.emit(outcome);
  }

  peersChanged(peers: Record<string, Tree>, users: Record<string, Sender>): void {
    this.presence.received(peers, users);
  }

  signalled(topic: string, data: unknown, from: string, by: Sender): void {
    this.topics.get(topic)?.emit(data, from, by);
  }

  state(connection: Status['connection'], error: Status['error']): void {
    if (this.closed) return;
    const { error: before, ...rest } = this.reported;
    // While reconnecting, keep showing the last error.
    const known = error ?? (connection === 'connecting' ? before : undefined);
    this.reported = { ...rest, connection, ...defined({ error: known }) };
    if (connection !== 'online') this.presence.replace();
    this.onStatus.emit(this.status);
  }

  reload(reason: Error): void {
    this.reloading.reset(reason);
  }

  async currentSelection(): Promise<RowSelection | undefined> {
    const { scope, contract } = this.loaded;
    return scope.only && renamedSelection(scope.only, await this.http.contract(this.project), contract.stamp);
  }

  /**
   * Replaces the loaded project after a reload. Pending mutations and drafts are moved to it, and subscribers are told
   * about all differences.
   */
  replace(fresh: LoadedProject, identity?: Identity): void {
    // The connection decides whether another user may continue.
    if (identity?.user !== undefined && identity.user === this.reported.user) this.setIdentity(identity);
    const before = this.loaded;
    fresh.adopt(before);
    this.loaded = fresh;
    before.core.close();
    this.subscriptions.renew(() => ({ origin: 'load' }));
    this.localDrafts.update(new Map());
    this.runDue();
    if (fresh.contract.hash !== before.contract.hash) this.onContract.emit(fresh.contract.hash);
    this.onStatus.emit(this.status);
  }

  private rebased(rebased: RebaseResult, about: DescribeChange): void {
    this.watchStale();
    if (!rebased.schema) return this.notify(rebased, about);
    this.subscriptions.renew(about);
    this.localDrafts.update(new Map());
    this.onContract.emit(this.loaded.contract.hash);
  }

  private runDue(): void {
    const due = this.waiting.filter(({ version }) => version <= this.loaded.core.version);
    this.waiting = this.waiting.filter((one) => !due.includes(one));
    for (const { act } of due) act();
  }

  notify({ touched }: Pick<RebaseResult, 'touched'>, about: DescribeChange): void {
    this.subscriptions.notify(hitsOf(touched), about);
    this.localDrafts.update(touched);
  }
}
