/** Opens a store: loads the engine and the rows in parallel, then connects. */
import type { OpenOptions, Store } from '../api.js';
import type { DevicePlatform } from '../device/device-platform.js';
import { report } from '../errors.js';
import { Http, type ProjectFile } from '../sync/http.js';
import { Outbox } from '../sync/outbox.js';
import { createPlatform, type Platform } from '../sync/platform.js';
import { waitForPatternEngine } from '../validate/patterns.js';
import type { OpenedProject, RowSource } from './row-source.js';
import { LiveStore } from './store.js';
import { startEngine, WholeFile } from './whole-file.js';

/**
 * Like `openStore`, with your own WebSocket, `fetch` or timers. Tests and Node use it. With `downloaded`, the store starts
 * from this file instead of requesting it; `viewer.join` passes its snapshot.
 */
export async function openStoreOn(
  options: OpenOptions,
  overrides: Partial<DevicePlatform> = {},
  downloaded?: ProjectFile,
): Promise<Store> {
  const platform = createPlatform(overrides);
  const http = new Http(options, platform);
  const file = new WholeFile(http, startEngine(options, platform.timers));
  const devices = options.device ? await import('../device/device.js') : undefined;
  const device = await devices?.openDevice(options, file, http, platform);
  if (device === undefined)
    return startStore(file, await file.load(await http.project(options), options.only, downloaded), http, platform);
  const store = await device.openStore(options, downloaded);
  devices!.followStoredAssets(store.channel!, store.project, () => void continueUploads(store).catch(report));
  return store;
}

/** The page may never show a file, and so never load this code itself (SPEC B19). */
async function continueUploads(store: Store): Promise<void> {
  const { createAssets } = await import('../assets/index.js');
  createAssets(store);
}

/** Starts a store that has a connection of its own, and keeps its edits in memory. */
export async function startStore(
  source: RowSource,
  opened: OpenedProject,
  http: Http,
  platform: Platform,
): Promise<LiveStore> {
  const { contract, project } = opened.loaded;
  await waitForPatternEngine(contract.document, platform.timers);
  const store = new LiveStore({ source, opened, http, platform, outbox: new Outbox(platform.randomHex(32), project) });
  store.connection.start();
  return store;
}
