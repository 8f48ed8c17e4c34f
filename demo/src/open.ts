/** Reads the project, engine and token from the page's URL and opens the project. */
import { openStoreOn, type OpenOptions, type Store } from 'sharelite';
import type { Viewer } from 'sharelite/viewer';
import { deviceOptions } from './signIn';
import { BROWSER_ID } from './storage';

/** `project`: its displayed name. `viewer`: only in the read-only view. */
export interface Opened {
  store: Store;
  viewer?: Viewer;
  project: string;
  user: string;
}

const NAMES = ['Ada', 'Kai', 'Mira', 'Noor', 'Rui', 'Sol', 'Tove', 'Yuki'];

/** `onRequested` is called once the project's file has been requested. Until then, the page should keep the CPU free. */
export async function openFromAddress(address: URLSearchParams, onRequested: () => void): Promise<Opened> {
  const project = projectIn(address);
  if (address.has('view')) {
    onRequested();
    return (await import('./viewing/open')).openView(project);
  }
  const engine = address.get('engine');
  const options: OpenOptions = { ...deviceOptions(), project };
  if (engine === 'sqljs' || engine === 'sqlite-wasm') options.engine = engine;
  const store = await openStoreOn(options, {
    fetch: (url, init) => {
      const response = fetch(url, init);
      if (url.endsWith('/db')) onRequested();
      return response;
    },
  });
  assertScene(store);
  return { store, project: project.replace(/^name:/, ''), user: userName() };
}

/** The parts of the contract that the page needs. */
const REQUIRED_TABLES = ['site', 'layer', 'storey', 'element', 'annotation', 'clip', 'drawing', 'route', 'shot'];

export class NotAScene extends Error {
  constructor(readonly missing: readonly string[]) {
    super(`the contract of this project lacks ${missing.join(', ')}`);
  }
}

/** Throws NotAScene for projects with another contract. */
export function assertScene({ contract }: Pick<Store, 'contract'>): void {
  const missing = REQUIRED_TABLES.filter(
    (part) => !Object.hasOwn((contract.document.properties ?? {}) as object, part),
  );
  if (missing.length > 0) throw new NotAScene(missing);
}

/** A project id or `name:...`. */
export function projectIn(address: URLSearchParams): string {
  return address.get('project') || 'name:Riverside';
}

/** The same in all windows of a browser, unless the URL names the user. */
export function userName(): string {
  return new URLSearchParams(location.search).get('user') || (NAMES[Number(BROWSER_ID) % NAMES.length] ?? 'Guest');
}
