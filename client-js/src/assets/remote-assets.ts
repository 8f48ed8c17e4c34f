/** What the server has said about assets. Asks in batches, polls the missing ones, and renews URLs (SPEC S33, S34). */
import type { StoredAssets } from '../device/stored-assets.js';
import { report } from '../errors.js';
import { memo } from '../memo.js';
import type { Timers } from '../sync/timers.js';
import type { AssetServer } from './asset-server.js';
import type { AssetInfo, AssetStatus } from './assets-api.js';

const MAX_IDS = 100;
const FIRST_POLL_MS = 2_000;
const MAX_POLL_MS = 30_000;
/** A URL is replaced this long before it expires, so that running downloads can finish. */
const RENEW_MARGIN_MS = 3_600_000;
/** Timers stand still while the device sleeps, so long waits are cut into parts. */
const MAX_TIMER_MS = 60_000;
/** The URLs of a user who gets these answers do not work any more. */
const DENIED_CODES = ['forbidden', 'not_found', 'invalid_link'];

export interface RemoteAsset {
  readonly id: string;
  /** Undefined if the server does not know the asset. */
  info: AssetInfo | undefined;
  error: AssetStatus['error'];
  isAnswered: boolean;
}

interface Entry extends RemoteAsset {
  watchers: number;
  /** When to ask next, in milliseconds since 1970. */
  due: number;
  /** Milliseconds from the last poll to the next one. */
  delay: number;
  /** Counts requests, so that a late answer does not replace a newer one. */
  requests: number;
  /** The user's rights may have changed since the URL was signed. */
  isOutdated: boolean;
}

export class RemoteAssets {
  private readonly entries = new Map<string, Entry>();
  /** Those that are watched, or were read while they were due. */
  private readonly wanted = new Set<Entry>();
  private timer: { at: number; cancel(): void } | undefined;
  private isClosed = false;

  constructor(
    private readonly server: AssetServer,
    private readonly timers: Timers,
    private readonly onAnswer: (id: string) => void,
    private readonly stored?: Pick<StoredAssets, 'findUrls' | 'setUrls'>,
  ) {}

  known(id: string): RemoteAsset | undefined {
    return this.entries.get(id);
  }

  /** What is known now. Asks the server if it is time to. */
  read(id: string): RemoteAsset {
    const entry = this.entry(id);
    if (entry.due <= this.timers.now()) this.want(entry);
    return entry;
  }

  /** Keeps an asset up to date until the returned function is called, which must happen at most once. */
  watch(id: string): () => void {
    const entry = this.entry(id);
    entry.watchers++;
    this.want(entry);
    return () => {
      if (--entry.watchers === 0) this.wanted.delete(entry);
    };
  }

  /** Asks at once. A failure is reported in `RemoteAsset.error`. */
  refresh(id: string): Promise<void> {
    const entry = this.entry(id);
    entry.delay = 0;
    return this.ask([entry]);
  }

  /** Asks again about some assets: soon if they are watched, otherwise when they are next read. */
  expire(isAffected: (asset: RemoteAsset) => boolean, haveRightsChanged = false): void {
    for (const entry of this.entries.values()) {
      if (!isAffected(entry)) continue;
      entry.isOutdated ||= haveRightsChanged;
      entry.requests++;
      entry.delay = entry.due = 0;
      if (entry.watchers > 0 || !entry.isAnswered) this.want(entry);
    }
  }

  /** Polls the assets that the server does not know as often as at first, but not more often. */
  hurry(): void {
    for (const entry of this.wanted) {
      if (entry.info !== undefined || entry.due === Infinity) continue;
      entry.due += FIRST_POLL_MS - entry.delay;
      entry.delay = FIRST_POLL_MS;
      this.want(entry);
    }
  }

  close(): void {
    this.isClosed = true;
    this.timer?.cancel();
  }

  private entry(id: string): Entry {
    return memo(this.entries, id, () => ({
      id,
      info: undefined,
      error: undefined,
      isAnswered: false,
      watchers: 0,
      due: 0,
      delay: 0,
      requests: 0,
      isOutdated: false,
    }));
  }

  private want(entry: Entry): void {
    this.wanted.add(entry);
    const now = this.timers.now();
    const at = Math.min(entry.due, now + MAX_TIMER_MS);
    if (this.isClosed || (this.timer !== undefined && this.timer.at <= Math.max(at, now))) return;
    this.timer?.cancel();
    this.timer = { at, cancel: this.timers.after(Math.max(0, at - now), () => void this.poll()) };
  }

  private async poll(): Promise<void> {
    this.timer = undefined;
    const now = this.timers.now();
    const wanted = [...this.wanted];
    this.wanted.clear();
    // Polls that are nearly due join the others, so that they share requests from then on.
    const due = wanted.some((entry) => entry.due <= now)
      ? wanted.filter((entry) => entry.due <= now + (entry.watchers > 0 ? entry.delay / 2 : 0))
      : [];
    for (const entry of due) entry.due = Infinity;
    for (const entry of wanted) if (entry.watchers > 0) this.want(entry);
    for (let at = 0; at < due.length && !this.isClosed; at += MAX_IDS) await this.ask(due.slice(at, at + MAX_IDS));
  }

  private async ask(entries: readonly Entry[]): Promise<void> {
    const requests = entries.map((entry) => ++entry.requests);
    for (const entry of entries) entry.due = Infinity;
    const ids = entries.map(({ id }) => id);
    let found: AssetInfo[] = [];
    let error: AssetStatus['error'];
    try {
      found = await this.server.find(ids);
    } catch (failure) {
      error = reasonOf(failure);
    }
    if (!isFinal(error)) found = await this.storedUrls(ids);
    const answered: Entry[] = [];
    for (const [at, entry] of entries.entries()) {
      if (this.isClosed || entry.requests !== requests[at]) continue;
      answered.push(entry);
      this.update(
        entry,
        found.find(({ id }) => id === entry.id),
        error,
      );
      if (entry.watchers > 0) this.want(entry);
      this.onAnswer(entry.id);
    }
    // If the device is full or denies storage, only a later start without a network misses them.
    if (isFinal(error) && !this.isClosed) this.stored?.setUrls(answered).catch(() => undefined);
  }

  /** The URLs that earlier pages were given, and that have not expired (SPEC B22). */
  private async storedUrls(ids: readonly string[]): Promise<AssetInfo[]> {
    const found = (await this.stored?.findUrls(ids).catch(report)) ?? [];
    return found.filter(({ expires }) => (expires ?? Infinity) > this.timers.now());
  }

  private update(entry: Entry, info: AssetInfo | undefined, error: AssetStatus['error']): void {
    const now = this.timers.now();
    entry.isAnswered = true;
    entry.error = error;
    if (isFinal(error)) {
      if (!this.keepsUrl(entry, info)) entry.info = info;
      entry.isOutdated = false;
    } else if (entry.info === undefined && info !== undefined) {
      entry.info = info;
      entry.isOutdated = true;
    }
    if (error !== undefined || entry.info?.url === undefined) {
      entry.delay = Math.min(MAX_POLL_MS, Math.max(FIRST_POLL_MS, entry.delay * 2));
      entry.due = now + entry.delay;
      return;
    }
    entry.delay = 0;
    // If the local clock is far ahead, even a new URL looks expired.
    entry.due = Math.max((entry.info.expires ?? Infinity) - RENEW_MARGIN_MS, now + RENEW_MARGIN_MS / 4);
  }

  /** A new URL empties caches and reloads scenes, so one that only lives longer is not taken early. */
  private keepsUrl({ info: old, isOutdated }: Entry, info: AssetInfo | undefined): boolean {
    if (isOutdated || old?.expires === undefined || info?.expires === undefined) return false;
    const isSameNode = old.url!.startsWith(`${this.server.http.servers.base}/`);
    return isSameNode && info.expires > old.expires && this.timers.now() < old.expires - RENEW_MARGIN_MS;
  }
}

/** Whether the server has said which URLs the user may have. */
function isFinal(error: AssetStatus['error']): boolean {
  return error === undefined || DENIED_CODES.includes(error.code);
}

/** Not `instanceof StoreError`: in a page without a bundler, the store's script has a class of its own. */
export function reasonOf(error: unknown): NonNullable<AssetStatus['error']> {
  const { code, message = String(error) } = (error ?? {}) as { code?: unknown; message?: string };
  return { code: typeof code === 'string' ? code : 'unreachable', message };
}
