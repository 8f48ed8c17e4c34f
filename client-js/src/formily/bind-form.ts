/**
 * Binds a formily form to a row. Input is written to a draft or the store, remote changes update the fields, and
 * validation errors appear at their fields.
 */
import {
  createForm,
  onFieldChange,
  onFieldInputValueChange,
  onFieldMount,
  onFieldValueChange,
  type Form,
  type GeneralField,
} from '@formily/core';
import type { Conflict, Draft, DraftOptions, ValidationError, Sent, Store, Tree, WriteOptions } from '../api.js';
import { holdsNumbers, numberOf } from '../bindings/entry.js';
import { sameTree } from '../bindings/same.js';
import { draftSource } from '../bindings/source.js';
import { StoreError, invalid } from '../errors.js';
import { isPlain } from '../contract/canonical.js';
import { nodeAt } from '../forms/bind-field.js';
import { fieldsAt, plainPath, type FieldNode } from '../forms/fields.js';
import { addressOf, pathOf } from './places.js';

/** The `data` of a formily field. */
export interface FieldData {
  /** Set if another user has changed the property since the draft did. */
  conflict?: { theirs: Tree | undefined; mine: Tree | undefined; by?: string; byName?: string };
  /** Other users whose focus is on this field. */
  editors: { client: string; user?: string }[];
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
  readonly draft: Draft | undefined;
  /** Sends the changes as one mutation. Throws StoreError if they are invalid; the errors appear at their fields. */
  save(options?: WriteOptions): Sent | undefined;
  /** Discards all changes. */
  cancel(): void;
  /** Resolves the conflict of a field. */
  resolve(address: string, which: 'mine' | 'theirs'): void;
  /** Unbinds the form and cancels its draft, unless the draft has a name. */
  close(): void;
}

export function bindForm(store: Store, row: string, options: FormOptions = {}): BoundForm {
  const bound = new FormBinding(store, row, options);
  bound.start();
  return bound;
}

class FormBinding implements BoundForm {
  readonly form: Form;
  readonly draft: Draft | undefined;
  private cleanup: (() => void)[] = [];
  private errors = new Map<string, string[]>();
  /**
   * Errors by address for inputs that cannot be converted to the property's type. These values exist only in the form.
   */
  private readonly inputErrors = new Map<string, string>();
  private readonly sentIds = new Set<string>();
  private cachedNode: { document: unknown; node: FieldNode } | undefined;
  /** True while a value from the store is set in the form, so that it is not written back. */
  private isSyncing = false;
  private role: string | undefined;
  /** Whether the fields were last locked by rules. undefined until they are first locked. */
  private hadRules: boolean | undefined;
  /** Address of the field whose text is being stored as a number. It keeps showing the text. */
  private typingAddress: string | undefined;
  /** Addresses of read-only fields. */
  private readonly locked = new Set<string>();
  /** Path of the focused field. */
  private focusedPath: string | undefined;
  private readonly id = Symbol('sharelite');
  /** The normalized path, as in changes, conflicts and validation errors. */
  private readonly row: string;

  constructor(
    private readonly store: Store,
    row: string,
    { draft = true, form = createForm(), name }: FormOptions,
  ) {
    this.form = form;
    this.row = plainPath(store.contract.document, row);
    const existing = name === undefined ? undefined : store.drafts.find((one) => one.name === name);
    this.draft = draft ? (existing ?? store.draft(this.row, name === undefined ? {} : { name })) : undefined;
  }

  start(): void {
    const { form, store, row } = this;
    this.loadValues();
    this.applyRights();
    form.addEffects(this.id, () => {
      onFieldInputValueChange('*', (field) => this.write(field));
      onFieldValueChange('*', (field) => this.isSyncing || this.write(field));
      onFieldChange('*', ['active'], (field) =>
        this.focus(this.path(field.address.toString()), (field as { active?: boolean }).active === true),
      );
      onFieldMount('*', (field) => this.updateField(field));
    });
    const drafted = draftSource(this.draft);
    this.cleanup = [
      store.subscribe(row, (value, { paths }) => this.onRowChanged(value, paths)),
      store.presence.subscribe(() => this.updateFields()),
      store.on('status', () => this.applyRights()),
      store.on('rejected', ({ id, rejection }) => {
        if (this.draft === undefined && this.sentIds.delete(id.join())) this.showErrors(rejection.errors);
      }),
      drafted.follow(() => this.showErrors(drafted.get().errors)),
    ];
    this.showErrors(drafted.get().errors);
  }

  save(options?: WriteOptions): Sent | undefined {
    for (const [address, message] of this.inputErrors) throw invalid(message, { path: this.path(address) });
    return this.draft?.save(options);
  }

  cancel(): void {
    this.draft?.cancel();
    this.inputErrors.clear();
    this.loadValues();
  }

  resolve(address: string, which: 'mine' | 'theirs'): void {
    this.draft?.resolve(this.path(address), which);
  }

  close(): void {
    this.form.removeEffects(this.id);
    for (const unsubscribe of this.cleanup) unsubscribe();
    if (this.draft?.name === undefined) this.draft?.cancel();
  }

  /** Publishes the focused field. Fields that never had the focus publish nothing. */
  private focus(path: string, active: boolean): void {
    if (active === (this.focusedPath === path)) return;
    this.focusedPath = active ? path : undefined;
    this.store.presence.set({ field: this.focusedPath ?? null });
  }

  /**
   * Called for all changes of a field: by the user, a reaction, a reset or the application. Values of fields that are
   * not in the contract stay in the form.
   */
  private write(field: GeneralField): void {
    const address = field.address.toString();
    try {
      this.inputErrors.delete(address);
      this.put(address, (field as { value?: unknown }).value);
    } catch (error) {
      if (!(error instanceof StoreError) || !['invalid', 'not_found'].includes(error.code)) throw error;
      if (error.code === 'invalid') this.inputErrors.set(address, error.errors[0]?.message ?? error.message);
    }
    this.updateField(field);
  }

  private put(address: string, value: unknown): void {
    const { path, whole } = pathOf(this.row, this.node, address, this.form.values);
    const number =
      whole === undefined && (typeof value === 'string' || Number.isNaN(value)) && holdsNumbers(this.store, path);
    const converted = (
      number ? numberOf(value as Tree) : copy(whole === undefined ? value : (this.form.getValuesIn(whole) as unknown))
    ) as Tree | undefined;
    if (this.draft === undefined) this.showErrors([]);
    this.typingAddress = number ? address : undefined;
    try {
      if (this.draft?.open) this.draft.set(path, converted ?? null);
      else if (!sameTree(converted, this.store.get(path)))
        this.sentIds.add(this.store.set(path, converted ?? null).id.join());
    } finally {
      this.typingAddress = undefined;
    }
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
    this.withoutWriting(() => this.form.setValues(copy(this.store.get(this.row)) ?? {}, 'overwrite'));
  }

  /** Updates only values that differ, so that the field in which the user types is not disturbed. */
  private onRowChanged(value: Tree | undefined, paths: readonly string[]): void {
    for (const changed of paths) {
      const address = addressOf(this.row, this.node, changed, value);
      if (address === undefined) {
        this.loadValues();
        break;
      }
      const now = valueAt(value, address);
      if (address === this.typingAddress || sameTree(now, this.form.getValuesIn(address) as Tree)) continue;
      this.inputErrors.delete(address);
      this.withoutWriting(() => this.form.setValuesIn(address, copy(now)));
    }
    this.updateFields();
  }

  private showErrors(errors: readonly ValidationError[]): void {
    const before = this.errors;
    this.errors = new Map();
    const value = this.store.get(this.row);
    for (const { path, message } of errors) {
      const address = path === undefined ? undefined : addressOf(this.row, this.node, path, value);
      if (address !== undefined) this.errors.set(address, [...(this.errors.get(address) ?? []), message]);
    }
    for (const address of before.keys())
      if (!this.errors.has(address)) this.form.query(address).take((field) => this.updateField(field));
    this.updateFields();
  }

  private updateFields(): void {
    const conflicts = this.conflicts();
    this.form.query('*').forEach((field) => this.updateField(field, conflicts));
  }

  private conflicts(): readonly Conflict[] {
    return this.draft?.conflicts ?? [];
  }

  private updateField(field: GeneralField, conflicts = this.conflicts()): void {
    if (field.displayName === 'VoidField') return;
    const address = field.address.toString();
    const path = this.path(address);
    const conflict = conflicts.find((one) => one.path === path);
    const editors = [...this.store.presence.peers].filter(
      ([, { state, canEdit }]) => canEdit && fieldOf(state) === path,
    );
    const data: FieldData = {
      ...(conflict === undefined ? {} : { conflict }),
      editors: editors.map(([client, { user }]) => (user === undefined ? { client } : { client, user })),
    };
    if (!sameTree(field.data, data)) field.setData(data);
    // Fields that are not in the contract are never locked.
    this.lock(field, address, !this.store.canWrite(path) && nodeAt(this.store, path) !== undefined);
    const inputErrors = this.inputErrors.get(address);
    const messages = [...(inputErrors === undefined ? [] : [inputErrors]), ...(this.errors.get(address) ?? [])];
    if ('setFeedback' in field) field.setFeedback({ type: 'error', code: 'EffectError', messages });
  }

  private lock(field: GeneralField, address: string, locked: boolean): void {
    if (locked === this.locked.has(address)) return;
    if (locked) this.locked.add(address);
    else this.locked.delete(address);
    field.setPattern(locked ? 'readOnly' : undefined);
  }

  /** The user's role can change at any time. Rules also depend on other rows, such as the parent of a nested one. */
  private applyRights(): void {
    const { role, rules } = this.store.status;
    if (role === this.role && rules === undefined && this.hadRules === false) return;
    this.role = role;
    this.hadRules = rules !== undefined;
    this.form.setPattern(this.store.canWrite() ? 'editable' : 'readOnly');
    this.updateFields();
  }

  private path(address: string): string {
    return pathOf(this.row, this.node, address, this.form.values).path;
  }

  private get node(): FieldNode {
    const { document } = this.store.contract;
    if (this.cachedNode?.document !== document) this.cachedNode = { document, node: fieldsAt(document, this.row) };
    return this.cachedNode.node;
  }
}

function fieldOf(state: Tree): unknown {
  return typeof state === 'object' && state !== null && 'field' in state ? state.field : undefined;
}

function valueAt(value: Tree | undefined, address: string): Tree | undefined {
  return address
    .split('.')
    .reduce<unknown>((tree, step) => (tree as Record<string, unknown> | undefined | null)?.[step], value) as
    | Tree
    | undefined;
}

/**
 * Copies a value, because trees of the store are frozen and formily observes its values. Applies `toJSON` (for example
 * to the Date of a date picker), but keeps NaN and infinite numbers, so that the store can report them.
 */
function copy(value: unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => copy(item) ?? null);
  if (isPlain(value))
    return Object.fromEntries(
      Object.entries(value).flatMap(([name, inner]) => (inner === undefined ? [] : [[name, copy(inner)]])),
    );
  const { toJSON } = (value ?? {}) as Partial<Date>;
  return typeof toJSON === 'function' ? copy(toJSON.call(value)) : value;
}
