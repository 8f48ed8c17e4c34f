/** The copy of a project on this device, as the page uses it. A worker reads and writes the files. */
import type { OpenOptions, Outcome, Rejection, RowSelection } from '../api.js';
import { StoreError, report } from '../errors.js';
import { LoadedProject } from '../store/loaded.js';
import { rejectDraft } from '../drafts/window-drafts.js';
import { UnsentTyping } from '../sync/unsent-typing.js';
import type { OpenedProject, RowSource } from '../store/row-source.js';
import type { WindowChannel } from '../store/plugin-host.js';
import { LiveStore } from '../store/store.js';
import type { WholeFile } from '../store/whole-file.js';
import type { FileScope, Http, ProjectFile } from '../sync/http.js';
import type { Identity } from '../sync/server-messages.js';
import { Outbox, type Journal, type StoredPush } from '../sync/outbox.js';
import { within } from '../sync/timeouts.js';
import { textOf } from '../sync/text.js';
import { waitForPatternEngine } from '../validate/patterns.js';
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
import { waitForCurrentContract } from './current-contract.js';
import { forgetUser, userOf, WITHOUT_LOGIN } from './device-user.js';
import { Inbox } from './inbox.js';
import { SharedConnection } from './shared-connection.js';
import { isRefusedSelection, isSameSelection } from './shared-selection.js';
import { deleteAssetUrls } from './stored-assets.js';
import { Windows } from './windows.js';
import type { Channel, DevicePlatform } from './device-platform.js';

export { followStoredAssets } from './stored-assets.js';
export { forgetUser, userOf };

/** Milliseconds after which the project is opened without the device. */
const OPEN_TIMEOUT = 10_000;

const MOVED = { code: 'not_found', message: 'this edit belongs to another project that had the same name', errors: [] };
const OTHER_SERVER = {
  code: 'not_found',
  message: 'this edit was made for this project on another server',
  errors: [],
};

const DENIED_CODES = ['forbidden', 'not_found', 'invalid_link'];

/**
 * Opens this user's copy of the project. Returns undefined if the browser offers no worker. Rejects with StoreError if
 * only the server can tell which copy that is, and fails to.
 */
export async function openDevice(
  options: OpenOptions,
  file: WholeFile,
  http: Http,
  platform: DevicePlatform,
): Promise<Device | undefined> {
  // If the user is not known, only data that needs no login can be shown.
  const user = await userOf(options.device, http).catch(() => '');
  const inTime = <T>(answer: Promise<T>): Promise<T> =>
    within(OPEN_TIMEOUT, platform.timers, 'the worker for the device', answer);
  let port: DeviceWorkerPort | undefined;
  let windows: Windows | undefined;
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
    const name = copyName(user, identity.folder);
    windows = new Windows(channelOf(name, platform), platform, name);
    const inbox = new Inbox<FromDeviceWorker>();
    const opened = listenToWorker(port, inbox);
    port.send({ type: 'open', user, identity });
    const client = platform.randomHex(32);
    const [stored] = await inTime(Promise.all([opened, windows.locks.hold(client)]));
    return new Device({ user, client, port, inbox, windows, stored, foreign, currentId }, file, http, platform);
  } catch (error) {
    port?.send({ type: 'close' });
    windows?.close();
    if (isServerAsked) throw error;
    return undefined;
  }
}

/** Resolves with the stored project. All other messages of the worker go to the inbox. */
function listenToWorker(port: DeviceWorkerPort, inbox: Inbox<FromDeviceWorker>): Promise<StoredProject> {
  return new Promise((resolve, reject) => {
    port.onMessage = (message) => (message.type === 'opened' ? resolve(message.stored) : inbox.add(message));
    port.broken = () => {
      reject(new Error('the worker has failed'));
      inbox.add({ type: 'storage', storage: 'memory' });
    };
  });
}

/** A copy that the worker has read. */
interface OpenedCopy {
  user: string;
  /** The client id of this window. */
  client: string;
  port: DeviceWorkerPort;
  /** The messages of the worker. */
  inbox: Inbox<FromDeviceWorker>;
  windows: Windows;
  stored: StoredProject;
  /** Unsent edits of `ChosenCopy.relatives`. They stay there, and the user decides whether they belong here too. */
  foreign: readonly StoredPush[];
  /** The project's id, if the server was just asked for it. */
  currentId: string | undefined;
}

export class Device implements RowSource, Journal {
  constructor(
    private readonly copy: OpenedCopy,
    private readonly file: WholeFile,
    private readonly http: Http,
    private readonly platform: DevicePlatform,
  ) {}

  /** Opens a store with the stored rows. If there are none, loads them from the server. */
  async openStore(options: OpenOptions, downloaded?: ProjectFile): Promise<LiveStore> {
    const { http, platform } = this;
    try {
      const only = this.initialSelection(options);
      const reselected = await this.loadOtherSelection(only, options);
      const stored = reselected ?? (await this.loadStored());
      const opened = stored ?? (await this.loadFirst(only, options, downloaded));
      await waitForPatternEngine(opened.loaded.contract.document, platform.timers);
      const store = this.startStore(opened, stored === undefined ? opened.loaded.scope.only : only);
      if (stored !== undefined) {
        void checkProjectName(store, options, http);
        await waitForCurrentContract(store, options, http, platform.timers);
      }
      return store;
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** A page without `only` continues with the selection of the user's other windows and earlier pages. */
  private initialSelection({ only }: OpenOptions): RowSelection | undefined {
    const { selection, snapshot } = this.copy.stored;
    // Other windows get a structured clone, which a reactive object of a framework does not allow.
    return only === undefined ? (selection ?? snapshot?.scope)?.only : (JSON.parse(textOf(only)) as RowSelection);
  }

  /** Undefined if the copy has this selection, or must do until the server delivers it. */
  private async loadOtherSelection(
    only: RowSelection | undefined,
    options: OpenOptions,
  ): Promise<OpenedProject | undefined> {
    const { snapshot } = this.copy.stored;
    if (snapshot === undefined || isSameSelection(only, snapshot.scope.only)) return undefined;
    try {
      return await this.load(snapshot.project, only);
    } catch (error) {
      if (!(error instanceof StoreError) || (options.only !== undefined && isRefusedSelection(error))) throw error;
      // The connection has the same problem, and reports it in `status`.
      return undefined;
    }
  }

  private async loadFirst(
    only: RowSelection | undefined,
    options: OpenOptions,
    downloaded: ProjectFile | undefined,
  ): Promise<OpenedProject> {
    const project = this.copy.currentId ?? (await this.http.project(options));
    try {
      return await this.load(project, only, downloaded);
    } catch (error) {
      // The stored selection may name something that is hidden or removed now.
      if (only === undefined || options.only !== undefined || !isRefusedSelection(error)) throw error;
      return this.load(project);
    }
  }

  /** Also replaces the stored file. Rejects with StoreError if the server has answered another user. */
  async load(project: string, only?: RowSelection, downloaded?: ProjectFile): Promise<OpenedProject> {
    const file = await this.file.download(project, only, downloaded);
    const { bytes, identity, scope } = file;
    if (!this.accepts(identity))
      throw new StoreError(
        'foreign_client',
        `the copy on the device is not that of ${identity.user}, who is logged in; open the project again, with \`device: { user: '${identity.user}' }\``,
      );
    const opened = await this.file.open(file);
    const { epoch, version } = opened.loaded.core.position;
    this.keepIdentity(identity);
    this.copy.port.send({ type: 'snapshot', snapshot: { project, epoch, version, scope, identity }, bytes }, [
      bytes.buffer,
    ]);
    return opened;
  }

  /** Whether the copy may be used with a connection of this user (SPEC B5). */
  accepts({ user = '' }: Identity): boolean {
    if (user === this.copy.user || WITHOUT_LOGIN.includes(user)) return true;
    // The server's key file may have changed, and give the same login another user now.
    forgetUser(this.copy.user);
    return false;
  }

  /** The stored project with all commits; undefined if there is none that can be used. */
  private async loadStored(): Promise<OpenedProject | undefined> {
    const { snapshot, commits, userIdentity = {} } = this.copy.stored;
    if (snapshot === undefined) return undefined;
    const started = await this.file.engine();
    let loaded: LoadedProject | undefined;
    try {
      loaded = LoadedProject.load(started, snapshot.bytes, snapshot.project, snapshot.scope);
      loaded.catchUp(commits);
      // The rules include the selection, and the last window to connect may have had another one.
      return { loaded, identity: userIdentity.scope === snapshot.scope.digest ? userIdentity : snapshot.identity };
    } catch (error) {
      report(error);
      loaded?.core.close();
      this.copy.port.send({ type: 'drop rows' });
      return undefined;
    }
  }

  private startStore(opened: OpenedProject, only: RowSelection | undefined): LiveStore {
    const { client, windows, stored } = this.copy;
    const { project } = opened.loaded;
    const outbox = new Outbox(client, project, this);
    const readable = (): string | undefined => store.loaded.scope.readable;
    const channel = windows.channelFor(project, outbox.own, stored, readable, (message) =>
      this.copy.port.send(message),
    );
    const platform: DevicePlatform = { ...this.platform, transport: (url, listener) => shared.open(url, listener) };
    const store: LiveStore = new LiveStore({ source: this, opened, http: this.http, outbox, platform, channel });
    const shared = new SharedConnection(store, this.platform, (message) =>
      windows.broadcast({ type: 'connection', message }),
    );
    this.follow(store, shared, channel, only);
    store.connection.start();
    return store;
  }

  /** Shows the user's stored edits, and stores those that follow. */
  private follow(
    store: LiveStore,
    shared: SharedConnection,
    channel: WindowChannel,
    only: RowSelection | undefined,
  ): void {
    const { storage, pushes, others, rejected, drafts } = this.copy.stored;
    const isHere = ({ project }: { project: string }): boolean => project === store.project;
    store.setStorage(storage);
    store.restore([...pushes, ...others].filter(isHere));
    rejected.sort((one, other) => one.at - other.at);
    store.rejected.show(rejected);
    this.copy.windows.follow(store, shared, channel, this.copy.stored, only, (message) => this.copy.port.send(message));
    const moved = pushes.filter((push) => !isHere(push));
    rejectAll(store, moved, MOVED);
    for (const { id } of moved) this.record({ type: 'answered', id });
    for (const stored of drafts.filter((draft) => !isHere(draft)))
      this.record({ ...stored, draft: rejectDraft(store.rejected, stored.draft, MOVED) });
    rejectAll(store, this.copy.foreign, OTHER_SERVER);
    this.copy.inbox.read((message) => {
      if (message.type === 'storage') store.setStorage(message.storage);
      if (message.type === 'long') this.refresh(store).catch(report);
    });
    let isPersistenceRequested = false;
    let denied: typeof store.status.error;
    store.on('status', ({ connection, pending, error }) => {
      if (connection === 'closed') this.close();
      if (connection !== 'offline') return;
      // The user may not read the project any more.
      if (error !== denied && DENIED_CODES.includes(error?.code ?? '')) {
        this.copy.port.send({ type: 'denied' });
        deleteAssetUrls(store.channel!.copy).catch(report);
      }
      denied = error;
      if (pending > 0 && !isPersistenceRequested) void globalThis.navigator?.storage?.persist?.();
      isPersistenceRequested ||= pending > 0;
    });
  }

  /** Stores a newer file, which makes the log of commits unnecessary. */
  private async refresh({ project, status }: LiveStore): Promise<void> {
    (await this.load(project, status.only)).loaded.core.close();
  }

  keepIdentity(identity: Identity): void {
    this.record({ type: 'user', userIdentity: identity });
  }

  keepCommits(message: string, { digest }: FileScope): void {
    // Not parsed again, because the message may be large, and have integers that JavaScript would round.
    const text = digest === undefined ? message : message.replace('{', () => `{"scope":${JSON.stringify(digest)},`);
    this.copy.port.send({ type: 'record', text });
  }

  added(push: StoredPush): void {
    this.record({ type: 'push', push });
    this.copy.windows.broadcast({ type: 'pushes', pushes: [push] });
  }

  answered({ kind, id, version }: Outcome): void {
    // Recorded after the content of a rejected edit, so that a crash in between loses nothing.
    queueMicrotask(() => this.record({ type: 'answered', id }));
    // All windows receive commits from the server.
    if (kind !== 'committed') this.copy.windows.broadcast({ type: 'answered', id, version });
  }

  /** Ends the worker and the connection to other windows. */
  private close(): void {
    this.copy.port.send({ type: 'close' });
    this.copy.windows.close();
  }

  private record(record: LogRecord): void {
    this.copy.port.send(recordMessage(record));
  }
}

/** Lists stored mutations that must not be sent to this project. */
function rejectAll({ rejected }: LiveStore, pushes: readonly StoredPush[], reason: Rejection): void {
  const typing = new UnsentTyping();
  for (const push of pushes) typing.add(push);
  for (const push of pushes) rejected.addPush(push, reason, typing.series.get(push.series ?? ''));
}

/** The project that is stored on the device may have lost its name to another one. */
async function checkProjectName(store: LiveStore, options: OpenOptions, http: Http): Promise<void> {
  const found = await http.project(options).catch(() => store.project);
  if (found === store.project || store.closed) return;
  store.connection.pause();
  store.state('offline', {
    code: 'not_found',
    message: `the name ${options.project} now belongs to another project; open it again`,
  });
}

/** Names a copy among those of all users. */
export function copyName(user: string, folder: string): string {
  return JSON.stringify([FORMAT, user, folder]);
}

/** Connects the windows in which a user has opened a project. */
export function channelOf(copy: string, { channel = (name) => new BroadcastChannel(name) }: DevicePlatform): Channel {
  return channel(copy);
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
