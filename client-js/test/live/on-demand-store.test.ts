/** The console's store, which loads only some rows, on the real server. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { undoManagerOf } from '../../src/bindings/source.js';
import { openOnDemandStore } from '../../src/on-demand/on-demand-store.js';
import type { Socket } from '../../src/sync/transport.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { until } from '../helpers.js';

const TEXT = { type: 'string' };
const table = (properties: object, more = {}) => ({
  type: 'array',
  items: { type: 'object', properties: { id: TEXT, ...properties } },
  ...more,
});
const author = (onDelete: string) => ({ ...TEXT, 'x-sql': { references: 'author', onDelete } });
const CONTRACT = {
  type: 'object',
  properties: {
    author: table({ name: { ...TEXT, 'x-sql': { unique: true } } }),
    book: table({ title: TEXT, author: author('cascade'), editor: author('set null'), parts: table({}) }),
    shelf: table({ boards: table({}, { minItems: 2 }) }),
  },
};
const ROWS = [
  "INSERT INTO author(id, name) VALUES ('ja', 'Austen'), ('lu', 'Lu Xun')",
  "INSERT INTO book(id, title, author, editor) VALUES ('a', 'Emma', 'ja', NULL), ('b', 'Diary', 'lu', 'ja')",
  "WITH n(i) AS (VALUES (1), (2), (3), (4)) INSERT INTO book(id, author, editor) SELECT 'x' || i, 'ja', NULL FROM n UNION SELECT 'y' || i, 'lu', 'ja' FROM n",
  `INSERT INTO "book.parts"("_parent.id", id, _order) VALUES ('a', 'p', 'a0'), ('a', 'q', 'a1'), ('a', 'r', 'a2'), ('a', 's', 'a3')`,
  "INSERT INTO shelf VALUES ('s')",
  `INSERT INTO "shelf.boards"("_parent.id", id, _order) VALUES ('s', 'p', 'a0'), ('s', 'q', 'a1'), ('s', 'r', 'a2')`,
];

const server = new ServerProcess();
beforeAll(() => server.start());
afterAll(() => server.stop());

let projects = 0;

async function library() {
  const project = await server.create(`library ${++projects}`, CONTRACT);
  const sql = async (...statements: string[]) =>
    (await server.request('POST', `/projects/${project}/sql`, { statements })) as {
      version: number;
      results: { rows: unknown[][] }[];
    };
  await sql(...ROWS);
  const network = { beforeResponse: async (): Promise<void> => undefined };
  const onDemand = await openOnDemandStore(
    { url: server.url, project },
    {
      socket: (url) => new WebSocket(url) as unknown as Socket,
      fetch: async (url, init) => {
        const response = await fetch(url, init);
        await network.beforeResponse();
        return response;
      },
    },
  );
  const { store } = onDemand;
  const undo = undoManagerOf(store);
  onTestFinished(() => store.close());
  await until(store, () => store.status.connection === 'online');
  /** Another user writes, and the store receives it. */
  const write = async (...statements: string[]) => {
    const { version } = await sql(...statements);
    await until(store, () => store.status.version >= version);
  };
  return { onDemand, store, undo, network, write, rows: async (query: string) => (await sql(query)).results[0]!.rows };
}

it('keeps loaded rows up to date and ignores the others (N1)', async () => {
  const { onDemand, store, write } = await library();
  await onDemand.loadRows('book', [['a']]);
  await write(
    "UPDATE book SET title = 'New', author = 'lu'",
    "INSERT INTO book(id) VALUES ('c')",
    "DELETE FROM author WHERE id = 'ja'",
  );
  expect(await store.query('SELECT id, title, author FROM book')).toEqual([{ id: 'a', title: 'New', author: 'lu' }]);
  expect([store.status.connection, onDemand.generation]).toEqual(['online', 0]);
});

it('applies commits that overtake the rows that it loads (N1)', async () => {
  const { onDemand, store, network, write } = await library();
  network.beforeResponse = () =>
    write("UPDATE book SET title = 'New' WHERE id = 'a'", "DELETE FROM book WHERE id = 'b'");
  await onDemand.loadRows('book', [['a'], ['b']]);
  expect([store.get('book/a/title'), store.get('book/b'), onDemand.has('book', ['b'])]).toEqual([
    'New',
    undefined,
    true,
  ]);
});

it('validates references, unique values and lengths with rows that it has not seen (N1, N2)', async () => {
  const { onDemand, store, rows } = await library();
  await onDemand.prepare([
    ['u', 'book', ['a'], { author: 'lu' }],
    ['u', 'author', ['ja'], { name: 'Lu Xun' }],
  ]);
  expect(() => store.set('book/a/author', 'nobody')).toThrow('does not exist');
  expect(() => store.set('author/ja/name', 'Lu Xun')).toThrow(expect.objectContaining({ code: 'unique' }));
  expect((await store.set('book/a/author', 'lu').confirmed).kind).toBe('committed');

  await onDemand.prepare([['d', 'shelf.boards', ['s', 'p']]]);
  expect((await store.transact((t) => t.delete('shelf/s/boards/p')).confirmed).kind).toBe('committed');
  expect(() => store.transact((t) => t.delete('shelf/s/boards/q'))).toThrow('at least 2');

  await onDemand.prepare([
    ['i', 'book.parts', ['a', 'n'], {}],
    ['i', 'book.parts', ['b', 'n'], {}],
  ]);
  await store.transact((t) => t.insert('book/a/parts', { id: 'n' })).confirmed;
  expect((await rows('SELECT id FROM "book.parts" ORDER BY _order, id')).join('')).toBe('pqrsn');
});

it('loads rows that exceed the limit of a JSON response (N1)', async () => {
  const { onDemand, store, write } = await library();
  for (const id of ['a', 'b', 'x1']) await write(`UPDATE book SET title = hex(zeroblob(3000000)) WHERE id = '${id}'`);
  await onDemand.loadRows('book', [['a'], ['b'], ['x1']]);
  expect(await store.query('SELECT sum(length(title)) AS n FROM book')).toEqual([{ n: 18_000_000 }]);
});

it('undoes and redoes a deletion with cascades to rows that it never had (N1, U2)', async () => {
  const { onDemand, store, undo, rows } = await library();
  const all = () =>
    Promise.all(['author', 'book', 'book.parts'].map((name) => rows(`SELECT * FROM "${name}" ORDER BY id`)));
  const before = await all();
  await onDemand.prepare([['d', 'author', ['ja']]]);
  store.transact((t) => t.delete('author/ja'));
  await onDemand.prepareUndo();
  const after = await all();
  expect(after.map(({ length }) => length)).toEqual([1, 5, 0]);
  for (const [step, expected] of [
    ['undo', before],
    ['redo', after],
  ] as const) {
    await onDemand.prepareUndo();
    const { skipped, sent } = undo[step]();
    await sent!.confirmed;
    expect([skipped, await all()]).toEqual([[], expected]);
  }
});

it('does not undo an insert if that would delete rows of another user (N1)', async () => {
  const { onDemand, store, undo, write } = await library();
  await store.transact((t) => t.insert('author', { id: 'new' })).confirmed;
  await write("INSERT INTO book(id, author) VALUES ('theirs', 'new')");
  await onDemand.prepareUndo();
  expect(undo.undo()).toMatchObject({ done: false, skipped: [{ path: 'author/new', reason: 'referenced' }] });
});

it('starts again without rows when it has too many, and can still undo (N1)', async () => {
  const { onDemand, store, undo, write, rows } = await library();
  await onDemand.loadRows('book', [['a']]);
  await store.set('book/a/title', 'Mine').confirmed;
  await write(
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 20000) INSERT INTO author(id) SELECT '' || i FROM n",
  );
  await onDemand.loadRows(
    'author',
    Array.from({ length: 20_000 }, (_, at) => [String(at + 1)]),
  );
  await onDemand.prepareUndo();
  expect(await store.query('SELECT count(*) AS n FROM author')).toEqual([{ n: 0 }]);
  await undo.undo().sent!.confirmed;
  expect(await rows("SELECT title FROM book WHERE id = 'a'")).toEqual([['Emma']]);
});
