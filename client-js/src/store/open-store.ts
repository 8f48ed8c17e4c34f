/**
 * Opens a store: loads the engine and the file in parallel, then connects. Loads the file again when the local rows are
 * no longer trustworthy.
 */
import type { OpenOptions, Status, Store } from '../api.js';
import type { Device } from '../device/device.js';
import { defined } from '../defined.js';
import { sqliteWasm } from '../engine/sqlite-wasm.js';
import type { Engine } from '../engine/types.js';
import { StoreError, report } from '../errors.js';
import { Backoff } from '../sync/backoff.js';
import { Http } from '../sync/http.js';
import { ServerConnection, type ConnectionListener } from '../sync/connection.js';
import { Outbox } from '../sync/outbox.js';
import { ENGINE_WITHIN, within } from '../sync/timeouts.js';
import { createPlatform, type Platform } from '../sync/platform.js';
import { Servers } from '../sync/servers.js';
import { tokenOf } from '../sync/token.js';
import { waitForPatternEngine } from '../validate/patterns.js';
import { LoadedProject, type OpenedProject } from './loaded.js';
import { LiveStore } from './store.js';
import type { DevicePlatform } from '../device/device-platform.js';

/** Like `openStore`, with your own WebSocket, `fetch` or timers. Tests and Node use it. */
export async function openStoreOn(options: OpenOptions, overrides: Partial<DevicePlatform> = {}): Promise<Store> {
  const platform = createPlatform(overrides);
  const servers = new Servers(options.url);
  const token = tokenOf(options.token, platform.timers);
  const http = new Http(servers, platform.fetch, token);
  const starting = startEngine(options);
  // Prevents an unhandled rejection while the file is being fetched. The error surfaces when `starting` is awaited.
  starting.catch(() => undefined);
  const engine = (): Promise<Engine> =>
    within(ENGINE_WITHIN, platform.timers, 'the URL of the database engine', starting);
  const client = platform.randomHex(32);
  const devices = options.device ? await import('../device/device.js') : undefined;
  const device = await devices?.openDevice(options, http, client, platform);
  try {
    const download = async (id: string): Promise<OpenedProject> => {
      const { bytes, identity } = await http.file(id);
      device?.mustAccept(identity);
      const loaded = LoadedProject.load(await engine(), bytes, id);
      device?.storeRights(identity);
      device?.storeFile(loaded, bytes);
      return { loaded, identity };
    };
    const stored = await device?.load(engine);
    const { loaded, identity } = stored ?? (await download(device?.currentId ?? (await http.project(options))));
    await waitForPatternEngine(loaded.contract.document, platform.timers);
    const { project } = loaded;
    const outbox = new Outbox(client, project, device);
    const store = new LiveStore(loaded, (await engine()).name, outbox, platform, identity);
    const reload = new Reload(store, () => download(project), platform);
    const place = { servers, project, renewable: typeof options.token !== 'string' };
    const socket = device?.connect(store) ?? platform.socket;
    store.connection = new ServerConnection(
      { ...platform, socket },
      place,
      token,
      http,
      outbox,
      hooks(store, reload, device),
    );
    device?.follow(store, async () => (await download(project)).loaded.core.close());
    store.connection.start();
    if (stored) {
      void checkProjectName(project, options, http, store);
      await devices?.waitForCurrentContract(store, options, http, platform.timers);
    }
    return store;
  } catch (error) {
    device?.close();
    throw error;
  }
}

/** The project that is stored on the device may have lost its name to another one. */
async function checkProjectName(project: string, options: OpenOptions, http: Http, store: LiveStore): Promise<void> {
  const found = await http.project(options).catch(() => project);
  if (found === project || store.closed) return;
  store.connection.pause();
  store.state('offline', {
    code: 'not_found',
    message: `the name ${options.project} now belongs to another project; open it again`,
  });
}

async function startEngine({ engine, wasmUrl }: OpenOptions): Promise<Engine> {
  const options = defined({ wasmUrl });
  if (engine === 'sqljs') return (await import('../engine/sqljs.js')).sqljs(options);
  return sqliteWasm(options);
}

function hooks(store: LiveStore, reload: Reload, device: Device | undefined): ConnectionListener {
  return {
    position: () => store.position(),
    accepts: (identity) => device?.accepts(identity) ?? true,
    welcome: (identity) => {
      store.welcome(identity);
      device?.storeRights(identity);
    },
    commits: (commits, digest, text) => {
      store.commits(commits, digest);
      device?.storeCommits(text);
      reload.trusted();
    },
    answered: (outcome) => store.answered(outcome),
    presence: (peers, users) => store.presence.received(peers, users),
    signal: (topic, data, from, by) => store.signalled(topic, data, from, by),
    state: (connection, error) => store.state(connection, error),
    reload: (reason) => void reload.run(reason),
  };
}

/**
 * Reloads the project under an open store. Pending mutations and drafts are kept, and the old state is shown until the
 * new one is ready.
 */
class Reload {
  private readonly backoff: Backoff;
  private tried = false;

  constructor(
    private readonly store: LiveStore,
    private readonly download: () => Promise<OpenedProject>,
    private readonly platform: Platform,
  ) {
    this.backoff = new Backoff(() => platform.timers.random());
  }

  /** The server's data is consistent again. */
  trusted(): void {
    this.tried = false;
    this.backoff.reset();
  }

  /** Runs immediately the first time. Repeated reloads wait longer and longer. */
  async run(reason: Error): Promise<void> {
    let shown = statusError(reason, 'reset');
    for (;;) {
      this.store.state('connecting', shown);
      if (this.tried) await this.pause();
      this.tried = true;
      if (this.store.closed) return;
      try {
        const { loaded } = await this.download();
        if (this.store.closed) return loaded.core.close();
        this.store.replace(loaded);
        // A subscriber may have closed the store.
        if (!this.store.closed) this.store.connection.start();
        return;
      } catch (error) {
        if (this.store.closed) return;
        if (!(error instanceof StoreError)) report(error);
        shown = statusError(error as Error, 'internal');
        if (FINAL.has(shown.code)) return this.store.state('offline', shown);
      }
    }
  }

  private pause(): Promise<void> {
    return new Promise((resolve) => this.platform.timers.after(this.backoff.next(), resolve));
  }
}

const FINAL = new Set(['unauthenticated', 'forbidden', 'not_found', 'foreign_client']);

function statusError(error: Error, otherwise: string): NonNullable<Status['error']> {
  return { code: error instanceof StoreError ? error.code : otherwise, message: error.message };
}
