/** The rows that a form edits: how to read a property in all of them, and how to write it. */
import type { Draft, Tree, Unsubscribe, Value } from '../api.js';
import { sameTree } from '../bindings/same.js';
import { pathSource, type ObservableValue } from '../bindings/source.js';
import { isObject } from '../contract/trees-to-rows.js';
import type { Operation } from '../core/core-types.js';
import { StoreError } from '../errors.js';
import { editorsIn, type Editor } from '../forms/bind-field.js';
import { memo } from '../memo.js';
import type { BranchPlace, RowPlace } from '../paths/place.js';
import { withinAny } from '../paths/within.js';
import type { ErrorLike } from '../zh.js';
import { canReset, defaultOf, type LayoutPart, type Property } from './layout.js';
import type { PanelSession } from './panel-session.js';

/** Computes the new value of a row from its old one. */
export type Update = (old: Tree | undefined) => Tree;

/** One interaction with an input, such as a drag or typing. All its values are one edit. */
export interface Gesture {
  set(update: Update): void;
  /** Returns to the values from before the gesture, which continues. */
  restore(): void;
  end(): void;
  cancel(): void;
}

export interface Rows {
  readonly session: PanelSession;
  readonly paths: readonly string[];
  readonly isNew: boolean;
  /** The value of a part in each row. */
  values(part: Pick<LayoutPart, 'names'>): (Tree | undefined)[];
  canWrite(part: LayoutPart): boolean;
  begin(part: LayoutPart): Gesture;
}

/** The path of a part in the first row, which stands for all rows in `data-path`, presence and `problems`. */
export const pathOf = (rows: Rows, part: LayoutPart): string => rows.paths[0] + part.suffix;

export const isWithin = (path: string, above: string): boolean => path === above || path.startsWith(`${above}/`);

export function valueIn(tree: Tree | undefined, names: readonly string[]): Tree | undefined {
  return names.reduce((inner, name) => (isObject(inner) && Object.hasOwn(inner, name) ? inner[name] : undefined), tree);
}

/** Whether a value can identify a row, so that an `OnDemandStore` looks up references and duplicates by it. */
export const isKeyValue = (value: unknown): value is Value => /^(string|number|bigint)$/.test(typeof value);

/** The rows that exist. `read` has the result of `sources`, and `values` those of each part, by its `names`. */
interface Snapshot {
  read: (Tree | undefined)[];
  places: (RowPlace | BranchPlace)[];
  paths: string[];
  values: WeakMap<readonly string[], (Tree | undefined)[]>;
}

export class StoredRows implements Rows {
  readonly isNew = false;
  private readonly sources: ObservableValue<Tree | undefined>[];
  private snapshot: Snapshot | undefined;
  private revision = -1;

  constructor(
    readonly session: PanelSession,
    private readonly places: readonly (RowPlace | BranchPlace)[],
  ) {
    this.sources = places.map(({ path }) => pathSource(session.store, path));
  }

  follow(): Unsubscribe {
    const cleanup = this.sources.map(({ follow }) => follow(this.session.changed));
    this.session.changed();
    return () => cleanup.forEach((stop) => stop());
  }

  /** Most revisions come from presence, and change none of the rows. */
  private get existing(): Snapshot {
    if (this.revision === this.session.revision) return this.snapshot!;
    const read = this.sources.map(({ get }) => get());
    this.revision = this.session.revision;
    if (this.snapshot?.read.every((tree, at) => tree === read[at])) return this.snapshot;
    const places = this.places.filter((_, at) => read[at] !== undefined);
    this.snapshot = { read, places, paths: places.map(({ path }) => path), values: new WeakMap() };
    return this.snapshot;
  }

  get paths(): readonly string[] {
    return this.existing.paths;
  }

  values({ names }: Pick<LayoutPart, 'names'>): (Tree | undefined)[] {
    const { read, values } = this.existing;
    return memo(values, names, () => read.filter((tree) => tree !== undefined).map((tree) => valueIn(tree, names)));
  }

  canWrite({ node, suffix }: LayoutPart): boolean {
    // Only rules make the rights of rows differ.
    const paths = this.session.store.status.rules ? this.paths : this.paths.slice(0, 1);
    return !node.readOnly && paths.every((path) => this.session.canWrite(path + suffix));
  }

  begin(part: LayoutPart): Gesture {
    const { session } = this;
    const path = pathOf(this, part);
    const { places } = this.existing;
    const before = this.values(part);
    const targets = places.map((place) => place.path + part.suffix);
    let opened: { draft: Draft; isGesture: boolean; isNew: boolean; wasDrafted: boolean[] } | undefined;

    let written: readonly Tree[] | undefined;

    const open = (): NonNullable<typeof opened> => {
      const isNew = session.draft === undefined;
      const draft = session.openDraft();
      const wasDrafted = targets.map(withinAny(draft?.changes ?? []));
      return { draft: draft ?? session.openGestureDraft(), isGesture: draft === undefined, isNew, wasDrafted };
    };
    /** Skips the rows without a value, and those that were deleted in the meantime. */
    const setAll = (draft: Draft, values: readonly (Tree | undefined)[]): void => {
      const existing = new Set(this.paths);
      draft.transact((t) =>
        values.forEach(
          (value, at) => value !== undefined && existing.has(places[at]!.path) && t.set(targets[at]!, value),
        ),
      );
    };
    const write = (values: readonly Tree[]): void => {
      if (!opened?.draft.open) opened = open();
      const { draft, isGesture } = opened;
      setAll(draft, values);
      // In the panel's draft, a later edit of another property may make the row valid again.
      const [error] = isGesture ? draft.errors : [];
      if (error) throw new StoreError(error.code ?? 'invalid', error.message);
      written = values;
    };
    const restore = (): void => {
      written = undefined;
      if (!opened?.draft.open) return;
      const { draft, isGesture, wasDrafted } = opened;
      if (isGesture) return draft.revert();
      // Not row by row, because each call validates the whole draft.
      draft.revert(targets.filter((_, at) => !wasDrafted[at]));
      setAll(
        draft,
        before.map((value, at) => (wasDrafted[at] ? (value ?? null) : undefined)),
      );
    };
    return {
      set(update) {
        const values = before.map(update);
        const operations = places.flatMap(({ table, key }, at): Operation[] => {
          const value = values[at];
          return part.kind === 'property' && isKeyValue(value)
            ? [['u', table.name, key, { [part.leaf.column]: value }]]
            : [];
        });
        const edit = (): void => {
          session.setProblem(path, undefined);
          try {
            write(values);
          } catch (error) {
            restore();
            throw error;
          }
        };
        session.run(path, edit, operations);
      },
      restore: () => session.run(path, restore),
      end: () =>
        session.run(path, () => {
          // Another window of the user may have taken the draft for an abandoned one.
          if (written && opened?.isGesture && !opened.draft.open) write(written);
          if (!opened?.isGesture || !opened.draft.open) return;
          try {
            session.reportRejection(opened.draft.save());
          } finally {
            opened.draft.cancel();
          }
        }),
      cancel: () =>
        session.run(path, () => {
          restore();
          if (opened?.isNew && opened.draft.changes.length === 0) opened.draft.cancel();
        }),
    };
  }
}

/** Writes a value as an edit of its own. */
export function setValue(rows: Rows, part: LayoutPart, update: Update): void {
  const gesture = rows.begin(part);
  gesture.set(update);
  gesture.end();
}

/** What a field shows. */
export interface PropertyState {
  path: string;
  value: Tree | undefined;
  mixed: boolean;
  changed: boolean;
  drafted: boolean;
  readOnly: boolean;
  errors: ErrorLike[];
  conflicts: PanelSession['summary']['conflicts'];
  editors: Editor[];
}

export function isChanged(rows: Rows, property: Property): boolean {
  const initial = defaultOf(property) ?? null;
  const differs = (value: Tree | undefined): boolean =>
    value !== undefined && !sameTree(value, initial) && !(value === '' && property.input === 'sharedText');
  return canReset(property) && rows.values(property).some(differs);
}

const pathSets = new WeakMap<readonly string[], Set<string>>();

/** Whether a path is that of the part in one of the rows. */
export function matcher({ paths }: Rows, { suffix }: LayoutPart): (path: string | undefined) => boolean {
  const selected = memo(pathSets, paths, () => new Set(paths));
  return (path) => path?.endsWith(suffix) === true && selected.has(path.slice(0, -suffix.length));
}

export function stateOf(rows: Rows, property: Property): PropertyState {
  const { session } = rows;
  const { changes, conflicts, errors } = session.summary;
  const path = pathOf(rows, property);
  const isHere = matcher(rows, property);
  const [first, ...others] = rows.values(property);
  const mixed = others.some((value) => !sameTree(value, first));
  const problem = session.problems.get(path);
  const rejected = session.draft?.rejection;
  const editors = editorsIn(session.store.presence.peers, session.presence.field);
  return {
    path,
    value: mixed ? undefined : first,
    mixed,
    changed: isChanged(rows, property),
    drafted: changes.some(isHere),
    readOnly: !rows.canWrite(property),
    errors: problem
      ? [firstError(problem)]
      : [...errors, ...(rejected?.errors ?? []).map((error) => ({ code: rejected!.code, ...error }))]
          .filter((error) => isHere(error.path))
          .slice(0, 1),
    conflicts: conflicts.filter((conflict) => isHere(conflict.path)),
    editors: [...editors].flatMap(([field, users]) => (isHere(field) ? users : [])),
  };
}

/** Without the table and the key, which mean nothing to the user. */
export function firstError({ code = 'invalid', message, errors }: ErrorLike): ErrorLike {
  return { code, message: errors?.[0]?.message ?? message };
}
