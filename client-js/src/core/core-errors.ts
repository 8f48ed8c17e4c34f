/** Errors of the core. */
import type { Key } from '../api.js';
import { SqlError } from '../engine/sql-error.js';

/** The confirmed rows differ from the server's, and the file must be loaded again. Never caused by the user. */
export class Diverged extends Error {
  override readonly name = 'Diverged';

  constructor(
    readonly version: number,
    why: string,
    options?: ErrorOptions,
  ) {
    super(`version ${version} of the server does not fit the rows here: ${why}`, options);
  }
}

export type CannotApplyCode = 'invalid' | 'exists' | 'not_found' | 'unique' | 'reference' | 'forbidden' | 'failed';

/** An operation that does not apply to the current rows. The code is the one that the server would return. */
export class CannotApply extends Error {
  override readonly name = 'CannotApply';

  constructor(
    readonly code: CannotApplyCode,
    message: string,
    readonly table?: string,
    readonly key?: Key,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

const CODES: readonly (readonly [RegExp, CannotApplyCode])[] = [
  [/UNIQUE constraint/i, 'unique'],
  [/FOREIGN KEY constraint/i, 'reference'],
  [/constraint failed|cannot store/i, 'invalid'],
];

/** Converts SQLite errors to readable rejections. Returns other errors unchanged. */
export function toCannotApply(error: unknown, where: string, table?: string, key?: Key): unknown {
  if (!(error instanceof SqlError)) return error;
  const code = CODES.find(([pattern]) => pattern.test(error.reason))?.[1] ?? 'failed';
  return new CannotApply(code, `${where}: ${error.reason}`, table, key, { cause: error });
}
