/** Lists typing that did not reach its text in `store.rejected`, in a form that users can read (SPEC Z1). */
import * as Y from 'yjs';
import type { Rejection, Store } from '../api.js';
import { encodeKey } from '../capture/wire.js';
import type { Operation } from '../core/core-types.js';
import { memo } from '../memo.js';
import { rowPath } from '../paths/build-paths.js';
import type { LeafPlace } from '../paths/place.js';
import { pluginHost, type PluginHost } from '../store/plugin-host.js';
import { mutationOf, operationOf, type Mutation, idOf } from '../store/rejected.js';
import { readContent } from './content.js';
import type { Replica } from './replica.js';
import { textUndoOf } from './text-undo.js';

interface Update {
  /** The id of its mutation. */
  id: string;
  insert: Operation;
  /** The stamp of the contract that it was written for. */
  contract: string | undefined;
  /** Whether the mutation has nothing but updates. */
  isOnlyText: boolean;
  /** `unknown`: this page has not seen it in the text. */
  state: 'unknown' | 'shown' | 'listed';
}

/** The updates of a text, and its place and document at the last check. */
interface Typing {
  updates: Update[];
  place: LeafPlace;
  doc: Y.Doc;
}

const watched = new WeakMap<Store, UnsentTyping>();

/**
 * Prepares a store for shared texts that were edited before a reload, so that this typing can be undone, and is listed
 * in `store.rejected` if it cannot be saved. With `device`, call it directly after `openStore`.
 */
export function watchTexts<P>(store: Store<P>): void {
  unsentTypingOf(store as unknown as Store);
}

export function unsentTypingOf(store: Store): UnsentTyping {
  return memo(watched, store, () => new UnsentTyping(store));
}

/** Follows the unanswered updates of all windows and earlier pages of the user. */
export class UnsentTyping {
  private readonly host: PluginHost;
  private readonly texts = new Map<string, Typing>();
  /** The ids of the unanswered and the rejected mutations at the last check. */
  private seenIds = new Set<string>();
  private status = { version: 0, pending: 0 };

  constructor(private readonly store: Store) {
    this.host = pluginHost(store);
    textUndoOf(store);
    store.on('status', () => this.check());
    this.check();
  }

  /** Whether the replica for undo is up to date, because the text has unanswered updates. */
  isTracking(path: string): boolean {
    return this.texts.has(path);
  }

  /** Lists a text as a write of its property. Without a `reason`, the state of the text explains it. */
  reportLost({ table, key, node, path }: LeafPlace, value: string, id: string, reason = this.reasonAt(path)): void {
    this.host.rejected.add({ changes: [['u', table.name, encodeKey(key), { [node.column]: value }]] }, reason, id);
  }

  private reasonAt(path: string): Rejection {
    const { cell, table } = textUndoOf(this.store).replica(path);
    const [code, message] =
      table === undefined
        ? ['contract_changed', 'the contract no longer has this shared text']
        : cell === undefined
          ? ['not_found', 'the row of this text does not exist']
          : this.store.canWrite(path)
            ? ['conflict', 'the text was reset, or an edit of it was rejected']
            : ['forbidden', 'you may not edit this text'];
    return { code, message, errors: [] };
  }

  private check(): void {
    const {
      status: { version, pending, connection },
      rejected,
    } = this.store;
    if (connection === 'closed') return;
    // Without an answer or a commit, it was this user who removed any typing.
    const isRemote = version !== this.status.version || pending < this.status.pending;
    this.status = { version, pending };
    const waiting = new Map(
      this.host.outbox.stored.filter(({ undo }) => !undo).map(({ id, body }) => [idOf(id), body]),
    );
    for (const { id, mutation } of rejected.list) if (!this.seenIds.has(id)) this.add(id, mutation);
    for (const [id, body] of waiting) if (!this.seenIds.has(id)) this.add(id, mutationOf(body));
    const rejectedIds = new Set(rejected.list.map(({ id }) => id));
    this.seenIds = new Set([...rejectedIds, ...waiting.keys()]);
    for (const [path, typing] of this.texts) {
      const replica = textUndoOf(this.store).replica(path);
      this.trackReplica(typing, replica, isRemote);
      const isAnswered = typing.updates.every(({ id }) => !waiting.has(id));
      if (isAnswered) this.reportUnseen(typing, replica, rejectedIds);
      for (const { id, state, isOnlyText } of typing.updates)
        if (state === 'listed' && isOnlyText && rejectedIds.has(id)) rejected.drop(id);
      typing.updates = typing.updates.filter(({ id, state }) => waiting.has(id) || state === 'unknown');
      if (isAnswered) this.texts.delete(path);
    }
  }

  private add(id: string, { changes = [], contract }: Mutation): void {
    const { loaded } = this.host;
    const inserts = changes.filter(([op, table]) => op === 'i' && table.endsWith('._updates')).map(operationOf);
    for (const insert of inserts.filter(([, , , cells]) => !cells?.compacted)) {
      const table = loaded.contract.tables.get(loaded.present(contract)(insert)[1]);
      if (table === undefined) continue;
      const path = rowPath(table, insert[2]);
      const { updates } = memo(this.texts, path, (): Typing => {
        const { place, doc } = textUndoOf(this.store).replica(path);
        return { updates: [], place: place!, doc };
      });
      updates.push({ id, insert, contract, isOnlyText: inserts.length === changes.length, state: 'unknown' });
    }
  }

  /** If the text has lost updates that it had, lists it as it was before. All windows give it the same id. */
  private trackReplica(typing: Typing, { doc, applied, isRich, place }: Replica, isRemote: boolean): void {
    const shown = typing.updates.filter(({ state }) => state === 'shown');
    typing.place = place ?? typing.place;
    if (isRemote && doc !== typing.doc && shown.some((update) => !applied.has(rowId(update)))) {
      this.reportLost(typing.place, readContent(typing.doc, isRich), rowId(shown.at(-1)!));
      for (const update of shown) update.state = 'listed';
    }
    typing.doc = doc;
    for (const update of typing.updates)
      if (update.state === 'unknown' && applied.has(rowId(update))) update.state = 'shown';
  }

  /** Of updates that were never seen in the text, only the inserted characters are known. They are appended. */
  private reportUnseen({ updates, place }: Typing, { value }: Replica, rejectedIds: ReadonlySet<string>): void {
    const { loaded } = this.host;
    const { core } = loaded;
    const isStored = ([, table, key]: Operation): boolean =>
      core.tables.has(table) && core.row(table, key) !== undefined;
    const lost = updates.filter(
      ({ id, state, insert, contract, isOnlyText }) =>
        state === 'unknown' && (rejectedIds.has(id) ? isOnlyText : isStored(loaded.present(contract)(insert))),
    );
    const letters = lost.map(({ insert }) => insertedText(insert[3]!.data as Uint8Array)).join('');
    if (letters === '') return;
    this.reportLost(place, value === '' ? letters : `${value}\n${letters}`, `letters ${rowId(lost.at(-1)!)}`);
    for (const update of lost) update.state = 'listed';
  }
}

function rowId({ insert }: Update): string {
  return insert[2].at(-1) as string;
}

function insertedText(update: Uint8Array): string {
  return Y.decodeUpdate(update)
    .structs.map((item) => (item instanceof Y.Item && item.content instanceof Y.ContentString ? item.content.str : ''))
    .join('');
}
