/** Sends requests to the worker and matches its answers. */
import { StoreError } from '../errors.js';
import type { ViewerResults, ViewerRequest, ToViewerWorker, FromViewerWorker } from '../worker/worker-messages.js';
import type { Traffic } from './traffic.js';

export type RequestOf<O extends ViewerRequest['op']> = Extract<ViewerRequest, { op: O }>;

/** The page's connection to a worker. */
export interface Port {
  send(message: ToViewerWorker): void;
  onMessage: (message: FromViewerWorker) => void;
  /** Called when the worker has failed and will not answer any more. */
  broken: (reason: string) => void;
  close(): void;
}

/** Called during and after a request, also if it fails. */
export interface Listener {
  progress?: ((bytes: number) => void) | undefined;
  traffic?: ((spent: Traffic) => void) | undefined;
}

interface PendingCall {
  resolve(value: never): void;
  reject(error: StoreError): void;
  listener: Listener;
}

export class WorkerCalls {
  private readonly pending = new Map<number, PendingCall>();
  private nextId = 1;
  private ended: StoreError | undefined;

  constructor(
    private readonly port: Port,
    private readonly onTraffic: (total: Traffic) => void,
  ) {
    port.onMessage = (message) => this.onMessage(message);
    port.broken = (reason) => this.end(new StoreError('internal', `the viewer's worker failed: ${reason}`));
  }

  /** Rejects with StoreError. */
  call<O extends ViewerRequest['op']>(request: RequestOf<O>, listener: Listener = {}): Promise<ViewerResults[O]> {
    if (this.ended !== undefined) return Promise.reject(this.ended);
    const id = this.nextId++;
    return new Promise((resolve, reject) => {
      this.pending.set(id, { resolve, reject, listener });
      this.port.send({ id, request });
    });
  }

  /** Rejects all pending and future requests. */
  end(error: StoreError): void {
    if (this.ended !== undefined) return;
    this.ended = error;
    this.port.close();
    for (const { reject } of this.pending.values()) reject(error);
    this.pending.clear();
  }

  private onMessage(message: FromViewerWorker): void {
    const pending = this.pending.get(message.id);
    if (pending === undefined) return;
    if ('progress' in message) return pending.listener.progress?.(message.progress);
    this.pending.delete(message.id);
    this.onTraffic(message.total);
    pending.listener.traffic?.(message.spent);
    if ('value' in message) return pending.resolve(message.value as never);
    const { failed } = message;
    pending.reject(new StoreError(failed.code, failed.message, failed.errors));
  }
}
