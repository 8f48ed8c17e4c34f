/** Svelte's store contract: `subscribe` calls back immediately, and `set` writes. */
import { expect, it } from 'vitest';
import type { Store, Tree } from '../../src/api.js';
import { canWrite, list, query, selection, status, undo, value, type Readable } from '../../src/svelte/index.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

async function setUp(): Promise<{ server: FakeServer; store: Store }> {
  const server = new FakeServer(ENGINES[0]!, SCENE);
  server.commit([['i', 'annotation', ['a1'], { name: 'One', order: 'a0', x: 1 }]]);
  return { server, store: await connectStore(server) };
}

function record<T>({ subscribe }: Readable<T>): { values: T[]; unsubscribe: () => void } {
  const values: T[] = [];
  return { values, unsubscribe: subscribe((one) => values.push(one)) };
}

it('a value store emits changes and writes to the store or an open draft (G3)', async () => {
  const { server, store } = await setUp();
  const draft = store.draft('annotation/a1');
  const [x, drafted] = [value<number>(store, 'annotation/a1/x'), value<number>(store, 'annotation/a1/x', draft)];
  const { values, unsubscribe } = record(x);
  x.set(2);
  drafted.update((before) => before! + 1);
  expect([values, draft.changes]).toEqual([[1, 2, 3], ['annotation/a1/x']]);
  draft.cancel();
  drafted.set(4);
  await waitForIdle();
  server.commit([['u', 'annotation', ['a1'], { name: 'Another' }]]);
  unsubscribe();
  x.set(5);
  expect(values).toEqual([1, 2, 3, 2, 4]);
});

it('stores exist for lists, queries, status, undo and presence (G3)', async () => {
  const { store } = await setUp();
  const [names, count, history] = [
    record(list<{ name: Tree }>(store, 'annotation')),
    record(query(store, 'SELECT count(*) AS n FROM annotation')),
    undo(store),
  ];
  const steps = record(history);
  store.transact((t) => void t.insert('annotation', { id: 'a2', name: 'Two' }));
  expect(names.values.map((rows) => rows.map(({ name }) => name))).toEqual([['One'], ['One', 'Two']]);
  expect(count.values.at(-1)).toEqual([{ n: 2 }]);
  expect(steps.values.map(({ canUndo }) => canUndo)).toEqual([false, true]);
  await waitForIdle();
  expect(record(status(store)).values).toMatchObject([{ pending: 0, connection: 'online' }]);
});

it('stores load a selection and follow the rights (G12)', async () => {
  const { server, store } = await setUp();
  server.welcomeOverrides = { role: 'reader' };
  const only = { annotation: { name: 'One' } };
  const [allowed, state] = [record(canWrite(store, 'annotation/a1/x')), record(selection(store, only))];
  await expect.poll(() => state.values).toEqual([{ isLoading: true }, { isLoading: false }]);
  expect([store.status.only, allowed.values]).toEqual([only, [true, false]]);
});
