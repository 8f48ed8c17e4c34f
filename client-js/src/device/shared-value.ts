/** State of the application that is the same in all windows of a user, but is not part of the project (SPEC B11). */
import type { Store, Unsubscribe } from '../api.js';
import { Callbacks } from '../callbacks.js';
import { isNewer, type SharedRevision } from '../sync/revision.js';
import { randomHex } from '../sync/platform.js';
import { FORMAT } from './device-messages.js';

/** A value that all windows of a user share. */
export interface SharedValue<T> {
  /** The current value. It stays the same object until it is replaced. */
  get(): T;
  /** Replaces the value in all windows. Throws if `structuredClone` cannot copy it. */
  set(value: T): void;
  /** Calls back when the value is replaced, by this window or another one. */
  subscribe(callback: (value: T) => void): Unsubscribe;
  /** Disconnects this window from the others. */
  close(): void;
}

/**
 * Shares a value, such as the selection, between the windows of a browser in which the same user has opened the project.
 * The last `set` wins. A new window has `initial` until another one answers. The value is neither stored nor sent to the
 * server.
 */
export function createSharedValue<T>(
  { project, status }: Pick<Store, 'project' | 'status'>,
  name: string,
  initial: T,
): SharedValue<T> {
  const client = randomHex(16);
  const callbacks = new Callbacks<[T]>();
  // Until the first `set`, the oldest window has the highest counter.
  let current: SharedRevision & { value: T } = { id: name, counter: -Date.now(), client, value: initial };
  let channel = openChannel(JSON.stringify([FORMAT, project, status.user, name]));
  const show = (next: typeof current): void => {
    current = next;
    callbacks.emit(next.value);
  };
  channel?.addEventListener('message', ({ data }: MessageEvent<typeof current>) => {
    if (isNewer(data, current)) show(data);
    else if (isNewer(current, data)) channel?.postMessage(current);
  });
  channel?.postMessage(current);
  return {
    get: () => current.value,
    set: (value) => {
      // With the time, a window wins even if it has not heard from the others yet.
      const next = { id: name, counter: Math.max(current.counter + 1, Date.now()), client, value };
      channel?.postMessage(next);
      show(next);
    },
    subscribe: (callback) => callbacks.add(callback),
    close: () => {
      channel?.close();
      channel = undefined;
    },
  };
}

/** Undefined if the browser denies it together with storage. Each window then has a value of its own. */
function openChannel(name: string): BroadcastChannel | undefined {
  try {
    return new BroadcastChannel(name);
  } catch {
    return undefined;
  }
}
