/**
 * The assets that this user has added, from `add` until the server serves them (SPEC B19).
 *
 * With `device`, they are stored there, and all windows show them. Every window asks for the Web Lock of each upload, so
 * one sends it, and another continues when that window closes. Without locks they all send it, which does no harm.
 */
import type { Status, Store } from '../api.js';
import type { DevicePlatform } from '../device/device-platform.js';
import { notFound, report, StoreError } from '../errors.js';
import type { WindowChannel } from '../store/plugin-host.js';
import type { AssetStatus } from './assets-api.js';
import { LocalUrls } from './local-urls.js';
import type { HashedAsset } from './asset-content.js';
import type { PieceSender } from './piece-sender.js';
import { reasonOf } from './remote-assets.js';
import { ASSETS_TOPIC, type StoredAsset, type StoredAssets } from '../device/stored-assets.js';

/** Milliseconds for which local URLs outlive their upload, so that loaders that have just got one can finish. */
const REVOKE_AFTER_MS = 60_000;
const DAMAGED_CODES = ['unreadable_file', 'invalid'];

type WindowMessage = { type: 'stored' | 'discarded'; id: string };

/** A call of `add` or `retry` that waits for the end of an upload. */
interface Waiter {
  resolve(): void;
  reject(error: StoreError): void;
  onProgress?: ((bytes: number) => void) | undefined;
}

export interface Upload extends HashedAsset {
  readonly urls: LocalUrls;
  isStored: boolean;
  /** `sent`: the server has it, but has not given a URL yet. */
  state: 'sending' | 'rejected' | 'sent';
  /** Bytes that the server has, as far as this window has sent them. */
  bytes: number;
  error: AssetStatus['error'];
  /** How many calls of `add` need it. An earlier page or another window counts as one. */
  claims: number;
  readonly waiters: Set<Waiter>;
  stop: AbortController;
}

export interface UploadsParts {
  store: Pick<Store, 'status'>;
  /** Both are undefined without `device`. */
  channel: WindowChannel | undefined;
  stored: StoredAssets | undefined;
  platform: Pick<DevicePlatform, 'timers' | 'locks'>;
  sender: PieceSender;
  onChange(id: string): void;
  /** Asks the server for the URL. Never rejects. */
  onSent(id: string): Promise<void>;
}

export class Uploads {
  readonly all = new Map<string, Upload>();
  private readonly stored: StoredAssets | undefined;
  /** Changes of the list happen one after another, because each of them waits for the device. */
  private work: Promise<unknown> = Promise.resolve();
  private readonly revocations = new Set<() => void>();
  private isClosed = false;

  constructor(private readonly parts: UploadsParts) {
    const { channel, stored } = parts;
    this.stored = stored;
    if (channel === undefined || stored === undefined) return;
    channel.listen(ASSETS_TOPIC, (data) => {
      const { type, id } = data as WindowMessage;
      this.queue(async () => (type === 'discarded' ? this.release(id) : this.adopt(await stored.find(id)))).catch(
        report,
      );
    });
    this.queue(async () => {
      for (const asset of await stored.all()) await this.adopt(asset);
    }).catch(report);
  }

  storageOf({ isStored }: Upload): Status['storage'] {
    return isStored ? this.parts.store.status.storage : 'memory';
  }

  /** Stores an asset if there is room, and starts its upload. `withdraw` undoes this call. */
  add(
    asset: HashedAsset,
    onProgress: Waiter['onProgress'],
  ): Promise<{ upload: Upload; uploaded: Promise<void>; withdraw(): Promise<void> }> {
    return this.queue(async () => {
      const { id } = asset;
      const earlier = this.all.get(id);
      const upload = earlier?.state === 'sending' ? earlier : await this.create(asset);
      upload.claims++;
      const { waiter, promise } = waitFor(upload, onProgress);
      if (upload !== earlier) {
        this.start(upload);
        if (upload.isStored) this.broadcast({ type: 'stored', id });
      }
      const withdraw = async (): Promise<void> => {
        upload.waiters.delete(waiter);
        waiter.reject(cancelled());
        if (--upload.claims === 0 && this.all.get(id) === upload) await this.discard(id);
      };
      return { upload, uploaded: promise, withdraw };
    });
  }

  async retry(id: string): Promise<void> {
    const { promise } = await this.queue(async () => {
      const upload = this.all.get(id);
      if (upload === undefined) throw notFound(`the asset ${id} is not on this device; add its files again`);
      if (upload.state === 'sent') return { promise: undefined };
      if (upload.state === 'rejected') {
        if (upload.isStored) await this.stored!.setRejection(id, undefined).catch(report);
        if (this.isClosed) throw closed();
        this.start(upload);
        if (upload.isStored) this.broadcast({ type: 'stored', id });
      }
      return waitFor(upload);
    });
    await promise;
  }

  discard(id: string): Promise<void> {
    return this.queue(async () => {
      if (this.all.get(id)?.isStored)
        await this.stored!.delete(id).catch((error: unknown) => {
          throw new StoreError(
            'unavailable',
            `the files cannot be deleted from this device: ${reasonOf(error).message}`,
          );
        });
      this.broadcast({ type: 'discarded', id });
      this.release(id);
    });
  }

  /** Forgets an upload in this window. */
  release(id: string): void {
    const upload = this.all.get(id);
    if (upload === undefined) return;
    this.all.delete(id);
    settle(upload, this.isClosed ? closed() : cancelled());
    const revoke = (): void => {
      cancelTimer();
      this.revocations.delete(revoke);
      upload.urls.revoke();
    };
    const cancelTimer = this.parts.platform.timers.after(REVOKE_AFTER_MS, revoke);
    this.revocations.add(revoke);
    this.parts.onChange(id);
  }

  /** What is stored stays on the device. */
  close(): void {
    this.isClosed = true;
    for (const id of [...this.all.keys()]) this.release(id);
    for (const revoke of [...this.revocations]) revoke();
  }

  private async create(asset: HashedAsset): Promise<Upload> {
    const { stored } = this;
    const canStore = stored !== undefined && this.parts.store.status.storage !== 'memory';
    // From here on the stored bytes are used, so the user may move or change the files.
    const copy = canStore ? await this.store(stored, asset) : undefined;
    return this.register(copy ?? asset, copy !== undefined, this.all.has(asset.id) ? 1 : 0);
  }

  /** Undefined if the device is full or denies storage, which `AddedAsset.storage` reports. */
  private async store(stored: StoredAssets, asset: HashedAsset): Promise<StoredAsset | undefined> {
    try {
      // A rejected upload of the same files need not be copied again, unless its bytes are the problem.
      const code = (await stored.find(asset.id))?.rejection?.code;
      if (code === undefined || DAMAGED_CODES.includes(code)) await stored.put(asset);
      else await stored.setRejection(asset.id, undefined);
      return await stored.find(asset.id);
    } catch {
      return undefined;
    }
  }

  /** Takes up an asset that another window or an earlier page has stored. */
  private async adopt(asset: StoredAsset | undefined): Promise<void> {
    if (asset === undefined || this.isClosed || this.all.get(asset.id)?.state === 'sending') return;
    const upload = await this.register(asset, true, 1).catch((error: unknown) => {
      if (!this.isClosed) throw error;
    });
    if (upload === undefined) return;
    if (asset.rejection === undefined) this.start(upload);
    else this.reject(upload, asset.rejection);
  }

  private async register({ id, manifest, content }: HashedAsset, isStored: boolean, claims: number): Promise<Upload> {
    const urls = await LocalUrls.create(id, content);
    if (this.isClosed) throw closed();
    const upload: Upload = {
      id,
      manifest,
      content,
      urls,
      isStored,
      claims,
      state: 'sending',
      bytes: 0,
      error: undefined,
      waiters: new Set(),
      stop: new AbortController(),
    };
    this.release(id);
    this.all.set(id, upload);
    return upload;
  }

  private start(upload: Upload): void {
    upload.state = 'sending';
    upload.error = undefined;
    upload.stop = new AbortController();
    void this.run(upload, upload.stop.signal);
    this.parts.onChange(upload.id);
  }

  private async run(upload: Upload, signal: AbortSignal): Promise<void> {
    try {
      await this.withLock(upload, signal, () => this.send(upload, signal));
      await this.parts.onSent(upload.id);
      signal.throwIfAborted();
    } catch (error) {
      if (!signal.aborted) this.reject(upload, reasonOf(error));
      return;
    }
    upload.state = 'sent';
    upload.bytes = upload.content.size;
    settle(upload, undefined);
    this.parts.onChange(upload.id);
  }

  /** The result is on the device before the lock is released, so the next window finds it there. */
  private async send(upload: Upload, signal: AbortSignal): Promise<void> {
    const { id } = upload;
    const { sender, store, onChange } = this.parts;
    const stored = upload.isStored ? this.stored : undefined;
    if (stored !== undefined) {
      const found = await stored.find(id);
      if (found?.rejection) throw new StoreError(found.rejection.code, found.rejection.message);
      // Another window has finished or discarded it, unless the user has deleted the whole copy.
      if (found === undefined && upload.waiters.size === 0 && store.status.storage !== 'memory') return;
    }
    try {
      await sender.send(upload, {
        signal,
        onProgress: (bytes) => {
          upload.bytes = bytes;
          upload.error = undefined;
          for (const waiter of upload.waiters) waiter.onProgress?.(bytes);
          onChange(id);
        },
        onDelay: (reason) => {
          upload.error = reason;
          onChange(id);
        },
      });
    } catch (error) {
      if (!signal.aborted) await stored?.setRejection(id, reasonOf(error)).catch(report);
      throw error;
    }
    await stored?.delete(id).catch(report);
  }

  private async withLock({ id, isStored }: Upload, signal: AbortSignal, act: () => Promise<void>): Promise<void> {
    const locks = this.parts.platform.locks ?? globalThis.navigator?.locks;
    if (!isStored || locks === undefined) return act();
    await locks.request(`${this.parts.channel!.copy} ${id}`, { signal }, act);
  }

  private reject(upload: Upload, reason: NonNullable<AssetStatus['error']>): void {
    upload.state = 'rejected';
    upload.error = reason;
    settle(upload, new StoreError(reason.code, reason.message));
    this.parts.onChange(upload.id);
  }

  private broadcast(message: WindowMessage): void {
    if (!this.isClosed) this.parts.channel?.broadcast(ASSETS_TOPIC, message);
  }

  private queue<T>(action: () => Promise<T>): Promise<T> {
    const result = this.work.then(action);
    // The caller gets the error.
    this.work = result.catch(() => undefined);
    return result;
  }
}

function waitFor(upload: Upload, onProgress?: Waiter['onProgress']): { waiter: Waiter; promise: Promise<void> } {
  let waiter!: Waiter;
  const promise = new Promise<void>((resolve, reject) => {
    waiter = { resolve, reject, onProgress };
  });
  // Awaiting it is optional, and the status has the error too.
  promise.catch(() => undefined);
  upload.waiters.add(waiter);
  return { waiter, promise };
}

/** Ends the requests of an upload, and tells those who wait for it. */
function settle({ waiters, stop }: Upload, error: StoreError | undefined): void {
  stop.abort();
  for (const { resolve, reject } of waiters) {
    if (error === undefined) resolve();
    else reject(error);
  }
  waiters.clear();
}

export function cancelled(): StoreError {
  return new StoreError('aborted', 'the upload was cancelled');
}

export function closed(): StoreError {
  return new StoreError('closed', 'the store is closed');
}
