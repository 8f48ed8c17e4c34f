/** An open shared text: stores each change of its Yjs document as a row (SPEC Y). */
import * as Y from 'yjs';
import type { Draft, PathOf, Registered, Store, Tag, Transaction, Unsubscribe, ValueAt } from '../api.js';
import { quoted } from '../capture/quote-sql.js';
import type { Table } from '../contract/model.js';
import { pastOverlays } from '../drafts/overlay.js';
import { StoreError, attempt, invalid } from '../errors.js';
import { newId } from '../lists/move.js';
import type { LeafPlace } from '../paths/place.js';
import { Callbacks } from '../callbacks.js';
import type { LocalDraft } from '../store/draft.js';
import { internalsOf, type StoreInternals } from '../store/internals.js';
import { readContent, writeContent } from './content.js';
import { Replica } from './replica.js';
import { textUndoOf, type TextUndo } from './text-undo.js';
import { unsentTypingOf, type UnsentTyping } from './unsent-typing.js';

/** The path of a property that holds a text. */
export type TextPath<P, K extends string> = PathOf<P, K> &
  ([ValueAt<P, K>] extends [never] ? unknown : string extends ValueAt<P, K> ? unknown : never);

/** Where the edits of a shared text go. */
export interface TextOptions<P = Registered> {
  /** Edits go into this draft while it is open. */
  draft?: Draft<P> | undefined;
  /** The tag of the mutations. Default `text`. */
  tag?: Tag;
}

/** A text that several users can type into at once. */
export interface SharedText {
  /** The current text without formatting. The property itself follows after a pause in typing. */
  readonly value: string;
  /** Whether the user may not write here, or the text does not exist. */
  readonly readOnly: boolean;
  /** Replaces the text. A rich text loses its formatting. Throws StoreError if the text is read-only. */
  set(value: string): void;
  /** Calls back when `value` or `readOnly` may have changed. */
  subscribe(callback: () => void): Unsubscribe;
  /**
   * Connects an editor to the Yjs document: `getText('text')` of a plain text, `getXmlFragment('default')` of a rich one.
   * `connect` returns a function that disconnects it. A rollback, a rejection or a cancelled draft replaces the document;
   * then `connect` is called again.
   */
  bind(connect: (doc: Y.Doc) => () => void): Unsubscribe;
  /** Disconnects all editors and subscribers. */
  close(): void;
}

/** Opens a property that has `x-sql.sharedText`. Any other property is read-only, with a warning in development. */
export function openText<P = Registered, K extends string = string>(
  store: Store<P>,
  path: TextPath<P, K>,
  options: TextOptions<P> = {},
): SharedText {
  return new OpenText(store as Store, path, options as TextOptions);
}

export class OpenText implements SharedText {
  readOnly = true;
  private readonly internals: StoreInternals;
  private readonly replica: Replica;
  private readonly undo: TextUndo;
  private readonly unsent: UnsentTyping;
  private readonly changed = new Callbacks<[]>();
  private readonly replaced = new Callbacks<[]>();
  private readonly closing = new Callbacks<[]>();
  private readonly cleanup: Unsubscribe[];
  /** The last place that the contract had for the text. */
  private place: LeafPlace | undefined;
  /** At the last refresh. */
  private status = { version: 0, pending: 0 };
  private isPaused = false;
  private isBusy = false;
  private isClosed = false;

  constructor(
    private readonly store: Store,
    private readonly path: string,
    private readonly options: TextOptions,
    kind?: 'plain',
  ) {
    this.internals = internalsOf(store);
    this.replica = new Replica(this.internals, path, true, kind);
    this.undo = textUndoOf(store);
    this.unsent = unsentTypingOf(store);
    attempt(() => this.requireTable());
    this.observe();
    this.refresh();
    // One of these events follows each change of rows. Unlike a query, they also work after a rename.
    this.cleanup = [store.on('status', () => this.refresh()), store.on('drafts', () => this.refresh())];
  }

  get value(): string {
    return this.replica.value;
  }

  set(value: string): void {
    if (this.readOnly || this.isClosed) throw new StoreError('forbidden', `${this.path} is read-only or closed`);
    if (value !== this.value) writeContent(this.replica.doc, this.replica.isRich, value);
  }

  subscribe(callback: () => void): Unsubscribe {
    return this.changed.add(callback);
  }

  bind(connect: (doc: Y.Doc) => () => void): Unsubscribe {
    let disconnect = connect(this.replica.doc);
    const reconnect = (): void => {
      disconnect();
      disconnect = connect(this.replica.doc);
    };
    const unbind = (): void => cleanup.splice(0).forEach((one) => one());
    const cleanup = [this.replaced.add(reconnect), this.closing.add(unbind), () => disconnect()];
    return unbind;
  }

  close(): void {
    this.closing.emit();
    this.changed.clear();
    this.isClosed = true;
    this.cleanup.forEach((one) => one());
  }

  /** Holds back the edits of others, or applies them. */
  pause(isPaused: boolean): void {
    this.isPaused = isPaused;
    this.refresh();
  }

  /** The open drafts that the text shows, the one for its edits first. */
  private get drafts(): LocalDraft[] {
    const drafts = [];
    for (let draft = this.options.draft as LocalDraft | undefined; draft; draft = draft.parent)
      if (draft.open) drafts.push(draft);
    return drafts;
  }

  private requireTable(): Table {
    const { table } = this.replica;
    if (table === undefined) throw invalid(`${this.path} is not a shared text; add x-sql.sharedText to the property`);
    return table;
  }

  private observe(): void {
    const { doc } = this.replica;
    doc.on('update', (update, origin) => {
      if (this.isClosed || doc !== this.replica.doc) return;
      if (origin !== this.replica) this.write(update);
      this.changed.emit();
    });
  }

  private refresh(): void {
    if (this.isPaused || this.isBusy) return;
    // Without an answer or a commit, it was this user who removed the typing.
    const { version, pending } = this.store.status;
    const isRemote = version !== this.status.version || pending < this.status.pending;
    this.status = { version, pending };
    const { replica, readOnly, drafts } = this;
    const { doc } = replica;
    const past = pastOverlays.get(this.internals.drafts);
    if (this.store.status.connection !== 'closed')
      this.exclusively(() => replica.refresh(past === undefined ? drafts.map(({ core }) => core) : [past]));
    this.place = replica.place ?? this.place;
    this.readOnly =
      past !== undefined ||
      replica.table === undefined ||
      replica.cell === undefined ||
      this.place?.node.schema.readOnly === true ||
      !this.store.canWrite(this.path);
    if (doc !== replica.doc) {
      const isLost = Y.getState(replica.doc.store, doc.clientID) < Y.getState(doc.store, doc.clientID);
      const isDrafted = drafts.some(({ changes, lost }) => changes.includes(this.place?.path ?? '') || lost.length > 0);
      if (isLost && isRemote && isDrafted && this.place)
        this.unsent.reportLost(this.place, readContent(doc, replica.isRich), doc.guid);
      this.observe();
      this.replaced.emit();
      doc.destroy();
    }
    if (doc !== replica.doc || readOnly !== this.readOnly) this.changed.emit();
  }

  private write(update: Uint8Array): void {
    const {
      replica,
      drafts: [draft],
    } = this;
    const id = newId();
    const insert = (t: Transaction): void => {
      const { name, columns } = this.requireTable();
      const { key } = replica.place!;
      const sql = `INSERT INTO ${quoted(name)}(${columns.map(quoted).join()}) VALUES (${columns.map(() => '?').join()})`;
      if (replica.first) t.sql(sql, [...key, newId(), replica.first(), 1]);
      t.sql(sql, [...key, id, update, null]);
    };
    replica.applied.add(id);
    try {
      if (this.store.status.connection !== 'closed' && !this.unsent.isTracking(this.path)) this.undo.replica(this.path);
      this.exclusively(() =>
        draft ? draft.transact(insert) : this.store.transact(insert, { tag: this.options.tag ?? ('text' as Tag) }),
      );
      replica.first = undefined;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      const { code, message, errors } = error;
      if (this.place) this.unsent.reportLost(this.place, replica.value, replica.doc.guid, { code, message, errors });
    }
    // An editor cannot be updated or replaced in the middle of its own change.
    queueMicrotask(() => this.refresh());
  }

  private exclusively(action: () => void): void {
    const { isBusy } = this;
    this.isBusy = true;
    try {
      action();
    } finally {
      this.isBusy = isBusy;
    }
  }
}
