/**
 * Makes sure that all data comes from one snapshot: builds the requests and verifies the responses.
 *
 * Servers and proxies may ignore Range or send another part, another version or an incomplete body. Every response is
 * checked against the snapshot's size and the entity tag of the first response; complete files are checked against the
 * hash.
 */
import { StoreError } from '../errors.js';
import type { Snapshot } from './snapshot.js';
import { snapshotHash } from './snapshot-hash.js';

/** The bytes from `from` up to, but not including, `to`. */
export interface Span {
  from: number;
  to: number;
}

export interface RangeResponse {
  status: number;
  /** By lower-case name; null if the header is missing or hidden by CORS. */
  header(name: string): string | null;
  body: Uint8Array;
}

/** The requested part, or the whole file if `from` is 0. */
export interface Piece {
  from: number;
  bytes: Uint8Array;
}

/** Temporary errors, after which the same request may be repeated. */
export const TRANSIENT_CODES = new Set(['unreachable', 'unavailable', 'truncated']);

/** Stands for a complete body without a tag. No partial response can be matched with it. */
const UNTAGGED = '';

export class SnapshotResponses {
  /** The tag that all responses must have; undefined before the first one. */
  private tag: string | undefined;

  /** `etagIsHash`: the snapshot comes from a Sharelite server, whose entity tags are hashes. */
  constructor(
    private readonly snapshot: Snapshot,
    private readonly etagIsHash: boolean,
    private readonly sameOrigin: boolean,
  ) {
    if (etagIsHash) this.tag = `"${snapshot.hash}"`;
  }

  /** Browsers would send a CORS preflight request for If-Match, which not every file host allows. */
  headers({ from, to }: Span): Record<string, string> {
    const range = { Range: `bytes=${from}-${to - 1}` };
    return this.sameOrigin && this.tag?.startsWith('"') ? { ...range, 'If-Match': this.tag } : range;
  }

  /** Throws StoreError unless the response is certainly from this snapshot. */
  accept(requested: Span, response: RangeResponse): Piece {
    if (response.status === 206) return this.part(requested, response);
    if (response.status === 200) return this.whole(response);
    throw this.statusError(response.status);
  }

  private part(requested: Span, response: RangeResponse): Piece {
    const contentRange = response.header('content-range');
    if (contentRange === null)
      throw this.error('unreadable', 'this page cannot read Content-Range; expose it and ETag with CORS');
    const range = /^bytes (\d+)-(\d+)\/(\d+)$/.exec(contentRange);
    if (range === null) throw this.error('unreadable', `Content-Range: ${contentRange.slice(0, 100)}`);
    const [from, last, total] = range.slice(1).map(Number) as [number, number, number];
    if (total !== this.snapshot.size)
      throw this.replacedError(`its size changed to ${total} bytes from ${this.snapshot.size}`);
    this.checkTag(response);
    if (from !== requested.from || last !== requested.to - 1)
      throw this.error('unreadable', `bytes ${requested.from}-${requested.to - 1} were requested, got ${from}-${last}`);
    if (response.body.length !== requested.to - requested.from)
      throw this.error('truncated', `got ${response.body.length} of ${requested.to - requested.from} bytes`);
    return { from, bytes: response.body };
  }

  /** The server or a proxy ignored Range. */
  private whole(response: RangeResponse): Piece {
    const { size, hash } = this.snapshot;
    const { body } = response;
    if (body.length !== size) throw this.replacedError(`got ${body.length} bytes instead of a part of ${size}`);
    if (snapshotHash(body) !== hash) throw this.replacedError('the download is complete, but its hash is wrong');
    this.checkWhole(tagOf(response));
    return { from: 0, bytes: body };
  }

  /**
   * Parts are only identified by their tag. With parts of another tag in the cache, even the right file would give a
   * mixture.
   */
  private checkWhole(tag: string | undefined): void {
    if (this.etagIsHash) return;
    this.tag ??= tag ?? UNTAGGED;
    if (strong(tag ?? UNTAGGED) !== strong(this.tag))
      throw this.replacedError(
        `the whole file has the tag ${(tag ?? '(none)').slice(0, 100)}, its parts have ${this.tag || '(none)'}`,
      );
  }

  private checkTag(response: RangeResponse): void {
    const tag = tagOf(response);
    if (tag === undefined)
      throw this.error(
        'unreadable',
        'this page cannot read ETag or Last-Modified, which tell versions apart; send one, and expose it with CORS',
      );
    this.tag ??= tag;
    if (strong(tag) !== strong(this.tag))
      throw this.replacedError(`its tag changed to ${tag.slice(0, 100)} from ${this.tag}`);
  }

  private statusError(status: number): StoreError {
    const { version } = this.snapshot;
    if (status === 410)
      return this.error('retired', `version ${version} is no longer served; call refresh() for a newer one`);
    if (status === 412 || status === 416) return this.replacedError(`the server answered ${status}`);
    if (status === 401 || status === 403)
      return this.error('forbidden', `the server answered ${status}; the URL may have expired`);
    if (status === 404) return this.error('gone', 'the file was not found (404); call refresh() for a newer one');
    if (status === 421 || status === 429 || status >= 500)
      return this.error('unavailable', `the server answered ${status}`);
    return this.error('unreadable', `the server answered ${status}`);
  }

  private replacedError(detail: string): StoreError {
    return this.error(
      'replaced',
      `this is not version ${this.snapshot.version} any more: ${detail}; call refresh() for a newer one`,
    );
  }

  private error(code: string, detail: string): StoreError {
    return new StoreError(code, `${withoutQuery(this.snapshot.url)}: ${detail}`);
  }
}

function tagOf(response: RangeResponse): string | undefined {
  return response.header('etag') ?? response.header('last-modified') ?? undefined;
}

/** Compressing proxies weaken entity tags although the bytes are the same. */
function strong(tag: string): string {
  return tag.replace(/^W\//, '');
}

/** Removes signatures from URLs in error messages. */
export function withoutQuery(url: string): string {
  return url.replace(/[?#].*$/s, '');
}
