/** A store on the real server whose network can be switched off. */
import WebSocket from 'ws';
import type { Store } from '../../src/api.js';
import { openStoreOn } from '../../src/store/open-store.js';
import type { Socket } from '../../src/sync/transport.js';
import type { FakeDevice } from '../fake/device.js';
import { until } from '../helpers.js';

export class User {
  private connected = true;
  private socket: WebSocket | undefined;
  private wake = (): void => undefined;
  store!: Store;

  /** With a `device`, this is one of its windows. */
  async open(url: string, project: string, device?: FakeDevice): Promise<this> {
    const socket = (address: string): Socket => {
      this.socket = new WebSocket(this.connected ? address : 'ws://127.0.0.1:1');
      return this.socket as unknown as Socket;
    };
    const awake = (wake: () => void) => {
      this.wake = wake;
      return () => undefined;
    };
    this.store = await openStoreOn(
      { url, project, device: device !== undefined },
      { socket, ...device?.window(socket), awake },
    );
    this.onOpen();
    await this.connect();
    return this;
  }

  /** Called before the first message of the server arrives. */
  protected onOpen(): void {}

  async disconnect(): Promise<void> {
    this.connected = false;
    this.socket?.terminate();
    await until(this.store, () => this.store.status.connection !== 'online');
  }

  /** Waits until all edits are answered, and this version has arrived. */
  async connect(version = 0): Promise<void> {
    const { store } = this;
    this.connected = true;
    if (store.status.connection !== 'online') this.wake();
    await until(
      store,
      () => store.status.connection === 'online' && store.status.pending === 0 && store.status.version >= version,
    );
  }
}
