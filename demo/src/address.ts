/**
 * The parameters of the page: `project`, `user`, `lang`, `engine`; `panel`, `view` or `wall` for the other ways to show
 * a project; `as` with the id of the link that an owner is trying.
 */
import { BROWSER_ID } from './storage';

export const address = new URLSearchParams(location.search);

export const NAMES = ['Ada', 'Kai', 'Mira', 'Noor', 'Rui', 'Sol', 'Tove', 'Yuki'];

/** The same in all windows of a browser, unless the address names the user. */
export const userName = address.get('user') || NAMES[Number(BROWSER_ID) % NAMES.length]!;

/** The address of this page with other parameters. null removes one. */
export function addressWith(changes: Record<string, string | null>, hash = location.hash): string {
  const url = new URL(location.href);
  for (const [name, value] of Object.entries(changes))
    if (value === null) url.searchParams.delete(name);
    else url.searchParams.set(name, value);
  url.hash = hash;
  return url.href;
}

/** The address of a site's editor, or of the list of sites. */
export const siteAddress = (project: string | null): string => addressWith({ project, view: null, as: null }, '');
