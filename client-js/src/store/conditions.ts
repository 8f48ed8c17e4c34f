/** Tests single values against the conditions in a user's write rules, exactly as the server does. */
import type { RuleTest } from '../api.js';
import { toBase64 } from '../capture/base64.js';
import { decodeValue } from '../capture/wire.js';
import { type Cell, Real } from '../engine/types.js';

type ValueTest = Extract<RuleTest, { column: string }>;

/** A list may have thousands of values, and is tested for each changed row. */
const decodedLists = new WeakMap<ValueTest, Set<string>>();

export function passes(test: ValueTest, cell: Cell): boolean {
  if ('in' in test) {
    if (!decodedLists.has(test)) decodedLists.set(test, new Set(test.in.map((json) => identify(decodeValue(json)))));
    return decodedLists.get(test)!.has(identify(cell));
  }
  if (cell === null) return test.null;
  const [min, max] = [decodeValue(test.min), decodeValue(test.max)];
  return (min === null || isOrdered(min, cell)) && (max === null || isOrdered(cell, max));
}

/** Equal for equal values. 3 equals 3.0, but not '3'. */
function identify(cell: Cell): string {
  const value = plain(cell);
  if (typeof value === 'string') return `text ${value}`;
  if (value instanceof Uint8Array) return `bytes ${toBase64(value)}`;
  return String(typeof value === 'number' && Number.isInteger(value) ? BigInt(value) : value);
}

/** False unless both are texts or both are numbers. */
function isOrdered(lower: Cell, upper: Cell): boolean {
  const [low, high] = [plain(lower), plain(upper)];
  if (typeof low === 'string' && typeof high === 'string') return isOrderedText(low, high);
  return isNumber(low) && isNumber(high) && low <= high;
}

/** Compares code points, as SQLite does. The operator `<` would put U+10000 before U+FFFF. */
function isOrderedText(low: string, high: string): boolean {
  let at = 0;
  while (at < low.length && low[at] === high[at]) at++;
  return (low.codePointAt(at) ?? -1) <= (high.codePointAt(at) ?? -1);
}

function isNumber(value: unknown): value is number | bigint {
  return typeof value === 'number' || typeof value === 'bigint';
}

function plain(cell: Cell): Exclude<Cell, Real> {
  return cell instanceof Real ? cell.value : cell;
}
