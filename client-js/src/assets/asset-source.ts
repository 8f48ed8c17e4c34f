/** The status of an asset's file, in the form that all frameworks can observe. */
import type { Store } from '../api.js';
import type { AssetStatus } from './assets-api.js';
import { createAssets } from './assets.js';
import type { Viewer } from '../viewer/viewer-api.js';
import type { ObservableValue } from '../bindings/source.js';

export function assetSource<P>(store: Store<P> | Viewer, ref: string | null | undefined): ObservableValue<AssetStatus> {
  const assets = createAssets(store);
  return { get: () => assets.status(ref), follow: (listener) => assets.subscribe(ref, listener) };
}
