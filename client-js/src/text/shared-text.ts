/** An open shared text: stores each change of its Yjs document as a row (SPEC Y). */
import * as Y from 'yjs';
import type { Draft, PathOf, Registered, Rejection, Store, Tag, Unsubscribe, Value, ValueAt } from '../api.js';
import { quoted } from '../capture/quote-sql.js';
import { encodeKey } from '../capture/wire.js';
import type { Table } from '../contract/model.js';
import { StoreError, attempt, invalid } from '../errors.js';
import { newId } from '../lists/move.js';
import type { LeafPlace } from '../paths/place.js';
import { Callbacks } from '../callbacks.js';
import type { LocalDraft } from '../drafts/draft.js';
import { pluginHost, type PluginHost } from '../store/plugin-host.js';
import { compactedId, readContent, writeContent } from './content.js';
import { droppedNodes, isAutomatic, liveItem, type DroppedNode } from './editor-updates.js';
import { Replica } from './replica.js';
import { textUndoOf, type TextUndo } from './text-undo.js';
import { UnknownAttributes, type EditorSchema } from './unknown-attributes.js';

/** The tag of the commits with which the server deletes updates that it cannot merge. */
const DISCARD_TAG = 'text-discarded';

const RESET = { code: 'text_reset', message: 'the text was reset, or an earlier edit of it was rejected', errors: [] };
const READ_ONLY = { code: 'forbidden', message: 'you may not edit this text, or it does not exist', errors: [] };

/** The path of a property that holds a text. */
export type TextPath<P, K extends string> = PathOf<P, K> &
  ([ValueAt<P, K>] extends [never] ? unknown : string extends ValueAt<P, K> ? unknown : never);

/** Where the edits of a shared text go. */
export interface TextOptions<P = Registered> {
  /** Edits go into this draft while it is open. */
  draft?: Draft<P> | undefined;
  /** The tag of the mutations. Default `text`. */
  tag?: Tag;
  /** The ProseMirror schema of the editor. With it, unknown attributes are `unsupported` instead of being removed. */
  schema?: EditorSchema | undefined;
}

/** A text that several users can type into at once. */
export interface SharedText {
  /** The current text without formatting. The property itself follows after a pause in typing. */
  readonly value: string;
  /** Whether the user may not write here, the text does not exist, or it has `unsupported` content. */
  readonly readOnly: boolean;
  /**
   * The names of the nodes that a connected editor cannot show, usually because its schema is older than the text;
   * `formatting` for an unknown mark, `node.attribute` for an attribute that `schema` lacks. They stay in the text,
   * which is read-only here until they are gone.
   */
  readonly unsupported: readonly string[];
  /** Changes the words that differ; the rest keeps its formatting. Throws StoreError if the text is read-only. */
  set(value: string): void;
  /** Deletes the `unsupported` content for all users. Throws StoreError if the user may not write here. */
  deleteUnsupported(): void;
  /** Calls back when `value`, `readOnly` or `unsupported` may have changed. */
  subscribe(callback: () => void): Unsubscribe;
  /**
   * Connects an editor to the Yjs document: `getText('text')` of a plain text, `getXmlFragment('default')` of a rich one.
   * `connect` returns a function that disconnects it. A rollback, a rejection or a cancelled draft replaces the document;
   * then `connect` is called again. That also happens when `unsupported` content makes the text read-only.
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
  private readonly host: PluginHost;
  private readonly replica: Replica;
  private readonly undo: TextUndo;
  private readonly unknownAttributes: UnknownAttributes | undefined;
  private readonly changed = new Callbacks<[]>();
  private readonly replaced = new Callbacks<[]>();
  private readonly closing = new Callbacks<[]>();
  private readonly cleanup: Unsubscribe[];
  /** The last place that the contract had for the text. */
  private place: LeafPlace | undefined;
  /**
   * What editors get after they have changed a read-only text, or before they would. It follows the replica, and its own
   * changes are never stored. Reverting them instead would not end, because a new editor makes the same change again.
   */
  private copy: Y.Doc | undefined;
  private needsCopy = false;
  private dropped: DroppedNode[] = [];
  private canWrite = false;
  private isDiscardedByServer = false;
  private isConnecting = false;
  private isPaused = false;
  private isBusy = false;
  private isClosed = false;

  constructor(
    private readonly store: Store,
    private readonly path: string,
    private readonly options: TextOptions,
    kind?: 'plain',
  ) {
    this.host = pluginHost(store);
    this.replica = new Replica(this.host, path, true, kind);
    this.undo = textUndoOf(store);
    this.unknownAttributes = options.schema && new UnknownAttributes(options.schema);
    attempt(() => this.requireTable());
    this.observe();
    this.refresh();
    // One of these events follows each change of rows. Unlike a query, they also work after a rename.
    this.cleanup = [
      store.on('status', () => this.refresh()),
      store.on('drafts', () => this.refresh()),
      this.host.onCommits((commits) => {
        this.isDiscardedByServer ||= commits.some(({ tag }) => tag === DISCARD_TAG);
      }),
    ];
  }

  get value(): string {
    return this.replica.value;
  }

  get unsupported(): string[] {
    return [...new Set(this.dropped.map(({ name }) => name))];
  }

  set(value: string): void {
    if (this.readOnly || this.isClosed) throw new StoreError('forbidden', `${this.path} is read-only or closed`);
    if (value !== this.value) writeContent(this.replica.doc, this.replica.isRich, value);
  }

  deleteUnsupported(): void {
    this.refresh();
    if (!this.canWrite || this.isClosed) throw new StoreError('forbidden', `${this.path} is read-only or closed`);
    const { doc } = this.replica;
    this.readOnly = false;
    doc.transact((transaction) => {
      for (const { id } of this.dropped) liveItem(doc, id)?.delete(transaction);
    }, this);
  }

  subscribe(callback: () => void): Unsubscribe {
    return this.changed.add(callback);
  }

  bind(connect: (doc: Y.Doc) => () => void): Unsubscribe {
    const connectNow = (): (() => void) => {
      this.isConnecting = true;
      try {
        return connect(this.copy ?? this.replica.doc);
      } finally {
        this.isConnecting = false;
      }
    };
    let disconnect = connectNow();
    const reconnect = (): void => {
      disconnect();
      disconnect = connectNow();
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

  /** Whether an editor is only displaying the document, so that a change is not an edit of the user. */
  private get isDisplaying(): boolean {
    return this.isConnecting || this.isBusy;
  }

  private observe(doc = this.replica.doc): void {
    const automatic = new WeakSet<Y.Transaction>();
    doc.on('afterTransaction', (transaction) => {
      if (!transaction.local || (doc !== this.replica.doc && doc !== this.copy)) return;
      const dropped = droppedNodes(transaction);
      if (dropped.length > 0) this.keepDropped(dropped);
      if (this.readOnly && isAutomatic(transaction)) automatic.add(transaction);
    });
    doc.on('update', (update, origin, _, transaction) => {
      if (this.isClosed || (doc !== this.replica.doc && doc !== this.copy)) return;
      if (origin !== this.replica) {
        if (this.readOnly || doc === this.copy) this.refuse(doc, automatic.has(transaction) || this.isDisplaying);
        else this.write(update);
      } else if (this.copy !== undefined && doc !== this.copy) {
        Y.applyUpdate(this.copy, update, origin);
      }
      this.changed.emit();
    });
  }

  private keepDropped(dropped: DroppedNode[]): void {
    if (this.dropped.length === 0)
      console.warn(`sharelite: ${this.path} is read-only here: the editor's schema rejects ${dropped[0]!.name}`);
    this.dropped = [...this.dropped, ...dropped];
    this.readOnly = true;
  }

  private refresh(): void {
    if (this.isPaused || this.isBusy || this.isClosed) return;
    const { replica, readOnly, drafts, dropped, isDiscardedByServer } = this;
    const { doc } = replica;
    const past = this.host.loaded.core.pastOverlay;
    this.isDiscardedByServer = false;
    if (this.store.status.connection !== 'closed')
      this.exclusively(() => replica.refresh(past === undefined ? drafts.map(({ core }) => core) : [past]));
    this.place = replica.place ?? this.place;
    this.canWrite =
      past === undefined &&
      replica.table !== undefined &&
      replica.cell !== undefined &&
      this.place?.node.schema.readOnly !== true &&
      this.store.canWrite(this.path);
    if (this.canWrite) this.exclusively(() => this.rejectCutOff(drafts));
    const unknown = this.unknownAttributes?.findNew(replica.doc) ?? [];
    if (unknown.length > 0) {
      this.keepDropped(unknown);
      this.needsCopy = true;
    }
    // The document that an editor has just dropped them from is replaced by the next refresh.
    if (!replica.hasDiscardedEdit) this.dropped = this.dropped.filter(({ id }) => liveItem(replica.doc, id));
    this.readOnly = !this.canWrite || this.dropped.length > 0;
    this.needsCopy &&= this.readOnly;
    const isReplaced = doc !== replica.doc;
    if (isReplaced) {
      const isLost = Y.getState(replica.doc.store, doc.clientID) < Y.getState(doc.store, doc.clientID);
      if (isLost && isDiscardedByServer) this.reportLost(doc, RESET);
      this.observe();
    }
    if (isReplaced || (!replica.hasDiscardedEdit && this.needsCopy !== (this.copy !== undefined))) this.reconnect();
    if (isReplaced) doc.destroy();
    if (isReplaced || readOnly !== this.readOnly || dropped.length !== this.dropped.length) this.changed.emit();
  }

  private reconnect(): void {
    const { copy } = this;
    this.copy = this.needsCopy ? new Y.Doc() : undefined;
    if (this.copy !== undefined) {
      Y.applyUpdate(this.copy, Y.encodeStateAsUpdate(this.replica.doc));
      this.observe(this.copy);
    }
    this.replaced.emit();
    copy?.destroy();
  }

  /** Handles a change of a read-only text. */
  private refuse(doc: Y.Doc, isSilent: boolean): void {
    const message = `the editor cannot show all of this text (${this.unsupported.join(', ')}); reload the page`;
    if (!isSilent) this.reportLost(doc, this.canWrite ? { code: 'invalid', message, errors: [] } : READ_ONLY);
    if (doc === this.copy) return;
    this.needsCopy = true;
    this.replica.discardEdits();
    queueMicrotask(() => this.refresh());
  }

  /** The editor no longer shows drafted typing after a reset, and the server would reject the whole draft for it. */
  private rejectCutOff(drafts: readonly LocalDraft[]): void {
    for (const draft of drafts) {
      const text = draft.typed.findLast(({ update }) => this.replica.isCutOff(update));
      if (text === undefined) continue;
      this.reject(text.value, RESET, text.update);
      draft.revert(this.path);
      this.replica.refresh(drafts.map(({ core }) => core));
    }
  }

  private reportLost(doc: Y.Doc, reason: Rejection): void {
    this.reject(readContent(doc, this.replica.isRich), reason, doc.guid);
  }

  /** Lists typing that is in no mutation, as a write of its property. */
  private reject(value: string, reason: Rejection, id: string): void {
    if (this.place === undefined) return;
    const { table, key, node } = this.place;
    this.host.rejected.add({ changes: [['u', table.name, encodeKey(key), { [node.column]: value }]] }, reason, id);
  }

  private write(update: Uint8Array): void {
    const {
      replica,
      drafts: [draft],
    } = this;
    const id = newId();
    const insert = (t: { sql(sql: string, params: Value[]): unknown }): void => {
      const { name, columns } = this.requireTable();
      const { key } = replica.place!;
      const sql = `INSERT INTO ${quoted(name)}(${columns.map(quoted).join()}) VALUES (${columns.map(() => '?').join()})`;
      const first = replica.first?.();
      if (first) t.sql(sql, [...key, compactedId(first), first, 1]);
      t.sql(sql, [...key, id, update, null]);
    };
    try {
      replica.addEdit(id, update);
      if (this.store.status.connection !== 'closed') this.undo.replica(this.path);
      const { table, node } = this.place!;
      const contract = this.host.model.stamp;
      const text = { value: replica.value, table: table.name, column: node.column, contract, update: id };
      if (draft === undefined) {
        const typing = { typed: [text], series: this.host.outbox.typing.continuedBy(replica.applied, contract) ?? id };
        const options = { tag: this.options.tag ?? ('text' as Tag) };
        this.exclusively(() => this.host.write({ origin: 'local', options, edit: insert, typing }));
      } else {
        this.exclusively(() => draft.transact(insert));
        draft.typed = [...draft.typed.filter(({ update }) => !replica.applied.has(update)), text];
      }
      replica.first = undefined;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      const { code, message, errors } = error;
      this.reportLost(replica.doc, { code, message, errors });
      // Replacing the editor now would repeat this change without end.
      if (this.isConnecting) return;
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
