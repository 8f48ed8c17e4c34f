/** Tells at once when another window is closed or killed: each window holds a Web Lock for as long as it is open. */
import { FORMAT } from './device-messages.js';

export class WindowLocks {
  private readonly watched = new Set<string>();
  private readonly closing = new AbortController();

  /** `locks` is missing on pages without HTTPS. Windows then rely on their time limits. */
  constructor(private locks: Pick<LockManager, 'request'> | undefined) {}

  /** Must resolve before other windows learn the id. */
  hold(client: string): Promise<void> {
    return new Promise((granted) => {
      const closed = new Promise((resolve) => (this.closing.signal.onabort = resolve));
      void this.request(client, 'exclusive', () => {
        granted();
        return closed;
      }).then(granted);
    });
  }

  watch(client: string, onClosed: () => void): void {
    if (this.watched.has(client)) return;
    this.watched.add(client);
    // Shared, so that a frozen window that gets the lock first does not hold up the others.
    void this.request(client, 'shared', () => {
      // Its last messages may still arrive. It is then reported again.
      this.watched.delete(client);
      if (!this.closing.signal.aborted) queueMicrotask(onClosed);
    });
  }

  close(): void {
    this.closing.abort();
  }

  private async request(client: string, mode: LockMode, granted: () => unknown): Promise<void> {
    try {
      await this.locks?.request(`${FORMAT} ${client}`, { mode, signal: this.closing.signal }, granted);
    } catch {
      // The store is closed, or the browser denies locks together with storage.
      this.locks = undefined;
    }
  }
}
