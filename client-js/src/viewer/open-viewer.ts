/** Opens a viewer: loads the engine and looks up the newest snapshot in parallel, then opens the snapshot. */
import type { OpenOptions, Store } from '../api.js';
import { StoreError } from '../errors.js';
import { Http, type ProjectFile } from '../sync/http.js';
import { within } from '../sync/timeouts.js';
import { createPlatform, type Platform } from '../sync/platform.js';
import { readIdentity } from '../sync/server-messages.js';
import { Servers } from '../sync/servers.js';
import { tokenOf } from '../sync/token.js';
import type { JoinOptions, Viewer, ViewerOptions } from './viewer-api.js';
import { WorkerCalls, type Port } from './worker-calls.js';
import type { ViewerInternals } from './viewer-queries.js';
import type { Snapshot } from './snapshot.js';
import { FolderSource, ServerSource, type SnapshotSource } from './snapshot-source.js';
import { LazyViewer } from './page-viewer.js';

/** What a viewer needs from the page. Tests replace it. */
export interface ViewerEnvironment {
  platform: Partial<Platform>;
  /** Creates the connection to the worker. */
  port(options: ViewerOptions): Port;
  /** Creates a token that the worker can check. It becomes invalid when it is revoked or the page is closed. */
  sign: ViewerInternals['sign'];
  /** Whether the page is visible. */
  seen(): boolean;
}

const MIB = 1_048_576;
const DEFAULT_BUDGET = { bytes: 8 * MIB, requests: 256 };
const DEFAULT_CACHE_BYTES = 32 * MIB;
const DEFAULT_POLL_SECONDS = 30;
/** Milliseconds until the worker must have sent its first message. */
const WORKER_TIMEOUT_MS = 60_000;

/**
 * `openViewer` with your own environment, for tests and Node. Rejects with StoreError if the viewer cannot be opened.
 */
export async function openViewerOn(
  options: ViewerOptions,
  { platform: overrides, port, sign, seen }: ViewerEnvironment,
): Promise<Viewer> {
  const platform = createPlatform(overrides);
  let viewer: LazyViewer | undefined;
  const calls = new WorkerCalls(port(options), (total) => viewer?.updateTraffic(total));
  const { wasmUrl, budget, cacheBytes = DEFAULT_CACHE_BYTES, maxDownloadBytes = DEFAULT_CACHE_BYTES } = options;
  try {
    const started = calls.call<'start'>({ op: 'start', ...(wasmUrl === undefined ? {} : { wasmUrl }) });
    const starting = within(WORKER_TIMEOUT_MS, platform.timers, "the viewer's worker", started);
    // The error surfaces when `starting` is awaited.
    starting.catch(() => undefined);
    const source = await sourceOf(options, platform);
    const openLive = (
      file: () => Promise<Uint8Array<ArrayBuffer>>,
      snapshot: Snapshot,
      joining: JoinOptions,
    ): Promise<Store> => join(file, snapshot, { ...options, ...joining }, platform);
    viewer = new LazyViewer(
      await source.newest(true),
      calls,
      source,
      { timers: platform.timers, sign },
      { ...DEFAULT_BUDGET, ...budget },
      openLive,
    );
    await starting;
    const { token, end } = sign();
    await viewer.open({ etagIsHash: source.etagIsHash, cacheBytes, maxDownloadBytes, token }).finally(end);
  } catch (error) {
    calls.end(new StoreError('closed', 'the viewer could not be opened'));
    throw error;
  }
  pollForSnapshots(viewer, options.pollSeconds ?? DEFAULT_POLL_SECONDS, platform, seen);
  return viewer;
}

async function sourceOf(
  { base, url, project, token }: ViewerOptions,
  { fetch, timers }: Platform,
): Promise<SnapshotSource> {
  if (base !== undefined) return new FolderSource(new URL(base, globalThis.location?.href).href, fetch);
  if (project === undefined)
    throw new StoreError('invalid', 'set `project`, or `base` to the URL of a published folder');
  const server = new Servers(url).base;
  const id = await new Http({ url: server, token }, { fetch, timers }).project({ project });
  return new ServerSource(server, id, fetch, tokenOf(token, timers));
}

function pollForSnapshots(viewer: LazyViewer, seconds: number, { timers }: Platform, seen: () => boolean): void {
  if (seconds <= 0) return;
  const poll = (): void => {
    cancel = timers.after(seconds * 1000, poll);
    if (seen()) void viewer.checkForNewer();
  };
  let cancel = timers.after(seconds * 1000, poll);
  viewer.on('status', ({ connection }) => {
    if (connection === 'closed') cancel();
  });
}

/**
 * Opens a store with the viewer's file; the changefeed continues from its version. First asks the server for the user's
 * rights. The file of a role is not used, because the user's scope may be another one.
 */
async function join(
  file: () => Promise<Uint8Array<ArrayBuffer>>,
  { project, role }: Snapshot,
  options: ViewerOptions & JoinOptions,
  platform: Platform,
): Promise<Store> {
  const { device, engine, token, wasmUrl } = options;
  const url = new Servers(options.url).base;
  const download = async (): Promise<ProjectFile> => {
    const rights = await new ServerSource(url, project, platform.fetch, tokenOf(token, platform.timers)).rights();
    return { project, bytes: await file(), identity: readIdentity(JSON.parse(rights)), scope: {} };
  };
  const downloaded = role === undefined ? await download() : undefined;
  const { openStoreOn } = await import('../store/open-store.js');
  const storeOptions: OpenOptions = {
    // The copy on the device is found by the name or id with which the application opens the project.
    url,
    ...(device ? { device, project: options.project ?? project } : { project }),
    ...(engine === undefined ? {} : { engine }),
    ...(token === undefined ? {} : { token }),
    ...(wasmUrl === undefined ? {} : { wasmUrl }),
  };
  return openStoreOn(storeOptions, platform, downloaded);
}
