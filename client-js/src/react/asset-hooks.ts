/** The React hook for assets. */
'use client';

import { useMemo, useSyncExternalStore } from 'react';
import type { AssetStatus } from '../assets/assets-api.js';
import { assetSource } from '../assets/asset-source.js';
import { useStore } from './hooks.js';

/** The URL and state of the file that a reference names. Without a reference, the state is `missing`. */
export function useAsset(ref: string | null | undefined): AssetStatus {
  const store = useStore();
  const { follow, get } = useMemo(() => assetSource(store, ref), [store, ref]);
  return useSyncExternalStore(follow, get, get);
}
