/** Delays or cuts the requests and connections of one store. */
import type { Unsubscribe } from '../api.js';
import { Callbacks } from '../callbacks.js';
import { createPlatform, type Platform } from '../sync/platform.js';
import type { Transport, TransportListener } from '../sync/transport.js';

/** What a `SimulatedNetwork` does to requests and messages. */
export interface NetworkConditions {
  isOffline: boolean;
  /** Milliseconds added to each round trip. */
  latency: number;
}

/** A network that you can cut or slow down, as the inspector does. Pass its `platform` to `openStoreOn`. */
export class SimulatedNetwork {
  conditions: NetworkConditions = { isOffline: false, latency: 0 };
  /** For `openStoreOn`. */
  readonly platform: Partial<Platform>;
  private readonly real: Platform;
  private readonly onOffline = new Callbacks<[]>();
  private readonly onOnline = new Callbacks<[]>();
  private readonly onSet = new Callbacks<[]>();

  constructor(overrides: Partial<Platform> = {}) {
    this.real = createPlatform(overrides);
    this.platform = {
      ...overrides,
      transport: (url, listener) => this.connect(url, listener),
      fetch: async (url, init) => {
        const { latency } = this.conditions;
        if (latency > 0) await new Promise<void>((resolve) => this.real.timers.after(latency, resolve));
        if (this.conditions.isOffline) throw new TypeError('the simulated network is offline');
        // Not `real.fetch`: the store adds the time limits itself.
        return (overrides.fetch ?? fetch)(url, init);
      },
      awake: (callback) => {
        const stops = [this.real.awake(callback), this.onOnline.add(callback)];
        return () => stops.forEach((stop) => stop());
      },
    };
  }

  /** Takes effect at once: going offline closes the connection. */
  set(changes: Partial<NetworkConditions>): void {
    this.apply({ ...this.conditions, ...changes });
    this.onSet.emit();
  }

  /** Calls back when the conditions were set, also by another window. */
  subscribe(callback: () => void): Unsubscribe {
    const stops = [this.onOffline.add(callback), this.onOnline.add(callback)];
    return () => stops.forEach((stop) => stop());
  }

  /** Keeps the conditions the same in all windows that use this name. */
  share(name: string): Unsubscribe {
    const channel = new BroadcastChannel(name);
    const publish = (): void => channel.postMessage(this.conditions);
    const stop = this.onSet.add(publish);
    channel.onmessage = ({ data }: MessageEvent<NetworkConditions | 'joined'>) => {
      if (data !== 'joined') this.apply(data);
      else if (this.conditions.isOffline || this.conditions.latency > 0) publish();
    };
    channel.postMessage('joined');
    return () => {
      stop();
      channel.close();
    };
  }

  private apply(conditions: NetworkConditions): void {
    this.conditions = conditions;
    (conditions.isOffline ? this.onOffline : this.onOnline).emit();
  }

  private connect(url: string, listener: TransportListener): Transport {
    let isClosed = false;
    const outgoing = this.delayed(() => isClosed);
    const incoming = this.delayed(() => isClosed);
    const close = (): void => {
      isClosed = true;
      stop();
      inner?.close();
    };
    const disconnect = (): void => {
      if (isClosed) return;
      close();
      listener.closed();
    };
    const stop = this.onOffline.add(disconnect);
    const inner = this.conditions.isOffline
      ? undefined
      : this.real.transport(url, {
          opened: () => incoming(() => listener.opened()),
          received: (text) => incoming(() => listener.received(text)),
          closed: () => incoming(disconnect),
          reconnect: () => incoming(() => listener.reconnect()),
        });
    if (inner === undefined) queueMicrotask(disconnect);
    return {
      send: (text) => outgoing(() => inner?.send(text)),
      get unsentBytes() {
        return inner?.unsentBytes ?? 0;
      },
      close,
    };
  }

  /** One direction of a transport. Each timer delivers the oldest event, so the order survives a change of latency. */
  private delayed(isClosed: () => boolean): (deliver: () => void) => void {
    const queue: (() => void)[] = [];
    const next = (): void => {
      const deliver = queue.shift()!;
      if (!isClosed()) deliver();
    };
    return (deliver) => {
      queue.push(deliver);
      if (this.conditions.latency === 0) next();
      else this.real.timers.after(this.conditions.latency / 2, next);
    };
  }
}
