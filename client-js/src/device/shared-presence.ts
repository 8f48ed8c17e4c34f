/** Combines the presence states of a user's windows into the one that other users see (SPEC B14). */
import type { Tree } from '../api.js';
import { isObject } from '../capture/wire.js';
import { Throttle } from '../store/throttle.js';
import { exceedsBytes } from '../sync/push-sender.js';
import type { Timers } from '../sync/timers.js';

/** Minimum milliseconds between two updates, however many windows there are. */
const MIN_INTERVAL = 20;

export class SharedPresence {
  /** By window, the one that changed last at the end. */
  private readonly states = new Map<string, Tree>();
  private readonly pace: Throttle;

  /** `limit` returns the most bytes that the server accepts. */
  constructor(timers: Timers, limit: () => number, send: (state: Tree) => void) {
    this.pace = new Throttle(timers, MIN_INTERVAL, () => {
      const states = [...this.states.values()];
      const newest = states.at(-1) ?? null;
      const merged = isObject(newest) ? (Object.assign({}, ...states.filter(isObject)) as Tree) : newest;
      send(exceedsBytes(JSON.stringify(merged), limit()) ? newest : merged);
    });
  }

  get(window: string): Tree | undefined {
    return this.states.get(window);
  }

  /** Undefined removes the state of the window. */
  set(window: string, state: Tree | undefined): void {
    // Windows repeat their state after each reconnect, which does not make it newer.
    if (JSON.stringify(state) === JSON.stringify(this.get(window))) return;
    this.states.delete(window);
    if (state !== undefined) this.states.set(window, state);
    this.pace.nowOrSoon();
  }

  /** Sends the state again, for a new connection. */
  publish(): void {
    if (this.states.size > 0) this.pace.now();
  }
}
