/** Plays one combination in a project of its own, and collects the evidence for `laws.ts`. */
import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { createAssets, parseAssetRef } from '../../src/assets/index.js';
import {
  createHistory,
  createUndoManager,
  openStoreOn,
  shareDraft,
  showDrafts,
  StoreError,
  type OpenOptions,
  type SharedDrafts,
  type Store,
  type Transaction,
  type UndoManager,
} from '../../src/index.js';
import { timers } from '../../src/sync/platform.js';
import { watchTexts } from '../../src/text/index.js';
import { FakeDevice } from '../fake/device.js';
import { waitForIdle } from '../fake/store.js';
import type { ServerProcess } from '../fuzz/server-process.js';
import { attempt } from '../helpers.js';
import { ENDINGS, type Action } from './actions.js';
import { contractWith, FORMER_NAMES, insertRows } from './building.js';
import type { Disturbance } from './disturbances.js';
import { readFacts, type Facts } from './facts.js';
import type { Evidence } from './laws.js';
import { Network } from './network.js';
import type { Timing } from './timings.js';

export interface Combination {
  action: Action;
  ending: keyof typeof ENDINGS;
  disturbance: Disturbance;
  timing: Timing;
}

interface AuthorWindow {
  store: Store;
  undo: UndoManager;
  previews: SharedDrafts;
  /** Releases its locks on the device. */
  kill(): void;
}

export class Trial {
  readonly network = new Network();
  private readonly device = new FakeDevice(timers);
  /** The author works in the first one. */
  private readonly windows: AuthorWindow[] = [];
  private role = '';
  /** The colleague's second store, if it shares a draft. */
  previewing: Store | undefined;
  private readonly seen: Pick<Evidence, 'applied' | 'disturbed' | 'dropped' | 'thrown' | 'undoReports'> = {
    disturbed: {},
    dropped: [],
    thrown: [],
    undoReports: [],
  };

  private constructor(
    private readonly server: ServerProcess,
    private readonly combination: Combination,
    private readonly contractName: string,
    /** Always online, so it also shows the server's rows. */
    readonly colleague: Store,
    readonly firstVersion: number,
  ) {}

  static async play(server: ServerProcess, combination: Combination): Promise<Evidence> {
    const contract = `building-${randomUUID()}`;
    await server.request('PUT', `/contracts/${contract}`, contractWith());
    const project = await server.create(contract, contract);
    const colleague = await openStoreOn(login(server, project, 'bob'), new Network().platform);
    const { version } = await colleague.transact(insertRows).confirmed;
    const trial = new Trial(server, combination, contract, colleague, version);
    try {
      return await trial.collectEvidence();
    } finally {
      while (trial.windows.length > 0) await trial.closeWindow();
      colleague.close();
      trial.previewing?.close();
      await server.request('DELETE', `/projects/${project}`);
    }
  }

  private async collectEvidence(): Promise<Evidence> {
    const { action, ending, disturbance, timing } = this.combination;
    await this.grant(disturbance.role ?? 'editor');
    await this.openWindow(disturbance.only);
    await this.catchUp();
    await disturbance.prepare?.(this);
    await this.catchUp();
    const start = readFacts(this.colleague);

    await timing.play(this);
    await disturbance.finish?.(this);
    this.network.restore();
    const end = await this.settle();

    for (const { previews } of this.windows) previews.stop();
    const listed = this.author.rejected.list;
    const shown = this.windows.map(({ store }) => readFacts(store));
    const loaded = this.author.status.scope === undefined ? end : await this.readNewStore();
    const isFileMissing = await this.isFileMissing();
    const retried = listed.length > 0 ? await this.retry() : end;
    const plan = { means: action.means, merges: action.merges, ending, mayRefuse: disturbance.mayRefuse };
    return { ...plan, ...this.seen, start, end, listed, shown, loaded, isFileMissing, retried };
  }

  // The steps of timings.

  get author(): Store {
    return this.windows[0]!.store;
  }

  /** `meanwhile` runs before a gesture ends. */
  async edit(meanwhile?: () => Promise<void>): Promise<void> {
    const { store, undo } = this.windows[0]!;
    const { start, finish } = this.combination.action;
    await start(store, undo);
    await meanwhile?.();
    const [draft] = this.author.drafts;
    if (draft === undefined) return;
    noteRefusal(this.seen.thrown, () => finish?.(draft));
    if (draft.open) draft.cancel();
  }

  undoAndRedo(): void {
    const { undoReports } = this.seen;
    for (const step of ENDINGS[this.combination.ending])
      noteRefusal(undoReports, () => {
        const { done, skipped } = this.windows[0]!.undo[step]();
        undoReports.push(...skipped.map(({ path, reason }) => `${path}: ${reason}`));
        if (!done) undoReports.push(`no ${step}`);
      });
  }

  async disturb(): Promise<void> {
    await this.combination.disturbance.run(this);
    await this.syncColleague();
    this.seen.disturbed = readFacts(this.colleague);
  }

  async waitForServer(): Promise<void> {
    await this.waitFor('the server answers', () => this.network.isIdle && !this.isUploading);
  }

  async waitUntilApplied(): Promise<void> {
    await this.waitForServer();
    await this.syncColleague();
    this.seen.applied = readFacts(this.colleague);
  }

  /** Waits until the author's windows have all commits, the present role and one selection. */
  async catchUp(): Promise<void> {
    const version = await this.syncColleague();
    await this.waitFor('the author catches up', () =>
      this.windows.every(
        ({ store: { status } }) =>
          status.connection === 'online' &&
          status.version >= version &&
          status.role === this.role &&
          status.scope === this.author.status.scope,
      ),
    );
  }

  async openWindow(only?: OpenOptions['only']): Promise<void> {
    const { device = false } = this.combination.timing;
    const { platform } = this.network;
    const window = this.device.window(platform.socket);
    const store = await openStoreOn(
      { ...login(this.server, this.colleague.project, 'ann'), device, only },
      { ...platform, ...(device && window) },
    );
    watchTexts(store);
    const undo = createUndoManager(store, { captureTimeout: Infinity });
    undo.subscribe((late) => this.seen.undoReports.push(...late.map(({ path, reason }) => `${path}: ${reason}`)));
    this.windows.push({ store, undo, previews: showDrafts(store), kill: window.kill });
  }

  async switchWindow(): Promise<void> {
    await waitForIdle();
    this.windows.reverse();
  }

  async closeWindow(): Promise<void> {
    const { store, undo, previews, kill } = this.windows.shift()!;
    previews.stop();
    undo.close();
    store.close();
    await waitForIdle();
    kill();
  }

  // The steps of disturbances.

  get history(): ReturnType<typeof createHistory> {
    return createHistory(login(this.server, this.colleague.project, 'bob'));
  }

  /** Where the colleague finds a row: one path, or none. */
  pathsOf(row: string): string[] {
    const lists = ['element', 'comment', 'element/wall/checks', 'element/door/checks'];
    return lists.map((list) => `${list}/${row}`).filter((path) => this.colleague.get(path) !== undefined);
  }

  async grant(role: string): Promise<void> {
    await this.server.request('PUT', `/projects/${this.colleague.project}/members/ann`, { role });
    this.role = role;
  }

  /** Changes the properties of an element, as in `contractWith`. */
  async upgrade(changed: Record<string, object | undefined>): Promise<void> {
    await this.syncColleague();
    const path = `/contracts/${this.contractName}?lose_data=true`;
    const { projects } = (await this.server.request('PUT', path, contractWith(changed))) as {
      projects: [{ problem: string | null }];
    };
    if (projects[0].problem) throw new Error(`the upgrade failed: ${JSON.stringify(projects)}`);
    const renamed = Object.keys(changed).map((name) => FORMER_NAMES[name]);
    this.seen.dropped = Object.keys(changed).filter((name) => !changed[name] && !renamed.includes(name));
  }

  async dropHistory(): Promise<void> {
    // The newest commit always stays. These two change nothing in sum.
    for (const color of ['bobColor', null]) this.colleague.set('element/roof/color', color);
    await this.history.drop(await this.syncColleague());
  }

  async showPreview(edit: (t: Transaction) => unknown): Promise<void> {
    const store = await openStoreOn(login(this.server, this.colleague.project, 'bob'), new Network().platform);
    this.previewing = store;
    await this.waitFor('the colleague is online', () => store.status.connection === 'online');
    const draft = store.draft();
    draft.transact((t) => void edit(t));
    shareDraft(store, draft);
    await this.waitFor('the preview is shown', () => this.windows[0]!.previews.paths.size > 0);
  }

  /** Returns the server's version once the colleague has it. */
  private async syncColleague(): Promise<number> {
    const { colleague } = this;
    await this.waitFor("the colleague's edits are answered", () => colleague.status.pending === 0);
    if (colleague.rejected.list.length > 0) throw new Error(`Bob failed: ${JSON.stringify(colleague.rejected.list)}`);
    const { version } = (await this.server.request('GET', `/projects/${colleague.project}`)) as { version: number };
    await this.waitFor('the colleague catches up', () => colleague.status.version >= version);
    return version;
  }

  /** Returns the server's rows once all of the author's work is answered. */
  private async settle(): Promise<Facts> {
    await this.waitFor(
      'all edits are answered',
      () => this.windows.every(({ store }) => store.status.pending === 0) && !this.isUploading,
    );
    await this.catchUp();
    await waitForIdle();
    return readFacts(this.colleague);
  }

  /** The author gets the whole project, and retries all rejected edits. */
  private async retry(): Promise<Facts> {
    if (this.role !== 'editor') await this.grant('editor');
    if (this.author.status.only) await this.author.select();
    await this.catchUp();
    for (const { id } of this.author.rejected.list) attempt(() => this.author.rejected.retry(id));
    return this.settle();
  }

  private async readNewStore(): Promise<Facts> {
    const { project, status } = this.author;
    const offline = new Network();
    offline.loseAnswers();
    const store = await openStoreOn({ ...login(this.server, project, 'ann'), only: status.only }, offline.platform);
    const facts = readFacts(store);
    store.close();
    return facts;
  }

  private get isUploading(): boolean {
    return this.windows.some(({ store }) => createAssets(store).uploads.some(({ state }) => state === 'local'));
  }

  private async isFileMissing(): Promise<boolean> {
    const photo = this.colleague.get('element/wall/photo') as string | undefined;
    if (photo === undefined) return false;
    const { assets } = await createAssets(this.colleague).list();
    return !assets.some(({ id, state }) => id === parseAssetRef(photo)?.id && state === 'ready');
  }

  private async waitFor(what: string, condition: () => boolean): Promise<void> {
    // Polls less and less often, for about 45 seconds in all.
    for (let delay = 1; delay < 300; delay++) {
      if (condition()) return;
      await setTimeout(delay);
    }
    const statuses = this.windows.map(({ store }) => ({ ...store.status, rules: undefined }));
    throw new Error(`law 6: timed out waiting until ${what}: ${JSON.stringify(statuses)}`);
  }
}

function login(server: ServerProcess, project: string, user: 'ann' | 'bob'): OpenOptions {
  const claims = user === 'bob' ? { projects: { [project]: 'owner' } } : {};
  return { url: server.url, project, token: server.token(user, claims) };
}

/** A call that throws has told its caller. */
function noteRefusal(reports: string[], call: () => void): void {
  try {
    call();
  } catch (error) {
    if (!(error instanceof StoreError) || error.code === 'internal') throw error;
    reports.push(`${error.code}: ${error.message}`);
  }
}
