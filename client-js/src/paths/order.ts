/**
 * Order values of lists: decides which rows keep theirs and what the others get.
 *
 * An order value is one integer of `fractional-indexing` (`a0`, `a1` ... `b00`) or several, each of which counts within
 * the place before it: between `a0` and `a1` are `a0a0`, `a0a1` and so on. Halving the gap would add a character for
 * every sixth row inserted at the same place. Counting adds one only when the number of these rows gets another digit.
 */

const FIRST = 'a0';
/** In ascending order, which is also the order of the first letters of integers. */
const DIGITS = '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';
/**
 * In characters. Only rows that are repeatedly inserted between the newest two need more. Their neighbours then get new
 * values, too.
 */
const MAX_LENGTH = 100;

/**
 * Returns order values for rows in the given order, given their current ones (null for new rows or missing values).
 * The longest ascending run keeps its values. If it has no room, as few rows as possible next to the gap get new ones,
 * too.
 */
export function arrange(current: readonly (string | null)[], maxLength = MAX_LENGTH): string[] {
  const texts: (string | null)[] = current.map(() => null);
  for (const at of longestAscending(current)) texts[at] = current[at]!;
  let limit = Math.min(maxLength, MAX_LENGTH);
  for (let width = 1; ; width *= 2) {
    const { filled, fullGaps } = fill(texts, limit);
    if (fullGaps.length === 0 || texts.every((text) => text === null)) return filled;
    for (const [from, to] of fullGaps) texts.fill(null, Math.max(0, from - width), to + width);
    // Leaves some room; otherwise, the next row would need new neighbours again.
    limit = Math.min(maxLength, MAX_LENGTH) / 2;
  }
}

/** For a row after the last one of its list. */
export function orderAfter(last: string | null): string {
  return between(last, null)!;
}

/**
 * Gives each row without a value one between its neighbours. `fullGaps`: gaps without room, or only for longer values.
 */
function fill(
  texts: readonly (string | null)[],
  limit: number,
): { filled: string[]; fullGaps: [from: number, to: number][] } {
  const filled: string[] = [];
  const fullGaps: [from: number, to: number][] = [];
  while (filled.length < texts.length) {
    const from = filled.length;
    let to = from;
    while (to < texts.length && texts[to] === null) to++;
    let fits = true;
    while (filled.length < to) {
      const text = between(filled.at(-1) ?? null, texts[to] ?? null);
      fits &&= text !== undefined && text.length <= limit;
      filled.push(text ?? '');
    }
    if (!fits) fullGaps.push([from, to]);
    if (to < texts.length) filled.push(texts[to]!);
  }
  return { filled, fullGaps };
}

/**
 * The shortest value that continues from a neighbour, or otherwise starts counting between both; undefined if there is
 * none.
 */
function between(before: string | null, after: string | null): string | undefined {
  const fits = (text: string): boolean => (before === null || before < text) && (after === null || text < after);
  return (
    candidates(before, 1).find(fits) ?? candidates(after, -1).find(fits) ?? [FIRST, (before ?? '') + FIRST].find(fits)
  );
}

/** The values that increment or decrement one of the integers in a value. Parts written by another scheme are skipped. */
function candidates(text: string | null, by: 1 | -1): string[] {
  const found: string[] = [];
  for (let at = 0; text !== null && at < text.length; ) {
    const integer = text.slice(at, at + lengthOf(text[at]!));
    const valid =
      integer.length > 1 && integer.length === lengthOf(integer[0]!) && /^(?!A0{26}|z{27})[^\W_]+$/.test(integer);
    if (valid) found.push(text.slice(0, at) + neighbour(integer, by));
    at += valid ? integer.length : 1;
  }
  return found;
}

/** The next integer, or the previous one. */
function neighbour(integer: string, by: 1 | -1): string {
  const [zero, last] = by > 0 ? '0z' : 'z0';
  let at = integer.length - 1;
  while (at > 0 && integer[at] === last) at--;
  const start = integer.slice(0, at) + DIGITS[DIGITS.indexOf(integer[at]!) + by]!;
  return start.padEnd(lengthOf(start[0]!), zero);
}

/** The length of an integer by its first letter: `a0` and `Zz` have two characters, `b00` and `Yzz` three. */
function lengthOf(head: string): number {
  return /[a-z]/.test(head) ? head.charCodeAt(0) - 95 : /[A-Z]/.test(head) ? 92 - head.charCodeAt(0) : 0;
}

/** Positions of a longest strictly ascending subsequence (patience sorting). */
function longestAscending(texts: readonly (string | null)[]): number[] {
  const ends: number[] = [];
  const previous: number[] = [];
  for (const [at, text] of texts.entries()) {
    if (text === null) continue;
    let high = ends.length;
    // Shortcut for lists that already ascend, which most do.
    let low = high > 0 && texts[ends[high - 1]!]! < text ? high : 0;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (texts[ends[middle]!]! < text) low = middle + 1;
      else high = middle;
    }
    previous[at] = low > 0 ? ends[low - 1]! : -1;
    ends[low] = at;
  }
  const run: number[] = [];
  for (let at = ends.at(-1) ?? -1; at >= 0; at = previous[at]!) run.push(at);
  return run.reverse();
}
