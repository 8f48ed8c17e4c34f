/** The status of an asset's file for the frameworks. A module of its own, so that pages without assets do not load them. */
import type { Store } from '../api.js';
import type { AssetStatus } from '../assets/assets-api.js';
import { createAssets } from '../assets/assets.js';
import type { Viewer } from '../viewer/viewer-api.js';
import type { ObservableValue } from './source.js';

export function assetSource<P>(store: Store<P> | Viewer, ref: string | null | undefined): ObservableValue<AssetStatus> {
  const assets = createAssets(store);
  return { get: () => assets.status(ref), follow: (listener) => assets.subscribe(ref, listener) };
}
