import { expect, it, onTestFinished } from 'vitest';
import type { Store } from '../../src/api.js';
import { ENGINES } from '../engines.js';
import { FakeServer } from '../fake/server.js';
import { connectStore, waitForIdle } from '../fake/store.js';

const id = { type: 'string' };
const parent = { ...id, 'x-sql': { references: 'node', onDelete: 'cascade' } };
const node = { type: 'array', items: { type: 'object', required: ['id'], properties: { id, parent } } };

async function setUp(): Promise<{ store: Store; detachLeaf(): void }> {
  const server = new FakeServer(ENGINES[0]!, { type: 'object', properties: { node } });
  server.commit([
    ['i', 'node', ['root'], {}],
    ['i', 'node', ['leaf'], { parent: 'root' }],
  ]);
  const store = await connectStore(server);
  onTestFinished(() => store.close());
  return { store, detachLeaf: () => server.commit([['u', 'node', ['leaf'], { parent: null }]]) };
}

it.each([
  { deleted: ['root'], left: [{ id: 'leaf' }] },
  { deleted: ['leaf', 'root'], left: [] },
  { deleted: ['root', 'leaf'], left: [] },
])('deleting $deleted leaves $left if another user has detached the leaf', async ({ deleted, left }) => {
  const { store, detachLeaf } = await setUp();
  detachLeaf();
  await store.transact((t) => deleted.forEach((key) => t.delete(`node/${key}`))).confirmed;
  expect(store.get('node')).toEqual(left);
});

it('the cascades of a draft follow the references below it', async () => {
  const { store, detachLeaf } = await setUp();
  store.draft().transact((t) => t.delete('node/root'));
  expect(store.get('node')).toEqual([]);
  detachLeaf();
  await waitForIdle();
  expect(store.get('node')).toEqual([{ id: 'leaf' }]);
});

it('reverting a delete in a draft restores what its cascade has deleted', async () => {
  const { store } = await setUp();
  const seen: unknown[] = [];
  store.subscribe('node/leaf/parent', (value) => seen.push(value));
  const draft = store.draft();
  draft.transact((t) => t.delete('node/root'));
  draft.revert('node/root');
  expect(seen).toEqual([undefined, 'root']);
});
