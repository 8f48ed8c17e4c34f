/** History and search of a project on the real server. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { createHistory } from '../../src/history/history.js';
import { showPastVersion } from '../../src/history/past-version.js';
import { createSearch } from '../../src/search/search.js';
import type { Socket } from '../../src/sync/transport.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { contractWith } from '../fuzz/editors.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { until } from '../helpers.js';

const server = new ServerProcess();
beforeAll(() => server.start());
afterAll(() => server.stop());

it('names a version, compares with it, rolls back to it in an open store, and forks from it (H5)', async () => {
  const project = await server.create('history', contractWith({}));
  const target = { url: server.url, project };
  const [store, history] = [
    await openStoreOn(target, { socket: (url) => new WebSocket(url) as unknown as Socket }),
    createHistory(target),
  ];
  await store.transact((t) => t.insert('note', { id: 'x', a: 1 }), { tag: 'first' }).confirmed;
  const named = await history.name('Before the review');
  await store.set('note/x', { a: 2 }, { tag: 'second' }).confirmed;

  const { items, next } = await history.commits({ limit: 2 });
  expect(items.map(({ version, kind, tag, rows }) => [version, kind, tag, rows])).toEqual([
    [3, 'edit', 'second', { note: 1 }],
    [2, 'edit', 'first', { note: 1 }],
  ]);
  expect(items[0]!.groups).toEqual([
    {
      count: 1,
      properties: ['a'],
      first: { table: 'note', key: ['x'], change: 'updated', old: { a: 1 }, new: { a: 2 } },
    },
  ]);
  expect((await history.commits({ from: next! })).items.map(({ kind }) => kind)).toEqual(['schema']);
  expect((await history.diff(named.version)).items).toMatchObject([
    {
      table: 'note',
      key: ['x'],
      change: 'updated',
      old: { a: 1 },
      new: { a: 2 },
      by: { a: { version: 3, tag: 'second' } },
    },
  ]);
  expect((await history.row('note', ['x'], { property: 'a', limit: 1 })).items).toMatchObject([
    { version: 3, change: 'updated', by: 'local' },
  ]);

  expect(await history.preview('Before the review')).toMatchObject({ changed: false, rows: { note: { updated: 1 } } });
  expect(await history.rollback('Before the review')).toMatchObject({
    version: 4,
    restored: 2,
    changed: true,
    skipped: [],
  });
  await until(store, () => store.status.version === 4);
  expect(store.get('note/x/a')).toBe(1);

  const fork = await history.fork('Another way', 3);
  const other = await openStoreOn(
    { url: server.url, project: fork },
    { socket: (url) => new WebSocket(url) as unknown as Socket },
  );
  expect([other.get('note/x/a'), store.get('note/x/a')]).toEqual([2, 1]);

  await other.transact((t) => t.insert('note', { id: 'y', a: 7 })).confirmed;
  await other.set('note/x', { a: 5 }).confirmed;
  await expect(history.merge(fork)).rejects.toMatchObject({
    code: 'conflict',
    errors: [{ table: 'note', key: ['x'] }],
  });
  expect(await history.previewMerge(fork)).toMatchObject({
    changed: false,
    conflicting: 1,
    conflicts: [{ property: 'a' }],
  });
  expect(await history.merge(fork, { prefer: 'theirs' })).toMatchObject({
    version: 5,
    changed: true,
    source: { project: fork, version: 3 },
  });
  await until(store, () => store.status.version === 5);
  expect([store.get('note/x/a'), store.get('note/y/a')]).toEqual([5, 7]);
  await Promise.all([other.set('note/x', { a: 6 }).confirmed, store.set('note/x', { a: 8 }).confirmed]);
  expect(await history.merge(fork, { prefer: 'ours' })).toMatchObject({
    version: 7,
    changed: true,
    rows: {},
    conflicting: 1,
  });
  await until(store, () => store.status.version === 7);
  expect([store.get('note/x/a'), (await history.merge(fork)).changed]).toEqual([8, false]);
  other.close();
  expect(new TextDecoder().decode((await history.file(2)).slice(0, 15))).toBe('SQLite format 3');

  await history.removeName(await history.rename(named, 'reviewed'));
  expect(await history.namedVersions()).toEqual([]);
  await expect(history.rollback('reviewed')).rejects.toMatchObject({ code: 'not_found' });
  store.close();
});

it('shows a past version in an open store without sending anything (S19)', async () => {
  const project = await server.create('looking', contractWith({}));
  const target = { url: server.url, project };
  const [store, other] = await Promise.all(
    [0, 1].map(() => openStoreOn(target, { socket: (url) => new WebSocket(url) as unknown as Socket })),
  );
  await store!.transact((t) => t.insert('note', { id: 'x', a: 1, points: [{ id: 'p', v: 1 }] })).confirmed;
  const earlier = store!.get('note');
  await store!.transact((t) => {
    t.set('note/x', { a: 2, points: [] });
    t.insert('note', { id: 'y', a: 3 });
  }).confirmed;
  const past = await showPastVersion(store!, createHistory(target), 2);
  expect(store!.get('note')).toEqual(earlier);
  const { version } = (await other!.transact((t) => {
    t.delete('note/x');
    t.set('note/y/a', 4);
  }).confirmed) as { version: number };
  await until(store!, () => store!.status.version === version);
  await new Promise<void>((resolve) => {
    const check = (): void => {
      if (JSON.stringify(store!.get('note')) === JSON.stringify(earlier)) resolve();
    };
    store!.subscribe('note', check);
    check();
  });
  past.stop();
  expect([store!.get('note'), store!.status.pending, store!.drafts.length]).toEqual([other!.get('note'), 0, 0]);
  [store, other].forEach((one) => one!.close());
});

const id = { type: ['string', 'integer'] };
const number = { type: 'number' };
const stop = {
  type: 'object',
  required: ['id'],
  properties: { id, note: { type: 'string', 'x-sql': { fulltext: true } } },
};
const walk = {
  type: 'array',
  'x-sql': { fulltext: ['name'], spatial: ['x', 'y'] },
  items: {
    type: 'object',
    required: ['id'],
    properties: {
      id,
      name: { type: 'string' },
      x: number,
      y: number,
      way: { type: 'object', properties: { 'stops/all': { type: 'array', items: stop } } },
    },
  },
};

it('search returns rows, also nested ones, by the paths of a store', async () => {
  const target = { url: server.url, project: await server.create('search', { type: 'object', properties: { walk } }) };
  const store = await openStoreOn(target, { socket: (url) => new WebSocket(url) as unknown as Socket });
  const search = createSearch(target);
  const key = "a/b, c'é%";
  await store.transact((t) =>
    t.insert('walk', {
      id: key,
      name: 'Round the harbour',
      x: 1,
      y: 2,
      way: { 'stops/all': [{ id: 7, note: 'Harbour wall' }] },
    }),
  ).confirmed;

  const { rows, more, version } = await search('harb', { version: store.status.version });
  expect([version, more, rows.length]).toEqual([2, false, 2]);
  const notes = rows.map(({ path }) => store.get(path) as { name?: string; note?: string });
  expect(notes.map(({ name, note }) => name ?? note).sort()).toEqual(['Harbour wall', 'Round the harbour']);
  expect(rows.find(({ table }) => table === 'walk')).toMatchObject({
    key: [key],
    snippet: ['Round the ', 'harbour', ''],
  });

  expect(await search('', { within: [0, 0, 1, 2], limit: 1 })).toMatchObject({
    rows: [{ table: 'walk', key: [key] }],
    more: false,
  });
  await expect(search('', { within: [1] })).rejects.toMatchObject({ code: 'bad_request' });
  store.close();
});
