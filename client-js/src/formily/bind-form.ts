/**
 * Binds a formily form to a row. Input is written to a draft or the store, remote changes update the fields, and
 * validation errors appear at their fields.
 */
import {
  createForm,
  isDataField,
  isField,
  onFieldChange,
  onFieldInit,
  onFieldInputValueChange,
  onFieldValueChange,
  type DataField,
  type Form,
  type FormPatternTypes,
  type GeneralField,
} from '@formily/core';
import type {
  Conflict,
  Draft,
  DraftOptions,
  Rejection,
  Sent,
  Store,
  Tree,
  Unsubscribe,
  ValidationError,
  WriteOptions,
} from '../api.js';
import { sameTree } from '../bindings/same.js';
import { defined } from '../defined.js';
import { StoreError, attempt, invalid } from '../errors.js';
import { defaultPresence, editorsIn, type Editor } from '../forms/bind-field.js';
import { plainPath } from '../forms/fields.js';
import { copy, treeOf } from './form-values.js';
import { textsOf } from './language.js';
import { addressOf, childOf, itemOf, keysOf, placeOf, rowFields, type FormPlace } from './places.js';

/** The `data` of a formily field that shows a property of the contract. */
export interface FieldData {
  /** The path of the property. undefined in a list item that is not stored yet. */
  path: string | undefined;
  /** The draft that collects the input. */
  draft: Draft | undefined;
  /** Set if another user has changed the property since the draft did. */
  conflict: Conflict | undefined;
  /** Other users whose focus is on this field. */
  editors: readonly Editor[];
}

/** Options of `bindForm`. */
export interface FormOptions extends DraftOptions {
  /** Whether to collect input in a draft. If false, each input is a mutation. Default: true. */
  draft?: boolean;
  /** An existing form with your own effects. Default: a new form. */
  form?: Form;
}

/** A formily form that is bound to a row (`bindForm`). */
export interface BoundForm {
  readonly form: Form;
  /** The open draft; readers have none. After it is saved or cancelled, the form continues with a new one. */
  readonly draft: Draft | undefined;
  /**
   * Sends the changes as one mutation. Throws StoreError if they are invalid; the errors appear at their fields. If the
   * server rejects them, they return to the form, unless it has new changes by then.
   */
  save(options?: WriteOptions): Sent | undefined;
  /** Discards all changes. */
  cancel(): void;
  /** Resolves the conflict of a field. */
  resolve(address: string, which: 'mine' | 'theirs'): void;
  /** Unbinds the form and cancels its draft, unless the draft has a name and changes. */
  close(): void;
}

/** Binds a form to the row at a path, until you close it. Errors are in the language of the page (`<html lang>`). */
export function bindForm(store: Store, row: string, options: FormOptions = {}): BoundForm {
  return new FormBinding(store, row, options);
}

/** Tells our feedback from that of the application's validators. */
const FEEDBACK = 'ContractError';

/** What all fields show, read once for an update of many. */
interface Snapshot {
  conflicts: readonly Conflict[];
  errors: readonly { address: string | undefined; error: ValidationError }[];
}

class FormBinding implements BoundForm {
  readonly form: Form;
  draft: Draft | undefined;
  private readonly id = Symbol('sharelite');
  private readonly cleanup: Unsubscribe[];
  private unfollowDraft: Unsubscribe | undefined;
  private row: FormPlace;
  /** The row as the form last showed it. */
  private stored: Tree | undefined;
  /** By address, why an input cannot be written. These values exist only in the form. */
  private readonly inputErrors = new Map<string, ValidationError>();
  /** The server's errors, until the next input. */
  private serverErrors: readonly ValidationError[] = [];
  /** True while a value from the store is set in the form, so that it is not written back. */
  private isSyncing = false;
  /** The place whose input is being stored. */
  private writing: FormPlace | undefined;
  private focusedField: GeneralField | undefined;
  /** The patterns that the user's rights have given to fields. */
  private readonly patterns = new WeakMap<GeneralField, FormPatternTypes | undefined>();

  constructor(
    private readonly store: Store,
    row: string,
    private readonly options: FormOptions,
  ) {
    const { form = createForm() } = options;
    const path = plainPath(store.contract.document, row);
    this.form = form;
    this.row = { path, address: '', node: rowFields(store.contract.document, path) };
    this.openDraft();
    this.loadValues();
    form.addEffects(this.id, () => {
      onFieldInit('*', (field) => this.updateField(field, this.snapshot()));
      onFieldInputValueChange('*', (field) => this.write(field));
      onFieldValueChange('*', (field) => this.isSyncing || this.write(field));
      onFieldChange('*', ['active'], (field) => this.onFocusChanged(field));
    });
    this.cleanup = [
      store.subscribe(path, () => this.onRowChanged()),
      store.presence.subscribe(() => this.updateFields()),
      store.on('contract', () => this.onContractChanged()),
      this.followRights(),
    ];
  }

  save(options?: WriteOptions): Sent | undefined {
    for (const { code = 'invalid', ...error } of this.inputErrors.values())
      throw new StoreError(code, error.message, [error]);
    for (const { code, path = '', messages = [] } of this.form.errors) {
      const place = this.place(String(path));
      if (code !== FEEDBACK) throw invalid(String(messages[0]), place && { path: place.path });
    }
    const { draft } = this;
    const sent = draft?.save(options);
    this.serverErrors = [];
    this.updateFields();
    void sent?.confirmed.then((outcome) => outcome.kind === 'rejected' && this.reopen(draft!, outcome.rejection));
    return sent;
  }

  cancel(): void {
    this.draft?.cancel();
    this.inputErrors.clear();
    this.serverErrors = [];
    this.loadValues();
    this.updateFields();
  }

  resolve(address: string, which: 'mine' | 'theirs'): void {
    const place = this.place(address);
    if (place !== undefined) this.draft?.resolve(place.path, which);
  }

  close(): void {
    this.form.removeEffects(this.id);
    for (const unsubscribe of this.cleanup.splice(0)) unsubscribe();
    this.unfollowDraft?.();
    if (this.focusedField !== undefined) defaultPresence(this.store).announce(null);
    if (this.draft?.name === undefined || this.draft.changes.length === 0) this.draft?.cancel();
  }

  /** Readers cannot have a draft. They get one when their role changes. */
  private openDraft(): void {
    const { store } = this;
    const { draft = true, name } = this.options;
    if (!draft || this.draft?.state === 'open' || !store.canWrite()) return;
    const existing = name === undefined ? undefined : store.drafts.find((one) => one.name === name);
    const opened = existing ?? attempt(() => store.draft(this.row.path, defined({ name })));
    if (opened !== undefined) this.follow(opened);
  }

  /** Other code, or another window, can also end the draft. */
  private follow(draft: Draft): void {
    this.unfollowDraft?.();
    this.draft = draft;
    this.unfollowDraft = draft.subscribe(() => {
      this.openDraft();
      this.updateFields();
    });
  }

  private reopen(rejected: Draft, rejection: Rejection): void {
    const { draft } = this;
    const isClosed = this.cleanup.length === 0;
    if (isClosed || rejected.state !== 'rejected' || draft?.changes.length !== 0) return;
    this.unfollowDraft?.();
    draft.cancel();
    rejected.reopen();
    this.follow(rejected);
    this.showRejection(rejection);
  }

  private showRejection({ code, errors }: Rejection): void {
    this.serverErrors = errors.map((error) => ({ code, ...error }));
    this.updateFields();
  }

  /** The user's role can change at any time. Rules also depend on other rows, such as the parent of a nested one. */
  private followRights(): Unsubscribe {
    let last = this.store.status;
    return this.store.on('status', (status) => {
      const mayDiffer = status.role !== last.role || status.rules !== undefined || last.rules !== undefined;
      last = status;
      if (!mayDiffer) return;
      this.openDraft();
      this.updateFields();
    });
  }

  /** Publishes the focused field, and ends typing when it loses the focus. Groups also get their fields' events. */
  private onFocusChanged(field: GeneralField): void {
    if (!isField(field) || field.displayName !== 'Field' || field.active === (this.focusedField === field)) return;
    this.focusedField = field.active ? field : undefined;
    const path = field.active ? this.place(field.path.toString())?.path : undefined;
    defaultPresence(this.store).announce(path ?? null);
    if (!field.active) this.showStored(field);
  }

  /**
   * Called for all changes of a field: by the user, a reaction, a reset or the application. Values of fields that are
   * not in the contract stay in the form.
   */
  private write(field: DataField): void {
    const place = this.place(field.path.toString());
    if (place === undefined) return;
    const { path, address, node } = place;
    const hadErrors = this.inputErrors.delete(address) || field.selfErrors.length > 0;
    const outer = this.writing;
    this.writing = place;
    try {
      const value = treeOf(node, this.form.getValuesIn(address)) ?? null;
      // formily reports changes late while it batches them, also those that came from the store.
      if (!hadErrors && sameTree(value, this.store.get(path) ?? null)) return;
      this.serverErrors = [];
      if (this.draft !== undefined) this.draft.set(path, value);
      else
        void this.store
          .set(path, value)
          .confirmed.then((outcome) => outcome.kind === 'rejected' && this.showRejection(outcome.rejection));
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      this.inputErrors.set(address, { code: error.code, message: error.errors[0]?.message ?? error.message, path });
    } finally {
      this.writing = outer;
    }
    this.updateFields();
    if (!field.active && (field.value === undefined || field.value === null)) this.showStored(field);
  }

  /** Replaces valid input by what it stands for, such as an emptied field by the default. */
  private showStored(field: DataField): void {
    const place = this.place(field.path.toString());
    if (place?.address === field.path.toString() && field.selfErrors.length === 0)
      this.show(place.address, this.store.get(place.path));
  }

  private show(address: string, value: unknown): void {
    // A field keeps showing what the user typed, but a list needs the keys of its new items.
    if (address === this.writing?.address && this.writing.node.kind !== 'list') return;
    const shown: unknown = this.form.getValuesIn(address);
    if (sameTree(value, shown) && !(shown instanceof Error)) return;
    for (const known of this.inputErrors.keys())
      if (`${known}.`.startsWith(`${address}.`)) this.inputErrors.delete(known);
    this.withoutWriting(() => this.form.setValuesIn(address, copy(value)));
  }

  private withoutWriting(fn: () => void): void {
    const before = this.isSyncing;
    this.isSyncing = true;
    try {
      fn();
    } finally {
      this.isSyncing = before;
    }
  }

  private loadValues(): void {
    this.stored = this.store.get(this.row.path);
    this.withoutWriting(() => this.form.setValues(copy(this.stored) ?? {}, 'overwrite'));
  }

  private onContractChanged(): void {
    // The form stays as it is if the new contract has no such row.
    const node = attempt(() => rowFields(this.store.contract.document, this.row.path));
    if (node === undefined) return;
    this.row = { ...this.row, node };
    this.inputErrors.clear();
    this.loadValues();
    this.updateFields();
  }

  private onRowChanged(): void {
    const before = this.stored;
    this.stored = this.store.get(this.row.path);
    this.showChanges(this.row, before, this.stored);
    this.updateFields();
  }

  /** Updates only what has changed in the store, so that unfinished input in other fields stays. */
  private showChanges({ address, node }: Omit<FormPlace, 'path'>, before: unknown, now: unknown): void {
    if (sameTree(before, now)) return;
    if (node.kind === 'object') {
      for (const field of node.fields) {
        const inner = address === '' ? field.name : `${address}.${field.name}`;
        this.showChanges({ address: inner, node: field }, childOf(before, field.name), childOf(now, field.name));
      }
    } else if (node.kind === 'list' && sameTree(keysOf(node, before), keysOf(node, now))) {
      const indexes = new Map(keysOf(node, now).map((key, index) => [key, index]));
      for (const [shown, key] of keysOf(node, this.form.getValuesIn(address)).entries()) {
        const index = indexes.get(key) ?? -1;
        const item = { address: `${address}.${shown}`, node: itemOf(node) };
        this.showChanges(item, childOf(before, index), childOf(now, index));
      }
    } else this.show(address, now);
  }

  private snapshot(): Snapshot {
    const errors = [...(this.draft?.errors ?? []), ...this.serverErrors].map((error) => ({
      address: addressOf(this.row, error.path ?? '', this.stored),
      error,
    }));
    const inputErrors = [...this.inputErrors].map(([address, error]) => ({ address, error }));
    return { conflicts: this.draft?.conflicts ?? [], errors: [...inputErrors, ...errors] };
  }

  private updateFields(): void {
    // A write notifies several times, and updates the fields once at its end.
    if (this.writing !== undefined) return;
    const snapshot = this.snapshot();
    // Moving the items of a list leaves gaps.
    for (const field of Object.values(this.form.fields)) if (field) this.updateField(field, snapshot);
  }

  private updateField(field: GeneralField, { conflicts, errors }: Snapshot): void {
    const address = field.path.toString();
    const place = this.place(address);
    if (!isDataField(field) || place === undefined) return;
    const path = place.address === address ? place.path : undefined;
    const shown = {
      path,
      conflict: conflicts.find((one) => one.path === path),
      editors: editorsIn(this.store.presence.peers, defaultPresence(this.store).field).get(path ?? '') ?? [],
    };
    const { draft, ...before } = (field.data ?? {}) as Partial<FieldData>;
    if (draft !== this.draft || !sameTree(before, shown)) field.setData({ ...shown, draft: this.draft });
    this.applyRights(field, place);
    const messages = [
      ...new Set(errors.filter((one) => one.address === address).map(({ error }) => textsOf().error(error))),
    ];
    const previous = field.queryFeedbacks({ code: FEEDBACK }).flatMap((feedback) => feedback.messages ?? []);
    if (!sameTree(previous, messages)) field.setFeedback({ type: 'error', code: FEEDBACK, messages });
  }

  /** Uses the pattern `disabled`, because switches and selects of component sets ignore `readOnly`. */
  private applyRights(field: GeneralField, { path, node }: FormPlace): void {
    const isKey = this.row.node.key?.includes(field.path.toString());
    const isLocked = isKey || node.readOnly || !this.store.canWrite(path);
    // Fields inherit their pattern, but a role may change single properties of an object that it cannot replace.
    let isInLocked = false;
    for (let parent = field.parent; parent; parent = parent.parent)
      isInLocked ||= this.patterns.get(parent) === 'disabled' && !this.place(parent.path.toString())?.node.readOnly;
    const pattern = isLocked ? 'disabled' : isInLocked ? 'editable' : undefined;
    if (pattern === this.patterns.get(field)) return;
    this.patterns.set(field, pattern);
    field.setPattern(pattern);
  }

  private place(address: string): FormPlace | undefined {
    const values = { shown: this.form.values, stored: this.stored };
    return placeOf(this.row, address, values, (list) => this.inputErrors.has(list));
  }
}
