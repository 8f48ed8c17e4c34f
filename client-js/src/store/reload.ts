/**
 * Reloads the project under an open store. Pending mutations and drafts are kept, and the old state is shown until the
 * new one is ready.
 */
import type { Status } from '../api.js';
import { StoreError, report } from '../errors.js';
import { Backoff } from '../sync/backoff.js';
import type { ServerConnection } from '../sync/connection.js';
import type { Timers } from '../sync/timers.js';
import type { LoadedProject } from './loaded.js';
import type { RowSource } from './row-source.js';

/** What reloading needs from its store. */
export interface ReloadHost {
  readonly project: string;
  readonly closed: boolean;
  readonly connection: ServerConnection;
  state(connection: Status['connection'], error: Status['error']): void;
  replace(loaded: LoadedProject): void;
}

export class Reload {
  private readonly backoff: Backoff;
  private tried = false;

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

  /** Runs immediately the first time. Repeated reloads wait longer and longer. */
  async run(reason: Error): Promise<void> {
    let shown = statusError(reason, 'reset');
    for (;;) {
      this.store.state('connecting', shown);
      if (this.tried) await this.pause();
      this.tried = true;
      if (this.store.closed) return;
      try {
        const { loaded } = await this.source.load(this.store.project);
        if (this.store.closed) return loaded.core.close();
        this.store.replace(loaded);
        // A subscriber may have closed the store.
        if (!this.store.closed) this.store.connection.start();
        return;
      } catch (error) {
        if (this.store.closed) return;
        if (!(error instanceof StoreError)) report(error);
        shown = statusError(error as Error, 'internal');
        if (FINAL.has(shown.code)) return this.store.state('offline', shown);
      }
    }
  }

  private pause(): Promise<void> {
    return new Promise((resolve) => this.timers.after(this.backoff.next(), resolve));
  }
}

const FINAL = new Set(['unauthenticated', 'forbidden', 'not_found', 'foreign_client', 'invalid_link']);

function statusError(error: Error, otherwise: string): NonNullable<Status['error']> {
  return { code: error instanceof StoreError ? error.code : otherwise, message: error.message };
}
