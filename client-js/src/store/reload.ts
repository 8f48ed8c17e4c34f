/**
 * Reloads the project under an open store: because its rows no longer match the server's, or with another selection.
 * Pending mutations and drafts are kept, and the old state is shown until the new one is ready.
 */
import type { RowSelection, Status } from '../api.js';
import { StoreError, report } from '../errors.js';
import { Backoff } from '../sync/backoff.js';
import type { ServerConnection } from '../sync/connection.js';
import type { Identity } from '../sync/server-messages.js';
import type { Timers } from '../sync/timers.js';
import type { LoadedProject } from './loaded.js';
import type { RowSource } from './row-source.js';

/** What reloading needs from its store. */
export interface ReloadHost {
  readonly project: string;
  readonly closed: boolean;
  readonly connection: ServerConnection;
  state(connection: Status['connection'], error: Status['error']): void;
  /** The present selection, with the names that the server's contract has now. */
  currentSelection(): Promise<RowSelection | undefined>;
  replace(loaded: LoadedProject, identity: Identity): void;
}

/** The newest call of `select` that waits, and the promises of all such calls. */
interface SelectRequest {
  only: RowSelection | undefined;
  callers: { resolve(): void; reject(error: unknown): void }[];
}

export class Reload {
  private readonly backoff: Backoff;
  private tried = false;
  private isRunning = false;
  /** Why the rows cannot be trusted. */
  private stale: Status['error'];
  private requested: SelectRequest | undefined;
  private endPause: (() => void) | undefined;

  constructor(
    private readonly store: ReloadHost,
    private readonly source: RowSource,
    private readonly timers: Timers,
  ) {
    this.backoff = new Backoff(() => timers.random());
  }

  /** The server's data is consistent again. */
  trusted(): void {
    this.tried = false;
    this.backoff.reset();
  }

  /** Reloads immediately the first time. Repeated reloads wait longer and longer. */
  reset(reason: Error): void {
    this.stale = statusError(reason, 'reset');
    void this.run();
  }

  /** Tries once. If that fails, the store continues with the selection that it has. */
  select(only: RowSelection | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      this.requested = { only, callers: [...(this.requested?.callers ?? []), { resolve, reject }] };
      this.endPause?.();
      void this.run();
    });
  }

  /** Loads one file at a time. The connection is paused meanwhile, so that no file is older than the rows it replaces. */
  private async run(): Promise<void> {
    if (this.isRunning) return;
    this.isRunning = true;
    const { store } = this;
    store.connection.pause();
    let hasGivenUp = false;
    while (this.requested !== undefined || (this.stale !== undefined && !store.closed && !hasGivenUp)) {
      store.state('connecting', this.stale);
      if (this.requested === undefined && this.tried) await this.pause();
      const request = this.requested;
      this.requested = undefined;
      if (request !== undefined) await this.loadSelection(request);
      else hasGivenUp = !(await this.loadAgain());
    }
    this.isRunning = false;
    // A subscriber may have closed the store.
    if (store.closed) return;
    if (this.stale === undefined) store.connection.start();
    else store.state('offline', this.stale);
  }

  private async loadSelection({ only, callers }: SelectRequest): Promise<void> {
    try {
      await this.load(only);
      for (const caller of callers) caller.resolve();
    } catch (error) {
      for (const caller of callers) caller.reject(error);
    }
  }

  /** Returns false if it has failed and would fail again. */
  private async loadAgain(): Promise<boolean> {
    this.tried = true;
    try {
      if (!this.store.closed) await this.load(await this.store.currentSelection());
      return true;
    } catch (error) {
      if (!(error instanceof StoreError) && !this.store.closed) report(error);
      this.stale = statusError(error as Error, 'internal');
      return !FINAL.has(this.stale.code);
    }
  }

  private async load(only: RowSelection | undefined): Promise<void> {
    const opened = this.store.closed ? undefined : await this.source.load(this.store.project, only);
    if (opened === undefined || this.store.closed) {
      opened?.loaded.core.close();
      throw new StoreError('closed', 'the store is closed');
    }
    this.stale = undefined;
    this.store.replace(opened.loaded, opened.identity);
  }

  private pause(): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.timers.after(this.backoff.next(), resolve);
      this.endPause = () => {
        cancel();
        resolve();
      };
    });
  }
}

/** After the last four, `select` can still load another selection. */
const FINAL = new Set([
  'unauthenticated',
  'forbidden',
  'not_found',
  'foreign_client',
  'invalid_link',
  'bad_request',
  'contract_changed',
  'too_large',
  'project_too_large',
]);

function statusError(error: Error, otherwise: string): NonNullable<Status['error']> {
  return { code: error instanceof StoreError ? error.code : otherwise, message: error.message };
}
