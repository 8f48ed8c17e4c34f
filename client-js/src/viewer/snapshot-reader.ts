/**
 * Reads one snapshot in blocks, as if it were a local file. Synchronous, because SQLite's file access is.
 *
 * A failed read changes nothing: cached blocks stay, and the read can be repeated.
 */
import { StoreError } from '../errors.js';
import { ReadAhead } from './read-ahead.js';
import { BlockCache } from './block-cache.js';
import type { Snapshot } from './snapshot.js';
import { TRANSIENT_CODES, SnapshotResponses, type RangeResponse, type Piece, type Span } from './verify-responses.js';
import { Meter } from './traffic.js';

/** Sends a request and waits for the response. Throws StoreError `unreachable`. */
export type SyncTransport = (url: string, headers: Record<string, string>) => RangeResponse;

export interface ReaderOptions {
  /** Maximum size of the cached blocks in bytes. */
  cacheBytes: number;
  /** Maximum size of a file that is downloaded completely if the server ignores Range. */
  maxDownloadBytes: number;
  /** Whether the entity tag is the snapshot's hash, as on a Sharelite server. */
  etagIsHash: boolean;
  sameOrigin: boolean;
}

/** The whole file, and the parts of it that are not loaded yet. */
export interface Download {
  file: Uint8Array<ArrayBuffer>;
  missing: Span[];
}

const MIN_BLOCK_BYTES = 4096;
const FIRST_FETCH_BYTES = 32_768;
const MAX_FETCH_BYTES = 262_144;
/** Truncated responses are requested once more immediately. */
const MAX_ATTEMPTS = 2;

export class SnapshotReader {
  readonly blockSize: number;
  readonly blocks: BlockCache;
  readonly responses: SnapshotResponses;
  readonly maxDownloadBytes: number;
  /** URL of the snapshot. It may expire and be replaced by another URL of the same snapshot. */
  url: string;
  /** A download of the whole file that stopped because the URL expired. The next one continues it. */
  interruptedDownload: Download | undefined;
  /** Counts the traffic of the current query. */
  meter = new Meter();
  /** Called before every request. May throw to stop. */
  beforeRequest: () => void = () => undefined;
  private readonly readAhead: ReadAhead;
  private whole: Uint8Array | undefined;
  private fatalError: StoreError | undefined;

  constructor(
    readonly snapshot: Snapshot,
    private readonly transport: SyncTransport,
    { cacheBytes, maxDownloadBytes, etagIsHash, sameOrigin }: ReaderOptions,
    /** Counts all traffic. */
    readonly total = new Meter(),
  ) {
    this.url = snapshot.url;
    this.maxDownloadBytes = maxDownloadBytes;
    this.blockSize = Math.max(snapshot.pageSize, MIN_BLOCK_BYTES);
    this.blocks = new BlockCache(cacheBytes);
    this.readAhead = new ReadAhead(MAX_FETCH_BYTES / this.blockSize);
    this.responses = new SnapshotResponses(snapshot, etagIsHash, sameOrigin);
  }

  get size(): number {
    return this.snapshot.size;
  }

  /** The beginning of the file, which has the schema. */
  get first(): Span {
    return { from: 0, to: Math.min(Math.max(FIRST_FETCH_BYTES, this.blockSize), this.size) };
  }

  /** The whole file, if a server that ignores Range has sent it. */
  get file(): Uint8Array | undefined {
    return this.whole;
  }

  /** Reads bytes from `offset` on into `into`. Returns the number of bytes read. Throws StoreError. */
  read(offset: number, into: Uint8Array): number {
    const end = Math.min(offset + into.length, this.size);
    for (let at = offset; at < end; ) {
      const number = Math.floor(at / this.blockSize);
      const start = number * this.blockSize;
      const part = this.get(number).subarray(at - start, Math.min(end - start, this.blockSize));
      into.set(part, at - offset);
      at += part.length;
    }
    return Math.max(0, end - offset);
  }

  has({ from, to }: Span): boolean {
    for (let at = from; at < to; at += this.blockSize) if (!this.blocks.has(at / this.blockSize)) return false;
    return true;
  }

  /** Caches a fetched part, which must begin at a block boundary. */
  store({ from, bytes }: Piece): void {
    if (bytes.length === this.size) this.whole = bytes;
    else
      for (let at = 0; at < bytes.length; at += this.blockSize)
        this.blocks.put((from + at) / this.blockSize, bytes.slice(at, at + this.blockSize));
  }

  /** Takes over the unchanged blocks of another snapshot. */
  inherit(before: SnapshotReader, changed: (page: number) => boolean): void {
    if (before.blockSize !== this.blockSize) return;
    const pages = this.blockSize / this.snapshot.pageSize;
    for (const [number, block] of before.blocks.entries()) {
      const full = block.length === this.blockSize && (number + 1) * this.blockSize <= this.size;
      if (full && !anyOf(number * pages + 1, pages, changed)) this.blocks.put(number, block);
    }
  }

  /** Drops all blocks because one of them is not from this snapshot. */
  clear(): void {
    for (const [number] of [...this.blocks.entries()]) this.blocks.drop(number);
    this.whole = undefined;
  }

  private get(number: number): Uint8Array {
    const start = number * this.blockSize;
    if (this.whole !== undefined) return this.whole.subarray(start, start + this.blockSize);
    const cached = this.blocks.get(number);
    if (cached === undefined) return this.miss(number);
    this.readAhead.recordHit(number);
    return cached;
  }

  private miss(number: number): Uint8Array {
    const piece = this.fetch(this.spanOf(number));
    this.store(piece);
    const start = number * this.blockSize - piece.from;
    return piece.bytes.subarray(start, start + this.blockSize);
  }

  /** The range to fetch: read-ahead up to the next cached block. */
  private spanOf(number: number): Span {
    const plan =
      number === 0
        ? { from: 0, count: Math.ceil(FIRST_FETCH_BYTES / this.blockSize) }
        : this.readAhead.planFetch(number);
    let [first, last] = [number, number];
    const end = Math.ceil(this.size / this.blockSize);
    while (first > Math.max(plan.from, 0) && !this.blocks.has(first - 1)) first--;
    while (last + 1 < Math.min(plan.from + plan.count, end) && !this.blocks.has(last + 1)) last++;
    return { from: first * this.blockSize, to: Math.min((last + 1) * this.blockSize, this.size) };
  }

  private fetch(span: Span): Piece {
    if (this.fatalError !== undefined) throw this.fatalError;
    for (let remaining = MAX_ATTEMPTS; ; ) {
      try {
        return this.request(span);
      } catch (error) {
        if (--remaining === 0 || !(error instanceof StoreError && TRANSIENT_CODES.has(error.code))) throw error;
      }
    }
  }

  private request(span: Span): Piece {
    this.beforeRequest();
    this.meter.checkBudget(span.to - span.from);
    const response = this.metered(() => this.transport(this.url, this.responses.headers(span)));
    if (response.status === 200 && response.body.length > this.maxDownloadBytes) {
      this.fatalError = rangesRequiredError(this.maxDownloadBytes);
      throw this.fatalError;
    }
    return this.responses.accept(span, response);
  }

  /** Failed requests count, too. */
  private metered(request: () => RangeResponse): RangeResponse {
    let bytes = 0;
    try {
      const response = request();
      bytes = response.body.length;
      return response;
    } finally {
      this.meter.count(bytes);
      this.total.count(bytes);
    }
  }
}

/** Such a server would send the whole file for every request, so it is not asked again. */
export function rangesRequiredError(maxBytes: number): StoreError {
  return new StoreError(
    'no_ranges',
    'the server or a proxy ignores Range requests;' +
      ` enable 206 responses, or raise \`maxDownloadBytes\` above ${maxBytes.toLocaleString('en')}`,
  );
}

function anyOf(first: number, count: number, predicate: (page: number) => boolean): boolean {
  for (let page = first; page < first + count; page++) if (predicate(page)) return true;
  return false;
}
