/**
 * Binds a form field to a property, without a framework: its value, validation errors, conflicts, other editors and how
 * to write to it. Several fields bound to the same property stay in sync.
 */
import type {
  Conflict,
  Draft,
  ValidationError,
  PathOf,
  Presence,
  Registered,
  Store,
  Tree,
  Unsubscribe,
  WriteOptions,
} from '../api.js';
import { sameTree } from '../bindings/same.js';
import { entryAt, writeInto, type WriteValue } from '../bindings/entry.js';
import { draftSource, peersSource, source, statusSource, type ObservableValue } from '../bindings/source.js';
import { isObject } from '../contract/trees-to-rows.js';
import { defined } from '../defined.js';
import type { Entered } from '../typed.js';
import { fieldsAt, plainPath, type FieldNode } from './fields.js';

/** Another user whose focus is on a field. */
export interface Editor {
  client: string;
  user?: string;
  /** The user's display name, or else the `name` in their presence state. */
  name?: string;
  /** The `color` in their presence state, if it has the form `#rrggbb`. */
  color?: string;
}

/** What a form shows for a property. */
export interface FieldState<T = Tree> {
  /**
   * The value with defaults filled in, or undefined if there is none. While the user types, the text as typed, even if
   * it is not valid yet.
   */
  value: T | undefined;
  /** undefined if the contract has no such property (any more). */
  node: FieldNode | undefined;
  /** Whether the value differs from the contract's default. */
  changed: boolean;
  /** Whether the draft has changed the value. */
  drafted: boolean;
  /** Set if another user has changed the property since the draft did. */
  conflict: Conflict | undefined;
  /** Validation errors of the input, from the contract or from the server's last rejection. */
  errors: readonly ValidationError[];
  /** Other users whose focus is on this field, from presence. */
  editors: readonly Editor[];
  /** Whether the contract or the user's role forbids writing here. */
  readOnly: boolean;
}

/** A property that is bound to a form (`bindField`). */
export interface Field<T = Tree> extends ObservableValue<FieldState<T>> {
  /** The path with one segment per name, as in conflicts and validation errors. */
  readonly path: string;
  /**
   * Writes into the draft, or directly into the store if there is none. undefined and null reset to the default.
   * Numbers may be passed as text.
   */
  set(value: T | null | undefined, options?: WriteOptions): void;
  /** Resets to the contract's default. */
  reset(): void;
  /** Resolves the conflict at this property. Does nothing without a draft. */
  resolve(which: 'mine' | 'theirs'): void;
  /** Tells other users that this field has the focus, until `blur`. */
  focus(): void;
  /** Tells other users that the field lost the focus. */
  blur(): void;
}

/** Options of `bindField`. */
export interface FieldOptions {
  draft?: Draft | undefined;
  /**
   * How to publish and read the focused field, if your presence state has more than that. Default: `{ field: path }`.
   */
  presence?: {
    /** Called with the path of the focused field, or null after it lost the focus. */
    announce: (path: string | null) => void;
    /** Reads the path from another client's state. */
    field: (state: Tree) => string | undefined;
  };
  /** Replaces the default way to write, for example to write to all selected rows or to group writes. */
  write?: WriteValue;
  /** The language of `FieldState.node`, as in `fieldsAt`. */
  language?: string | undefined;
}

/** Binds a field to the property, object or list at a path (`text/font/size` or `text.font.size`). */
export function bindField<P = Registered, K extends string = string>(
  store: Store<P>,
  path: PathOf<P, K>,
  options: FieldOptions = {},
): Field<Entered<never, P, K>> {
  return bind(store as Store, path, options) as never;
}

function bind(store: Store, place: string, options: FieldOptions): Field {
  const path = normalizePath(store, place);
  const { draft, language, presence = defaultPresence(store), write = writeInto(store, draft) } = options;
  const entry = entryAt(store, path, write);
  const drafted = draftSource(draft);
  const peers = peersSource(store);
  const status = statusSource(store);
  const rejected = new RejectionErrors(store, path, () => entry.get().value);
  let node = nodeAt(store, path, language);
  const read = (): FieldState => {
    const state = drafted.get();
    const { value: shown, errors } = entry.get();
    rejected.clearIfChanged(shown);
    const isAtPath = (one: { path?: string }): boolean =>
      one.path === path || (one.path?.startsWith(`${path}/`) ?? false);
    return {
      value: shown,
      node,
      changed: node !== undefined && shown !== undefined && !sameTree(shown, node.default),
      drafted: state.changes.some((changed) => isAtPath({ path: changed }) || path.startsWith(`${changed}/`)),
      conflict: state.conflicts.find(isAtPath),
      errors: [...state.errors.filter(isAtPath), ...rejected.errors, ...errors],
      editors: editorsIn(peers.get(), presence.field).get(path) ?? NO_EDITORS,
      readOnly: node === undefined || node.readOnly || !store.canWrite(path),
    };
  };
  const watch = (notify: (state: FieldState) => void): Unsubscribe => {
    const update = (): void => notify(read());
    const cleanup = [entry, drafted, peers, status].map(({ follow }) => follow(update));
    cleanup.push(
      rejected.follow(update),
      store.on('contract', () => {
        node = nodeAt(store, path, language);
        update();
      }),
    );
    node = nodeAt(store, path, language);
    return () => cleanup.forEach((one) => one());
  };
  const set = (next: Tree | undefined, options?: WriteOptions): void => {
    rejected.clear();
    rejected.track(entry.set(next, options)?.id);
  };
  return {
    ...source(read, watch, sameTree),
    path,
    set,
    reset: () => set(null),
    resolve: (which) => draft?.resolve(path, which),
    focus: () => presence.announce(path),
    blur: () => presence.announce(null),
  };
}

/**
 * The server's errors for the last mutation of this field, or for any rejected mutation with an error at its property.
 * Cleared when the field is written again or the property changes.
 */
class RejectionErrors {
  errors: readonly ValidationError[] = [];
  private id = '';
  private rejectedValue: Tree | undefined;

  constructor(
    private readonly store: Store,
    private readonly path: string,
    private readonly read: () => Tree | undefined,
  ) {}

  track(id: [string, number] | undefined): void {
    this.id = id?.join() ?? '';
  }

  clear(): void {
    this.errors = [];
  }

  /** Call it before showing the current value of the property. */
  clearIfChanged(value: Tree | undefined): void {
    if (this.errors.length > 0 && !sameTree(value, this.rejectedValue)) this.clear();
  }

  follow(listener: () => void): Unsubscribe {
    return this.store.on('rejected', ({ id, rejection }) => {
      const isOwn = id.join() === this.id;
      const relevant = rejection.errors.filter((each) => (isOwn ? this.touches(each.path) : each.path === this.path));
      if (!isOwn && relevant.length === 0) return;
      this.rejectedValue = this.read();
      this.errors = (relevant.length > 0 ? relevant : [{ message: rejection.message }]).map((each) => ({
        ...each,
        code: each.code ?? rejection.code,
      }));
      listener();
    });
  }

  private touches(path: string | undefined): boolean {
    return path === undefined || path.startsWith(this.path) || this.path.startsWith(`${path}/`);
  }
}

function normalizePath(store: Store, path: string): string {
  try {
    return plainPath(store.contract.document, path);
  } catch {
    // Places that are not in the contract have no normal form.
    return path;
  }
}

/** undefined if the contract has no such place. */
export function nodeAt(store: Store, path: string, language?: string): FieldNode | undefined {
  try {
    return fieldsAt(store.contract.document, path, language);
  } catch {
    // A newer contract no longer has this place; the field shows that.
    return undefined;
  }
}

const MAX_NAME_LENGTH = 40;
const NO_EDITORS: readonly Editor[] = Object.freeze([]);
const editorCache = new WeakMap<Presence['peers'], Map<(state: Tree) => string | undefined, Map<string, Editor[]>>>();

/** Who edits which field. Computed once for all fields of a page, because presence changes often. */
export function editorsIn(
  peers: Presence['peers'],
  field: (state: Tree) => string | undefined,
): ReadonlyMap<string, Editor[]> {
  const byReader = editorCache.get(peers) ?? new Map<typeof field, Map<string, Editor[]>>();
  editorCache.set(peers, byReader);
  let byPath = byReader.get(field);
  if (byPath !== undefined) return byPath;
  byPath = new Map<string, Editor[]>();
  byReader.set(field, byPath);
  for (const [client, { user, name, state, canEdit }] of peers) {
    const path = canEdit ? field(state) : undefined;
    if (path === undefined) continue;
    const color = textIn(state, 'color')?.match(/^#[0-9a-f]{6}$/i)?.[0];
    const shownName = name ?? (textIn(state, 'name')?.trim().slice(0, MAX_NAME_LENGTH) || undefined);
    byPath.set(path, [...(byPath.get(path) ?? []), { client, ...defined({ user, name: shownName, color }) }]);
  }
  return byPath;
}

export function defaultPresence(store: Store): NonNullable<FieldOptions['presence']> {
  return {
    announce: (path) => store.presence.set({ field: path }),
    field: fieldOf,
  };
}

function fieldOf(state: Tree): string | undefined {
  return textIn(state, 'field');
}

function textIn(state: Tree, property: string): string | undefined {
  const value = isObject(state) ? state[property] : undefined;
  return typeof value === 'string' ? value : undefined;
}
