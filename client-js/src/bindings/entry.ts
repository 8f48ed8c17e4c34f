/**
 * The input state of a field. It shows the text as typed, and stores it as soon as it is valid. Until then, it reports
 * the validation errors; incomplete input is neither stored nor thrown.
 */
import type { Draft, ValidationError, Sent, Store, Tree, WriteOptions } from '../api.js';
import { StoreError } from '../errors.js';
import { leafAt } from '../store/plugin-host.js';
import { sameTree } from './same.js';
import { pathSource, source, type ObservableValue } from './source.js';
import { numberOf } from './typed-text.js';

export interface FieldInput {
  /** The text as typed if it differs from the stored form, otherwise the stored value. */
  value: Tree | undefined;
  /** Why the input cannot be stored. */
  errors: readonly ValidationError[];
}

export interface Entry extends ObservableValue<FieldInput> {
  /** undefined and null reset to the default. Numbers may be passed as text. */
  set(next: Tree | undefined, options?: WriteOptions): Sent | undefined;
}

const NONE: readonly ValidationError[] = Object.freeze([]);

/** Writes a value and returns the sent mutation. Throws StoreError if the value cannot be written. */
export type WriteValue = (path: string, value: Tree, options?: WriteOptions) => Sent | undefined;

/** Writes into the draft while it is open, otherwise into the store. */
export function writeInto(store: Store, draft: Draft | undefined): WriteValue {
  return (path, value, options) => (draft?.open ? void draft.set(path, value) : store.set(path, value, options));
}

export function entryAt(store: Store, path: string, write: WriteValue): Entry {
  const stored = pathSource(store, path);
  let typed: (FieldInput & { stored: Tree | undefined }) | undefined;
  /** The stored value when typing began; undefined if the user is not typing. */
  let original: { value: Tree | undefined } | undefined;
  let notify = (): void => undefined;
  /** While true, changes of the store are not announced separately. */
  let writing = false;
  const read = (): FieldInput => {
    const value = stored.get();
    // Remote changes do not overwrite unfinished input.
    if (typed !== undefined && !sameTree(value, typed.stored) && (typed.errors.length === 0 || original === undefined))
      typed = undefined;
    return typed === undefined ? { value, errors: NONE } : { value: typed.value, errors: typed.errors };
  };
  const onFocusOut = (): void => {
    original = undefined;
    if (typed?.errors.length === 0) typed = undefined;
    notify();
  };
  const begin = (): { value: Tree | undefined } => {
    if (typeof document !== 'undefined') document.addEventListener('focusout', onFocusOut, { once: true });
    return { value: stored.get() };
  };
  const restore = (value: Tree | undefined, options?: WriteOptions): Sent | undefined => {
    try {
      return write(path, value ?? null, options);
    } catch (error) {
      if (error instanceof StoreError) return undefined; // conflicts with changes of other users
      throw error;
    }
  };
  const set = (next: Tree | undefined, options?: WriteOptions): Sent | undefined => {
    original ??= begin();
    const numeric = holdsNumbers(store, path);
    const input = Number.isNaN(next) ? '' : next;
    typed = undefined;
    let sent: Sent | undefined;
    writing = true;
    try {
      sent = write(path, (numeric ? numberOf(input) : next) ?? null, options);
      if (numeric && typeof input === 'string') typed = { value: input, errors: NONE, stored: stored.get() };
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      // Restores the old number while the input is invalid: the beginning of a number ("1" of "12") is a different
      // number.
      if (numeric && error.code === 'invalid' && !sameTree(stored.get(), original.value))
        sent = restore(original.value, options);
      const errors = error.errors.length > 0 ? error.errors : [{ message: error.message }];
      typed = { value: input, errors: errors.map((each) => ({ code: error.code, ...each })), stored: stored.get() };
    } finally {
      writing = false;
    }
    notify();
    return sent;
  };
  const watch = (listener: (entered: FieldInput) => void): (() => void) => {
    notify = () => listener(read());
    const unsubscribe = stored.follow(() => writing || notify());
    return () => {
      notify = () => undefined;
      unsubscribe();
    };
  };
  return { ...source(read, watch, sameTree), set };
}

/** Whether a property can hold numbers but no text. */
export function holdsNumbers(store: Store, path: string): boolean {
  const kinds = leafAt(store, path)?.kinds;
  return kinds !== undefined && !kinds.has('string') && (kinds.has('number') || kinds.has('integer'));
}
