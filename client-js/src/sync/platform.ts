/** What the client needs from its environment. Tests and Node can replace each part. */
import { toHex } from '../capture/base64.js';
import type { ServerCommit } from '../core/core-types.js';
import { withTimeouts, type Fetch } from './timeouts.js';
import type { Timers } from './timers.js';

export type { Fetch } from './timeouts.js';

/** The part of the WebSocket API that the client uses. */
export interface Socket {
  /** Sends a text message. Only called while the socket is open. */
  send(text: string): void;
  /** Number of bytes that were passed to `send` and not transmitted yet. */
  readonly bufferedAmount?: number;
  /** Code and reason as in RFC 6455. `onclose` follows. */
  close(code?: number, reason?: string): void;
  /** The socket is open. */
  onopen: (() => void) | null;
  /** A message was received. `data` is text. */
  onmessage: ((event: { data: unknown }) => void) | null;
  /** The socket was closed for any reason. No events follow. */
  onclose: ((event: { code: number; reason: string }) => void) | null;
  /** An error occurred. `onclose` follows. */
  onerror: ((event: unknown) => void) | null;
}

/** The environment of a store. `openStoreOn` accepts replacements for its parts. */
export interface Platform {
  fetch: Fetch;
  /** Creates a WebSocket, which starts to connect. */
  socket(url: string): Socket;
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
  /**
   * Chooses the changes to apply, for a store that has only some rows (`partial/`).
   * @internal
   */
  select?: (commits: ServerCommit[]) => ServerCommit[];
}

export const timers: Timers = { now: () => Date.now(), elapsed: () => performance.now(), random: Math.random, after };

export function createPlatform(overrides: Partial<Platform> = {}): Platform {
  const clock = overrides.timers ?? timers;
  return {
    socket: (url) => new WebSocket(url) as unknown as Socket,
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
