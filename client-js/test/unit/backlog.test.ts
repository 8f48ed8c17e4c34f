import { expect, it, vi } from 'vitest';
import type { Store } from '../../src/api.js';
import { pluginHost } from '../../src/store/plugin-host.js';
import { createUndoManager } from '../../src/undo/undo.js';
import { nextTask } from '../fake/platform.js';
import { DeviceScenario } from '../fake/windows.js';

const COUNT = 'annotation/a1/count';
const EDITS = {
  updates: (store: Store, n: number) => store.set(COUNT, n, { tag: 'drag' }),
  inserts: (store: Store, n: number) => store.transact((t) => t.insert('todo', { id: n })),
};

/** An offline window. The server takes ten mutations at a time. */
async function openOffline(): Promise<{ scenario: DeviceScenario; store: Store }> {
  const scenario = new DeviceScenario();
  scenario.server.welcomeOverrides = { limits: { in_flight: 11 } };
  const { store } = await scenario.open();
  await scenario.goOffline();
  return { scenario, store };
}

/** Sends the first mutations. The server refuses the rest for now. */
async function sendFirst(scenario: DeviceScenario, count: number, rejected?: number): Promise<void> {
  const { server } = scenario;
  server.rejectionOf = ({ id }) => {
    const [, counter] = id as [string, number];
    if (counter > count) return 'over_quota';
    return counter === rejected ? 'forbidden' : undefined;
  };
  server.reachable = true;
  while (server.pushes.length === 0) await server.clock.advance(100);
  await scenario.settle();
}

it.each(['updates', 'inserts'] as const)(
  'makes and sends %s with a constant number of statements each, in two windows, despite rejections (S38)',
  async (kind) => {
    const length = 600;
    const { scenario, store } = await openOffline();
    const { server } = scenario;
    const stores = [store, (await scenario.open()).store];
    createUndoManager(store);
    const statements = stores.map((each) => vi.spyOn(pluginHost(each).loaded.db, 'run'));
    for (let n = 1; n <= length; n++) EDITS[kind](store, n);
    await scenario.settle();
    server.rejectionOf = () => {
      const { length: n } = server.pushes;
      if (n % 10 === 0) server.commit([['u', 'annotation', ['a1'], { count: 1000 + n, name: `Name ${n}` }]]);
      return n % 10 === 5 ? 'forbidden' : undefined;
    };

    server.reachable = true;
    while (server.connected.length === 0) await server.clock.advance(100);
    while (store.status.pending > 0) await nextTask();
    await scenario.goOnline();

    // A rebase for each answer would take more than 300 for each mutation.
    for (const { mock } of statements) expect(mock.calls.length / length).toBeLessThan(25);
    const sql = 'SELECT name, count, (SELECT sum(id) FROM todo) FROM annotation';
    for (const each of stores) expect((await each.query(sql)).map(Object.values)).toEqual(server.read(sql));
    expect(scenario.downloads).toBe(1);
  },
);

it('shows the commits of others below a backlog, and exports the confirmed rows (S2, S38)', async () => {
  const { scenario, store } = await openOffline();
  const { server } = scenario;
  for (let n = 1; n <= 150; n++) EDITS.updates(store, n);
  await sendFirst(scenario, 5);
  const seen: unknown[] = [];
  for (const path of [COUNT, 'annotation/a1/name']) store.subscribe(path, (value, { by }) => seen.push([value, by]));

  server.commit([['u', 'annotation', ['a1'], { count: 999, name: 'Theirs' }]]);
  await scenario.settle();

  expect([seen, store.get(COUNT), store.status.pending]).toEqual([[['Theirs', 'anna']], 150, 145]);
  const file = server.engine.open(await store.export());
  expect(file.all('SELECT name, count FROM annotation')).toEqual([['Theirs', 999]]);
  file.close();
});

it('removes a rejected edit from a backlog when the answers pause (S38)', async () => {
  const { scenario, store } = await openOffline();
  for (let n = 1; n <= 150; n++) EDITS.inserts(store, n);
  const seen: unknown[] = [];
  store.subscribe('todo/3', (row) => seen.push(row));
  await sendFirst(scenario, 5, 3);
  await scenario.server.clock.advance(2000);
  expect([seen, store.status.pending]).toEqual([[undefined], 145]);
});

it('retries a rejected edit that a backlog still shows (S38, E10)', async () => {
  const { scenario, store } = await openOffline();
  store.set('annotation/a1/name', 'Mine');
  for (let n = 2; n <= 150; n++) EDITS.updates(store, n);
  await sendFirst(scenario, 5, 1);
  expect(store.rejected.retry(store.rejected.list[0]!.id).id[1]).toBe(151);
});
