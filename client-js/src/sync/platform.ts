/** What the client needs from its environment. Tests and Node can replace each part. */
import { toHex } from '../capture/base64.js';
import { withTimeouts, type Fetch } from './timeouts.js';
import type { Timers } from './timers.js';
import { SocketTransport, type OpenTransport, type Socket } from './transport.js';

export type { Fetch } from './timeouts.js';

/** The environment of a store. `openStoreOn` accepts replacements for its parts. */
export interface Platform {
  fetch: Fetch;
  /** Creates a WebSocket, which starts to connect. */
  socket(url: string): Socket;
  /** Connects to the server. Default: through a `socket`. */
  transport: OpenTransport;
  timers: Timers;
  /** Calls back before the next animation frame. */
  frame(fn: () => void): void;
  /** Calls back when the page has nothing else to do. */
  idle(fn: () => void): void;
  /** Calls back when the network may be available again. */
  awake(fn: () => void): () => void;
  /** Calls back when the device has gone offline. */
  offline(fn: () => void): () => void;
  /** Returns random hexadecimal digits from a secure source. */
  randomHex(digits: number): string;
}

export const timers: Timers = { now: () => Date.now(), elapsed: () => performance.now(), random: Math.random, after };

export function createPlatform(overrides: Partial<Platform> = {}): Platform {
  const clock = overrides.timers ?? timers;
  const socket = overrides.socket ?? ((url) => new WebSocket(url) as unknown as Socket);
  return {
    socket,
    transport: (url, listener) => new SocketTransport(socket(url), listener),
    timers: clock,
    // Without a display, uses a timer at a similar rate.
    frame: (fn) => void (typeof requestAnimationFrame === 'function' ? requestAnimationFrame(fn) : clock.after(16, fn)),
    idle: (fn) => void (typeof requestIdleCallback === 'function' ? requestIdleCallback(fn) : clock.after(200, fn)),
    awake: on('online'),
    offline: on('offline'),
    randomHex,
    ...overrides,
    fetch: withTimeouts(overrides.fetch ?? ((url, init) => fetch(url, init)), clock),
  };
}

function after(ms: number, fn: () => void): () => void {
  const timer = setTimeout(fn, ms);
  return () => clearTimeout(timer);
}

/** Only pages have these events. Phones may end a hidden page without another event after `visibilitychange`. */
export function on(event: 'online' | 'offline' | 'visibilitychange'): (fn: () => void) => () => void {
  const target = globalThis as Partial<Pick<Window, 'addEventListener' | 'removeEventListener'>>;
  return (fn) => {
    target.addEventListener?.(event, fn);
    return () => target.removeEventListener?.(event, fn);
  };
}

export function randomHex(digits: number): string {
  return toHex(crypto.getRandomValues(new Uint8Array(Math.ceil(digits / 2)))).slice(0, digits);
}
