/** A static file host with the faults of real ones: Range ignored, truncated responses, stale cached bodies. */
import { createHash } from 'node:crypto';
import { StoreError } from '../../src/errors.js';
import type { Snapshot } from '../../src/viewer/snapshot.js';
import type { RangeResponse } from '../../src/viewer/verify-responses.js';
import type { SyncTransport } from '../../src/viewer/snapshot-reader.js';
import { rangesRequiredError } from '../../src/viewer/snapshot-reader.js';
import type { AsyncTransport } from '../../src/viewer/download-rest.js';

export const FAULTS = [
  'ignores Range',
  'sends half',
  'sends nothing',
  'sends too much',
  'sends the wrong range',
  'sends a stale range',
  'sends a stale range of the same size',
  'sends a whole older file',
  'truncates the whole file',
  'weakens the ETag',
  'omits the ETag',
  'hides Content-Range',
  'garbles Content-Range',
  'responds 503',
  'responds 404',
  'responds 410',
  'responds 412',
  'responds 403',
  'sends multipart',
  'loses the connection',
] as const;
export type Fault = (typeof FAULTS)[number];

export interface RangeRequest {
  from: number;
  to: number;
  headers: Record<string, string>;
}

const SNAPSHOT_URL = 'http://files.test/7-snapshot.db';
const STATUS: Partial<Record<Fault, number>> = {
  'responds 503': 503,
  'responds 404': 404,
  'responds 410': 410,
  'responds 412': 412,
  'responds 403': 403,
};

export class FileHost {
  readonly requests: RangeRequest[] = [];
  readonly snapshot: Snapshot;
  /** Faults of the next responses, in order. */
  faults: (Fault | undefined)[] = [];
  /** A fault of every response. */
  permanentFault: Fault | undefined;

  constructor(
    readonly file: Uint8Array,
    pageSize = 4096,
    readonly older = scramble(file),
    version = 7,
    project = 'p',
    url = SNAPSHOT_URL,
  ) {
    this.snapshot = { project, version, url, size: file.length, pageSize, hash: hashOf(file) };
  }

  readonly transport: SyncTransport = (_, headers) => {
    const [, from, last] = /^bytes=(\d+)-(\d+)$/.exec(headers.Range!)!.map(Number) as [number, number, number];
    const request = { from, to: last + 1, headers };
    this.requests.push(request);
    return this.respond(request, this.faults.shift() ?? this.permanentFault);
  };

  readonly asyncTransport: AsyncTransport = async (url, headers, maxBytes) => {
    const response = this.transport(url, headers);
    if (response.body.length > maxBytes) throw rangesRequiredError(maxBytes);
    return response;
  };

  private respond({ from, to }: RangeRequest, fault: Fault | undefined): RangeResponse {
    const { file, older } = this;
    const part = file.slice(from, to);
    const headers = { 'content-range': `bytes ${from}-${to - 1}/${file.length}`, etag: `"${this.snapshot.hash}"` };
    switch (fault) {
      case undefined:
        return rangeResponse(206, part, headers);
      case 'ignores Range':
        return rangeResponse(200, file.slice(), { etag: headers.etag });
      case 'sends half':
        return rangeResponse(206, part.slice(0, part.length >> 1), headers);
      case 'sends nothing':
        return rangeResponse(206, new Uint8Array(), headers);
      case 'sends too much':
        return rangeResponse(206, file.slice(from, to + 1), headers);
      case 'sends the wrong range':
        return rangeResponse(206, file.slice(0, to - from), {
          ...headers,
          'content-range': `bytes 0-${to - from - 1}/${file.length}`,
        });
      case 'sends a stale range':
        return rangeResponse(206, older.slice(from, to), {
          'content-range': `bytes ${from}-${to - 1}/${older.length + 512}`,
          etag: headers.etag,
        });
      case 'sends a stale range of the same size':
        return rangeResponse(206, older.slice(from, to), { ...headers, etag: '"older"' });
      case 'sends a whole older file':
        return rangeResponse(200, older.slice(), {});
      case 'truncates the whole file':
        return rangeResponse(200, file.slice(0, file.length >> 1), { etag: headers.etag });
      case 'weakens the ETag':
        return rangeResponse(206, part, { ...headers, etag: `W/${headers.etag}` });
      case 'omits the ETag':
        return rangeResponse(206, older.slice(from, to), { 'content-range': headers['content-range'] });
      case 'hides Content-Range':
        return rangeResponse(206, older.slice(from, to), { etag: headers.etag });
      case 'garbles Content-Range':
        return rangeResponse(206, older.slice(from, to), { ...headers, 'content-range': 'pages 1-2' });
      case 'sends multipart':
        return rangeResponse(206, older.slice(from, to), {
          etag: headers.etag,
          'content-type': 'multipart/byteranges; boundary=x',
        });
      case 'loses the connection':
        throw new StoreError('unreachable', 'the connection was lost');
      default:
        return rangeResponse(STATUS[fault]!, new TextEncoder().encode('error page'), {});
    }
  }
}

function rangeResponse(status: number, body: Uint8Array, headers: Record<string, string>): RangeResponse {
  return { status, body, header: (name) => headers[name] ?? null };
}

function scramble(file: Uint8Array): Uint8Array {
  return file.map((byte) => byte ^ 0x55);
}

export function hashOf(file: Uint8Array): string {
  const hash = createHash('sha256');
  for (let at = 0; at < file.length; at += 65_536)
    hash.update(
      createHash('sha256')
        .update(file.subarray(at, at + 65_536))
        .digest(),
    );
  return hash.digest('hex');
}
