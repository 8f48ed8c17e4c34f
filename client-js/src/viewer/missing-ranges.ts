/** Finds the missing parts of a file and combines them into few requests. */
import type { Span } from './verify-responses.js';

/** Fetching this many bytes again is cheaper than another request. */
const MAX_GAP_BYTES = 262_144;
/** Maximum size of a request in bytes, which limits what is lost if the connection breaks. */
const MAX_REQUEST_BYTES = 8_388_608;

/**
 * `cached`: the numbers of the cached blocks. Returns ordered spans that do not overlap and that, together with `cached`,
 * cover the file.
 */
export function missingSpans(size: number, block: number, cached: Iterable<number>): Span[] {
  const spans: Span[] = [];
  let from = 0;
  for (const number of [...cached].sort((a, b) => a - b)) {
    extend(spans, { from, to: Math.min(number * block, size) });
    from = Math.min((number + 1) * block, size);
  }
  extend(spans, { from, to: size });
  return spans.flatMap(splitSpan);
}

function extend(spans: Span[], next: Span): void {
  if (next.from >= next.to) return;
  const last = spans.at(-1);
  if (last !== undefined && next.from - last.to <= MAX_GAP_BYTES) last.to = next.to;
  else spans.push(next);
}

function splitSpan({ from, to }: Span): Span[] {
  const spans: Span[] = [];
  for (let at = from; at < to; at += MAX_REQUEST_BYTES)
    spans.push({ from: at, to: Math.min(at + MAX_REQUEST_BYTES, to) });
  return spans;
}
