import type { Timers } from '../sync/platform.js';

/** Limits how often something is done: soon after a longer pause, otherwise at most once in each interval. */
export class Pace {
  private last = -Infinity;
  private stop: (() => void) | undefined;

  /** `interval` in milliseconds. */
  constructor(
    private readonly timers: Timers,
    private readonly interval: number,
    private readonly act: () => void,
  ) {}

  soon(): void {
    this.stop ??= this.timers.after(Math.max(0, this.last + this.interval - this.timers.elapsed()), () => this.now());
  }

  /** Avoids the timer if it can, because timers are slow in hidden windows. */
  nowOrSoon(): void {
    if (this.timers.elapsed() >= this.last + this.interval) this.now();
    else this.soon();
  }

  now(): void {
    this.stop?.();
    this.stop = undefined;
    this.last = this.timers.elapsed();
    this.act();
  }
}
