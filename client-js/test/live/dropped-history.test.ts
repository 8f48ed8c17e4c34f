/** Editors whose project drops its history, on the real server. */
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { createHistory, createUndoManager } from '../../src/index.js';
import { timers } from '../../src/sync/platform.js';
import { openText } from '../../src/text/index.js';
import { FakeDevice } from '../fake/device.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { User } from './user.js';

const TEXT = { type: 'string' };
const BODY = { ...TEXT, 'x-sql': { sharedText: 'plain' } };
const contract = (properties: object): object => ({
  type: 'object',
  properties: {
    item: { type: 'array', items: { type: 'object', properties: { id: TEXT, body: BODY, ...properties } } },
  },
});
const RENAMED = contract({ title: { ...TEXT, 'x-sql': { renamedFrom: 'name' } } });

const server = new ServerProcess();
beforeAll(() => server.start());
afterAll(() => server.stop());

async function setUp(name: string) {
  await server.request('PUT', `/contracts/${name}`, contract({ name: TEXT }));
  const project = await server.create(name, name);
  const history = createHistory({ url: server.url, project });
  const sql = async (text: string): Promise<unknown> => {
    const result = await server.request('POST', `/projects/${project}/sql`, { statements: [text] });
    return (result as { results: { rows: unknown }[] }).results[0]!.rows;
  };
  await sql("INSERT INTO item(id, name, body) VALUES ('a', 'A', 'text'), ('b', 'B', NULL), ('c', 'C', NULL)");
  const open = async (device?: FakeDevice): Promise<User> => {
    const user = await new User().open(server.url, project, device);
    onTestFinished(() => user.store.close());
    return user;
  };
  const dropAll = async (): Promise<number> => history.drop((await history.commits()).items[0]!.version);
  return { history, sql, open, dropAll };
}

it('drops the history before a named version, even if the name is a number (H14)', async () => {
  const { history, sql } = await setUp('named');
  await history.name('3');
  await sql("DELETE FROM item WHERE id = 'a'");
  expect(await history.firstVersion()).toBe(1);
  await expect(history.drop('2')).rejects.toMatchObject({ code: 'not_found' });
  expect([await history.drop('3'), await history.firstVersion()]).toEqual([2, 2]);
  await expect(history.diff(1)).rejects.toMatchObject({ code: 'version_gone' });
});

it.each(['memory', 'device'])(
  'keeps offline edits, drafts and undo steps of an earlier contract, in %s (H16, M22)',
  async (place) => {
    const { sql, open, dropAll } = await setUp(place);
    const user = await open(place === 'device' ? new FakeDevice(timers) : undefined);
    const { store } = user;
    const undo = createUndoManager(store);
    await store.set('item/c/name', 'undone').confirmed;
    await user.disconnect();
    store.set('item/a/name', 'offline');
    const draft = store.draft();
    draft.set('item/b/name', 'draft');
    await server.request('PUT', `/contracts/${place}`, RENAMED);
    await sql("INSERT INTO item(id, title) VALUES ('d', 'other')");

    await user.connect(await dropAll());

    expect(await sql("SELECT title FROM item WHERE id = 'a'")).toEqual([['offline']]);
    undo.undo();
    await undo.undo().confirmed;
    await draft.save()!.confirmed;
    expect(store.rejected.list).toMatchObject([
      { reason: { code: 'version_gone' }, changes: [{ values: { title: 'C' } }] },
    ]);
    expect(store.get('item/c/title')).toBe('undone');
    await store.rejected.retry(store.rejected.list[0]!.id).confirmed;
    expect(await sql('SELECT title FROM item ORDER BY id')).toEqual([['A'], ['draft'], ['C'], ['other']]);
  },
);

it('merges what was typed offline into a shared text (H16, Y1)', async () => {
  const { open, dropAll } = await setUp('text');
  const [ada, bob] = [await open(), await open()];
  const type = (user: User, at: number, letters: string) => {
    const text = openText(user.store, 'item/a/body');
    text.bind((doc) => {
      queueMicrotask(() => doc.getText('text').insert(at, letters));
      return () => undefined;
    });
    return text;
  };
  await ada.disconnect();
  const texts = [type(ada, 0, 'my '), type(bob, 4, ' here')];
  await vi.waitFor(() => expect(bob.store.status.version).toBeGreaterThan(2), { timeout: 60_000 });

  await ada.connect(await dropAll());

  const expected = ['my text here', 'my text here'];
  await vi.waitFor(() => expect(texts.map(({ value }) => value)).toEqual(expected), { timeout: 60_000 });
});
