/** HTTP requests in a browser's worker: synchronous ones for SQLite, and asynchronous ones. */
import { StoreError } from '../errors.js';
import { rangesRequiredError, type SyncTransport } from '../viewer/snapshot-reader.js';
import type { AsyncTransport } from '../viewer/download-rest.js';
import { withoutQuery } from '../viewer/verify-responses.js';
import { withTimeouts } from '../sync/timeouts.js';
import { timers } from '../sync/platform.js';

/** Milliseconds that a server may take for one part. */
const TIMEOUT = 30_000;

const fetchWithTimeouts = withTimeouts((url, init) => fetch(url, init), timers);

/** Synchronous requests are only allowed in workers. */
export const transport: SyncTransport = (url, headers) => {
  const request = new XMLHttpRequest();
  request.open('GET', url, false);
  request.responseType = 'arraybuffer';
  request.timeout = TIMEOUT;
  for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
  try {
    request.send();
  } catch (error) {
    throw unreachable(url, error);
  }
  return {
    status: request.status,
    header: (name) => request.getResponseHeader(name),
    body: new Uint8Array((request.response as ArrayBuffer | null) ?? []),
  };
};

export const asyncTransport: AsyncTransport = async (url, headers, maxBytes) => {
  try {
    const response = await fetchWithTimeouts(url, { headers }, TIMEOUT);
    return {
      status: response.status,
      header: (name) => response.headers.get(name),
      body: await bodyOf(response, maxBytes),
    };
  } catch (error) {
    throw error instanceof StoreError ? error : unreachable(url, error);
  }
};

async function bodyOf(response: Response, maxBytes: number): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  const reader = response.body?.getReader();
  let length = Number(response.headers.get('content-length') ?? 0) > maxBytes ? Infinity : 0;
  while (reader !== undefined && length <= maxBytes) {
    const { done, value } = await reader.read();
    if (done) break;
    parts.push(value);
    length += value.length;
  }
  if (length > maxBytes) {
    void reader?.cancel();
    throw rangesRequiredError(maxBytes);
  }
  const body = new Uint8Array(length);
  for (let at = 0; parts.length > 0; ) {
    const part = parts.shift()!;
    body.set(part, at);
    at += part.length;
  }
  return body;
}

/** Checks a URL that the page created for a request and revokes when the answer is no longer needed. */
export function isUrlValid(token: string): boolean {
  try {
    const request = new XMLHttpRequest();
    request.open('GET', token, false);
    request.send();
    return request.status === 200;
  } catch {
    return false;
  }
}

function unreachable(url: string, error: unknown): StoreError {
  return new StoreError('unreachable', `${withoutQuery(url)}: ${(error as Error).message}`);
}
