/** A project with roles on a real server, and a contractor's device whose network can be switched off. */
import WebSocket from 'ws';
import type { OpenOptions, Store } from '../../src/api.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { timers, type Platform } from '../../src/sync/platform.js';
import type { Socket } from '../../src/sync/transport.js';
import type { ServerProcess } from '../fuzz/server-process.js';
import { until } from '../helpers.js';
import { FakeDevice } from '../fake/device.js';

/** In all names and values that the contractor may never read. */
export const SECRET = 'secret';
/** In the values that the contractor reads only with the layer `pipes`. */
export const OF_PIPES = 'plumbing';

const TEXT = { type: 'string' };
const table = (properties: object): object => ({
  type: 'array',
  items: { type: 'object', required: ['id'], properties: { id: TEXT, ...properties } },
});
const CONTRACT = {
  type: 'object',
  properties: {
    element: table({ layer: TEXT, storey: TEXT, name: TEXT, note: TEXT, secret_cost: TEXT, checks: table({}) }),
    secret_invoice: table({ text: TEXT }),
  },
  'x-access': { contractor: { element: { read: { layer: '$layers' }, hide: ['secret_cost'], write: true } } },
};
const ROWS = [
  ['i', 'element', ['wall'], { layer: 'walls', storey: 'S1', name: 'Wall', secret_cost: 'secret 1' }],
  ['i', 'element', ['door'], { layer: 'walls', storey: 'S1', name: 'Door' }],
  ['i', 'element', ['roof'], { layer: 'walls', storey: 'S2', name: 'Roof' }],
  ['i', 'element', ['pipe'], { layer: 'pipes', storey: 'S1', name: 'plumbing pipe', note: 'plumbing note' }],
  ['i', 'element', ['tap'], { layer: 'pipes', storey: 'S2', name: 'plumbing tap' }],
  ['i', 'element', ['secret-safe'], { layer: 'secret-vault', storey: 'S1' }],
  ['i', 'element.checks', ['door', 'hinge'], { _order: 'a0' }],
  ['i', 'secret_invoice', ['secret-1'], { text: 'secret invoice' }],
];

export interface SiteWindow {
  store: Store;
  /** Ends the window without closing its store. */
  crash(): void;
  freeze(): void;
}

export class Site {
  readonly device = new FakeDevice(timers);
  project = '';
  /** The version of the owner's last commit. */
  version = 0;
  isOnline = true;
  private readonly sockets = new Set<WebSocket>();
  private readonly wakeListeners = new Set<() => void>();
  private readonly cleanup: (() => void)[] = [];

  constructor(private readonly server: ServerProcess) {}

  async create(): Promise<this> {
    const body = { contract: CONTRACT };
    this.project = (await this.asOwner<{ id: string }>('POST', '/workspaces/acme/projects', body)).id;
    await this.commit(...ROWS);
    await this.grant('walls', 'pipes');
    return this;
  }

  async commit(...changes: unknown[]): Promise<void> {
    const path = `/projects/${this.project}/mutations`;
    this.version = (await this.asOwner<{ version: number }>('POST', path, { changes, missing: 'skip' })).version;
  }

  async grant(...layers: string[]): Promise<void> {
    await this.asOwner('PUT', `/projects/${this.project}/members/con`, { role: 'contractor', parameters: { layers } });
  }

  async revoke(): Promise<void> {
    await this.asOwner('DELETE', `/projects/${this.project}/members/con`, undefined);
  }

  /** A window of the contractor's device. */
  async open(options: Partial<OpenOptions> = {}): Promise<SiteWindow> {
    const { kill, freeze, ...window } = this.device.window((url) => this.connect(url));
    const store = await openStoreOn(
      { ...this.optionsOf('con'), device: true, ...options },
      { ...this.network, ...window },
    );
    this.cleanup.push(() => store.close(), kill);
    return { store, crash: kill, freeze };
  }

  /** The elements that a new store without `device` gets from the server. */
  async elementsFor(user: 'con' | 'ada', only?: OpenOptions['only']): Promise<unknown> {
    const socket = (url: string): Socket => new WebSocket(url) as unknown as Socket;
    const store = await openStoreOn({ ...this.optionsOf(user), only }, { socket });
    const elements = store.get('element');
    store.close();
    return elements;
  }

  setOnline(isOnline: boolean): void {
    this.isOnline = isOnline;
    if (isOnline) for (const wake of [...this.wakeListeners]) wake();
    else for (const socket of this.sockets) socket.terminate();
  }

  /** Waits until a store has sent its edits, and has all commits of the owner. */
  synced(store: Store): Promise<void> {
    return until(
      store,
      ({ connection, pending, version }) => connection === 'online' && pending === 0 && version >= this.version,
    );
  }

  /** The names of the files on the device that contain a text. */
  filesWith(text: string): string[] {
    const files = [...this.device.folders.values()].flatMap((folder) => [...folder]);
    return files.filter(([, bytes]) => Buffer.from(bytes).includes(text)).map(([name]) => name);
  }

  close(): void {
    for (const close of this.cleanup.splice(0)) close();
  }

  private optionsOf(user: string): OpenOptions {
    const token = this.server.token(user, user === 'ada' ? { workspaces: { acme: 'owner' } } : {});
    return { url: this.server.url, project: this.project, token };
  }

  private get network(): Partial<Platform> {
    return {
      fetch: (url, init) => (this.isOnline ? fetch(url, init) : Promise.reject(new TypeError('fetch failed'))),
      awake: (wake) => {
        this.wakeListeners.add(wake);
        return () => this.wakeListeners.delete(wake);
      },
    };
  }

  private connect(url: string): Socket {
    const socket = new WebSocket(this.isOnline ? url : 'ws://127.0.0.1:1');
    this.sockets.add(socket);
    socket.on('close', () => this.sockets.delete(socket));
    return socket as unknown as Socket;
  }

  private async asOwner<T>(method: string, path: string, body: unknown): Promise<T> {
    const headers = { 'Content-Type': 'application/json', Authorization: `Bearer ${this.optionsOf('ada').token}` };
    const response = await fetch(`${this.server.url}/v1${path}`, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return JSON.parse(text || 'null') as T;
  }
}
