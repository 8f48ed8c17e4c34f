/** A device whose files survive its windows. Each window has a store of its own, as in a browser's workers. */
import type { Files, Output } from '../../src/device/device-files.js';
import { DeviceStore, type DeviceStoreHost } from '../../src/device/device-store.js';
import type { DeviceWorkerPort } from '../../src/device/device-messages.js';
import type { Socket } from '../../src/sync/transport.js';
import type { Timers } from '../../src/sync/timers.js';
import type { Channel, DevicePlatform } from '../../src/device/device-platform.js';

type Lock = { held: boolean; waiting: (() => void)[] };

export class FakeDevice {
  readonly folders = new Map<string, Map<string, Uint8Array>>();
  /** Bytes that fit on the device. */
  capacity = Infinity;
  /** Called before each access to a file. */
  beforeAccess: () => Promise<void> = () => Promise.resolve();
  /** Delivers messages between windows. */
  deliver: (message: () => void) => void = setImmediate;
  /** Files that a running window has open. As in a browser, they cannot be removed. */
  private readonly openFiles = new Map<string, () => boolean>();
  private readonly locks = new Map<string, Lock>();
  private readonly channels = new Set<{
    name: string;
    run(task: () => void): void;
    onmessage: BroadcastChannel['onmessage'];
  }>();
  private windows = 0;

  constructor(private readonly timers: Timers) {}

  get used(): number {
    return [...this.folders.values()]
      .flatMap((files) => [...files.values()])
      .reduce((sum, bytes) => sum + bytes.length, 0);
  }

  get names(): string[] {
    return [...this.folders.values()].flatMap((files) => [...files.keys()]).sort();
  }

  /** The number of locks and channels that open windows hold. */
  get held(): { locks: number; channels: number } {
    return { locks: [...this.locks.values()].filter(({ held }) => held).length, channels: this.channels.size };
  }

  /**
   * A new window. `kill` ends it as if its process had died. `freeze` suspends its timers, messages and sockets until
   * `resume`.
   */
  window(
    connect?: DevicePlatform['socket'],
  ): Partial<DevicePlatform> &
    Required<Pick<DevicePlatform, 'deviceWorker' | 'channel'>> &
    Record<'kill' | 'freeze' | 'resume', () => void> {
    const held = new Set<Lock>();
    const sockets: Socket[] = [];
    const suspended: (() => void)[] = [];
    let alive = true;
    let running = true;
    const run = (task: () => void): void => void (alive && (running ? task() : suspended.push(task)));
    const request = (name: string, ...rest: unknown[]): Promise<unknown> =>
      this.request(name, rest, held, () => alive, run);
    const locks = { request } as unknown as Pick<LockManager, 'request'>;
    const after: Timers['after'] = (ms, fn) => {
      let isCancelled = false;
      const cancel = this.timers.after(ms, () => run(() => isCancelled || fn()));
      return () => {
        isCancelled = true;
        cancel();
      };
    };
    const socket = (url: string): Socket => {
      const inner = connect!(url);
      const outer: Socket = {
        onopen: null,
        onmessage: null,
        onclose: null,
        onerror: null,
        send: (text) => inner.send(text),
        close: () => inner.close(),
      };
      inner.onopen = () => run(() => outer.onopen?.());
      inner.onmessage = (event) => run(() => outer.onmessage?.(event));
      inner.onclose = (event) => run(() => outer.onclose?.(event));
      inner.onerror = (event) => run(() => outer.onerror?.(event));
      sockets.push(inner);
      return outer;
    };
    const timers = { ...this.timers, after };
    const world: DeviceStoreHost = {
      backends: [{ storage: 'device', open: async (path) => this.files(path.join('/'), () => alive) }],
      locks,
      timers,
      randomHex: (digits) => (++this.windows).toString(16).padStart(digits, '0'),
    };
    const port: DeviceWorkerPort = {
      send: (message) => void setImmediate(() => run(() => deviceStore.receive(structuredClone(message)))),
      onMessage: () => undefined,
      broken: () => undefined,
    };
    const deviceStore = new DeviceStore(
      world,
      (message) => void setImmediate(() => run(() => port.onMessage(structuredClone(message)))),
    );
    const kill = (): void => {
      alive = false;
      for (const lock of held) this.release(lock);
      held.clear();
      for (const one of sockets) one.close();
    };
    const resume = (): void => {
      running = true;
      suspended.splice(0).forEach(run);
    };
    const channel = (name: string): Channel => this.channel(name, () => alive, run);
    return {
      deviceWorker: () => port,
      channel,
      locks,
      ...(connect && { socket, timers }),
      kill,
      resume,
      freeze: () => {
        running = false;
      },
    };
  }

  private files(path: string, isAlive: () => boolean): Files {
    const files = this.folders.get(path) ?? new Map<string, Uint8Array>();
    this.folders.set(path, files);
    const subfolders = (name: string): string[] =>
      [...this.folders.keys()].filter((folder) => `${folder}/`.startsWith(`${path}/${name}`));
    const isOpen = (name: string): boolean =>
      [...this.openFiles].some(([file, isUsed]) => `${file}/`.startsWith(`${path}/${name}/`) && isUsed());
    return {
      names: async () => {
        await this.beforeAccess();
        return [
          ...files.keys(),
          ...new Set(
            subfolders('')
              .map((folder) => folder.slice(path.length + 1).split('/')[0]!)
              .filter((name) => name !== ''),
          ),
        ];
      },
      read: async (name) => {
        await this.beforeAccess();
        if (!files.has(name)) throw new Error(`there is no file ${name}`);
        return files.get(name)!.slice();
      },
      create: async (name): Promise<Output> => {
        await this.beforeAccess();
        files.set(name, new Uint8Array());
        this.openFiles.set(`${path}/${name}`, isAlive);
        const write = (bytes: Uint8Array): void => {
          if (!isAlive()) return;
          if (this.used + bytes.length > this.capacity)
            throw new DOMException('the device is full', 'QuotaExceededError');
          files.set(name, Buffer.concat([files.get(name)!, bytes]));
        };
        return { write, flush: () => undefined, close: () => void this.openFiles.delete(`${path}/${name}`) };
      },
      remove: async (name) => {
        await this.beforeAccess();
        if (!isAlive() || isOpen(name)) return;
        files.delete(name);
        for (const folder of subfolders(`${name}/`)) this.folders.delete(folder);
      },
    };
  }

  private async request(
    name: string,
    rest: unknown[],
    held: Set<Lock>,
    isAlive: () => boolean,
    schedule: (task: () => void) => void,
  ): Promise<unknown> {
    const callback = rest.at(-1) as (lock: object | null) => unknown;
    const lock = this.locks.get(name) ?? { held: false, waiting: [] };
    this.locks.set(name, lock);
    const { ifAvailable, mode } = rest[0] as LockOptions;
    if (lock.held && ifAvailable) return callback(null);
    if (lock.held) await new Promise<void>((granted) => lock.waiting.push(granted));
    if (mode === 'shared' || !isAlive()) {
      this.release(lock);
      return schedule(() => callback({}));
    }
    lock.held = true;
    held.add(lock);
    try {
      return await callback({});
    } finally {
      if (held.delete(lock)) this.release(lock);
    }
  }

  private release(lock: Lock): void {
    lock.held = false;
    lock.waiting.shift()?.();
  }

  private channel(name: string, isAlive: () => boolean, run: (task: () => void) => void): Channel {
    const channel = {
      name,
      run,
      onmessage: null as BroadcastChannel['onmessage'],
      postMessage: (data: unknown) => {
        const sent = structuredClone(data);
        for (const other of this.channels)
          if (isAlive() && other !== channel && other.name === name)
            this.deliver(() =>
              other.run(
                () =>
                  this.channels.has(other) && other.onmessage?.call(channel as never, { data: sent } as MessageEvent),
              ),
            );
      },
      close: () => void this.channels.delete(channel),
    };
    this.channels.add(channel);
    return channel;
  }
}
