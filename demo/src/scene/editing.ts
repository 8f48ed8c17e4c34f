/**
 * Turns user edits into mutations.
 *
 * Without an edit session, dragging a slider creates a draft: it changes everything in this window and becomes one
 * commit on release, or is discarded with Escape. With `live`, every frame is a commit, so that other users see the
 * movement. In an edit session, all edits go into one draft until the user saves (one commit) or cancels.
 */
import {
  shareDraft,
  type Draft,
  type PastVersion,
  type Sent,
  type Store,
  type Tree,
  type Transaction,
} from 'sharelite';
import { wordsCell } from '../app/words';
import { Cell } from '../cell';

/** The name by which the session's draft is found again after a reload. */
const SESSION = 'edit session';

export class Editing {
  /** The open edit session; undefined: edits are committed immediately. */
  readonly session = new Cell<Draft | undefined>(undefined);
  /** Whether other users see each step: as commits, or in a session as a preview that is never stored. */
  readonly live = new Cell(false);
  /** The past version that is shown instead of the current one. Editing is disabled in the meantime. */
  readonly pastVersion = new Cell<PastVersion | undefined>(undefined);
  private dragDraft: Draft | undefined;
  private isInteracting = false;
  private stopSharing: (() => void) | undefined;
  private readonly pendingWrites = new Map<string, Tree>();
  /** The same property of all objects that are selected together. */
  spread: (path: string) => readonly string[] = (path) => [path];
  private frameRequest = 0;

  constructor(
    private readonly store: Store,
    private readonly report: (error: unknown) => void,
    isEditor: boolean,
  ) {
    if (isEditor) {
      store.on('drafts', (drafts) => this.follow(drafts));
      this.follow(store.drafts);
      // Otherwise the user's other windows would keep the unfinished drag.
      addEventListener('pagehide', () => this.cancelInteraction());
    }
    this.session.watch(() => this.share());
    this.live.watch(() => this.share());
  }

  /** All windows of a user have the same session, which is also kept across reloads. */
  private follow(drafts: readonly Draft[]): void {
    if (this.session.get()?.state !== 'open') this.session.set(drafts.find(({ name }) => name === SESSION));
  }

  private share(): void {
    const draft = this.live.get() ? this.session.get() : undefined;
    this.stopSharing?.();
    this.stopSharing = draft && shareDraft(this.store, draft);
  }

  /** Starts an interaction. Edits until `endInteraction` belong together. */
  beginInteraction(): void {
    this.isInteracting = true;
    this.cancelOtherDrags();
    this.attempt(() => {
      if (!this.session.get() && !this.live.get()) this.dragDraft ??= this.store.draft();
    });
  }

  /** A window that was killed during a drag leaves its draft behind, which would hide later edits. */
  private cancelOtherDrags(): void {
    for (const draft of [...this.store.drafts])
      if (draft.name === undefined && draft !== this.dragDraft) draft.cancel();
  }

  /** Writes a property of all selected objects, for bound fields. */
  readonly write = (path: string, value: Tree): Sent | undefined =>
    this.setAll(this.spread(path).map((one) => [one, value]));

  set(path: string, value: Tree): void {
    this.write(path, value);
  }

  setAll(writes: readonly (readonly [path: string, value: Tree])[], tag?: string): Sent | undefined {
    const write = (t: Transaction): void => {
      for (const [path, value] of writes) t.set(path, value);
    };
    let sent: Sent | undefined;
    this.attempt(() => {
      this.cancelOtherDrags();
      const draft = this.session.get() ?? this.dragDraft;
      if (draft) draft.transact(write);
      else if (this.isInteracting && this.live.get())
        for (const [path, value] of writes) this.writeOnFrame(path, value);
      else
        sent = this.reportErrors(
          this.store.transact(write, { missing: 'skip', ...(tag === undefined ? {} : { tag }) }),
        );
    });
    return sent;
  }

  endInteraction(): void {
    this.isInteracting = false;
    this.attempt(() => this.flush());
    const dragDraft = this.dragDraft;
    this.dragDraft = undefined;
    if (!this.attempt(() => this.reportErrors(dragDraft?.save({ missing: 'skip' })))) dragDraft?.cancel();
  }

  /** Discards all edits since `beginInteraction`. */
  cancelInteraction(): void {
    this.isInteracting = false;
    this.pendingWrites.clear();
    this.dragDraft?.cancel();
    this.dragDraft = undefined;
  }

  get readOnly(): boolean {
    return !this.store.canWrite() || this.pastVersion.get() !== undefined;
  }

  canWrite(path: string): boolean {
    return !this.readOnly && this.store.canWrite(path);
  }

  /** Whether closing the window would lose edits. (Unanswered mutations would be sent by the next page.) */
  get unsaved(): boolean {
    return (this.session.get()?.changes.length ?? 0) > 0;
  }

  /** Makes several writes as one mutation, or into the session. */
  transact(write: (t: Transaction) => void, tag?: string): boolean {
    return this.attempt(() => {
      const draft = this.session.get();
      if (draft) draft.transact(write);
      else this.reportErrors(this.store.transact(write, tag === undefined ? {} : { tag }));
    });
  }

  begin(): void {
    this.cancelInteraction();
    this.attempt(() => {
      if (!this.session.get()) this.session.set(this.store.draft([], { name: SESSION }));
    });
  }

  /** Saves the session. Edits that cannot be saved stay in it, and rejected ones return to it. */
  save(): void {
    const draft = this.session.get();
    this.attempt(() => {
      const sent = this.reportErrors(draft?.save({ missing: 'skip', tag: SESSION }));
      this.session.set(undefined);
      sent?.confirmed.then(
        ({ kind }) => {
          if (kind === 'rejected') this.reopen(draft!);
        },
        () => undefined,
      );
    });
  }

  /** Opens a rejected edit as an edit session. */
  editRejected(id: string): void {
    if (this.session.get()) return;
    this.attempt(() => this.session.set(this.store.rejected.edit(id, { name: SESSION })));
  }

  private reopen(draft: Draft): void {
    if (this.session.get()) return;
    this.attempt(() => {
      draft.reopen();
      this.session.set(draft);
    });
  }

  cancel(): void {
    const draft = this.session.get();
    this.session.set(undefined);
    draft?.cancel();
  }

  /** Commits at most once per frame and property, with the last value. */
  private writeOnFrame(path: string, value: Tree): void {
    this.pendingWrites.set(path, value);
    this.frameRequest ||= requestAnimationFrame(() => this.attempt(() => this.flush()));
  }

  private flush(): void {
    cancelAnimationFrame(this.frameRequest);
    this.frameRequest = 0;
    if (this.pendingWrites.size === 0) return;
    const writes = [...this.pendingWrites];
    this.pendingWrites.clear();
    this.reportErrors(
      this.store.transact(
        (t) => {
          for (const [path, value] of writes) t.set(path, value);
        },
        { missing: 'skip', tag: 'live' },
      ),
    );
  }

  /** The store's events report rejections, and its status shows connection problems. */
  private reportErrors(sent: Sent | undefined): Sent | undefined {
    sent?.confirmed.catch(this.report);
    return sent;
  }

  private attempt(action: () => void): boolean {
    if (this.pastVersion.get()) {
      this.report(wordsCell.get().onlyLooking);
      return false;
    }
    try {
      action();
      return true;
    } catch (error) {
      this.report(error);
      return false;
    }
  }
}
