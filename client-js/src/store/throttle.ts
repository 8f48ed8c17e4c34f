/** Limits how often something is done: soon after a longer pause, otherwise at most once in each interval. */
import type { Timers } from '../sync/timers.js';
export class Throttle {
  private last = -Infinity;
  private stop: (() => void) | undefined;

  /** `interval` in milliseconds. */
  constructor(
    private readonly timers: Timers,
    private readonly interval: number,
    private readonly action: () => void,
  ) {}

  soon(wait = Math.max(0, this.last + this.interval - this.timers.elapsed())): void {
    this.stop ??= this.timers.after(wait, () => this.now());
  }

  /**
   * Avoids the timer if it can, because timers are slow in hidden windows. If calls keep coming, a longer `wait`
   * lets the next call act before the timer, so that the thread need not wake up in between.
   */
  nowOrSoon(wait?: number): void {
    if (this.timers.elapsed() >= this.last + this.interval) this.now();
    else this.soon(wait);
  }

  now(): void {
    this.cancel();
    this.last = this.timers.elapsed();
    this.action();
  }

  cancel(): void {
    this.stop?.();
    this.stop = undefined;
  }
}
