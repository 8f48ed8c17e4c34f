/** Stores with a role or a changing selection, on a bad network: in the end each has exactly its scope. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Draft, RowSelection, Store } from '../../src/api.js';
import { createProjects, createUndoManager } from '../../src/index.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { Http } from '../../src/sync/http.js';
import { createPlatform } from '../../src/sync/platform.js';
import { attempt, digestOf, until } from '../helpers.js';
import { FlakyNetwork } from './flaky-network.js';
import { edit, fill, NOTES } from './notes.js';
import { Random } from './random.js';
import { ServerProcess } from './server-process.js';

const ROUNDS = Number(process.env['FUZZ_ROUNDS'] ?? 2);
const STEPS = 250;
const CONTRACT = {
  ...NOTES,
  'x-access': {
    western: {
      board: { read: true, write: true, change: ['title'] },
      note: { read: { x: { max: 60 } }, hide: ['tags'], write: true },
      link: { read: [{ from: '$readable' }, { weight: 2 }], write: true },
    },
  },
};
const SELECTIONS: (RowSelection | undefined)[] = [
  undefined,
  { note: { x: { max: 30 } } },
  { note: { x: { min: 20 } }, link: { from: '$readable' } },
  { note: [{ id: 'a' }, { parent: '$readable' }], 'note.points': { x: { max: 50 } } },
];

const server = new ServerProcess().withLogin();
beforeAll(() => server.start());
afterAll(() => server.stop());

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const settled = (store: Store): Promise<void> =>
  until(store, ({ pending, connection }) => pending === 0 && connection === 'online');

/** Returns a function that makes one random step in the store. */
function playerOf(store: Store, random: Random, selects: Promise<void>[] | undefined): () => void {
  const undo = createUndoManager(store);
  return () => {
    const action = random.below(24);
    const draft: Draft | undefined = store.drafts[0];
    attempt(() => {
      if (action < 14) store.transact((t) => edit(t, random), { missing: random.pick(['reject', 'skip']) });
      else if (action < 17) (draft ?? store.draft()).transact((t) => edit(t, random));
      else if (action < 18) draft?.save();
      else if (action < 19) draft?.cancel();
      else if (action < 21) undo.undo();
      else if (action < 22) undo.redo();
      else selects?.push(store.select(random.pick(SELECTIONS)));
    });
  };
}

it.each(Array.from({ length: ROUNDS }, (_, at) => at + 1))(
  'every store ends with the rows of its scope, seed %s (S1, S26, S27)',
  async (seed) => {
    const { url } = server;
    const { id: project } = await createProjects({ url, token: server.token('ada') }).create({ contract: CONTRACT });
    const network = new FlakyNetwork(new Random(seed));
    const random = new Random(seed + 1000);
    const tokens = ['editor', 'western', 'editor', 'western'].map((role, at) =>
      server.token(`user${at}`, { projects: { [project]: role } }),
    );
    const stores = await Promise.all(tokens.map((token) => openStoreOn({ url, project, token }, network.platform)));
    const selects: Promise<void>[] = [];
    const players = stores.map((store, at) => playerOf(store, random, at < 2 ? undefined : selects));
    const resets: string[] = [];
    for (const store of stores)
      store.on('status', ({ error }) => error?.code === 'reset' && resets.push(error.message));
    const { version: filled } = await stores[0]!.transact(fill).confirmed;
    await Promise.all(stores.map((store) => until(store, ({ version }) => version >= filled)));

    for (let step = 0; step < STEPS; step++) {
      random.pick(players)();
      if (random.chance(0.5)) await pause(random.below(20));
    }
    await Promise.all(selects);
    network.heal();
    network.wake();
    for (const store of stores) store.drafts[0]?.cancel();
    await Promise.all(stores.map(settled));

    const last = Math.max(...stores.map(({ status }) => status.version));
    for (const [at, store] of stores.entries()) {
      await until(store, ({ version }) => version >= last);
      const file = await new Http({ url, token: tokens[at]! }, createPlatform({})).file(project, store.status.only);
      expect(digestOf(await store.export()), `store ${at}`).toBe(digestOf(file.bytes));
      store.close();
    }
    // A reload would hide the divergence that this test looks for.
    expect(resets).toEqual([]);
    expect(Math.min(last - filled, selects.length)).toBeGreaterThan(0);
  },
  180_000,
);
