/** Three users with drafts and undo on the real server, over a bad network, with the server killed in between. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Store } from '../../src/api.js';
import { move } from '../../src/lists/move.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { createUndoManager } from '../../src/undo/undo.js';
import { ENGINES } from '../engines.js';
import { contractWith } from '../fuzz/editors.js';
import { FlakyNetwork } from '../fuzz/flaky-network.js';
import { Random } from '../fuzz/random.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { until } from '../helpers.js';
import { STEPS, play } from './scenario.js';

const ROUNDS = Number(process.env['FUZZ_ROUNDS'] ?? 1);
const FIRST_SEED = Number(process.env['FUZZ_FROM'] ?? 1);
/** Number of histories that run concurrently and share one crash of the server. */
const BATCH_SIZE = 10;

const server = new ServerProcess();
beforeAll(() => server.start());
afterAll(() => server.stop());

it(
  `stores converge on the real server, and undo keeps edits of others, in ${ROUNDS} histories of ${STEPS} steps (S1, U2, U3)`,
  async () => {
    const total = { undone: 0, lost: 0 };
    for (let seed = FIRST_SEED; seed < FIRST_SEED + ROUNDS; seed += BATCH_SIZE) {
      const seeds = Array.from({ length: Math.min(BATCH_SIZE, FIRST_SEED + ROUNDS - seed) }, (_, n) => seed + n);
      for (const history of await play(server, seeds)) {
        expect(await history.findViolation(), `seed ${history.seed}`).toBe(undefined);
        history.close();
        total.undone += history.stats.undone;
        total.lost += history.network.stats.lost;
      }
    }
    // Not every history has both, but the whole run must have exercised the faults.
    expect(Math.min(total.undone, total.lost)).toBeGreaterThan(0);
  },
  120_000 + ROUNDS * 30_000,
);

it('the server rejects a cycle that two users create together (S4)', async () => {
  const id = { type: 'string' };
  const group = {
    type: 'array',
    'x-sql': { tree: 'parent', order: 'rank' },
    items: {
      type: 'object',
      required: ['id'],
      properties: { id, rank: { type: 'string' }, parent: { ...id, 'x-sql': { references: 'group' } } },
    },
  };
  const project = await server.create('circle', { type: 'object', properties: { group } });
  const network = new FlakyNetwork(new Random(1));
  network.heal();
  const [anna, ben] = (await Promise.all(
    [0, 1].map((i) => openStoreOn({ url: server.url, project, engine: ENGINES[i]!.name }, network.platform)),
  )) as [Store, Store];
  await anna.transact((t) => ['r', 's', 't'].forEach((name) => t.insert('group', { id: name }))).confirmed;
  await until(ben, () => ben.status.version === anna.status.version);
  const sent = [
    anna.transact((t) => void move(anna, t, 'group/s', { under: 'group/t' })),
    ben.transact((t) => void move(ben, t, 'group/t', { under: 'group/s' })),
  ];
  const answers = await Promise.all(sent.map((one) => one.confirmed));
  expect(answers.map((answer) => (answer.kind === 'rejected' ? answer.rejection.code : answer.kind)).sort()).toEqual([
    'committed',
    'cycle',
  ]);
  expect(answers.find((answer) => answer.kind === 'rejected')).toMatchObject({
    rejection: { errors: [{ path: expect.stringMatching(/^group\/[st]\/parent$/) }] },
  });
  await until(ben, () => ben.status.version === anna.status.version);
  expect(anna.get('group')).toEqual(ben.get('group'));
  anna.close();
  ben.close();
});

it('a new row gets its initial values, and undo and redo keep them', async () => {
  const text = { type: 'string' };
  const task = {
    type: 'array',
    items: {
      type: 'object',
      required: ['id', 'state', 'made'],
      properties: {
        id: text,
        title: text,
        state: { ...text, 'x-sql': { initial: 'open' } },
        made: { ...text, 'x-sql': { initial: { now: 'date' } } },
      },
    },
  };
  const project = await server.create('tasks', { type: 'object', properties: { task } });
  const network = new FlakyNetwork(new Random(1));
  network.heal();
  for (const engine of ENGINES) {
    const store = await openStoreOn({ url: server.url, project, engine: engine.name }, network.platform);
    const mine = createUndoManager(store);
    const row = `task/${engine.name}`;
    const sent = store.transact((t) => void t.insert('task', { id: engine.name, title: 'Paint it' }));
    expect(await sent.confirmed).toMatchObject({ kind: 'committed' });
    const expected = {
      id: engine.name,
      title: 'Paint it',
      state: 'open',
      made: expect.stringMatching(/^\d{4}-\d\d-\d\d$/),
    };
    expect(store.get(row)).toEqual(expected);
    mine.undo();
    mine.redo();
    await until(store, () => store.status.pending === 0);
    expect(store.get(row)).toEqual(expected);
    expect(() => store.set(`${row}/state`, null)).toThrow('state is required');
    mine.close();
    store.close();
  }
});

it('killing the server during a drag loses no edit (E1, S1)', async () => {
  const project = await server.create('drag', contractWith({}));
  const network = new FlakyNetwork(new Random(2));
  network.heal();
  const [anna, ben] = (await Promise.all(
    [0, 1].map((i) => openStoreOn({ url: server.url, project, engine: ENGINES[i]!.name }, network.platform)),
  )) as [Store, Store];
  await anna.transact((t) => void t.insert('note', { id: 'x' })).confirmed;
  const draft = anna.draft('note/x');
  for (let n = 1; n <= 20; n++) draft.set('note/x/a', n);
  await server.kill();
  await until(anna, () => anna.status.connection !== 'online');
  for (let n = 21; n <= 40; n++) draft.set('note/x/a', n);
  const sent = draft.save()!;
  await server.start();
  network.wake();
  expect(await sent.confirmed).toMatchObject({ kind: 'committed' });
  await until(ben, () => ben.status.version === anna.status.version);
  expect([ben.get('note/x/a'), draft.state]).toEqual([40, 'saved']);
  anna.close();
  ben.close();
});
