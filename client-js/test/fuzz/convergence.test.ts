/** Stores on both engines and a bad network against the real server: in the end all have the server's rows. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Draft, Store } from '../../src/api.js';
import { rowDigest } from '../row-digest.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { ENGINES } from '../engines.js';
import { attempt, until } from '../helpers.js';
import { FlakyNetwork } from './flaky-network.js';
import { edit, fill, NOTES } from './notes.js';
import { Random } from './random.js';
import { ServerProcess } from './server-process.js';

const ROUNDS = Number(process.env['FUZZ_ROUNDS'] ?? 3);
const STEPS = 250;
/** The steps at which the server is killed and restarted. */
const KILL_STEP = 120;
const RESTART_STEP = 130;
const ENGINE_NAMES = ['sqlite-wasm', 'sqljs'] as const;

const server = new ServerProcess();
beforeAll(() => server.start());
afterAll(() => server.stop());

interface Member {
  store: Store;
  drafts: Draft[];
}

function step({ store, drafts }: Member, random: Random): void {
  const action = random.below(20);
  const draft = drafts[random.below(Math.max(1, drafts.length))];
  if (action < 12)
    attempt(() => void store.transact((t) => edit(t, random), { missing: random.pick(['reject', 'skip']) }));
  else if (action < 13 && drafts.length < 3) drafts.push(store.draft());
  else if (draft !== undefined && action < 17) attempt(() => draft.transact((t) => edit(t, random)));
  else if (draft !== undefined && action < 18) attempt(() => void draft.save({ missing: 'skip' }));
  else if (draft !== undefined && action < 19) draft.cancel();
  drafts.splice(0, drafts.length, ...drafts.filter((one) => one.open));
}

async function play(
  seed: number,
): Promise<{ members: Member[]; network: FlakyNetwork; project: string; rejected: number }> {
  const network = new FlakyNetwork(new Random(seed));
  const random = new Random(seed + 1000);
  const project = await server.create(`fuzz ${seed}`, NOTES);
  const stores = await Promise.all(
    [0, 1, 2].map((i) => openStoreOn({ url: server.url, project, engine: ENGINE_NAMES[i % 2]! }, network.platform)),
  );
  let rejected = 0;
  for (const store of stores) store.on('rejected', () => rejected++);
  const members = stores.map((store): Member => ({ store, drafts: [] }));
  stores[0]!.transact(fill);
  // Concurrently, so that only one of them is accepted.
  for (const store of stores) store.transact((t) => void t.insert('note', { id: 'same' }));
  for (let i = 0; i < STEPS; i++) {
    if (i === KILL_STEP) await server.kill();
    if (i === RESTART_STEP) {
      await server.start();
      network.wake();
    }
    step(random.pick(members), random);
    if (random.chance(0.3)) await new Promise((resolve) => setTimeout(resolve, random.below(8)));
  }
  network.heal();
  network.wake();
  for (const { drafts } of members) for (const draft of drafts) draft.cancel();
  await Promise.all(
    stores.map((store) => until(store, () => store.status.pending === 0 && store.status.connection === 'online')),
  );
  return { members, network, project, rejected };
}

function digestOf(file: Uint8Array): { rows: string; storedDigest: unknown; version: unknown } {
  const db = ENGINES[0]!.open(file);
  const [version, storedDigest] = db.get('SELECT hex(version), lower(hex(row_digest)) FROM _sharelite WHERE id=1')!;
  const rows = rowDigest(db);
  db.close();
  return { rows, storedDigest, version };
}

it(
  `every store has the server rows after ${ROUNDS} rounds of ${STEPS} steps with network failures and a killed server (S1)`,
  async () => {
    const totals = { commits: 0, lost: 0, twice: 0, swapped: 0, rejected: 0 };
    for (let seed = 1; seed <= ROUNDS; seed++) {
      const { members, network, project, rejected } = await play(seed);
      const expected = digestOf(await server.download(project));
      expect(expected.storedDigest, `seed ${seed}: the server's own digest`).toBe(expected.rows);
      const version = Number.parseInt(String(expected.version), 16);
      for (const { store } of members) {
        await until(store, () => store.status.version === version);
        expect(digestOf(await store.export()).rows, `seed ${seed}`).toBe(expected.rows);
        expect(store.status.error).toBe(undefined);
        store.close();
      }
      // A reload would hide the divergence that this test looks for.
      expect(network.downloads, `seed ${seed}: files loaded`).toBe(members.length);
      totals.commits += version;
      totals.rejected += rejected;
      for (const what of ['lost', 'twice', 'swapped'] as const) totals[what] += network.stats[what];
    }
    console.info(JSON.stringify(totals));
    // The run must have exercised the faults.
    expect(Math.min(...Object.values(totals))).toBeGreaterThan(0);
  },
  120_000 + ROUNDS * 20_000,
);
