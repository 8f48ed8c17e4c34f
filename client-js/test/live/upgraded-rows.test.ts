/** Edits, drafts and undo steps across upgrades that store values, change keys or are taken back, on the real server. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { createUndoManager } from '../../src/index.js';
import type { LiveStore } from '../../src/store/store.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { User } from './user.js';

const TEXT = { type: 'string' };
const item = (properties: object): object => ({
  type: 'object',
  properties: {
    item: { type: 'array', items: { type: 'object', required: ['id'], properties: { id: TEXT, ...properties } } },
  },
});

const server = new ServerProcess(true);
beforeAll(() => server.start());
afterAll(() => server.stop());

/** A project with a named contract, or with the tables that a statement creates. */
async function setUp(name: string, first: object | string) {
  const push = async (document: object): Promise<number> => {
    const result = await server.request('PUT', `/contracts/${name}`, document);
    return (result as { projects: { version: number }[] }).projects[0]?.version ?? 0;
  };
  if (typeof first === 'object') await push(first);
  const body = typeof first === 'object' ? { name, contract: name } : { name };
  const { id: project } = (await server.request('POST', '/projects', body)) as { id: string };
  const sql = async (...statements: string[]): Promise<{ version: number; rows: unknown }> => {
    const result = await server.request('POST', `/projects/${project}/sql`, { statements, transaction: false });
    const { version, results } = result as { version: number; results: { rows: unknown; error?: unknown }[] };
    expect(results.flatMap(({ error }) => error ?? [])).toEqual([]);
    return { version, rows: results.at(-1)!.rows };
  };
  if (typeof first === 'string') await sql(first);
  const user = await new User().open(server.url, project);
  onTestFinished(() => user.store.close());
  return { project, user, store: user.store, push, sql };
}

it('gives rows from before a new nullable default that value (C13)', async () => {
  const { user, store, push, sql } = await setUp('added', item({ name: TEXT }));
  store.transact((t) => void t.insert('item', { id: 'deleted' }));
  const undo = createUndoManager(store);
  store.transact((t) => t.delete('item/deleted'));
  await store.transact((t) => void t.insert('item', { id: 'inserted' })).confirmed;
  const draft = store.draft();
  draft.transact((t) => void t.insert('item', { id: 'draft' }));
  await user.connect(await push(item({ name: TEXT, size: { type: ['integer', 'null'], default: 5 } })));
  expect([await undo.undo().confirmed, await undo.undo().confirmed]).toEqual([true, true]);
  await draft.save()!.confirmed;
  expect((await sql('SELECT id, size FROM item ORDER BY id')).rows).toEqual([
    ['deleted', 5],
    ['draft', 5],
  ]);
});

it.each([
  ['changes', { type: 'integer', default: 2 }],
  ['becomes nullable', { type: ['integer', 'null'], default: 1 }],
  ['is removed', TEXT],
])('keeps the value of drafts and undo steps if its default %s (E4)', async (name, size) => {
  const { user, store, push } = await setUp(name.replace(' ', '-'), item({ size: { type: 'integer', default: 1 } }));
  store.transact((t) => [t.insert('item', { id: 'a' }), t.insert('item', { id: 'b', size: 7 })]);
  const undo = createUndoManager(store);
  await store.set('item/a/size', 7).confirmed;
  const draft = store.draft();
  draft.set('item/b/size', 1);
  await user.connect(await push(item({ size })));
  expect(await undo.undo().confirmed).toBe(true);
  expect(draft.conflicts).toEqual([]);
  await draft.save()!.confirmed;
  expect(['a', 'b'].map((id) => String(store.get(`item/${id}/size`)))).toEqual(['1', '1']);
});

it('does not take an edit to the row that has its key after the key has changed (C14)', async () => {
  const { user, store, sql } = await setUp('rekeyed', 'CREATE TABLE item(id TEXT PRIMARY KEY, code TEXT, name TEXT)');
  await user.connect((await sql("INSERT INTO item(id, code) VALUES ('a', 'b'), ('b', 'a')")).version);
  const draft = store.draft();
  draft.set('item/a/name', 'draft');
  await user.disconnect();
  store.set('item/b/name', 'offline');
  await user.connect((await sql('ALTER TABLE item REBUILD (id TEXT, code TEXT PRIMARY KEY, name TEXT)')).version);
  draft.save();
  expect(store.rejected.list).toHaveLength(2);
  for (const { id } of store.rejected.list) expect(() => store.rejected.retry(id)).toThrow(/former key/);
  expect((await sql('SELECT count(name) FROM item')).rows).toEqual([[0]]);
});

it('follows renames by SQL, and back when a restore takes them away (C14)', async () => {
  const { project, user, store, sql } = await setUp('restored', 'CREATE TABLE item(id TEXT PRIMARY KEY, name TEXT)');
  const { version } = await sql("INSERT INTO item VALUES ('a', 'A'), ('b', 'B')");
  await user.connect(version);
  const draft = store.draft();
  draft.set('item/a/name', 'draft');
  const renamed = await sql(
    'ALTER TABLE item RENAME name TO title',
    'ALTER TABLE item ADD name TEXT',
    'ALTER TABLE item RENAME TO task',
    'ALTER TABLE task RENAME TO item',
  );
  await user.connect(renamed.version);
  draft.set('item/b/name', 'new name');
  await user.disconnect();
  store.set('item/b/name', 'offline');
  await server.request('POST', '/backup/restore', { project, version, replace: true });
  await user.connect();
  await draft.save()!.confirmed;
  expect(store.rejected.list).toHaveLength(2);
  expect((await sql('SELECT name FROM item ORDER BY id')).rows).toEqual([['draft'], ['B']]);
});

it.each([
  ['over the socket', 'offline'],
  ['by POST', 'x'.repeat(300_000)],
])('lists an edit of a deleted row that exists again when the answer arrives %s (E10)', async (name, text) => {
  const { project, user, store, sql } = await setUp(name.replaceAll(' ', '-').toLowerCase(), item({ name: TEXT }));
  await user.connect((await sql("INSERT INTO item(id) VALUES ('a')")).version);
  await user.disconnect();
  const { id, confirmed } = store.set('item/a/name', text, { missing: 'skip' });
  await sql('DELETE FROM item');
  // The server has processed the mutation, but its answer was lost.
  const { outbox } = store as unknown as LiveStore;
  await server.request('POST', `/projects/${project}/mutations`, JSON.parse(outbox.next(1)!.text));
  await user.connect((await sql("INSERT INTO item(id) VALUES ('a')")).version);
  expect(await confirmed).toMatchObject({ kind: 'no_op', id, skipped: ['item/a'] });
  expect(store.rejected.list.map(({ changes }) => changes[0]!.values)).toEqual([{ name: text }]);
});
