/** Exponential backoff with jitter. */

const INITIAL_DELAY_MS = 250;
const MAX_DELAY_MS = 30_000;

export class Backoff {
  private attempts = 0;

  constructor(private readonly random: () => number) {}

  /** Between half of the delay and the full delay, but never less than the server asked for. */
  next(atLeast = 0): number {
    const delay = Math.min(MAX_DELAY_MS, INITIAL_DELAY_MS * 2 ** this.attempts++);
    return Math.max(atLeast, delay * (0.5 + this.random() / 2));
  }

  reset(): void {
    this.attempts = 0;
  }
}
