/** Time limits: every request ends with a response or with StoreError `unreachable`. */
import { StoreError } from '../errors.js';
import type { Timers } from './timers.js';

/**
 * Like the platform's `fetch`. `timeout`: maximum milliseconds of silence before the response and between its parts.
 */
export type Fetch = (url: string, init?: RequestInit, timeout?: number) => Promise<Response>;

/** Milliseconds that the database engine may take to load and start. */
export const ENGINE_WITHIN = 120_000;
const TIMEOUT = 60_000;
/** Additional milliseconds for each character of the request, for the slowest upload that a server accepts. */
const UPLOAD_MS_PER_CHARACTER = 0.1;

/** Settles like the promise, or rejects after `ms` milliseconds. */
export function within<T>(ms: number, { after }: Pick<Timers, 'after'>, what: string, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = after(ms, () =>
      reject(new StoreError('unreachable', `${what} did not answer within ${Math.round(ms / 1000)} s`)),
    );
    promise.then(resolve, reject).finally(stop);
  });
}

/** Wraps `fetch` so that it fails if the server stops sending data. A signal cancels it until the response begins. */
export function withTimeouts(
  fetch: (url: string, init?: RequestInit) => Promise<Response>,
  timers: Pick<Timers, 'after'>,
): Fetch {
  return async (
    url,
    init = {},
    timeout = TIMEOUT + UPLOAD_MS_PER_CHARACTER * (typeof init.body === 'string' ? init.body.length : 0),
  ) => {
    const stop = new AbortController();
    const limited = <T>(promise: Promise<T>): Promise<T> =>
      within(timeout, timers, new URL(url, 'http://here').host, promise).catch((error: unknown) => {
        stop.abort(error);
        throw error;
      });
    const cancel = (): void => stop.abort();
    let response: Response;
    init.signal?.throwIfAborted();
    init.signal?.addEventListener('abort', cancel);
    try {
      response = await limited(fetch(url, { ...init, signal: stop.signal }));
    } finally {
      init.signal?.removeEventListener('abort', cancel);
    }
    // Chromium gives status 204 an empty body, but `new Response` rejects a body for it.
    const reader = response.status === 204 ? undefined : response.body?.getReader();
    if (reader === undefined) return response;
    const body = new ReadableStream<Uint8Array>({
      async pull(controller) {
        const { done, value } = await limited(reader.read());
        if (done) controller.close();
        else controller.enqueue(value);
      },
      cancel: (reason) => reader.cancel(reason),
    });
    return new Response(body, response);
  };
}
