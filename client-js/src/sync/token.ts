/** Authentication tokens: how to get one, and when it expires. */
import type { OpenOptions } from '../api.js';
import { isLink, userOfLink, withVisitor } from './link-token.js';
import { within } from './timeouts.js';
import type { Timers } from './timers.js';

/**
 * Time limit for a token function in milliseconds. If users must log in first, the application should return the same
 * promise on each call.
 */
const TOKEN_TIMEOUT_MS = 20_000;

/** Expiry time of a JWT in milliseconds since 1970; undefined if it has none or is not a JWT. */
export function expiryOf(token: string | undefined): number | undefined {
  const { exp } = claimsOf(token);
  return typeof exp === 'number' ? exp * 1000 : undefined;
}

/** The user of a JWT or a link; undefined if only the server can tell. */
export async function subjectOf(token: string | undefined): Promise<string | undefined> {
  if (isLink(token)) return userOfLink(token);
  const { sub } = claimsOf(token);
  return typeof sub === 'string' ? sub : undefined;
}

function claimsOf(token = ''): { exp?: unknown; sub?: unknown } {
  if (isLink(token)) return {};
  try {
    return JSON.parse(atob(token.split('.')[1]!.replaceAll('-', '+').replaceAll('_', '/'))) as object;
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
