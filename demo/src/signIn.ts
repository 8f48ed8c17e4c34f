/**
 * Who the user is. An access token belongs to this browser tab: it survives reloads, is passed to panel windows, and is
 * removed with the tab. A link in the address takes its place.
 */
import { readLink, type OpenOptions } from 'sharelite';
import { address } from './address';
import { readStored, writeStored } from './storage';

const STORAGE_KEY = 'sharelite demo token';
/** The demo is directly below the root of its server, which may itself be below a path of a proxy. */
const url = new URL('..', document.baseURI).href;

const ownToken = readStored(STORAGE_KEY, 'sessionStorage');
export const link = readLink();

/** The server and the user's token, as options for the client's functions. */
export const ownOptions: { url: string; token?: string } = ownToken ? { url, token: ownToken } : { url };
export const clientOptions = link ? { url, token: link.token } : ownOptions;
export const hasToken = clientOptions.token !== undefined;

const user = address.get('user');
/** Names the user's copy on this device. Without a login, each `?user=` counts as another user. */
export const deviceOptions = {
  ...clientOptions,
  device: user && !hasToken ? { user } : true,
} satisfies Partial<OpenOptions>;

/** Reloads the page with another token. Unsent edits are kept. */
export function signIn(token: string): void {
  writeStored(STORAGE_KEY, token.trim(), 'sessionStorage');
  location.reload();
}

/** Deletes the token and leaves the demo. */
export function signOut(): void {
  writeStored(STORAGE_KEY, '', 'sessionStorage');
  location.replace(url);
}
