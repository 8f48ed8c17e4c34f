/** Histories of three users on the real server. Each has its own project; all run concurrently. */
import fc from 'fast-check';
import { decodeChange, type WireChange } from '../../src/capture/wire.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { ENGINES } from '../engines.js';
import {
  contractWith,
  findOverwrite,
  createEditor,
  editorStep,
  renderRows,
  type ReceivedCommit,
  type Scenario,
} from '../fuzz/editors.js';
import { FlakyNetwork } from '../fuzz/flaky-network.js';
import { findBrokenLaws } from '../fuzz/history-laws.js';
import { Random } from '../fuzz/random.js';
import type { ServerProcess } from '../fuzz/server-process.js';
import { digestOf, until } from '../helpers.js';

export const STEPS = 160;
const KILL_STEP = 60;
const RESTART_STEP = 70;
const BEFORE = contractWith({ extra: { type: 'integer' } });
const AFTER = contractWith({ other: { type: 'integer' } });

/** A project and its users. The seed chooses the step of the contract upgrade, which may coincide with a crash. */
export class LiveScenario implements Scenario {
  readonly editors: Scenario['editors'] = [];
  readonly stats: Scenario['stats'] = { undone: 0, skipped: 0, late: 0, rejected: 0, conflicts: 0, lost: 0, nested: 0 };
  readonly writers = new Map<number, string>();
  readonly network: FlakyNetwork;
  private readonly steps: readonly ((scenario: Scenario) => void)[];
  private readonly upgradeStep: number;
  private readonly clientIds: string[] = [];
  private value = 1;
  private columns: string[] = ['a', 'b', 'c', 'extra'];
  private upgraded: Promise<void> | undefined;

  private constructor(
    private readonly server: ServerProcess,
    readonly seed: number,
    readonly project: string,
  ) {
    const random = new Random(seed);
    this.network = new FlakyNetwork(random);
    this.upgradeStep = new Random(seed + 1_000_000).below(STEPS);
    this.steps = fc.sample(editorStep, { seed, numRuns: STEPS });
  }

  static async open(server: ServerProcess, seed: number): Promise<LiveScenario> {
    await server.request('PUT', `/contracts/${contractName(seed)}`, BEFORE);
    const scenario = new LiveScenario(server, seed, await server.create(`editors ${seed}`, contractName(seed)));
    for (let i = 0; i < 3; i++) {
      const store = await openStoreOn(
        { url: server.url, project: scenario.project, engine: ENGINES[i % 2]!.name },
        scenario.network.platform,
      );
      scenario.editors.push(createEditor(store, scenario.stats));
      scenario.clientIds.push(store.status.client);
    }
    const [first] = scenario.editors;
    first!.store.transact((t) => ['x', 'y'].forEach((id) => t.insert('note', { id, points: [{ id: 'p' }] })));
    return scenario;
  }

  uniqueValue({ store }: Scenario['editors'][number]): number {
    const value = this.value++;
    this.writers.set(value, store.status.client);
    return value;
  }

  column(n: number): string {
    return this.columns[n % 4]!;
  }

  step(at: number): void {
    if (at === this.upgradeStep) this.upgraded = this.upgrade();
    this.steps[at]!(this);
  }

  /** Wait until all pushes are acknowledged and all clients have received all commits. */
  async settle(): Promise<void> {
    await this.upgraded;
    for (const { store } of this.editors)
      await until(store, () => store.status.pending === 0 && store.status.connection === 'online');
    const version = Math.max(...this.editors.map(({ store }) => store.status.version));
    for (const { store } of this.editors) await until(store, () => store.status.version >= version);
  }

  async finish(): Promise<void> {
    this.network.heal();
    this.network.wake();
    for (const { drafts } of this.editors) for (const draft of drafts) draft.cancel();
    await this.settle();
  }

  /** Describes the first violated invariant, if there is one. */
  async findViolation(): Promise<string | undefined> {
    for (const [at, editor] of this.editors.entries()) {
      const before = renderRows(editor);
      let count = 0;
      while (editor.undo.canUndo) if (editor.undo.undo().sent) count++;
      await this.settle();
      while (count-- > 0) editor.undo.redo();
      await this.settle();
      if (renderRows(editor) !== before)
        return `undone and redone by editor ${at}: ${before} became ${renderRows(editor)}`;
    }
    const expected = digestOf(await this.server.download(this.project));
    for (const [at, { store }] of this.editors.entries())
      if (digestOf(await store.export()) !== expected) return `the rows of editor ${at} differ from the server's`;
    // A mutation that is resent under a new client id may take effect twice.
    if (this.editors.some(({ store }, at) => store.status.client !== this.clientIds[at]))
      return 'a client id has changed';
    // A reload would hide the divergence that this test looks for.
    if (this.network.downloads !== this.editors.length) return `${this.network.downloads} files loaded`;
    const history = await this.commits();
    return findOverwrite(this, history) ?? findBrokenLaws(this.editors, history)[0];
  }

  close(): void {
    for (const { store, undo } of this.editors) {
      undo.close();
      store.close();
    }
  }

  /** Upgrade the contract as soon as the server is reachable: it loses one column and gains another. */
  private async upgrade(): Promise<void> {
    const [{ problem }] = await this.server.retryUntilUp(async () => {
      return (
        (await this.server.request('PUT', `/contracts/${contractName(this.seed)}?lose_data=true`, AFTER)) as {
          projects: [{ problem: string | null }];
        }
      ).projects;
    });
    if (problem !== null) throw new Error(`seed ${this.seed}: ${problem}`);
    this.columns = ['a', 'b', 'c', 'other'];
  }

  private async commits(): Promise<ReceivedCommit[]> {
    const page = (await this.server.request('GET', `/projects/${this.project}/commits?after=0&limit=1000`)) as {
      commits: WireCommit[];
      version: number;
    };
    if (page.commits.length !== page.version)
      throw new Error(`${page.commits.length} of ${page.version} commits were read`);
    return page.commits.map(({ id, changes }) => ({ ...(id && { id }), changes: changes.map(decodeChange) }));
  }
}

interface WireCommit {
  id?: [client: string, counter: number];
  changes: WireChange[];
}

/** Plays one history per seed and kills the server in the middle. Returns once all have settled. */
export async function play(server: ServerProcess, seeds: readonly number[]): Promise<LiveScenario[]> {
  const scenarios: LiveScenario[] = [];
  for (const seed of seeds) scenarios.push(await LiveScenario.open(server, seed));
  for (let at = 0; at < STEPS; at++) {
    if (at === KILL_STEP) await server.kill();
    if (at === RESTART_STEP) {
      await server.start();
      scenarios.forEach(({ network }) => network.wake());
    }
    for (const scenario of scenarios) scenario.step(at);
    if (at % 4 === 0) await new Promise((resolve) => setTimeout(resolve, 3));
  }
  for (const scenario of scenarios) await scenario.finish();
  return scenarios;
}

const contractName = (seed: number): string => `editors-${seed}`;
