/** The object that `createAssets` returns. It combines the files on this device with what the server has. */
import type { Status, Store, Unsubscribe } from '../api.js';
import { sameTree } from '../bindings/same.js';
import { Callbacks } from '../callbacks.js';
import { StoredAssets } from '../device/stored-assets.js';
import { invalid, notFound, report, StoreError } from '../errors.js';
import { memo } from '../memo.js';
import { findHost, type PluginHost } from '../store/plugin-host.js';
import { Http } from '../sync/http.js';
import type { LazyViewer } from '../viewer/page-viewer.js';
import type { FolderSource, ServerSource } from '../viewer/snapshot-source.js';
import type { Viewer } from '../viewer/viewer-api.js';
import { assetRef, encodePath, parseAssetRef } from './asset-ref.js';
import { AssetServer } from './asset-server.js';
import type {
  AddedAsset,
  AddOptions,
  AddProgress,
  AssetDetails,
  AssetInput,
  AssetPage,
  Assets,
  AssetStatus,
  AssetUpload,
  PruneOptions,
  PruneResult,
} from './assets-api.js';
import { filesOf, unpackTiles } from './chosen-files.js';
import { refOfLocalUrl } from './local-urls.js';
import { hashAsset, joinFiles } from './manifest.js';
import { PieceSender } from './piece-sender.js';
import { RemoteAssets } from './remote-assets.js';
import { cancelled, closed, Uploads, type Upload } from './uploads.js';

const MISSING: AssetStatus = { url: undefined, state: 'missing', progress: 0, error: undefined, loading: false };
const READY: AssetStatus = { ...MISSING, state: 'ready', progress: 1 };

const instances = new WeakMap<object, Assets>();

/** The assets of a store or viewer: the same object for each call, until that is closed. */
export function createAssets<P>(store: Store<P> | Viewer): Assets {
  const host = findHost(store);
  const assets = instances.get(host ?? store) ?? new ProjectAssets(store as Store, host);
  instances.set(host ?? store, assets);
  return assets;
}

class ProjectAssets implements Assets {
  /** A published folder has `folder`. A server has `server` and `remote`, and only a store has `local`. */
  private readonly folder: string | undefined;
  private readonly server: AssetServer | undefined;
  private readonly remote: RemoteAssets | undefined;
  private readonly local: Uploads | undefined;
  /** The last status of each reference, so that an equal one is the same object. */
  private readonly statuses = new Map<string, AssetStatus>();
  private readonly watchers = new Map<string, Callbacks<[]>>();
  private readonly uploadsChanged = new Callbacks<[readonly AssetUpload[]]>();
  private listed: readonly AssetUpload[] | undefined;

  constructor(
    private readonly store: Pick<Store, 'status' | 'on'>,
    host: PluginHost | undefined,
  ) {
    const onChange = (id: string): void => this.changed(id);
    if (host !== undefined) {
      const { http, platform, channel } = host;
      const { project } = store as Store;
      const stored = channel && new StoredAssets(channel.copy, project);
      this.server = new AssetServer(http, project);
      const remote = new RemoteAssets(this.server, platform.timers, onChange, stored);
      const sender = new PieceSender(this.server, store, platform);
      const onSent = (id: string): Promise<void> => remote.refresh(id);
      const onUpload = (id: string): void => {
        this.changed(id);
        this.tellStore(host, id);
      };
      this.remote = remote;
      this.local = new Uploads({ store, channel, stored, platform, sender, onChange: onUpload, onSent });
    } else {
      const viewer = store as unknown as LazyViewer;
      const source = viewer.source as ServerSource | FolderSource | undefined;
      if (source === undefined) throw invalid('this requires a store or a viewer that was opened in the same thread');
      if ('token' in source) {
        const { timers } = viewer.platform;
        const http = new Http(
          { url: source.base, token: source.token as () => Promise<string> },
          { fetch: source.fetch, timers },
        );
        this.server = new AssetServer(http, source.project);
        this.remote = new RemoteAssets(this.server, timers, onChange);
      } else this.folder = new URL('assets/', source.url).href;
    }
    this.followStore();
  }

  async add(input: AssetInput, { name, onProgress, signal }: AddOptions = {}): Promise<AddedAsset> {
    const mustContinue = (): void => {
      if (signal?.aborted) throw cancelled();
      if (this.store.status.connection === 'closed') throw closed();
    };
    mustContinue();
    if (this.local === undefined || !(this.store as Store).canWrite())
      throw new StoreError('forbidden', 'adding files requires a store whose user may write');
    const content = joinFiles(await unpackTiles(await filesOf(input, name), mustContinue));
    const { paths, size } = content;
    const tell = (phase: AddProgress['phase'], bytes: number): void => {
      try {
        onProgress?.({ phase, bytes, total: size });
      } catch (error) {
        report(error);
      }
    };
    const asset = await hashAsset(content, (bytes) => {
      tell('hashing', bytes);
      mustContinue();
    });
    const { upload, uploaded, withdraw } = await this.local.add(asset, (bytes) => tell('uploading', bytes));
    if (signal?.aborted) {
      await withdraw();
      throw cancelled();
    }
    const onAbort = (): void => void withdraw().catch(report);
    const stopListening = (): void => signal?.removeEventListener('abort', onAbort);
    signal?.addEventListener('abort', onAbort);
    uploaded.then(stopListening, stopListening);
    const { id } = asset;
    const known = new Set(paths);
    const ref = (path = paths.length === 1 ? paths[0] : undefined): string => {
      if (path === undefined) throw invalid(`the asset has ${paths.length} files; pass the path of one`);
      if (!known.has(path)) throw notFound(`the asset has no file ${path}`);
      return assetRef(id, path);
    };
    return { id, paths, size, storage: this.local.storageOf(upload), ref, uploaded };
  }

  url(ref: string | null | undefined): string | undefined {
    return this.status(ref).url;
  }

  status(ref: string | null | undefined): AssetStatus {
    const file = parseAssetRef(ref);
    if (file === undefined) return MISSING;
    const status = this.currentStatus(file.id, file.path);
    if (!sameTree(this.statuses.get(ref!), status)) this.statuses.set(ref!, status);
    return this.statuses.get(ref!)!;
  }

  subscribe(ref: string | null | undefined, callback: (status: AssetStatus) => void): Unsubscribe {
    const file = parseAssetRef(ref);
    if (file === undefined) return () => undefined;
    let last = this.status(ref);
    const unsubscribe = memo(this.watchers, file.id, () => new Callbacks<[]>()).add(() => {
      const before = last;
      last = this.status(ref);
      if (last !== before) callback(last);
    });
    let unwatch = this.remote?.watch(file.id);
    return () => {
      unsubscribe();
      unwatch?.();
      unwatch = undefined;
    };
  }

  readonly resolve = (url: string): string => this.url(refOfLocalUrl(url)) ?? url;

  get uploads(): readonly AssetUpload[] {
    this.listed ??= [...(this.local?.all.values() ?? [])]
      .filter(({ state }) => state !== 'sent')
      .map((upload) => {
        const { paths, size } = upload.content;
        return { id: upload.id, paths, size, storage: this.local!.storageOf(upload), ...this.stateOf(upload) };
      });
    return this.listed;
  }

  onUploads(callback: (uploads: readonly AssetUpload[]) => void): Unsubscribe {
    return this.uploadsChanged.add(callback);
  }

  async retry(id: string): Promise<void> {
    if (this.local === undefined) throw notFound('a viewer has no uploads');
    await this.local.retry(id);
  }

  async discard(id: string): Promise<void> {
    await this.local?.discard(id);
  }

  async list({ after, limit }: { after?: string | undefined; limit?: number } = {}): Promise<AssetPage> {
    return this.requireServer().page({ after, limit });
  }

  async get(id: string): Promise<AssetDetails> {
    return this.requireServer().get(id);
  }

  async remove(id: string): Promise<void> {
    await this.requireServer().remove(id);
    // A running upload would bring it back.
    await this.discard(id);
    await this.remote!.refresh(id);
  }

  async prune(options: PruneOptions = {}): Promise<PruneResult> {
    const result = await this.requireServer().prune(options);
    const removed = new Set(options.dryRun ? [] : result.removed.map(({ id }) => id));
    this.remote!.expire(({ id }) => removed.has(id));
    return result;
  }

  private currentStatus(id: string, path: string): AssetStatus {
    if (this.remote === undefined) return { ...READY, url: `${this.folder}${id}/${encodePath(path)}` };
    const { info, error, isAnswered } = this.remote.read(id);
    if (info?.url !== undefined) return { ...READY, url: info.url + encodePath(path) };
    const upload = this.local?.all.get(id);
    const url = upload?.urls.get(path);
    if (upload !== undefined && url !== undefined) return { ...MISSING, url, ...this.stateOf(upload) };
    return { ...MISSING, progress: info?.size ? info.received / info.size : 0, error, loading: !isAnswered };
  }

  private stateOf({ id, state, bytes, content, error }: Upload): Pick<AssetUpload, 'state' | 'progress' | 'error'> {
    // Another window may be the one that sends it.
    const received = Math.max(bytes, this.remote!.known(id)?.info?.received ?? 0);
    return { state: state === 'rejected' ? state : 'local', progress: received / (content.size || 1), error };
  }

  private changed(id: string): void {
    const upload = this.local?.all.get(id);
    // `release` calls this method again.
    if (upload?.state === 'sent' && this.remote!.known(id)?.info?.url !== undefined) return this.local!.release(id);
    if (upload !== undefined || this.listed?.some((listed) => listed.id === id)) this.announceUploads();
    this.watchers.get(id)?.emit();
  }

  /** Shows an upload in the status of the store while it runs, and in `store.rejected` if it fails. */
  private tellStore(host: PluginHost, id: string): void {
    const { all } = this.local!;
    const upload = all.get(id);
    if (upload?.state === 'rejected') {
      const actions = { retry: () => this.retry(id), discard: () => void this.discard(id).catch(report) };
      host.rejected.addUpload({ id, paths: upload.content.paths }, { ...upload.error!, errors: [] }, actions);
    } else host.rejected.removeUpload(id);
    host.setUploads([...all.values()].filter(({ state }) => state === 'sending').length);
  }

  private announceUploads(): void {
    this.listed = undefined;
    if (this.uploadsChanged.size > 0) this.uploadsChanged.emit(this.uploads);
  }

  private followStore(): void {
    let last = this.store.status;
    const follow = (status: Status): void => {
      const before = last;
      last = status;
      if (status.connection === 'closed') return this.close();
      if (status.storage !== before.storage) this.announceUploads();
      const hasConnected = status.connection === 'online' && before.connection !== 'online';
      const haveRightsChanged = rightsOf(status) !== rightsOf(before);
      // Access may also have changed while the store was offline, or be the reason why it is offline.
      if (hasConnected || haveRightsChanged || (status.error && status.error.code !== before.error?.code))
        this.remote?.expire(() => true, haveRightsChanged);
      // A role that hides something learns of an asset only once a row that refers to it is committed.
      else if (status.hides && status.pending < before.pending) this.remote?.hurry();
    };
    if (last.connection === 'closed') this.close();
    else this.store.on('status', follow);
  }

  private close(): void {
    this.watchers.clear();
    this.uploadsChanged.clear();
    this.remote?.close();
    this.local?.close();
  }

  private requireServer(): AssetServer {
    if (this.server === undefined) throw invalid('a published folder has no server to ask about its assets');
    return this.server;
  }
}

function rightsOf({ user, role, readable }: Status): string {
  return JSON.stringify([user, role, readable]);
}
