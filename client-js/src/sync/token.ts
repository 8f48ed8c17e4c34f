/** Authentication tokens: how to get one, and when it expires. */
import type { OpenOptions } from '../api.js';
import { fromBase64 } from '../capture/base64.js';
import { isLink, withVisitor } from './link-token.js';
import { within } from './timeouts.js';
import type { Timers } from './timers.js';

/**
 * Time limit for a token function in milliseconds. If users must log in first, the application should return the same
 * promise on each call.
 */
const TOKEN_TIMEOUT_MS = 20_000;
/** The server accepts a token for this long after it expires. */
const LEEWAY_MS = 30_000;

/**
 * Milliseconds until a JWT expires; undefined for other tokens. The local clock may be wrong, so the result is at most
 * the token's lifetime. A token that `isNew` has all of its lifetime left if it looks expired.
 */
export function timeLeft(token: string | undefined, now: number, isNew: boolean): number | undefined {
  const { exp, iat } = segmentOf(token, 1);
  if (typeof exp !== 'number') return undefined;
  const left = exp * 1000 - now;
  // If an accepted token looks long expired, only the server knows. It ends the session in time.
  if (typeof iat !== 'number') return left < -LEEWAY_MS ? undefined : left;
  const lifetime = (exp - iat) * 1000;
  return isNew && left <= 0 ? lifetime : Math.min(left, lifetime);
}

/** The subject of a JWT, and an id that tells it from the same subject of other services. Undefined for other tokens. */
export function loginOf(token: string | undefined): { id: string; subject: string } | undefined {
  const { iss, sub } = segmentOf(token, 1);
  if (typeof sub !== 'string' && !Number.isSafeInteger(sub)) return undefined;
  return { id: JSON.stringify([iss ?? segmentOf(token, 0).kid, sub]), subject: String(sub) };
}

/** The header (0) or the claims (1) of a JWT; empty for other tokens. */
function segmentOf(token: string | undefined, index: 0 | 1): Record<string, unknown> {
  if (token === undefined || isLink(token)) return {};
  try {
    const base64 = token.split('.')[index]!.replaceAll('-', '+').replaceAll('_', '/');
    const bytes = fromBase64(base64.padEnd(4 * Math.ceil(base64.length / 4), '='));
    return { ...JSON.parse(new TextDecoder().decode(bytes)) };
  } catch {
    return {};
  }
}

export function tokenOf(
  option: OpenOptions['token'],
  timers: Pick<Timers, 'after'>,
): () => Promise<string | undefined> {
  return async () =>
    withVisitor(
      typeof option === 'function'
        ? await within(TOKEN_TIMEOUT_MS, timers, 'the token function', Promise.resolve(option()))
        : option,
    );
}
