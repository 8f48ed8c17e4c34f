/** The drafts of a store: their content, conflicts with other users' changes, and edits that no longer apply. */
import type {
  Conflict,
  DraftOptions,
  ValidationError,
  LostEdit,
  MutationId,
  Sent,
  Tree,
  Transaction,
  WriteOptions,
} from '../api.js';
import { decodeChange, encodeChange, encodeKey, type WireChange } from '../capture/wire.js';
import type { Contract } from '../contract/model.js';
import { pointerOf, storeLeaf } from '../contract/trees-to-rows.js';
import { CannotApply } from '../core/core-errors.js';
import { toUnapplied } from '../core/core-draft.js';
import { pick } from '../core/net-changes.js';
import type { Change, Check, DraftId, Move, Operation, RebaseResult, TouchedRows, Upsert } from '../core/core-types.js';
import { defined } from '../defined.js';
import { StoreError, invalid } from '../errors.js';
import { withPaths } from '../paths/error-paths.js';
import { changedPaths } from '../paths/build-paths.js';
import { withinAny } from '../paths/within.js';
import { Callbacks } from '../callbacks.js';
import { LocalDraft, type DraftContent, type DraftOwner, type DraftState } from './draft.js';
import type { LoadedProject } from '../store/loaded.js';
import { idOf, operationOf, type Rejected } from '../store/rejected.js';
import type { Rights } from '../store/rights.js';
import { closing } from '../sync/revision.js';
import { asStoreError } from '../store/transaction.js';
import { typedIn, withWholeTexts } from '../store/typing.js';
import type { WritePath } from '../store/writing.js';
import { cellPath, shown } from '../store/cells.js';

/** What drafts need from their store. */
export interface DraftHost {
  readonly loaded: LoadedProject;
  readonly closed: boolean;
  readonly rights: Rights;
  readonly writing: WritePath;
  /** Runs an operation of the core and notifies subscribers of the rows that it touched. */
  step<T extends Pick<RebaseResult, 'touched'>>(fn: () => T, origin?: 'draft' | 'remote'): T;
  readonly rejected: Rejected;
}

export class Drafts implements DraftOwner {
  /** Open drafts, from the lowest to the topmost. */
  readonly open: LocalDraft[] = [];
  /** Emitted when a draft was opened, changed or closed. */
  readonly changed = new Callbacks<[]>();
  /** Emitted when the user has changed the content of a draft. */
  readonly edited = new Callbacks<[LocalDraft]>();
  /** Emitted before the store closes, so that drafts can still be stored. */
  readonly leaving = new Callbacks<[]>();

  constructor(readonly host: DraftHost) {}

  begin(scope: readonly string[], options: DraftOptions, parent?: LocalDraft): LocalDraft {
    this.host.writing.mustBeWritable();
    const outer = parent?.scope ?? [];
    const paths = (scope.length > 0 ? scope : outer).map((path) => this.host.loaded.place(path).path);
    this.rejectOutside(outer, paths);
    return this.added(new LocalDraft(this, this.core.openDraft(), paths, options, parent));
  }

  /** Applies the content of a draft to the current rows. `into`: an open draft, whose content is replaced. */
  restore({ changes, contract }: DraftContent, into?: DraftId): DraftId {
    this.host.writing.mustBeWritable();
    const edits = changes
      .map((change) =>
        change[0] === 's' || change[0] === 'm' ? (operationOf(change) as Upsert | Move) : decodeChange(change),
      )
      .map(this.host.loaded.present(contract))
      .map((change) => toUnapplied(change));
    let id = 0;
    this.host.step(() => {
      const restored = this.core.restoreDraft(edits, into);
      id = restored.id;
      return restored.rebased;
    });
    return id;
  }

  /** Opens a draft with the changes of a rejected edit. */
  reopen(content: DraftContent, options: DraftOptions): LocalDraft {
    const draft = new LocalDraft(this, this.restore(content), [], options, undefined);
    draft.typed = content.typed ?? [];
    return this.added(draft);
  }

  /** A rejected draft was reopened, so its edit leaves the list. */
  reopened(id: MutationId): void {
    this.host.rejected.drop(idOf(id));
  }

  /** The open draft that has this state in another window, or had it before a reload. */
  find({ shared, name }: DraftState): LocalDraft | undefined {
    return shared && this.open.find((one) => one.shared?.id === shared.id || (name !== undefined && one.name === name));
  }

  /** The changes that other users are shown. A moved row is deleted and inserted in them. */
  preview({ core: id }: LocalDraft): WireChange[] {
    return this.encode(this.core.draft(id).contents([]));
  }

  private encode(operations: readonly Operation[]): WireChange[] {
    return operations.map((one) => encodeChange(one, this.core.tables.get(one[1])?.types ?? new Map()));
  }

  state({ core: id, scope, name, shared, typed }: LocalDraft): DraftState {
    const changes = this.encode(this.core.draft(id).contents());
    return {
      ...defined({ name, shared }),
      scope: [...scope],
      changes,
      contract: this.contract.stamp,
      typed: typedIn(changes, typed),
    };
  }

  edit(draft: LocalDraft, fn: (t: Transaction) => void): () => string[] {
    this.host.writing.mustBeWritable();
    const { core: id, scope } = draft;
    const inScope: Check = ({ changes }) =>
      this.rejectOutside(
        scope,
        changes.flatMap((change) => this.places(change).map(({ path }) => path)),
      );
    const { changes } = this.host.step(() =>
      this.core.editDraft(
        id,
        (writer) => this.host.writing.body(writer).run(fn),
        scope.length > 0 ? inScope : undefined,
      ),
    );
    this.edited.emit(draft);
    return () => changedPaths(this.contract, changes);
  }

  cancel(draft: LocalDraft): void {
    if (this.host.closed) return;
    this.host.writing.mustNotBeWriting();
    this.closed(draft);
    this.host.step(() => this.core.cancelDraft(draft.core));
    this.changed.emit();
  }

  save(draft: LocalDraft, options: WriteOptions): Sent | undefined {
    this.host.writing.mustBeWritable();
    const { unapplied } = this.core.draft(draft.core);
    const lost = this.lost(draft);
    const errors = lost.map(({ path, code, message }) => ({ path, code, message }));
    const [{ code, message } = { code: '', message: '' }] = lost;
    if (lost.length > 0 && options.missing === 'reject') throw new StoreError(code, message, errors);
    const sent = this.host.writing.write({
      origin: 'draft',
      options: { missing: 'skip', ...options },
      draft: draft.core,
      typing: { typed: draft.lastState.typed },
      revision: draft.shared && closing(draft.shared),
      closed: () => this.closed(draft),
    })?.sent;
    if (lost.length > 0)
      this.host.rejected.addLost(
        unapplied.map(({ operation }) => operation),
        { code, message, errors },
        draft.typed,
      );
    this.changed.emit();
    return sent;
  }

  saveInto(draft: LocalDraft, parent: LocalDraft): void {
    this.host.writing.mustBeWritable();
    this.host.step(() => {
      const edited = this.core.saveInto(draft.core, parent.core);
      parent.typed = [...parent.typed, ...draft.typed];
      this.closed(draft);
      return edited;
    });
    this.edited.emit(parent);
    this.changed.emit();
  }

  paths({ core: id }: LocalDraft): string[] {
    return changedPaths(this.contract, this.core.draft(id).net.changes());
  }

  conflicts({ core: id }: LocalDraft): Conflict[] {
    return this.core
      .draft(id)
      .conflicts()
      .map(({ table, key, column, theirs, mine, by, byName }) => {
        const at = this.contract.tables.get(table)!;
        const path = cellPath(this.contract, table, key, column);
        const both =
          column === undefined
            ? { theirs: this.host.loaded.read(path), mine: undefined }
            : { theirs: shown(at, column, theirs), mine: shown(at, column, mine) };
        return { path, ...both, ...defined({ by, byName }) };
      });
  }

  lost({ core: id, typed }: LocalDraft): LostEdit[] {
    const errors = new Map(this.core.draft(id).unapplied.map(({ operation, error }) => [operation, error]));
    return withWholeTexts(this.host.loaded, [...errors.keys()], typed).flatMap((operation) => {
      const error =
        errors.get(operation) ?? new CannotApply('not_found', 'this shared text no longer exists, or is not loaded');
      return this.places(operation).map(({ path, column }) => ({
        path,
        value:
          column === undefined
            ? undefined
            : shown(this.contract.tables.get(operation[1]), column, operation[3]![column]!),
        code: error instanceof CannotApply ? error.code : 'failed',
        message: error.message,
      }));
    });
  }

  /** The validation errors that saving the draft now would cause. */
  errors({ core: id, parent }: LocalDraft): ValidationError[] {
    this.host.writing.mustNotBeWriting();
    try {
      this.core.validateDraft(id, (edited) => this.host.writing.validate(edited), parent?.core);
      return [];
    } catch (thrown) {
      const error = asStoreError(thrown);
      if (!(error instanceof StoreError)) throw error;
      const errors = error.errors.length > 0 ? error.errors : [{ message: error.message }];
      return withPaths(
        this.contract,
        errors.map((each) => ({ ...each, code: error.code })),
      );
    }
  }

  invalid({ scope }: LocalDraft, path: string, value: Tree): (ValidationError & { path: string }) | undefined {
    const place = this.host.loaded.find(path);
    if (place?.kind !== 'leaf') return undefined;
    this.rejectOutside(scope, [place.path]);
    const pointer = pointerOf(place.node.column);
    try {
      storeLeaf(place.node, value, pointer);
      return undefined;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return {
        path: place.path,
        table: place.table.name,
        key: encodeKey(place.key),
        pointer,
        code: error.code,
        message: error.message,
      };
    }
  }

  revert(draft: LocalDraft, paths: readonly string[]): void {
    this.host.writing.mustBeWritable();
    const { core: id } = draft;
    const isWithin = withinAny(paths.map((path) => this.normalize(path)));
    const isReverted = (operation: Operation): boolean => this.places(operation).every(({ path }) => isWithin(path));
    this.host.step(() => this.core.revertDraft(id, this.changesIn(id, isWithin), isReverted));
    this.edited.emit(draft);
    this.changed.emit();
  }

  /** Resolves conflicts in favour of the draft. */
  keepMine(draft: LocalDraft, paths: readonly string[]): void {
    const isWithin = withinAny(paths.map((path) => this.normalize(path)));
    for (const change of this.changesIn(draft.core, isWithin)) this.core.draft(draft.core).keepMine(change);
    this.edited.emit(draft);
    draft.update();
  }

  revision({ core: id }: LocalDraft): number {
    return this.core.draft(id).revision;
  }

  /** Notifies the drafts that a change to these rows may affect. */
  update(touched: TouchedRows): void {
    let any = false;
    for (const draft of [...this.open]) any = draft.update(this.core.touches(draft.core, touched)) || any;
    if (any) this.changed.emit();
  }

  /** The drafts that are nested directly in this one. */
  children(draft: LocalDraft): LocalDraft[] {
    return this.open.filter((one) => one.parent === draft);
  }

  added(draft: LocalDraft): LocalDraft {
    this.open.push(draft);
    this.changed.emit();
    return draft;
  }

  private closed(draft: LocalDraft): void {
    this.open.splice(this.open.indexOf(draft), 1);
  }

  /** The places that an operation writes: each property of an update, otherwise the row. */
  private places([op, table, key, now]: Operation): { path: string; column: string | undefined }[] {
    return (op === 'u' ? Object.keys(now) : [undefined]).map((column) => ({
      path: cellPath(this.contract, table, key, column),
      column,
    }));
  }

  /** The draft's changes at the paths that pass a test. */
  private changesIn(id: DraftId, isWithin: (path: string) => boolean): Change[] {
    return this.core
      .draft(id)
      .net.intents()
      .flatMap((change): Change[] => {
        const columns = this.places(change)
          .filter(({ path }) => isWithin(path))
          .map(({ column }) => column!);
        if (columns.length === 0) return [];
        return change[0] === 'u'
          ? [['u', change[1], change[2], pick(change[3], columns), pick(change[4], columns)]]
          : [change];
      });
  }

  normalize(path: string): string {
    return path === '' ? '' : this.host.loaded.place(path).path;
  }

  /** An empty scope is the whole project. A scope may have the former names of renamed parts. */
  private rejectOutside(scope: readonly string[], paths: readonly string[]): void {
    if (scope.length === 0) return;
    const now = scope.map((path) => this.host.loaded.find(path)?.path ?? path);
    const isWithin = withinAny(now);
    const outside = paths.find((path) => !isWithin(path));
    if (outside !== undefined) throw invalid(`${outside} is outside the scope of this draft: ${now.join(', ')}`);
  }

  private get core(): LoadedProject['core'] {
    return this.host.loaded.core;
  }

  private get contract(): Contract {
    return this.host.loaded.contract;
  }
}
