/** Errors of the client. They have the same codes as the server's errors. */
import type { ValidationError } from './api.js';

/**
 * An operation failed. `code` is for programs, `message` for people; `errors` lists the validation errors. `version`: the
 * version at which the server rejected a mutation.
 */
export class StoreError extends Error {
  override readonly name: string = 'StoreError';

  constructor(
    readonly code: string,
    message: string,
    readonly errors: ValidationError[] = [],
    readonly version?: number,
  ) {
    super(message);
  }
}

/** An invalid write. None of its changes are kept. */
export function invalid(message: string, details: Omit<ValidationError, 'message'> = {}): StoreError {
  return new StoreError('invalid', message, [{ message, ...details }]);
}

export function notFound(message: string): StoreError {
  return new StoreError('not_found', message);
}

const warned = new Set<string>();

/**
 * Returns undefined if `act` throws a StoreError, which would break a page while it renders. In development, logs each
 * error once.
 */
export function attempt<T>(action: () => T, isQuiet = false): T | undefined {
  try {
    return action();
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    if (isQuiet || error.code === 'closed' || warned.has(error.message)) return undefined;
    warned.add(error.message);
    if (isDevelopment()) console.warn(`sharelite: ${error.message}`);
    return undefined;
  }
}

declare const process: { env: { NODE_ENV?: string } };

/** Bundlers replace this expression. Pages without a bundler have no `process` and count as development. */
function isDevelopment(): boolean {
  try {
    return process.env.NODE_ENV !== 'production';
  } catch {
    return true;
  }
}

/**
 * Reports an error that no caller can catch, such as one thrown by a callback, without stopping the other callbacks.
 */
export function report(error: unknown): void {
  if (typeof reportError === 'function') reportError(error);
  else console.error(error);
}
