/** The tokens of links: `link.<project id>.<secret>`, to which each browser appends `.<visitor>` (SPEC P). */
import { toHex } from '../capture/base64.js';
import { StoreError } from '../errors.js';
import { memo } from '../memo.js';
import { randomHex } from './platform.js';

const LINK_TOKEN = /^link\.([0-9a-f]{32})\.[\w-]+(\.[\w-]+)?$/;

/** By project id. A page stays the same visitor, even if the browser's storage is denied or cleared. */
const visitors = new Map<string, string>();

/** The id of the project that a link opens; undefined for other tokens. */
export function projectOfLink(token = ''): string | undefined {
  return LINK_TOKEN.exec(token)?.[1];
}

export const isLink = (token: string | undefined): token is `link.${string}` => projectOfLink(token) !== undefined;

/** Appends this browser's visitor to the token of a link, unless it has one. Other tokens stay as they are. */
export function withVisitor(token: string | undefined): string | undefined {
  const [, project, visitor] = LINK_TOKEN.exec(token ?? '') ?? [];
  if (project === undefined || visitor !== undefined) return token;
  return `${token}.${memo(visitors, project, () => storedVisitor(project))}`;
}

function storedVisitor(project: string): string {
  const key = `sharelite visitor ${project}`;
  const fresh = randomHex(32);
  try {
    const stored = localStorage.getItem(key) ?? '';
    if (/^[0-9a-f]{32}$/.test(stored)) return stored;
    localStorage.setItem(key, fresh);
  } catch {
    // Node has no storage, and browsers may deny it. Then the visitor lasts as long as the page.
  }
  return fresh;
}

/** The user that the server derives from a link's token; undefined in pages without HTTPS, which cannot hash. */
export async function userOfLink(token: string): Promise<string | undefined> {
  const hash = await crypto.subtle?.digest('SHA-256', new TextEncoder().encode(token));
  return hash && `visitor:${toHex(new Uint8Array(hash)).slice(0, 32)}`;
}

export const INVALID_LINK = {
  code: 'invalid_link',
  message: 'this link was revoked or has expired, or its project was deleted; ask for a new link',
};

/** The server gives one answer for all invalid tokens, but logging in again does not repair a link. */
export function explainForLink(error: StoreError, token: string | undefined): StoreError {
  const isInvalid = error.code === 'unauthenticated' && isLink(token);
  return isInvalid ? new StoreError(INVALID_LINK.code, INVALID_LINK.message) : error;
}
