/** The project of an open store is restored from a backup: the store reloads, keeps its unsent edits, and continues. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import WebSocket from 'ws';
import type { Store } from '../../src/api.js';
import { openStoreOn } from '../../src/store/open-store.js';
import type { Socket } from '../../src/sync/transport.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { until } from '../helpers.js';

const TEXT = { type: 'string' };
const NOTES = {
  type: 'object',
  properties: {
    note: { type: 'array', items: { type: 'object', required: ['id'], properties: { id: TEXT, text: TEXT } } },
  },
};

const server = new ServerProcess(true);
beforeAll(() => server.start());
afterAll(() => server.stop());

it('a store continues after its log was replaced: unsent edits are sent exactly once (A4)', async () => {
  const project = await server.create('Plan', NOTES);
  const socket = (url: string): Socket => new WebSocket(url) as unknown as Socket;
  const store: Store = await openStoreOn({ url: server.url, project }, { socket });
  await until(store, () => store.status.connection === 'online');
  for (const id of ['one', 'two', 'three']) await store.transact((t) => void t.insert('note', { id })).confirmed;
  const restored = server.request('POST', '/backup/restore', { project, version: 2, replace: true });
  const during = store.transact((t) => void t.insert('note', { id: 'during' }));
  await restored;
  const after = store.transact((t) => void t.insert('note', { id: 'after' }));
  await until(store, () => store.status.connection === 'online' && store.status.pending === 0);
  expect((await after.confirmed).kind).toBe('committed');
  await during.confirmed;
  const ids = (await store.query('SELECT id FROM note ORDER BY id')).map(({ id }) => id);
  const answer = (await server.request('POST', `/projects/${project}/sql`, {
    statements: ['SELECT id FROM note ORDER BY id'],
  })) as { results: { rows: string[][] }[] };
  expect(ids).toEqual(answer.results[0]!.rows.map(([id]) => id));
  expect(ids.filter((id) => id !== 'during')).toEqual(['after', 'one']);
  store.close();
});
