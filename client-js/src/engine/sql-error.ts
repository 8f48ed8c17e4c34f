import { type Cell, Real } from './types.js';

/** A SQL error with SQLite's message and an explanation. */
export class SqlError extends Error {
  override readonly name = 'SqlError';

  constructor(
    readonly reason: string,
    readonly sql: string,
  ) {
    super(`${reason} in: ${sql.length > 300 ? `${sql.slice(0, 300)}...` : sql}`);
  }
}

/**
 * Converts a parameter before it is bound, with booleans as 1 and 0. Engines treat other types differently, so they
 * never get any.
 */
export function toBindable(cell: unknown): Cell {
  if (typeof cell === 'boolean') return Number(cell);
  if (typeof cell === 'string' && !isWellFormed(cell)) {
    throw new RangeError('text with a lone surrogate cannot be stored; repair the text');
  }
  if (Number.isNaN(cell)) {
    throw new RangeError('NaN cannot be stored; write null or a number');
  }
  if (typeof cell === 'bigint' && BigInt.asIntN(64, cell) !== cell) {
    throw new RangeError(`${cell} does not fit into 64 bits`);
  }
  if (cell === null || SCALARS.includes(typeof cell) || cell instanceof Uint8Array || cell instanceof Real)
    return cell as Cell;
  throw new RangeError(`${typeof cell} cannot be stored; write null or a value`);
}

const SCALARS = ['string', 'number', 'bigint'];

export function isWellFormed(text: string): boolean {
  return !/\p{Surrogate}/u.test(text);
}
