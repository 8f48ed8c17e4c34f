/** Sends assets to the server: the manifest, the pieces that are missing, and the manifest again to confirm. */
import type { Store } from '../api.js';
import { StoreError } from '../errors.js';
import { Backoff } from '../sync/backoff.js';
import { readError } from '../sync/http.js';
import type { Platform } from '../sync/platform.js';
import type { AssetServer } from './asset-server.js';
import type { AssetStatus } from './assets-api.js';
import type { HashedAsset } from './asset-content.js';
import { reasonOf } from './remote-assets.js';

/** For all assets together. The server accepts four from one user. */
const REQUESTS_AT_ONCE = 3;
/** Milliseconds for a request, and in addition for each byte, as for a large mutation. */
const TIMEOUT_MS = 60_000;
const TIMEOUT_MS_PER_BYTE = 0.1;
/** The same request would get these answers again. */
const FINAL_STATUSES = [400, 403, 405, 409, 413, 415, 422];
const PROXY_LIMIT = 'a proxy in front of the server refuses the upload; it must allow requests of 8 MiB';

export interface Transfer {
  signal: AbortSignal;
  /** `bytes`: how many the server has. */
  onProgress(bytes: number): void;
  /** The upload waits for this reason, and continues by itself. */
  onDelay(reason: AssetStatus['error']): void;
}

type Attempt =
  | { kind: 'accepted'; missing: number[] }
  | { kind: 'rejected'; error: StoreError }
  | { kind: 'failed'; error: AssetStatus['error']; status?: number; retryAfterMs?: number };

export class PieceSender {
  private running = 0;
  /** In order of arrival, so that a small asset does not wait for the end of a large one. */
  private readonly waiting: (() => void)[] = [];

  constructor(
    private readonly server: AssetServer,
    private readonly store: Pick<Store, 'status' | 'on'>,
    private readonly platform: Pick<Platform, 'fetch' | 'timers'>,
  ) {}

  /** Retries until the server has all pieces. Rejects with StoreError if it refuses them, or with the signal's reason. */
  async send({ id, manifest, content }: HashedAsset, transfer: Transfer): Promise<void> {
    const backoff = new Backoff(this.platform.timers.random);
    for (let round = 0; ; round++) {
      const missing = (await this.put(id, undefined, async () => new TextEncoder().encode(manifest), transfer))!;
      let bytes = missing.reduce((rest, number) => rest - content.pieceSize(number), content.size);
      transfer.onProgress(bytes);
      if (missing.length === 0) return;
      // The server has lost pieces that it accepted.
      if (round > 0) await this.wait(backoff.next(), transfer.signal);
      const sendPieces = async (): Promise<void> => {
        for (let number = missing.shift(); number !== undefined; number = missing.shift()) {
          const piece = number;
          if ((await this.put(id, piece, () => content.piece(piece), transfer)) === undefined) missing.length = 0;
          else {
            bytes += content.pieceSize(piece);
            transfer.onProgress(bytes);
          }
        }
      };
      await Promise.all(Array.from({ length: REQUESTS_AT_ONCE }, sendPieces));
    }
  }

  /**
   * Returns the numbers of the missing pieces, or undefined if the server needs the manifest before this piece. A request
   * keeps its place while it is retried, which bounds both memory and the load on a server that is in trouble.
   */
  private async put(
    id: string,
    piece: number | undefined,
    read: () => Promise<Uint8Array<ArrayBuffer>>,
    { signal, onDelay }: Transfer,
  ): Promise<number[] | undefined> {
    if (this.running < REQUESTS_AT_ONCE) this.running++;
    else await new Promise<void>((resolve) => this.waiting.push(resolve));
    try {
      const backoff = new Backoff(this.platform.timers.random);
      for (;;) {
        signal.throwIfAborted();
        // The connection has checked that the user who is logged in is still the one who added the files.
        if (this.store.status.connection !== 'online') await this.wait(undefined, signal);
        const attempt = await this.attempt(piece === undefined ? id : `${id}/${piece}`, await read(), signal);
        signal.throwIfAborted();
        if (attempt.kind === 'accepted') return attempt.missing;
        if (attempt.kind === 'rejected') throw attempt.error;
        if (attempt.status === 404 && piece !== undefined) return undefined;
        onDelay(attempt.error);
        await this.wait(backoff.next(attempt.retryAfterMs), signal);
      }
    } finally {
      const next = this.waiting.shift();
      if (next === undefined) this.running--;
      else next();
    }
  }

  private async attempt(name: string, body: Uint8Array<ArrayBuffer>, signal: AbortSignal): Promise<Attempt> {
    const { servers, token: getToken } = this.server.http;
    const { base } = servers;
    const url = `${base}/v1${this.server.path}/${name}`;
    // Requests that fail together must not skip a node each.
    const leaveNode = (): void => void (servers.base === base && servers.next());
    try {
      const token = await getToken();
      const headers = {
        'Content-Type': 'application/octet-stream',
        ...(token && { Authorization: `Bearer ${token}` }),
      };
      const timeout = TIMEOUT_MS + TIMEOUT_MS_PER_BYTE * body.length;
      // Chromium sends a Blob many times faster than an array.
      const request = { method: 'PUT', headers, body: new Blob([body]), signal };
      const response = await this.platform.fetch(url, request, timeout);
      const { status } = response;
      if (status === 204) return { kind: 'accepted', missing: [] };
      if (response.ok)
        return { kind: 'accepted', missing: [...((await response.json()) as { missing: number[] }).missing] };
      const error = await readError(response, `PUT ${url}`);
      if (status === 413 && error.code === 'unreachable')
        return { kind: 'rejected', error: new StoreError('too_large', PROXY_LIMIT) };
      if (FINAL_STATUSES.includes(status) || error.code === 'over_quota') return { kind: 'rejected', error };
      if (status >= 500 || status === 421) leaveNode();
      const retryAfterMs = 1000 * Number(response.headers.get('retry-after')) || 0;
      return { kind: 'failed', error: reasonOf(error), status, retryAfterMs };
    } catch (error) {
      signal.throwIfAborted();
      leaveNode();
      return { kind: 'failed', error: { code: 'unreachable', message: `PUT ${url}: ${reasonOf(error).message}` } };
    }
  }

  /** Resolves after `ms`, or as soon as the store has connected again. */
  private wait(ms: number | undefined, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const end = (): void => {
        cancelTimer?.();
        unsubscribe();
        signal.removeEventListener('abort', end);
        if (signal.aborted) reject(signal.reason);
        else resolve();
      };
      const cancelTimer = ms === undefined ? undefined : this.platform.timers.after(ms, end);
      let wasOnline = this.store.status.connection === 'online';
      const unsubscribe = this.store.on('status', ({ connection }) => {
        if (connection === 'online' && !wasOnline) end();
        wasOnline = connection === 'online';
      });
      signal.addEventListener('abort', end);
    });
  }
}
