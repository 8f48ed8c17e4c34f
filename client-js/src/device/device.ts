/** The copy of a project on this device, as the page uses it. A worker reads and writes the files. */
import type { OpenOptions, Outcome } from '../api.js';
import type { Engine } from '../engine/types.js';
import { StoreError, report } from '../errors.js';
import { LoadedProject, type OpenedProject } from '../store/loaded.js';
import { mutationOf, idOf } from '../store/rejected.js';
import type { LiveStore } from '../store/store.js';
import type { Http } from '../sync/http.js';
import type { Identity } from '../sync/server-messages.js';
import type { Journal, StoredPush } from '../sync/outbox.js';
import { within } from '../sync/timeouts.js';
import { subjectOf } from '../sync/token.js';
import type { LogRecord } from './contents.js';
import { chooseCopy } from './copy-identity.js';
import {
  askWorker,
  FORMAT,
  recordMessage,
  type FromDeviceWorker,
  type DeviceWorkerPort,
  type StoredProject,
} from './device-messages.js';
import { Windows } from './windows.js';
import type { Channel, DevicePlatform } from './device-platform.js';

export { waitForCurrentContract } from './current-contract.js';

/** Milliseconds after which the project is opened without the device. */
const OPEN_TIMEOUT = 10_000;

const MOVED = { code: 'not_found', message: 'this edit belongs to another project that had the same name', errors: [] };
const OTHER_SERVER = {
  code: 'not_found',
  message: 'this edit was made for this project on another server',
  errors: [],
};

/** The server's names for clients without a login. Their copy is open to all users of the browser. */
const WITHOUT_LOGIN = ['local', 'anonymous'];

/**
 * Opens this user's copy of the project. Returns undefined if the browser offers no worker. Rejects with StoreError if
 * only the server can tell which copy that is, and fails to.
 */
export async function openDevice(
  options: OpenOptions,
  http: Http,
  client: string,
  platform: DevicePlatform,
): Promise<Device | undefined> {
  // If the user is not known, only data that needs no login can be shown.
  const user = await userOf(options.device, http).catch(() => '');
  const inTime = <T>(answer: Promise<T>): Promise<T> =>
    within(OPEN_TIMEOUT, platform.timers, 'the worker for the device', answer);
  let port: DeviceWorkerPort | undefined;
  let copy: Device | undefined;
  let isServerAsked = false;
  try {
    port = (platform.deviceWorker ?? ownWorker)();
    const { copies } = await inTime(askWorker(port, { type: 'list', user }, 'listed'));
    isServerAsked = true;
    const { identity, relatives, currentId } = await chooseCopy(copies, options, http);
    isServerAsked = false;
    const foreign: StoredPush[] = [];
    for (const { folder } of relatives)
      foreign.push(...(await inTime(askWorker(port, { type: 'find', user, folder }, 'found'))).edits.pushes);
    // Connected before the files are read, so that nothing is missed in between.
    const windows = new Windows(channelOf(user, identity.folder, platform), platform);
    copy = new Device(user, port, windows, foreign, currentId);
    port.send({ type: 'open', user, identity });
    [copy.stored] = await inTime(Promise.all([copy.opened, windows.locks.hold(client)]));
    return copy;
  } catch (error) {
    if (copy !== undefined) copy.close();
    else port?.send({ type: 'close' });
    if (isServerAsked) throw error;
    return undefined;
  }
}

/** Empty without a login. Pages cannot read cookies and API keys, so the server is asked about those. */
export async function userOf(device: OpenOptions['device'], http: Http): Promise<string> {
  const user =
    typeof device === 'object'
      ? device.user
      : (subjectOf(await http.token()) ??
        (await http.request('GET', '/me', (response) => response.json() as Promise<Identity>)).user);
  return !user || WITHOUT_LOGIN.includes(user) ? '' : user;
}

export class Device implements Journal {
  readonly opened: Promise<StoredProject>;
  stored!: StoredProject;
  private early: FromDeviceWorker[] = [];
  private receive = (message: FromDeviceWorker): void => void this.early.push(message);

  constructor(
    private readonly user: string,
    private readonly port: DeviceWorkerPort,
    private readonly windows: Windows,
    /** Unsent edits of `ChosenCopy.relatives`. They stay there, and the user decides whether they belong here too. */
    private readonly foreign: readonly StoredPush[],
    /** The project's id, if the server was just asked for it. */
    readonly currentId: string | undefined,
  ) {
    this.opened = new Promise((resolve, reject) => {
      port.onMessage = (message) => (message.type === 'opened' ? resolve(message.stored) : this.receive(message));
      port.broken = () => {
        reject(new Error('the worker has failed'));
        this.receive({ type: 'storage', storage: 'memory' });
      };
    });
  }

  /** Whether the copy may be used with a connection of this user (SPEC S372). */
  accepts({ user = '' }: Identity): boolean {
    return user === this.user || WITHOUT_LOGIN.includes(user);
  }

  /** Throws StoreError if the server has answered another user. */
  mustAccept(identity: Identity): void {
    if (!this.accepts(identity))
      throw new StoreError(
        'foreign_client',
        `the copy on the device is not that of ${identity.user}, who is logged in; open the project again, with \`device: { user: '${identity.user}' }\``,
      );
  }

  /** The stored project with all commits; undefined if there is none that can be used. */
  async load(engine: () => Promise<Engine>): Promise<OpenedProject | undefined> {
    const { snapshot, commits, userIdentity = {} } = this.stored;
    if (snapshot === undefined) return undefined;
    const started = await engine();
    let loaded: LoadedProject | undefined;
    try {
      loaded = LoadedProject.load(started, snapshot.bytes, snapshot.project);
      loaded.catchUp(commits);
      return { loaded, identity: userIdentity };
    } catch (error) {
      report(error);
      loaded?.core.close();
      this.port.send({ type: 'drop rows' });
      return undefined;
    }
  }

  /** Returns the function with which the store opens its sockets. Call it before `follow`. */
  connect(store: LiveStore): DevicePlatform['socket'] {
    return this.windows.connect(store);
  }

  /** Shows the user's stored edits, and stores those that follow. `refresh` downloads and stores a newer file. */
  follow(store: LiveStore, refresh: () => Promise<void>): void {
    const { storage, pushes, others, rejected } = this.stored;
    const isHere = ({ project }: StoredPush): boolean => project === store.project;
    store.setStorage(storage);
    store.restore([...pushes, ...others].filter(isHere));
    rejected.sort((one, other) => one.at - other.at);
    store.rejected.show(rejected);
    this.windows.follow(store, this.stored, (message) => this.port.send(message));
    for (const { id, body } of pushes.filter((push) => !isHere(push))) {
      store.rejected.add(mutationOf(body), MOVED, idOf(id));
      this.record({ type: 'answered', id });
    }
    for (const { id, body } of this.foreign) store.rejected.add(mutationOf(body), OTHER_SERVER, idOf(id));
    this.receive = (message) => {
      if (message.type === 'storage') store.setStorage(message.storage);
      if (message.type === 'long') refresh().catch(report);
    };
    this.early.splice(0).forEach(this.receive);
    let isPersistenceRequested = false;
    let denied: typeof store.status.error;
    store.on('status', ({ connection, pending, error }) => {
      if (connection === 'closed') this.close();
      if (connection !== 'offline') return;
      // The user may not read the project any more.
      if (error !== denied && (error?.code === 'forbidden' || error?.code === 'not_found'))
        this.port.send({ type: 'drop rows' });
      denied = error;
      if (pending > 0 && !isPersistenceRequested) void globalThis.navigator?.storage?.persist?.();
      isPersistenceRequested ||= pending > 0;
    });
  }

  /** Replaces the stored file. The bytes are transferred and cannot be used any more. */
  storeFile({ core, project }: LoadedProject, bytes: Uint8Array<ArrayBuffer>): void {
    const { epoch, version } = core.position;
    this.port.send({ type: 'snapshot', snapshot: { project, epoch, version }, bytes }, [bytes.buffer]);
  }

  storeRights(identity: Identity): void {
    this.record({ type: 'user', userIdentity: identity });
  }

  /** `text`: a message of the server. */
  storeCommits(text: string): void {
    this.port.send({ type: 'record', text });
  }

  added(push: StoredPush): void {
    this.record({ type: 'push', push });
    this.windows.broadcast({ type: 'pushes', pushes: [push] });
  }

  answered({ kind, id, version }: Outcome): void {
    // Recorded after the content of a rejected edit, so that a crash in between loses nothing.
    queueMicrotask(() => this.record({ type: 'answered', id }));
    // All windows receive commits from the server.
    if (kind !== 'committed') this.windows.broadcast({ type: 'answered', id, version });
  }

  /** Ends the worker and the connection to other windows. */
  close(): void {
    this.port.send({ type: 'close' });
    this.windows.close();
  }

  private record(record: LogRecord): void {
    this.port.send(recordMessage(record));
  }
}

/** Connects the windows in which a user has opened a project. */
export function channelOf(
  user: string,
  folder: string,
  { channel = (name) => new BroadcastChannel(name) }: DevicePlatform,
): Channel {
  return channel(JSON.stringify([FORMAT, user, folder]));
}

export function ownWorker(): DeviceWorkerPort {
  const worker = new Worker(new URL('../worker/start-device-worker.js', import.meta.url), {
    type: 'module',
    name: 'sharelite device',
  });
  const port: DeviceWorkerPort = {
    send: (message, transfer = []) => worker.postMessage(message, transfer),
    onMessage: () => undefined,
    broken: () => undefined,
  };
  worker.onmessage = ({ data }) => port.onMessage(data as FromDeviceWorker);
  worker.onerror = () => port.broken();
  return port;
}
