/** Finds what differs between two texts, with a patience diff. server/project/text/text_diff.py has the same algorithm. */
import { memo } from '../memo.js';

const TOKEN = /[0-9A-Za-z]+|./gsu;
/** How often the gaps between matches are searched for further matches. */
const MAX_ROUNDS = 8;
/** Each replacement takes time in proportion to the text. More than these become one. */
const MAX_REPLACEMENTS = 2000;

export interface Replacement {
  start: number;
  end: number;
  text: string;
}

/** A position in the old sequence, and one in the new. */
type Pair = readonly [one: number, other: number];

/** The changes that turn `old` into `value`, in order and by word. */
export function replacements(old: string, value: string): Replacement[] {
  const whole = trimmed(old, { start: 0, end: old.length, text: value });
  const before = tokensOf(old.slice(whole.start, whole.end));
  const after = tokensOf(whole.text);
  const offsets = [whole.start];
  for (const token of before) offsets.push(offsets.at(-1)! + token.length);
  const found = gaps(wordMatches(before, after), before.length, after.length)
    .map(([from, to]) =>
      trimmed(old, { start: offsets[from[0]]!, end: offsets[to[0]]!, text: after.slice(from[1], to[1]).join('') }),
    )
    .filter(({ start, end, text }) => end > start || text !== '');
  return found.length <= MAX_REPLACEMENTS ? found : [whole];
}

/** For each new line that continues an old one, the number of that one: equal, else similar, else next in order. */
export function pairLines(old: readonly string[], lines: readonly string[]): Map<number, number> {
  const similar = fillGaps(matches(old, lines), old, lines, similarLines);
  const pairs = fillGaps(similar, old, lines, (before, after) =>
    before.slice(0, after.length).map((_, at) => [at, at]),
  );
  return new Map(pairs.map(([one, other]) => [other, one]));
}

/** Leaves out what the old and the new text have in common at both ends. The common end begins after `caret`. */
export function trimmed(old: string, { start, end, text }: Replacement, caret = 0): Replacement {
  const shorter = Math.min(end - start, text.length);
  let head = 0;
  let tail = 0;
  while (tail < Math.min(shorter, text.length - caret) && old[end - 1 - tail] === text.at(-1 - tail)) tail++;
  if (tail > 0 && splitsPair(old, end - tail)) tail--;
  while (head < shorter - tail && old[start + head] === text[head]) head++;
  if (head > 0 && splitsPair(old, start + head)) head--;
  return { start: start + head, end: end - tail, text: text.slice(head, text.length - tail) };
}

function splitsPair(text: string, at: number): boolean {
  return (text.codePointAt(at - 1) ?? 0) > 0xffff;
}

function tokensOf(text: string): string[] {
  return text.match(TOKEN) ?? [];
}

/** Pairs of lines in which at least half of the shorter one matches. */
function similarLines(old: readonly string[], lines: readonly string[]): Pair[] {
  const before = old.map(tokensOf);
  const after = lines.map(tokensOf);
  const oldLineOf = before.flatMap((words, at) => words.map(() => at));
  const newLineOf = after.flatMap((words, at) => words.map(() => at));
  const oldSize = before.map((words) => words.filter((word) => word !== ' ').length);
  const newSize = after.map((words) => words.filter((word) => word !== ' ').length);
  const candidates: { pair: Pair; count: number }[] = [];
  for (const [one, other] of wordMatches(before.flat(), after.flat())) {
    const pair: Pair = [oldLineOf[one]!, newLineOf[other]!];
    const last = candidates.at(-1);
    if (last?.pair[0] === pair[0] && last.pair[1] === pair[1]) last.count++;
    else candidates.push({ pair, count: 1 });
  }
  const chosen: typeof candidates = [];
  for (const candidate of candidates) {
    if (2 * candidate.count < Math.min(oldSize[candidate.pair[0]]!, newSize[candidate.pair[1]]!)) continue;
    const last = chosen.at(-1);
    if (last?.pair[0] !== candidate.pair[0] && last?.pair[1] !== candidate.pair[1]) chosen.push(candidate);
    else if (candidate.count > last!.count) chosen[chosen.length - 1] = candidate;
  }
  return chosen.map(({ pair }) => pair);
}

/** Spaces do not count, so that a rewritten sentence is one change. */
function wordMatches(old: readonly string[], words: readonly string[]): Pair[] {
  const before = [...old.keys()].filter((at) => old[at] !== ' ');
  const after = [...words.keys()].filter((at) => words[at] !== ' ');
  return matches(
    before.map((at) => old[at]!),
    after.map((at) => words[at]!),
  ).map(([one, other]) => [before[one]!, after[other]!]);
}

/** The positions of a common subsequence. */
function matches(old: readonly string[], now: readonly string[], rounds = MAX_ROUNDS): Pair[] {
  const shorter = Math.min(old.length, now.length);
  const head: Pair[] = [];
  const tail: Pair[] = [];
  while (head.length < shorter && old[head.length] === now[head.length]) head.push([head.length, head.length]);
  for (let back = 1; back <= shorter - head.length && old.at(-back) === now.at(-back); back++)
    tail.push([old.length - back, now.length - back]);
  return fillGaps([...head, ...tail.reverse()], old, now, (before, after) => {
    const found = rounds > 0 ? anchors(before, after) : [];
    return found.length === 0 ? [] : fillGaps(found, before, after, (one, other) => matches(one, other, rounds - 1));
  });
}

/** The longest ordered series of elements that are unique in both. Without any, repeated ones pair up in order. */
function anchors(old: readonly string[], now: readonly string[]): Pair[] {
  const places = new Map<string, { before: number[]; after: number[] }>();
  for (const [at, element] of old.entries()) memo(places, element, () => ({ before: [], after: [] })).before.push(at);
  for (const [at, element] of now.entries()) places.get(element)?.after.push(at);
  const all = [...places.values()];
  const unique = all.filter(({ before, after }) => before.length === 1 && after.length === 1);
  const pairs = (unique.length > 0 ? unique : all)
    .flatMap(({ before, after }) => before.slice(0, after.length).map((one, at): Pair => [one, after[at]!]))
    .sort((one, other) => one[0] - other[0]);
  const ends: Pair[] = [];
  const previous = new Map<Pair, Pair | undefined>();
  for (const pair of pairs) {
    const length = firstIndex(ends, (end) => end[1] >= pair[1]);
    previous.set(pair, ends[length - 1]);
    ends[length] = pair;
  }
  const series: Pair[] = [];
  for (let pair = ends.at(-1); pair !== undefined; pair = previous.get(pair)) series.push(pair);
  return series.reverse();
}

/** Binary search for the first element that passes a test, which all later ones pass too. */
export function firstIndex<T>(sorted: readonly T[], passes: (element: T) => boolean): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (passes(sorted[middle]!)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** Adds the pairs that `find` returns for each gap that has elements on both sides. */
function fillGaps(
  pairs: readonly Pair[],
  old: readonly string[],
  now: readonly string[],
  find: (before: readonly string[], after: readonly string[]) => Pair[],
): Pair[] {
  const added = gaps(pairs, old.length, now.length)
    .filter(([from, to]) => from[0] < to[0] && from[1] < to[1])
    .flatMap(([from, to]) =>
      find(old.slice(from[0], to[0]), now.slice(from[1], to[1])).map(
        ([one, other]): Pair => [from[0] + one, from[1] + other],
      ),
    );
  return [...pairs, ...added].sort((one, other) => one[0] - other[0]);
}

/** The ranges before, between and after sorted pairs. */
function gaps(pairs: readonly Pair[], oldLength: number, newLength: number): [from: Pair, to: Pair][] {
  const found: [Pair, Pair][] = [];
  let from: Pair = [0, 0];
  for (const to of [...pairs, [oldLength, newLength] as const]) {
    if (from[0] < to[0] || from[1] < to[1]) found.push([from, to]);
    from = [to[0] + 1, to[1] + 1];
  }
  return found;
}
