/**
 * Sends mutations in order of their counters, up to the server's limit of unanswered ones. Large mutations use POST.
 */
import type { MutationId, Rejection } from '../api.js';
import { StoreError, report } from '../errors.js';
import type { NamedTimers } from './named-timers.js';
import type { Backoff } from './backoff.js';
import type { Http } from './http.js';
import { DEFAULT_LIMITS, type Answer, type FromServer, type Limits } from './server-messages.js';
import type { Outbox } from './outbox.js';

/** Errors after which nothing was recorded. The same bytes are sent again a little later. */
export const NOT_PROCESSED = new Set([
  'out_of_order',
  'over_quota',
  'rate_limited',
  'unauthenticated',
  'unavailable',
  'unknown',
  'unreachable',
]);
const RETRY_TIMER = 'again';

export interface Wire {
  readonly live: boolean;
  send(text: string): void;
  /** An answer outside the changefeed. */
  answered(answer: Answer): void;
  cursor(): number;
  /** Why mutations wait until the workspace has room again; undefined once they no longer do. */
  overQuota(error: { code: string; message: string } | undefined): void;
}

export class PushSender {
  limits: Limits = DEFAULT_LIMITS;
  /** The last mutation that was sent with POST. */
  private posted: MutationId | undefined;
  /** The mutation that waits because the workspace is over its quota. */
  private refused: MutationId | undefined;

  constructor(
    private readonly outbox: Outbox,
    private readonly wire: Wire,
    private readonly http: Http,
    private readonly project: string,
    private readonly timers: NamedTimers,
    private readonly backoff: Backoff,
  ) {}

  /** After a reconnect, everything unanswered must be sent again. */
  restart(): void {
    this.timers.cancel(RETRY_TIMER);
    this.outbox.retry();
  }

  flush(): void {
    // Mutations after an unprocessed one would be out of order.
    while (this.wire.live && !this.isPosting && !this.timers.has(RETRY_TIMER)) {
      // Leaves one slot free: at its limit, the server stops reading and would not see pings.
      const next = this.outbox.next(Math.max(1, this.limits.in_flight - 1));
      if (next === undefined) return;
      if (exceedsBytes(next.text, this.limits.frame)) {
        // A POST request may overtake the websocket, so all earlier mutations must be answered first.
        if (next.first) void this.post(next.id, next.text);
        return;
      }
      this.wire.send(next.text);
      this.outbox.markSent(next.id);
    }
  }

  answered(answer: Answer): void {
    this.wire.answered(answer);
    this.progressed();
  }

  /** Answers have arrived, so more can be sent. */
  progressed(): void {
    if (this.refused !== undefined && !this.outbox.isWaiting(this.refused)) {
      this.refused = undefined;
      this.wire.overQuota(undefined);
    }
    this.backoff.reset();
    this.flush();
  }

  rejected({ id, version, rejection, retryAfter }: Omit<Extract<FromServer, { type: 'rejected' }>, 'type'>): void {
    if (NOT_PROCESSED.has(rejection.code)) this.retry(id, retryAfter, rejection);
    else this.answered({ kind: 'rejected', id, version, rejection });
  }

  private retry(id: MutationId, retryAfter: number, why: Pick<Rejection, 'code' | 'message'> | undefined): void {
    this.outbox.retry(id);
    if (!this.timers.has(RETRY_TIMER)) this.timers.set(RETRY_TIMER, this.backoff.next(retryAfter), () => this.flush());
    if (why?.code === 'over_quota') {
      this.refused = id;
      this.wire.overQuota({ code: why.code, message: why.message });
    }
  }

  /** The changefeed may deliver the commit before the request is answered, or if its answer is lost. */
  private get isPosting(): boolean {
    return this.posted !== undefined && this.outbox.isWaiting(this.posted);
  }

  /** The response counts when the changefeed has reached its version without delivering the commit. */
  private async post(id: MutationId, text: string): Promise<void> {
    this.posted = id;
    this.outbox.markSent(id);
    try {
      this.wire.answered({ id, ...(await this.http.mutate(this.project, text)) });
    } catch (error) {
      const answer = error instanceof StoreError ? error : undefined;
      // For example, the token function has failed.
      if (answer === undefined) report(error);
      if (!this.outbox.isWaiting(id)) return;
      // An answer without a version says nothing about the mutation, for example if the user has lost access since.
      if (answer?.version === undefined && answer?.code !== 'too_large') this.retry(id, 0, answer);
      else
        this.rejected({
          id,
          version: answer.version ?? this.wire.cursor(),
          rejection: rejectionOf(answer),
          retryAfter: 0,
        });
    } finally {
      if (this.posted === id) this.posted = undefined;
      this.flush();
    }
  }
}

function rejectionOf({ code, message, errors }: StoreError): Rejection {
  return { code, message, errors };
}

/** Compares the length in UTF-8, but encodes the text only if necessary. */
export function exceedsBytes(text: string, bytes: number): boolean {
  if (text.length * 3 <= bytes) return false;
  return text.length > bytes || new TextEncoder().encode(text).length > bytes;
}
