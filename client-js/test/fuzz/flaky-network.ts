/** A network that drops connections and repeats and reorders messages, with shortened waiting times. */
import WebSocket from 'ws';
import type { Platform } from '../../src/sync/platform.js';
import type { Socket } from '../../src/sync/transport.js';
import type { Random } from './random.js';

export class FlakyNetwork {
  readonly stats = { lost: 0, twice: 0, swapped: 0 };
  /** Number of downloads of the whole database. */
  downloads = 0;
  private isHealed = false;
  private readonly sockets = new Set<FlakySocket>();
  private readonly wakeListeners = new Set<() => void>();

  constructor(readonly random: Random) {}

  get platform(): Partial<Platform> {
    return {
      fetch: (url, init) => {
        if (url.endsWith('/db')) this.downloads++;
        return fetch(url, init);
      },
      socket: (url) => {
        const socket = new FlakySocket(url, this, () => this.sockets.delete(socket));
        this.sockets.add(socket);
        return socket;
      },
      awake: (fn) => {
        this.wakeListeners.add(fn);
        return () => this.wakeListeners.delete(fn);
      },
      timers: {
        now: () => Date.now(),
        elapsed: () => performance.now(),
        random: () => this.random.below(1000) / 1000,
        after: (ms, fn) => timer(shortenDelay(ms), fn),
      },
    };
  }

  /** From now on, deliver everything once and in order. */
  heal(): void {
    this.isHealed = true;
    for (const socket of this.sockets) socket.flush();
  }

  /** Fires the `online` event, which ends all waits before a reconnect. */
  wake(): void {
    for (const fn of [...this.wakeListeners]) fn();
  }

  chance(probability: number): boolean {
    return !this.isHealed && this.random.chance(probability);
  }
}

class FlakySocket implements Socket {
  onopen: (() => void) | null = null;
  onmessage: ((event: { data: unknown }) => void) | null = null;
  onclose: ((event: { code: number; reason: string }) => void) | null = null;
  onerror: ((event: unknown) => void) | null = null;
  private readonly inner: WebSocket;
  private held: string | undefined;
  private lost = false;

  constructor(
    url: string,
    private readonly network: FlakyNetwork,
    onClosed: () => void,
  ) {
    this.inner = new WebSocket(url);
    this.inner.on('open', () => this.onopen?.());
    this.inner.on('error', (error) => this.onerror?.(error));
    this.inner.on('message', (data) => this.receive(data.toString()));
    this.inner.on('close', (code, reason) => {
      onClosed();
      this.onclose?.({ code, reason: reason.toString() });
    });
  }

  send(text: string): void {
    const { stats } = this.network;
    if (!text.startsWith('{"type":"push"')) return this.forward(text);
    if (this.network.chance(0.03)) return this.disconnect();
    if (this.held === undefined && this.network.chance(0.1)) {
      stats.swapped++;
      this.held = text;
      timer(5, () => this.flush());
      return;
    }
    this.forward(text);
    this.flush();
    if (this.network.chance(0.1)) {
      stats.twice++;
      this.forward(text);
    }
  }

  close(): void {
    this.inner.close();
  }

  flush(): void {
    const { held } = this;
    this.held = undefined;
    if (held !== undefined) this.forward(held);
  }

  /** Losing a response also closes the connection, so nothing arrives after it. */
  private receive(text: string): void {
    if (this.lost) return;
    if (this.network.chance(0.02)) this.disconnect();
    else this.onmessage?.({ data: text });
  }

  private disconnect(): void {
    this.lost = true;
    this.network.stats.lost++;
    this.inner.terminate();
  }

  private forward(text: string): void {
    if (this.inner.readyState === WebSocket.OPEN) this.inner.send(text);
  }
}

/** Shortens retry delays, which are jittered and hence no whole seconds; keeps timeouts. */
function shortenDelay(ms: number): number {
  return Number.isInteger(ms / 1000) ? ms : ms / 20;
}

function timer(ms: number, fn: () => void): () => void {
  const id = setTimeout(fn, ms);
  return () => clearTimeout(id);
}
