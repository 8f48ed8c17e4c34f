/** The state of a panel that does not depend on its rows: the draft, how edits reach it, and what went wrong. */
import type { Draft, Sent, Store, Transaction, Unsubscribe, Value } from '../api.js';
import { draftSource, NO_DRAFT, type DraftSummary, type ObservableValue } from '../bindings/source.js';
import { Callbacks } from '../callbacks.js';
import type { Operation } from '../core/core-types.js';
import { StoreError, report } from '../errors.js';
import { defaultPresence, type FieldOptions } from '../forms/bind-field.js';
import type { ErrorLike } from '../zh.js';
import type { PropertyPanelProps } from './panel-props.js';

/** The name of the draft that a panel with `confirm` opens. Find it in `store.drafts` to add your own edits to it. */
export const PANEL_DRAFT = 'property panel';
/** Holds a drag or typed text until it ends, if there is no other draft. */
const GESTURE_DRAFT = 'property panel gesture';
/** The path in `problems` for what belongs to no field. */
export const GENERAL = '';
/** The code of a problem whose message is one of the panel's texts, and needs no translation. */
export const INPUT_ERROR = 'input';

/** The drafts of the gestures in this window. */
const ownGestures = new WeakSet<Draft>();

type SessionOptions = Pick<PropertyPanelProps, 'confirm' | 'draft' | 'readOnly' | 'onDemand'>;

export class PanelSession {
  /** By path: input that could not be written. */
  readonly problems = new Map<string, ErrorLike>();
  /** Increases with every change of anything that the panel shows. */
  revision = 0;
  /** Increases on Cancel, so that inputs drop unfinished text and files. */
  cancellations = 0;
  /** The path of the field that has the focus. */
  focused: string | undefined;
  presence: NonNullable<FieldOptions['presence']>;
  onUpload: PropertyPanelProps['onUpload'];
  private readonly listeners = new Callbacks<[]>();
  private readonly rights = new Map<string, boolean>();
  private summarized: { draft: Draft; source: ObservableValue<DraftSummary>; stop: Unsubscribe } | undefined;
  private queue: Promise<unknown> = Promise.resolve();
  private isDirty = false;
  private isStarted = false;

  constructor(
    readonly store: Store,
    readonly options: SessionOptions,
  ) {
    this.presence = defaultPresence(store);
  }

  /** Follows the store until the returned function is called. */
  start(): Unsubscribe {
    const { store, changed } = this;
    const onStatus = (): void => {
      this.rights.clear();
      changed();
    };
    const onDrafts = (): void => {
      this.followDraft();
      changed();
    };
    const cleanup = [store.on('status', onStatus), store.on('drafts', onDrafts), store.presence.subscribe(changed)];
    this.isStarted = true;
    this.cancelAbandonedGestures();
    this.rights.clear();
    onDrafts();
    return () => {
      this.isStarted = false;
      this.followDraft();
      cleanup.forEach((stop) => stop());
    };
  }

  readonly subscribe = (listener: () => void): Unsubscribe => this.listeners.add(listener);

  /** One edit may change hundreds of selected rows, so the fields are told once, afterwards. */
  readonly changed = (): void => {
    this.revision++;
    if (!this.isDirty) queueMicrotask(() => this.flush());
    this.isDirty = true;
  };

  private flush(): void {
    if (!this.isDirty) return;
    this.isDirty = false;
    this.listeners.emit();
  }

  /** The open draft that Cancel and OK close. */
  get draft(): Draft | undefined {
    const draft = this.options.draft ?? this.store.drafts.find(({ name }) => name === PANEL_DRAFT);
    return draft?.open ? draft : undefined;
  }

  /** Shared by all fields, because the errors of a draft cost a dry run. */
  get summary(): DraftSummary {
    return this.summarized?.source.get() ?? NO_DRAFT;
  }

  private followDraft(): void {
    const draft = this.isStarted ? this.draft : undefined;
    if (draft === this.summarized?.draft) return;
    this.summarized?.stop();
    const source = draftSource(draft);
    this.summarized = draft && { draft, source, stop: source.follow(this.changed) };
    this.rights.clear();
  }

  /** With a closed `draft`, edits must not go into the store instead. */
  get readOnly(): boolean {
    return this.options.readOnly === true || this.options.draft?.open === false || !this.store.canWrite();
  }

  canWrite(path: string): boolean {
    if (this.readOnly) return false;
    const answer = this.rights.get(path) ?? this.store.canWrite(path);
    // A row that a draft inserts changes no status, and its rights depend on its values.
    if (answer) this.rights.set(path, answer);
    return answer;
  }

  /** The draft for the next edit, or undefined if edits are saved at once. */
  openDraft(): Draft | undefined {
    this.cancelAbandonedGestures();
    if (this.options.draft) return this.options.draft;
    return this.draft ?? (this.options.confirm ? this.store.draft([], { name: PANEL_DRAFT }) : undefined);
  }

  openGestureDraft(): Draft {
    const draft = this.store.draft([], { name: GESTURE_DRAFT });
    ownGestures.add(draft);
    return draft;
  }

  /** A window that was killed during a drag leaves its draft behind, which would hide later edits. */
  private cancelAbandonedGestures(): void {
    for (const draft of [...this.store.drafts])
      if (draft.name === GESTURE_DRAFT && !ownGestures.has(draft)) draft.cancel();
  }

  /** Throws StoreError, and changes nothing, if the edit adds a validation error. */
  transact(write: (t: Transaction) => void): void {
    const draft = this.openDraft();
    if (draft === undefined) return this.reportRejection(this.store.transact(write, { missing: 'skip' }));
    const known = new Set(draft.errors.map(({ path, message }) => `${path} ${message}`));
    const trial = draft.draft();
    try {
      trial.transact(write);
      const errors = trial.errors.filter(({ path, message }) => !known.has(`${path} ${message}`));
      if (errors[0]) throw new StoreError(errors[0].code ?? 'invalid', errors[0].message, errors);
      trial.save();
    } finally {
      trial.cancel();
    }
  }

  /**
   * Runs an edit, and shows its StoreError at `path`. With `onDemand`, it first loads the rows that decide whether
   * `operations` are valid, so edits run later, but in order.
   */
  run(path: string, edit: () => void | Promise<void>, operations: readonly Operation[] = []): void {
    const fail = (error: unknown): void => {
      if (error instanceof StoreError) this.setProblem(path, error);
      else report(error);
    };
    const now = (): Promise<void> | undefined => {
      try {
        return edit()?.catch(fail);
      } catch (error) {
        return void fail(error);
      } finally {
        this.changed();
        this.flush();
      }
    };
    const { onDemand } = this.options;
    if (onDemand === undefined) void now();
    else
      this.queue = this.queue
        .then(() => (operations.length > 0 ? onDemand.prepare(operations) : undefined))
        .then(now, fail);
  }

  setProblem(path: string, problem: ErrorLike | undefined): void {
    if (problem !== undefined) this.problems.set(path, problem);
    else if (!this.problems.delete(path)) return;
    this.changed();
  }

  reportRejection(sent: Sent | undefined): void {
    this.setProblem(GENERAL, undefined);
    void sent?.confirmed.then((outcome) => outcome.kind === 'rejected' && this.setProblem(GENERAL, outcome.rejection));
  }

  /** Throws StoreError, and keeps the draft open, if it is invalid. */
  save(): void {
    const { draft } = this;
    const sent = draft?.save();
    this.problems.clear();
    void sent?.confirmed.then((outcome) => {
      // A draft without a name would stay open for ever once its panel is gone. The edit remains in `store.rejected`.
      if (outcome.kind !== 'rejected' || (draft!.name === undefined && !this.isStarted)) return;
      if (this.draft === undefined && this.store.canWrite()) this.run(GENERAL, () => reopen(draft!));
      else this.setProblem(GENERAL, outcome.rejection);
    });
  }

  cancel(): void {
    this.draft?.cancel();
    this.problems.clear();
    this.cancellations++;
  }

  /** The rows of a query over the whole project. Its columns must have different names that are not numbers. */
  async query(sql: string, params: Value[]): Promise<Value[][]> {
    const { onDemand } = this.options;
    return onDemand ? onDemand.queryServer(sql, params) : (await this.store.query(sql, params)).map(Object.values);
  }

  focus(path: string | undefined): void {
    if (this.focused === path) return;
    this.focused = path;
    if (this.store.status.connection !== 'closed' && (path === undefined || !this.readOnly))
      this.presence.announce(path ?? null);
    this.changed();
  }
}

/** The application may have reopened it already. */
function reopen(draft: Draft): void {
  if (draft.state === 'rejected') draft.reopen();
}
