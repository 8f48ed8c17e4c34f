/** Time and chance, which tests replace. */

/** Clock, timers and random numbers. */
export interface Timers {
  /** Milliseconds since 1970. */
  now(): number;
  /** Milliseconds since any fixed moment. Does not change when the user sets the clock. */
  elapsed(): number;
  /** Calls `fn` once after `ms` milliseconds. Call the returned function to cancel. */
  after(ms: number, fn: () => void): () => void;
  /** A random number from 0 up to, but not including, 1. */
  random(): number;
}
