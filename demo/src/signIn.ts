/**
 * The access token of this browser tab. It survives reloads, is passed to panel windows, and is removed with the tab.
 */
const STORAGE_KEY = 'sharelite demo token';
/** The demo is directly below the root of its server, which may itself be below a path of a proxy. */
const SERVER = new URL('..', document.baseURI).href;

const token = read();

/** The server, project and token, as options for the client's functions. */
export function clientOptions(project: string): { url: string; project: string; token?: string } {
  return { url: SERVER, project, ...(token === undefined ? {} : { token }) };
}

/** The options that name the user's copy on this device. Without a login, each `?user=` counts as another user. */
export function deviceOptions(): { url: string; token?: string; device: true | { user: string } } {
  const user = new URLSearchParams(location.search).get('user');
  return token === undefined ? { url: SERVER, device: user ? { user } : true } : { url: SERVER, token, device: true };
}

/** Headers for the page's own requests. */
export function authorization(): Record<string, string> {
  return token === undefined ? {} : { Authorization: `Bearer ${token}` };
}

export const signedIn = (): boolean => token !== undefined;

/** Reloads the page with another token. Unsent edits are kept. */
export function signIn(value: string): void {
  sessionStorage.setItem(STORAGE_KEY, value.trim());
  location.reload();
}

/** Deletes the token and leaves the project. */
export function signOut(): void {
  if (signedIn()) sessionStorage.removeItem(STORAGE_KEY);
  location.replace(SERVER);
}

function read(): string | undefined {
  try {
    return sessionStorage.getItem(STORAGE_KEY) || undefined;
  } catch {
    return undefined;
  } // without storage, there is no token
}
