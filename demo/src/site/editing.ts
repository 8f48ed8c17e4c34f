/** Turns edits in the views and the tree into mutations, or adds them to the property panel's draft if that is open. */
import { shareDraft, type Draft, type PastVersion, type Store, type Transaction } from 'sharelite';
import { PANEL_DRAFT } from 'sharelite/panel';
import { Cell } from '../cell';

type Write = (transaction: Transaction) => void;

/** Edits that become one commit and one undo step. Other users see them while they are made. */
export interface Drag {
  write(write: Write): void;
  save(): void;
  cancel(): void;
}

export class Editing {
  /** The past version that is shown instead of the current one. Editing is disabled in the meantime. */
  readonly pastVersion = new Cell<PastVersion | undefined>(undefined);
  private readonly ownDrags = new WeakSet<Draft>();

  constructor(
    private readonly store: Store,
    private readonly report: (error: unknown) => void,
  ) {
    // Otherwise the user's other windows would keep the unfinished drag.
    addEventListener('pagehide', () => {
      for (const draft of [...store.drafts]) if (this.ownDrags.has(draft)) draft.cancel();
    });
  }

  canWrite(path?: string): boolean {
    return this.pastVersion.get() === undefined && this.store.canWrite(path);
  }

  get isDragging(): boolean {
    return this.store.drafts.some((draft) => this.ownDrags.has(draft));
  }

  /** Returns false if the edit failed, which is reported to the user. */
  transact(write: Write): boolean {
    this.cancelOtherDrags();
    const draft = this.panelDraft();
    return this.attempt(() => (draft ? draft.transact(write) : this.store.transact(write, { missing: 'skip' })));
  }

  startDrag(): Drag {
    this.cancelOtherDrags();
    const parent = this.panelDraft();
    const draft = parent ? parent.draft() : this.store.draft();
    this.ownDrags.add(draft);
    // What the panel's draft contains stays private until OK.
    const stopSharing = parent ? undefined : shareDraft(this.store, draft);
    const cancel = (): void => {
      if (draft.open) draft.cancel();
      stopSharing?.();
    };
    return {
      write: (write) => void this.attempt(() => draft.open && draft.transact(write)),
      save: () => {
        if (!draft.open || !this.attempt(() => draft.save({ missing: 'skip' }))) cancel();
      },
      cancel,
    };
  }

  /** A window that was killed during a drag leaves its draft behind, which would hide later edits. */
  cancelOtherDrags(): void {
    for (const draft of [...this.store.drafts])
      if (draft.name === undefined && !this.ownDrags.has(draft)) draft.cancel();
  }

  private panelDraft(): Draft | undefined {
    return this.store.drafts.find(({ name, open }) => name === PANEL_DRAFT && open);
  }

  private attempt(action: () => unknown): boolean {
    try {
      action();
      return true;
    } catch (error) {
      this.report(error);
      return false;
    }
  }
}
