/**
 * Whose copy a page opens (SPEC B5). Only the server knows the user of a token, because its key file may add a prefix or
 * use another claim. The browser remembers the answer, so that the same login also starts offline.
 */
import type { OpenOptions } from '../api.js';
import { report } from '../errors.js';
import type { Http } from '../sync/http.js';
import { isLink, userOfLink } from '../sync/link-token.js';
import type { Identity } from '../sync/server-messages.js';
import { loginOf } from '../sync/token.js';

/** The server's names for clients without a login. Their copy is open to all users of the browser. */
export const WITHOUT_LOGIN = ['local', 'anonymous'];
const STORAGE_KEY = 'sharelite users';

/** Empty without a login. Rejects if the server must be asked and does not answer. */
export async function userOf(device: OpenOptions['device'], http: Http): Promise<string> {
  if (typeof device === 'object') return signedIn(device.user);
  const token = await http.token();
  if (isLink(token)) return (await userOfLink(token)) ?? askServer(http);
  const login = loginOf(token);
  if (login === undefined) return askServer(http);
  const known = knownUsers();
  // Without storage, the subject is the only way to start offline.
  if (known === undefined) return (await askServer(http).catch(() => '')) || login.subject;
  if (login.id in known) return known[login.id]!;
  const user = (await askServer(http)) || login.subject;
  // Another user may have logged in before the request was sent.
  if (loginOf(await http.token())?.id === login.id) storeUsers({ ...knownUsers(), [login.id]: user });
  return user;
}

/** The next page with a login of this user asks the server again. */
export function forgetUser(user: string): void {
  const known = knownUsers();
  if (known !== undefined) storeUsers(Object.fromEntries(Object.entries(known).filter(([, each]) => each !== user)));
}

async function askServer(http: Http): Promise<string> {
  return signedIn((await http.request('GET', '/me', (response) => response.json() as Promise<Identity>)).user);
}

const signedIn = (user: string | undefined): string => (!user || WITHOUT_LOGIN.includes(user) ? '' : user);

/** By the id of the login. Undefined in workers, which have no storage, and if the browser denies it. */
function knownUsers(): Record<string, string> | undefined {
  try {
    return JSON.parse(localStorage.getItem(STORAGE_KEY) ?? '{}');
  } catch {
    return undefined;
  }
}

function storeUsers(users: Record<string, string>): void {
  try {
    localStorage.setItem(STORAGE_KEY, JSON.stringify(users));
  } catch (error) {
    report(error);
  }
}
