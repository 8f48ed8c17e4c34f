/** Opens a project as the address says. */
import { openStoreOn, type OpenOptions, type Store } from 'sharelite';
import type { Viewer } from 'sharelite/viewer';
import { address, userName } from './address';
import { network, platform } from './network';
import { deviceOptions } from './signIn';

/** `viewer`: only in the read-only view. */
export interface Opened {
  store: Store;
  viewer?: Viewer;
}

export const TABLES = ['site', 'layer', 'storey', 'element', 'annotation', 'clip', 'drawing', 'route', 'shot'];

/** `project`: an id or `name:...`. */
export async function openProject(project: string): Promise<Opened> {
  if (address.has('view')) return (await import('./viewing/open')).openView(project);
  // Trying a role leaves no copy behind.
  const options: OpenOptions = { ...deviceOptions, project, ...(address.has('as') && { device: false }) };
  const engine = address.get('engine');
  if (engine === 'sqljs' || engine === 'sqlite-wasm') options.engine = engine;
  const store = await openStoreOn(options, platform);
  assertSite(store);
  // One of the user's windows has the connection for all of them.
  if (store.status.storage !== 'memory') network.share(`network ${store.project} ${store.status.user} ${userName}`);
  return { store };
}

export function assertSite({ contract }: Pick<Store, 'contract'>): void {
  const missing = TABLES.filter((table) => !Object.hasOwn((contract.document.properties ?? {}) as object, table));
  if (missing.length > 0) throw Object.assign(new Error(missing.join(', ')), { code: 'not_a_site' });
}
