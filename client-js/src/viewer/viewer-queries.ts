/**
 * Sends queries to the worker. Repeats them after temporary errors, and with a new URL after the old one has expired.
 */
import { StoreError } from '../errors.js';
import type { ViewerResults } from '../worker/worker-messages.js';
import type { QueryOptions } from './viewer-api.js';
import type { WorkerCalls, RequestOf } from './worker-calls.js';
import { TRANSIENT_CODES } from './verify-responses.js';
import type { Budget } from './traffic.js';
import type { Timers } from '../sync/timers.js';

/** Milliseconds before each further attempt. */
const RETRY_DELAYS_MS = [300, 1500];
/** Ends a request whose host rejects every new URL too. */
const MAX_RENEWALS = 20;

/** A URL that resolves until `end` is called. */
export interface CancelToken {
  token: string;
  end: () => void;
}

/** What this module needs from the page and the viewer. */
export interface ViewerInternals {
  timers: Timers;
  /**
   * Creates a URL that resolves until it is revoked. A worker receives no messages while it works, so it checks this
   * URL to see whether it should continue.
   */
  sign(): CancelToken;
  /** The snapshot's current URL. */
  address(): string;
  /**
   * Gets a new URL for the snapshot and gives it to the worker. Returns false if there is no URL other than the expired
   * one.
   */
  renewUrl(expired: string): Promise<boolean>;
  onSuccess(): void;
  onFailure(error: StoreError): void;
}

type Extra = { budget: Budget; token?: string };

export class ViewerQueries {
  constructor(
    private readonly calls: WorkerCalls,
    private readonly internals: ViewerInternals,
    private readonly budget: Budget,
  ) {}

  /** Rejects with StoreError; with `aborted` as soon as the signal is triggered. */
  async send<O extends 'read' | 'query'>(
    makeRequest: (extra: Extra) => RequestOf<O>,
    { budget, signal, traffic }: QueryOptions = {},
  ): Promise<ViewerResults[O]> {
    const sign = signal && this.internals.sign();
    const extra = { budget: { ...this.budget, ...budget }, ...(sign === undefined ? {} : { token: sign.token }) };
    const aborted = new Promise<never>((_, reject) => {
      const onAbort = (): void => {
        sign?.end();
        reject(new StoreError('aborted', 'the request was cancelled'));
      };
      if (signal?.aborted) onAbort();
      else signal?.addEventListener('abort', onAbort, { once: true });
    });
    // It may reject after nothing is waiting for it any more.
    aborted.catch(() => undefined);
    try {
      return await this.withRetries(
        () => Promise.race([aborted, this.calls.call<O>(makeRequest(extra), { traffic })]),
        aborted,
      );
    } finally {
      sign?.end();
    }
  }

  /** Also used for operations that are not queries, such as opening the snapshot or loading the rest of the file. */
  async withRetries<T>(attempt: () => Promise<T>, aborted: Promise<never> = new Promise(() => undefined)): Promise<T> {
    for (let tries = 0; ; tries++) {
      try {
        const answer = await this.withValidUrl(attempt, aborted);
        this.internals.onSuccess();
        return answer;
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        this.internals.onFailure(error);
        if (!(await Promise.race([aborted, this.prepareRetry(error.code, tries)]))) throw error;
      }
    }
  }

  /** Signed URLs expire within minutes, so that is not a failure, and a long download needs several of them. */
  private async withValidUrl<T>(attempt: () => Promise<T>, aborted: Promise<never>): Promise<T> {
    for (let renewals = 0; ; renewals++) {
      const address = this.internals.address();
      try {
        return await attempt();
      } catch (error) {
        const hasExpired = error instanceof StoreError && error.code === 'forbidden' && renewals < MAX_RENEWALS;
        if (!hasExpired || !(await Promise.race([aborted, this.internals.renewUrl(address)]))) throw error;
      }
    }
  }

  private async prepareRetry(code: string, tries: number): Promise<boolean> {
    const wait = RETRY_DELAYS_MS[tries];
    if (!TRANSIENT_CODES.has(code) || wait === undefined) return false;
    await new Promise<void>((resolve) => void this.internals.timers.after(wait, resolve));
    return true;
  }
}
