/** The internal interface of a store, used by undo, shared drafts and similar modules. Applications do not need it. */
import type { Sent, Store, Unsubscribe, WriteOptions } from '../api.js';
import type { Leaf } from '../contract/model.js';
import type { Change, ServerCommit, Writer } from '../core/core-types.js';
import { StoreError } from '../errors.js';
import type { Reactive } from '../reactive/reactive.js';
import type { StoredPush } from '../sync/outbox.js';
import type { Drafts } from '../drafts/drafts.js';
import type { LoadedProject } from './loaded.js';
import type { LiveStore, WindowChannel } from './store.js';
import type { AddedMutation } from './writing.js';
import { INTERNALS } from './store.js';
import type { Timers } from '../sync/timers.js';

export interface StoreInternals {
  /** The currently loaded project. */
  readonly loaded: LoadedProject;
  readonly timers: Timers;
  readonly drafts: Drafts;
  readonly reactive: Reactive;
  /** The unanswered mutations, oldest first. */
  pending(): readonly StoredPush[];
  /** Called with the commits of all clients. */
  onCommits(callback: (commits: ServerCommit[]) => void): Unsubscribe;
  /**
   * Writes a mutation with origin `undo` below all drafts. `edit` may still fill `options.expect`. Returns undefined if
   * nothing changed, in which case nothing is sent. `arrange` chooses the order in which the server applies the changes.
   */
  mutate(
    options: WriteOptions,
    edit: (writer: Writer) => void,
    arrange?: (changes: Change[]) => Change[],
  ): { sent: Sent; changes: Change[] } | undefined;
  onWritten(callback: (written: AddedMutation) => void): Unsubscribe;
  /** Called with this client's commits, as the server applied them. */
  onOwn(callback: (commit: ServerCommit) => void): Unsubscribe;
  /** Called with rollbacks and merges by any client. */
  onRestored(callback: (commit: ServerCommit) => void): Unsubscribe;
  /** Calls `act` as soon as the changefeed has reached a version. */
  atVersion(version: number, act: () => void): void;
  /** Only with `device`. */
  readonly channel: WindowChannel | undefined;
}

/** The property at a path; undefined if there is none or the store was not created by this package. */
export function leafAt(store: Store, path: string): Leaf | undefined {
  const place = liveStore(store)?.loaded.find(path);
  return place?.kind === 'leaf' ? place.node : undefined;
}

/** Throws StoreError for a store that was not created by this package or runs in another thread. */
export function internalsOf(store: Store): StoreInternals {
  const live = liveStore(store);
  if (live === undefined)
    throw new StoreError('invalid', 'this requires a store that openStore opened in the same thread');
  // Created here instead of in the store, so that bundlers remove it together with its users.
  return {
    get loaded() {
      return live.loaded;
    },
    timers: live.platform.timers,
    drafts: live.localDrafts,
    reactive: live.subscriptions.reactive,
    pending: () => live.outbox.stored,
    onCommits: (callback) => live.onCommits.add(callback),
    mutate: (options, edit, arrange = (changes) => changes) =>
      live.writing.write('undo', options, (check) =>
        live.loaded.core.edit(edit, (edited) => check({ ...edited, changes: arrange(edited.changes) })),
      ),
    onWritten: (callback) => live.writing.onWritten.add(callback),
    onOwn: (callback) => live.onOwn.add(callback),
    onRestored: (callback) => live.onRestored.add(callback),
    atVersion: (version, act) => live.atVersion(version, act),
    channel: live.channel,
  };
}

function liveStore(store: Store): LiveStore | undefined {
  return (store as Partial<LiveStore>)[INTERNALS];
}
