/**
 * One selection for all windows of a user (SPEC B17). A window announces a selection when it has loaded it, and the
 * others then load it with their own tokens. The newest announcement wins.
 */
import type { RowSelection, Tree } from '../api.js';
import type { StoreError } from '../errors.js';
import { sameTree } from '../reactive/difference.js';
import type { LiveStore } from '../store/store.js';
import { Backoff } from '../sync/backoff.js';
import { isNewer, type SharedRevision } from '../sync/revision.js';

/** `id`: the id of the project. */
export interface SelectionRevision extends SharedRevision {
  only: RowSelection | undefined;
}

export function isSameSelection(one: RowSelection | undefined, other: RowSelection | undefined): boolean {
  return sameTree((one ?? {}) as Tree, (other ?? {}) as Tree);
}

/** Whether the server will refuse a selection again. */
export function isRefusedSelection(error: unknown): boolean {
  return ['bad_request', 'too_large'].includes((error as StoreError).code);
}

export class SharedSelection {
  private newest: SelectionRevision | undefined;
  /** The newest revision that this window has loaded, or that the server has refused. */
  private settled: SelectionRevision | undefined;
  private loading: SelectionRevision | undefined;
  private shown: RowSelection | undefined;
  private isRetryScheduled = false;
  private readonly backoff: Backoff;

  /** `record` stores a revision on the device, and `broadcast` sends it to the other windows. */
  constructor(
    private readonly store: LiveStore,
    private readonly record: (selection: SelectionRevision) => void,
    private readonly broadcast: (selection: SelectionRevision) => void,
  ) {
    this.shown = store.status.only;
    this.backoff = new Backoff(() => store.timers.random());
  }

  /** `wanted` is not the store's selection if the page has opened offline. It is then loaded as soon as possible. */
  start(stored: SelectionRevision | undefined, wanted: RowSelection | undefined): void {
    this.newest = stored;
    if (!isSameSelection(wanted, stored?.only)) this.announce(wanted);
    if (isSameSelection(wanted, this.shown)) this.settled = this.newest;
    this.store.on('status', ({ only, connection }) => {
      if (!isSameSelection(only, this.shown)) this.selected(only);
      if (connection === 'online') this.retryLater();
    });
  }

  receive(selection: SelectionRevision): void {
    if (this.newest !== undefined && !isNewer(selection, this.newest)) return;
    this.newest = selection;
    this.record(selection);
    void this.load();
  }

  windowOpened(): void {
    if (this.newest !== undefined) this.broadcast(this.newest);
  }

  private selected(only: RowSelection | undefined): void {
    this.shown = only;
    if (this.loading !== undefined && isSameSelection(only, this.loading.only)) return;
    this.announce(only);
    this.settled = this.newest;
  }

  private announce(only: RowSelection | undefined): void {
    const { project, outbox, timers } = this.store;
    // With the time, a window wins even if it has not heard from the others yet.
    const counter = Math.max((this.newest?.counter ?? 0) + 1, timers.now());
    this.newest = { id: project, counter, client: outbox.client, only };
    this.record(this.newest);
    this.broadcast(this.newest);
  }

  private async load(): Promise<void> {
    const { store } = this;
    while (this.loading === undefined && this.newest !== this.settled && !store.closed) {
      const selection = this.newest!;
      this.loading = selection;
      try {
        if (!isSameSelection(selection.only, this.shown)) await store.select(selection.only);
        this.backoff.reset();
        // Their commits may be in the new file. Then only the server's answer removes them.
        store.takeOver(store.outbox.elsewhere);
      } catch (error) {
        // The connection has the same problem and reports it. `retryLater` runs when it is back.
        if (!isRefusedSelection(error)) return;
      } finally {
        this.loading = undefined;
      }
      this.settled = selection;
    }
  }

  private retryLater(): void {
    if (this.newest === this.settled || this.isRetryScheduled) return;
    this.isRetryScheduled = true;
    this.store.timers.after(this.backoff.next(), () => {
      this.isRetryScheduled = false;
      void this.load();
    });
  }
}
