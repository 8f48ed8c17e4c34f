/** Contracts that use a name again for something else, on the real server. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { createUndoManager, pinContract } from '../../src/index.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { User } from './user.js';

const TEXT = { type: 'string' };
const was = (renamedFrom: string, schema: object = TEXT): object => ({ ...schema, 'x-sql': { renamedFrom } });
const list = (properties: object): object => ({
  type: 'array',
  items: { type: 'object', required: ['id'], properties: { id: TEXT, ...properties } },
});
const contract = (properties: object): Record<string, unknown> => ({ type: 'object', properties });
const item = (properties: object): Record<string, unknown> => contract({ item: list(properties) });

const FIRST = item({ name: TEXT, note: TEXT });
/** `item` becomes `task` and its `name` becomes `title`; `note` is dropped. Then all three names are used again. */
const REUSED = [
  contract({ task: was('item', list({ title: was('name') })) }),
  contract({ task: list({ title: TEXT, name: TEXT, note: TEXT }), item: list({ name: TEXT }) }),
];

const server = new ServerProcess();
beforeAll(() => server.start());
afterAll(() => server.stop());

async function setUp(name: string) {
  const push = async (documents: object[]): Promise<number> => {
    let result: unknown;
    for (const each of documents) result = await server.request('PUT', `/contracts/${name}?lose_data=true`, each);
    return (result as { projects: { version: number }[] }).projects[0]?.version ?? 0;
  };
  await push([FIRST]);
  const project = await server.create(name, name);
  const sql = async (text: string): Promise<unknown> => {
    const result = await server.request('POST', `/projects/${project}/sql`, { statements: [text] });
    return (result as { results: { rows: unknown }[] }).results[0]!.rows;
  };
  await sql("INSERT INTO item(id, name) VALUES ('a', 'A'), ('b', 'B'), ('c', 'C')");
  const open = async (): Promise<User> => {
    const user = await new User().open(server.url, project);
    onTestFinished(() => user.store.close());
    return user;
  };
  return { user: await open(), open, push, sql };
}

it('takes offline edits, drafts and undo steps to the renamed property (C14)', async () => {
  const { user, push, sql } = await setUp('offline');
  const { store } = user;
  const undo = createUndoManager(store);
  await store.set('item/c/name', 'undone').confirmed;
  await user.disconnect();
  store.set('item/a/name', 'offline');
  const draft = store.draft();
  draft.set('item/b/name', 'draft');
  await user.connect(await push(REUSED));
  undo.undo();
  await undo.undo().confirmed;
  await undo.redo().confirmed;
  await undo.redo().confirmed;
  await draft.save()!.confirmed;
  expect(await sql('SELECT title, name FROM task ORDER BY id')).toEqual([
    ['offline', null],
    ['draft', null],
    ['undone', null],
  ]);
});

it('does not write edits of a dropped property into a new one with its name (C14)', async () => {
  const { user, push, sql } = await setUp('dropped');
  const { store } = user;
  const draft = store.draft();
  draft.set('item/b/note', 'draft');
  await user.disconnect();
  store.set('item/a/note', 'offline');
  for (const each of REUSED) await user.connect(await push([each]));
  expect(draft.lost.map(({ value }) => value)).toEqual(['draft']);
  draft.save();
  expect(store.rejected.list).toHaveLength(2);
  for (const { id } of store.rejected.list) expect(() => store.rejected.retry(id)).toThrow(/note/);
  expect(await sql('SELECT count(note) FROM task')).toEqual([[0]]);
});

it.each([
  ['with another edit', ['a', 'b']],
  ['alone', ['b']],
])('lists an edit of a deleted row in a renamed table, %s (E10, C14)', async (name, ids) => {
  const { user, push, sql } = await setUp(name.replaceAll(' ', '-'));
  const { store } = user;
  await user.disconnect();
  store.transact((t) => ids.map((id) => t.set(`item/${id}/name`, 'offline')), { missing: 'skip' });
  await sql("DELETE FROM item WHERE id = 'b'");
  await push(REUSED);
  await sql("INSERT INTO item(id) VALUES ('b')");
  await user.connect();
  const [rejected] = store.rejected.list;
  expect(rejected!.changes).toEqual([{ change: 'updated', path: 'task/b', values: { title: 'offline' } }]);
  store.transact((t) => void t.insert('task', { id: 'b' }));
  await store.rejected.retry(rejected!.id).confirmed;
  expect(await sql("SELECT title, name FROM task WHERE id = 'b'")).toEqual([['offline', null]]);
});

it('keeps the meaning of names in a pinned page, opened before or after they were used again (S18)', async () => {
  const { user, open, push, sql } = await setUp('pinned');
  pinContract(user.store, FIRST);
  await user.connect(await push(REUSED));
  await sql("UPDATE task SET name = 'new'");
  const later = await open();
  pinContract(later.store, FIRST);
  for (const [{ store }, id] of [
    [user, 'a'],
    [later, 'b'],
  ] as const) {
    await store.set(`item/${id}/name`, 'pinned').confirmed;
    expect([store.get(`item/${id}/name`), (store.get(`item/${id}`) as { name: string }).name]).toEqual([
      'pinned',
      'pinned',
    ]);
    expect(() => store.set(`item/${id}/note`, 'x')).toThrow(/no property note/);
  }
  expect(await sql("SELECT title, name FROM task WHERE id < 'c'")).toEqual([
    ['pinned', 'new'],
    ['pinned', 'new'],
  ]);
});

it('follows a swap that ends with the first contract (C13, C14, S18)', async () => {
  const { user, push, sql } = await setUp('swap');
  const { store } = user;
  pinContract(store, FIRST);
  await user.disconnect();
  store.set('item/a/name', 'offline');
  const swap = [
    { held: was('name'), note: TEXT },
    { held: TEXT, name: was('note') },
    { name: TEXT, note: was('held') },
  ];
  await user.connect(await push([...swap.map(item), FIRST]));
  await store.set('item/a/note', 'later').confirmed;
  const row = store.get('item/a') as { name: string; note: string };
  expect([row.name, row.note]).toEqual(['offline', 'later']);
  expect(await sql("SELECT name, note FROM item WHERE id = 'a'")).toEqual([['later', 'offline']]);
});
