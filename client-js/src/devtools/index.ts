/**
 * Entry point `sharelite/devtools`: the inspector. Bundlers load this module only in development. In production, the
 * same import gives the ordinary `openStore`.
 */
import type { OpenOptions, OpenStore, Store } from '../api.js';
import { openStoreOn } from '../store/open-store.js';
import { showPanel } from './panel.js';
import { Recorder } from './recorder.js';
import { SimulatedNetwork } from './simulated-network.js';

/** Like `openStore` of `sharelite`. In a page, it also shows the inspector until the store is closed. */
export const openStore: OpenStore = (options) =>
  typeof document === 'undefined' ? openStoreOn(options) : openInspected(options);

async function openInspected(options: OpenOptions): Promise<Store> {
  const network = new SimulatedNetwork();
  const store = await openStoreOn(options, network.platform);
  const hide = showPanel(store, new Recorder(store), network);
  // With `device`, any window of the user can send the edits of this one.
  const stopSharing = options.device ? network.share(`sharelite inspector ${store.project}`) : undefined;
  store.on('status', ({ connection }) => {
    if (connection !== 'closed') return;
    hide();
    stopSharing?.();
  });
  return store;
}
