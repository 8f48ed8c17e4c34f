/** Windows of one user's device that are connected to a fake server. */
import type { DeviceCopy, OpenOptions, Store } from '../../src/api.js';
import { deviceCopy } from '../../src/device/copy.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { ENGINES } from '../engines.js';
import { SCENE } from './contract.js';
import { FakeDevice } from './device.js';
import { FakeServer, PROJECT } from './server.js';
import { waitForIdle } from './store.js';

const DOWNLOAD_REQUEST = `GET /v1/projects/${PROJECT}/db`;

/** `kill` closes the store first, `crash` does not. `freeze` stops the window without closing its files and sockets. */
export interface Window {
  store: Store;
  kill(): Promise<void>;
  crash(): void;
  freeze(): void;
  resume(): void;
}

/** A server, and a user's device with any number of windows. */
export class DeviceScenario {
  readonly server = new FakeServer(ENGINES[0]!, SCENE);
  readonly device = new FakeDevice(this.server.clock.timers);

  constructor() {
    this.server.commit([['i', 'annotation', ['a1'], { name: 'One', order: 'a0' }]]);
  }

  async open(options: Partial<OpenOptions> = {}, server = this.server): Promise<Window> {
    const { kill, freeze, resume, ...window } = this.device.window(server.platform.socket);
    const store = await openStoreOn(
      { url: 'http://fake', project: PROJECT, device: { user: 'ben' }, ...options },
      { ...server.platform, ...window },
    );
    await this.settle();
    return {
      store,
      freeze,
      resume,
      crash: kill,
      kill: async () => {
        store.close();
        kill();
        await this.settle();
      },
    };
  }

  copy(options: Partial<OpenOptions> = {}): Promise<DeviceCopy> {
    return deviceCopy(
      { url: 'http://fake', device: { user: 'ben' }, ...options },
      { ...this.server.platform, ...this.device.window() },
    );
  }

  /** Returns the error, if any. Open windows get time to close their files. */
  async delete(copy: DeviceCopy): Promise<unknown> {
    const deleting = copy.delete().catch((error: unknown) => error);
    for (let i = 0; i < 30; i++) {
      await this.settle();
      await this.server.clock.advance(100);
    }
    return deleting;
  }

  async settle(): Promise<void> {
    for (let i = 0; i < 5; i++) await waitForIdle();
  }

  async goOffline(): Promise<void> {
    this.server.reachable = false;
    await this.server.disconnectAll();
  }

  async goOnline(): Promise<void> {
    this.server.reachable = true;
    await this.server.clock.advance(60_000);
    await this.settle();
  }

  get downloads(): number {
    return this.server.requests.filter((request) => request === DOWNLOAD_REQUEST).length;
  }
}
