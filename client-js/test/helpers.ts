/** Helpers for the fuzzers and the tests on the real server. */
import type { Status, Store } from '../src/api.js';
import { rowDigest } from './row-digest.js';
import { StoreError } from '../src/errors.js';
import { ENGINES } from './engines.js';

const TIMEOUT = 60_000;

/** Resolves when the condition holds. It is checked after each change of the store's status. */
export function until(store: Store, condition: (status: Status) => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`timed out with status ${JSON.stringify(store.status)}`)), TIMEOUT);
    const check = (): void => {
      if (!condition(store.status)) return;
      clearTimeout(timer);
      unsubscribe();
      resolve();
    };
    const unsubscribe = store.on('status', check);
    queueMicrotask(check);
  });
}

/** The contract and concurrent edits may make a call throw; any other error fails the test. */
export function attempt(action: () => void): void {
  try {
    action();
  } catch (error) {
    if (!(error instanceof StoreError) || error.code === 'internal') throw error;
  }
}

/** The row digest of a database file. */
export function digestOf(file: Uint8Array): string {
  const db = ENGINES[0]!.open(file);
  const digest = rowDigest(db);
  db.close();
  return digest;
}
