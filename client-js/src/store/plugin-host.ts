/** The interface between a store and its plugins, such as undo, shared text and the inspector. */
import type { Outcome, Store, Unsubscribe } from '../api.js';
import type { Contract, Leaf } from '../contract/model.js';
import type { Clients, ServerCommit } from '../core/core-types.js';
import type { Drafts } from '../drafts/drafts.js';
import { invalid } from '../errors.js';
import type { Subscriptions } from '../reactive/subscriptions.js';
import type { Http } from '../sync/http.js';
import type { Outbox } from '../sync/outbox.js';
import type { Platform } from '../sync/platform.js';
import type { Limits } from '../sync/server-messages.js';
import type { Timers } from '../sync/timers.js';
import type { LoadedProject } from './loaded.js';
import type { Rejected } from './rejected.js';
import type { AddedMutation, WriteRequest, WriteResult } from './writing.js';

/**
 * What a store offers its plugins in addition to `Store`: it works with tables, keys and changes instead of paths and
 * trees. Closing the store ends all subscriptions.
 */
export interface PluginHost {
  /** The tables of the current contract. An upgrade or a reload replaces the object. */
  readonly model: Contract;
  /** The store's clock. Tests can replace it, so use it instead of `Date` and `setTimeout`. */
  readonly timers: Timers;
  /** Connects the windows of this user. Undefined without `device`. */
  readonly channel: WindowChannel | undefined;
  /**
   * Like `Store.transact`, with operations on rows. Returns undefined if nothing has changed, in which case nothing is
   * sent. Throws StoreError, and changes nothing, if the edit is invalid or forbidden.
   */
  write(request: WriteRequest): WriteResult | undefined;
  /** Calls back with each mutation that this store has applied, before subscribers are called. Do not write in it. */
  onWritten(callback: (mutation: AddedMutation) => void): Unsubscribe;
  /**
   * Calls back with the commits of all clients, in order, after they were applied and before subscribers are called. Do
   * not write in it. Commits that a reload skips are not reported.
   */
  onCommits(callback: (commits: readonly ServerCommit[]) => void): Unsubscribe;
  /** Calls back with the outcome of each mutation. With `device`, those of other windows and earlier pages count too. */
  onSettled(callback: (outcome: Outcome) => void): Unsubscribe;
  /** Whether this store wrote a commit. With `device`, the user's other windows and earlier pages count too. */
  isOwn(commit: ServerCommit): boolean;
  /** Calls back once, as soon as the store has reached a version. */
  atVersion(version: number, callback: () => void): void;

  // The plugins of this package also use the following parts, which may change in any release.

  /** @internal */
  readonly http: Http;
  /** @internal */
  readonly platform: Platform;
  /** @internal */
  readonly connection: { readonly limits: Limits };
  /** @internal */
  readonly loaded: LoadedProject;
  /** @internal */
  readonly localDrafts: Drafts;
  /** @internal */
  readonly outbox: Pick<Outbox, 'stored' | 'client' | 'typing'>;
  /** @internal */
  readonly rejected: Pick<Rejected, 'add' | 'addUpload' | 'removeUpload'>;
  /** @internal */
  setUploads(count: number): void;
  /** @internal */
  readonly subscriptions: Pick<Subscriptions, 'reactive'>;
}

/** Messages between the windows in which the same user has opened the project. They also arrive offline. */
export interface WindowChannel {
  /** The client ids of this user's windows. */
  readonly clients: Clients;
  /** Sends a structured clone of the data to all other windows. The topics `assets`, `drafts` and `undo` are taken. */
  broadcast(topic: string, data: unknown): void;
  /** Calls back with each message of a topic that another window sends. */
  listen(topic: string, callback: (data: unknown) => void): Unsubscribe;
  /**
   * Names the copy on the device, and with it the user.
   * @internal
   */
  readonly copy: string;
  /**
   * The undo steps that are stored on the device.
   * @internal
   */
  readonly steps: string | undefined;
  /** @internal */
  keepSteps(steps: string): void;
}

/** Marks the stores that `openStore` has opened. Scripts that were bundled separately share it. */
export const PLUGIN_HOST = Symbol.for('sharelite: plugin host');

/** The plugin interface of a store. Throws StoreError for a store that `openStore` has not opened in this thread. */
export function pluginHost<P>(store: Store<P>): PluginHost {
  const host = findHost(store);
  if (host === undefined) throw invalid('this requires a store that openStore opened in the same thread');
  return host;
}

/** The property at a path; undefined if there is none or the store was not created by this package. */
export function leafAt(store: Store, path: string): Leaf | undefined {
  const place = findHost(store)?.loaded.find(path);
  return place?.kind === 'leaf' ? place.node : undefined;
}

/** @internal */
export function findHost(store: object): PluginHost | undefined {
  return (store as { [PLUGIN_HOST]?: PluginHost })[PLUGIN_HOST];
}
