import { expect, it } from 'vitest';
import type { Tree } from '../../src/api.js';
import { storeLite } from '../../src/lists/storelite.js';
import { ENGINES } from '../engines.js';
import { FakeServer } from '../fake/server.js';
import { connectStore, waitForIdle } from '../fake/store.js';

const properties = {
  id: { type: 'string' },
  name: { type: 'string' },
  x: { type: 'number', default: 0 },
  size: { type: ['integer', 'null'], default: 5 },
};
const CONTRACT = {
  type: 'object',
  properties: { item: { type: 'array', 'x-sql': { key: ['id'] }, items: { type: 'object', properties } } },
};
const notFound = expect.objectContaining({ code: 'not_found' });

async function setUp() {
  const server = new FakeServer(ENGINES[0]!, CONTRACT);
  return { server, store: await connectStore(server) };
}

it('does not create a row with set (S37)', async () => {
  const { store } = await setUp();
  for (const value of [{ x: 1 }, {}, null] as Tree[]) expect(() => store.set('item/a', value)).toThrow(notFound);
  const lists = storeLite<{ item: { id: string }[] }>(store);
  expect(() => lists.setListById('item', { id: 'a' })).toThrow(notFound);
  expect([store.get('item'), store.status.pending]).toEqual([[], 0]);
});

it('does not bring back a row that is deleted during a drag (S37, E5)', async () => {
  const { server, store } = await setUp();
  await store.upsert('item/a', { name: 'Door' }).confirmed;
  const drag = store.draft('item/a');
  drag.set('item/a', { x: 1 });
  server.commit([['d', 'item', ['a']]]);
  await waitForIdle();
  expect(() => drag.set('item/a', { x: 2 })).toThrow(notFound);
  expect([drag.save(), store.get('item')]).toEqual([undefined, []]);
});

it('merges only the given properties into a row that another user has just created (S37)', async () => {
  const { server, store } = await setUp();
  server.commit([['i', 'item', ['a'], { name: 'Door', x: 3, size: 9 }]]);
  const { confirmed } = store.upsert('item/a', { x: 0 });
  expect(store.get('item/a')).toEqual({ id: 'a', x: 0, size: 5 });
  expect((await confirmed).kind).toBe('committed');
  expect(store.get('item/a')).toEqual({ id: 'a', name: 'Door', x: 0, size: 9 });
});

it('sends later writes of the transaction with the upsert (S37)', async () => {
  const { server, store } = await setUp();
  await store.transact((t) => {
    t.upsert('item/a', { x: 1 });
    t.set('item/a', { name: 'Door', size: null });
  }).confirmed;
  expect(server.pushes[0]!.changes).toEqual([['s', 'item', ['a'], { x: 1, name: 'Door', size: null }]]);
});

it.each(['retry', 'edit'] as const)('lets the user %s a rejected upsert (S37, E10)', async (action) => {
  const { server, store } = await setUp();
  server.rejectionOf = () => 'forbidden';
  await store.upsert('item/a', { x: 1 }).confirmed;
  store.rejected[action](store.rejected.list[0]!.id);
  expect(store.get('item/a')).toEqual({ id: 'a', x: 1, size: 5 });
});

it('upserts only rows', async () => {
  const { store } = await setUp();
  expect(() => store.upsert('item', {})).toThrow('item is not a row');
});
