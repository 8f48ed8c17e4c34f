/** Sends requests to the worker and matches its answers. */
import { StoreError } from '../errors.js';
import type { Answers, Asked, Letter, FromViewerWorker } from '../worker/worker-messages.js';
import type { Traffic } from './traffic.js';

export type Question<O extends Asked['op']> = Extract<Asked, { op: O }>;

/** The page's connection to a worker. */
export interface Port {
  send(letter: Letter): void;
  onMessage: (message: FromViewerWorker) => void;
  /** Called when the worker has failed and will not answer any more. */
  broken: (why: string) => void;
  close(): void;
}

/** Called during and after a request, also if it fails. */
export interface Listener {
  progress?: ((bytes: number) => void) | undefined;
  traffic?: ((spent: Traffic) => void) | undefined;
}

interface Waiting {
  resolve(value: never): void;
  reject(error: StoreError): void;
  listener: Listener;
}

export class Calls {
  private readonly waiting = new Map<number, Waiting>();
  private next = 1;
  private ended: StoreError | undefined;

  constructor(
    private readonly port: Port,
    private readonly counted: (total: Traffic) => void,
  ) {
    port.onMessage = (message) => this.onMessage(message);
    port.broken = (why) => this.end(new StoreError('internal', `the viewer's worker failed: ${why}`));
  }

  /** Rejects with StoreError. */
  ask<O extends Asked['op']>(asked: Question<O>, listener: Listener = {}): Promise<Answers[O]> {
    if (this.ended !== undefined) return Promise.reject(this.ended);
    const id = this.next++;
    return new Promise((resolve, reject) => {
      this.waiting.set(id, { resolve, reject, listener });
      this.port.send({ id, asked });
    });
  }

  /** Rejects all pending and future requests. */
  end(error: StoreError): void {
    if (this.ended !== undefined) return;
    this.ended = error;
    this.port.close();
    for (const { reject } of this.waiting.values()) reject(error);
    this.waiting.clear();
  }

  private onMessage(message: FromViewerWorker): void {
    const waiting = this.waiting.get(message.id);
    if (waiting === undefined) return;
    if ('progress' in message) return waiting.listener.progress?.(message.progress);
    this.waiting.delete(message.id);
    this.counted(message.total);
    waiting.listener.traffic?.(message.spent);
    if ('value' in message) return waiting.resolve(message.value as never);
    const { failed } = message;
    waiting.reject(new StoreError(failed.code, failed.message, failed.errors));
  }
}
