/** A draft: local edits that other users do not see until they are saved. */
import type {
  Conflict,
  Draft,
  DraftOptions,
  ValidationError,
  LostEdit,
  MutationId,
  Outcome,
  Rejection,
  Sent,
  Tree,
  Transaction,
  TypedText,
  Unsubscribe,
  WriteOptions,
} from '../api.js';
import type { WireChange } from '../capture/wire.js';
import type { DraftId } from '../core/core-types.js';
import { StoreError, invalid } from '../errors.js';
import { Callbacks } from '../callbacks.js';
import { withinAny } from '../paths/within.js';
import type { SharedRevision } from '../sync/revision.js';

/** A draft in the form in which it is stored on the device and sent to other windows. */
export interface DraftState {
  name?: string;
  /** Only with `device`. */
  shared?: SharedRevision;
  scope: string[];
  /** The old values of updates and deletes are the ones that were below the draft when it first wrote there. */
  changes: WireChange[];
  /** The stamp of the contract whose names the changes have. */
  contract?: string | undefined;
  typed?: TypedText[] | undefined;
  /** The mutation with which it was saved. */
  saved?: MutationId | undefined;
}

/** The state of a draft, as other windows and later pages get it. */
export interface DraftMessage extends DraftState {
  shared: SharedRevision;
  state: Draft['state'];
  /** The id of the draft in which this one is nested. */
  parent: string | undefined;
  invalid: readonly (readonly [path: string, error: ValidationError])[];
  rejection: Rejection | undefined;
}

/** A closed draft has no content. */
export type StoredDraft = Pick<DraftMessage, 'shared' | 'state'> & Partial<DraftMessage>;

export type DraftContent = Pick<DraftState, 'changes' | 'contract' | 'typed'>;

/** What a draft needs from `Drafts`. */
export interface DraftOwner {
  readonly host: { readonly closed: boolean };
  readonly open: LocalDraft[];
  readonly changed: Callbacks<[]>;
  begin(scope: readonly string[], options: DraftOptions, parent?: LocalDraft): LocalDraft;
  restore(content: DraftContent): DraftId;
  state(draft: LocalDraft): DraftState;
  preview(draft: LocalDraft): WireChange[];
  /** Returns a function for the paths that changed. */
  edit(draft: LocalDraft, fn: (t: Transaction) => void): () => string[];
  cancel(draft: LocalDraft): void;
  save(draft: LocalDraft, options: WriteOptions): Sent | undefined;
  saveInto(draft: LocalDraft, parent: LocalDraft): void;
  paths(draft: LocalDraft): string[];
  conflicts(draft: LocalDraft): Conflict[];
  lost(draft: LocalDraft): LostEdit[];
  errors(draft: LocalDraft): ValidationError[];
  /** The validation error if the property cannot hold the value at all, such as text for a number, or NaN. */
  invalid(draft: LocalDraft, path: string, value: Tree): (ValidationError & { path: string }) | undefined;
  /** Normalizes a path, so that it can be compared with those of changes. */
  normalize(path: string): string;
  revert(draft: LocalDraft, paths: readonly string[]): void;
  /** Resolves conflicts in favour of the draft. */
  keepMine(draft: LocalDraft, paths: readonly string[]): void;
  revision(draft: LocalDraft): number;
  /** A rejected draft was reopened. */
  reopened(id: MutationId): void;
  children(draft: LocalDraft): LocalDraft[];
}

export class LocalDraft implements Draft {
  state: Draft['state'] = 'open';
  rejection: Rejection | undefined;
  readonly name: string | undefined;
  private readonly callbacks = new Callbacks<[]>();
  private revision = 0;
  /**
   * Errors by path for values that the property cannot hold. The property itself has its value from below the draft.
   */
  readonly invalid = new Map<string, ValidationError>();
  shared: SharedRevision | undefined;
  /** The shared texts after typing in this draft. Those whose update was reverted do not count. */
  typed: readonly TypedText[] = [];
  /** The draft's content when it was saved, kept until the server has answered. */
  lastState: DraftState = { scope: [], changes: [] };
  lastPreview: WireChange[] = [];

  constructor(
    private readonly drafts: DraftOwner,
    public core: DraftId,
    readonly scope: readonly string[],
    { name }: { name?: string | undefined },
    readonly parent: LocalDraft | undefined,
  ) {
    this.name = name;
  }

  /** Already false while subscribers are called about the draft being saved or cancelled. */
  get open(): boolean {
    return this.state === 'open' && this.drafts.open.includes(this);
  }

  /** Components still render once after their store has closed, and its rows are gone then. */
  private get hasContent(): boolean {
    return this.open && !this.drafts.host.closed;
  }

  get changes(): string[] {
    return this.hasContent ? this.drafts.paths(this) : [];
  }

  get conflicts(): Conflict[] {
    return this.hasContent ? this.drafts.conflicts(this) : [];
  }

  get lost(): LostEdit[] {
    return this.hasContent ? this.drafts.lost(this) : [];
  }

  get errors(): ValidationError[] {
    return this.hasContent ? [...this.drafts.errors(this), ...this.invalid.values()] : (this.rejection?.errors ?? []);
  }

  set(path: string, value: Tree): void {
    this.mustBeOpen();
    const rejected = this.drafts.invalid(this, path, value);
    if (rejected === undefined) {
      this.transact((t) => t.set(path, value));
      this.setValid(() => [this.drafts.normalize(path)]);
    } else {
      // Removes the last valid input: the beginning of a number ("1" of "12") is a different number.
      this.drafts.revert(this, [path]);
      this.invalid.set(rejected.path, rejected);
      this.callbacks.emit();
    }
  }

  transact(fn: (t: Transaction) => void): void {
    this.mustBeOpen();
    this.setValid(this.drafts.edit(this, fn));
  }

  revert(path: string | readonly string[] = ''): void {
    this.mustBeOpen();
    const paths = [path].flat();
    this.drafts.revert(this, paths);
    this.setValid(() => paths.map((one) => this.drafts.normalize(one)));
  }

  resolve(path: string | readonly string[], which: 'mine' | 'theirs'): void {
    this.mustBeOpen();
    if (which === 'mine') this.drafts.keepMine(this, [path].flat());
    else this.revert(path);
  }

  draft(scope: string | readonly string[] = [], options: DraftOptions = {}): Draft {
    this.mustBeOpen();
    return this.drafts.begin([scope].flat(), options, this);
  }

  subscribe(callback: () => void): Unsubscribe {
    return this.callbacks.add(callback);
  }

  cancel(): void {
    if (!this.open) return;
    for (const inner of this.drafts.children(this)) inner.cancel();
    this.drafts.cancel(this);
    this.setState('cancelled');
  }

  save(options: WriteOptions = {}): Sent | undefined {
    this.mustBeOpen();
    if (this.drafts.children(this).length > 0) throw invalid('a nested draft is open; save or cancel it first');
    const [first] = this.invalid.values();
    if (first !== undefined) throw new StoreError('invalid', first.message, [...this.invalid.values()]);
    this.rejection = undefined;
    if (this.parent !== undefined) return this.saveIntoParent(this.parent);
    this.lastState = this.drafts.state(this);
    this.lastPreview = this.drafts.preview(this);
    const sent = this.drafts.save(this, options);
    this.lastState.saved = sent?.id;
    this.setState(sent === undefined ? 'saved' : 'sending');
    void sent?.confirmed.then((outcome) => this.answered(outcome));
    return sent;
  }

  reopen(): void {
    if (this.state !== 'rejected') throw invalid('only a draft that was rejected can be opened again');
    this.core = this.drafts.restore(this.lastState);
    this.drafts.open.push(this);
    this.drafts.reopened(this.lastState.saved!);
    this.setState('open');
    this.drafts.changed.emit();
  }

  /** Calls the subscribers if the draft's state may have changed. Returns whether it may have. */
  update(touched = false): boolean {
    const revision = this.open ? this.drafts.revision(this) : this.revision;
    if (revision === this.revision && !touched) return false;
    this.revision = revision;
    this.callbacks.emit();
    return true;
  }

  /** Values at and below these places are valid again. */
  private setValid(places: () => readonly string[]): void {
    if (this.invalid.size === 0) return;
    const gone = [...this.invalid.keys()].filter(withinAny(places()));
    for (const known of gone) this.invalid.delete(known);
    if (gone.length > 0) this.callbacks.emit();
  }

  private saveIntoParent(parent: LocalDraft): undefined {
    this.drafts.saveInto(this, parent);
    this.setState('saved');
  }

  private answered(outcome: Outcome): void {
    if (outcome.kind === 'rejected') this.rejection = outcome.rejection;
    else this.lastState = { scope: [], changes: [] };
    this.drafts.changed.emit();
    this.setState(outcome.kind === 'rejected' ? 'rejected' : 'saved');
  }

  setState(state: Draft['state']): void {
    this.state = state;
    this.callbacks.emit();
  }

  private mustBeOpen(): void {
    if (!this.open) throw new StoreError('invalid', 'the draft was saved or cancelled; start a new one');
  }
}
