import { generateKeyBetween } from 'fractional-indexing';
import { describe, expect, it } from 'vitest';
import type { Store } from '../../src/api.js';
import { move, newId } from '../../src/lists/move.js';
import { arrange } from '../../src/paths/order.js';
import { createUndoManager } from '../../src/undo/undo.js';
import { ENGINES } from '../engines.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const id = { type: 'string' };
const CONTRACT = {
  type: 'object',
  properties: {
    group: {
      type: 'array',
      'x-sql': { tree: 'parent', order: 'rank' },
      items: { type: 'object', required: ['id'], properties: { id, parent: id, rank: { type: 'string' } } },
    },
    shape: {
      type: 'array',
      'x-sql': { order: 'rank' },
      items: {
        type: 'object',
        required: ['id'],
        properties: {
          id,
          layer: { type: 'string' },
          state: { type: 'string', default: 'todo' },
          done: { type: 'boolean' },
          rank: { type: 'string' },
          x: { type: 'number' },
          points: {
            type: 'array',
            items: {
              type: 'object',
              properties: {
                x: { type: 'number' },
                marks: { type: 'array', items: { type: 'object', properties: { text: id } } },
              },
            },
          },
        },
      },
    },
    plain: { type: 'array', items: { type: 'object', required: ['id'], properties: { id } } },
  },
};

it.each(['a0', 'az', 'Z0', 'bzz', 'b00', 'Y00', 'Yzz', 'c000', `z${'0'.repeat(26)}`, `A${'0'.repeat(25)}1`])(
  'generates the neighbours of %s like `fractional-indexing` (S9)',
  (text) => {
    expect(arrange([null, text, null])).toEqual([generateKeyBetween(null, text), text, generateKeyBetween(text, null)]);
  },
);

describe.each(ENGINES)('moving rows on $name', (engine) => {
  async function setUp(): Promise<{ server: FakeServer; store: Store; order(list: string, where?: object): string }> {
    const server = new FakeServer(engine, CONTRACT);
    const store = await connectStore(server);
    store.transact((t) => {
      for (const name of 'abcdef')
        t.insert('shape', {
          id: name,
          layer: name < 'd' ? 'l1' : 'l2',
          points: [{ x: 1, marks: [{ text: name }] }, { x: 2 }],
        });
      for (const [name, parent] of [
        ['r', null],
        ['s', 'r'],
        ['t', 'r'],
        ['u', 's'],
      ])
        t.insert('group', { id: name!, parent: parent! });
      t.insert('plain', { id: 'p' });
    });
    await waitForIdle();
    const order = (list: string, where: object = {}): string =>
      (store.get(list) as { id: string }[])
        .filter((row) => Object.entries(where).every(([name, value]) => (row as never)[name] === value))
        .map((row) => row.id)
        .join('');
    return { server, store, order };
  }

  it('writes only the moved rows (S9)', async () => {
    const { server, store, order } = await setUp();
    const moveTo = (path: string | string[], position: Parameters<typeof move>[3]): unknown =>
      store.transact((t) => void move(store, t, path, position));
    moveTo('shape/a', { after: 'shape/c' });
    expect(order('shape')).toBe('bcadef');
    moveTo('shape/f', { at: 0 });
    moveTo(['shape/d', 'shape/a'], { before: 'shape/b' });
    expect(order('shape')).toBe('fdabce');
    moveTo('shape/f', {});
    expect(order('shape')).toBe('dabcef');
    await waitForIdle();
    expect(server.pushes.slice(1).map((push) => (push.changes as unknown[]).length)).toEqual([1, 1, 2, 1]);
    expect(server.read("SELECT group_concat(id, '') FROM (SELECT id FROM shape ORDER BY rank)")).toEqual([['dabcef']]);
    expect(() => moveTo('plain/p', { at: 0 })).toThrow('plain has no order');
    expect(() => moveTo('shape/a', { after: 'shape/missing' })).toThrow('is not in the target list');
    expect(() => moveTo(['shape/a', 'group/r'], {})).toThrow('different lists');
  });

  it('makes room with few writes if two users insert rows at the same position (S9)', async () => {
    const { server, store, order } = await setUp();
    server.sql("UPDATE shape SET rank = (SELECT rank FROM shape WHERE id = 'b') WHERE id IN ('c', 'd')");
    await waitForIdle();
    expect(order('shape')).toBe('abcdef');
    store.transact((t) => void move(store, t, 'shape/f', { after: 'shape/b' }));
    expect(order('shape')).toBe('abfcde');
    await waitForIdle();
    expect(server.pushes.at(-1)!.changes).toHaveLength(3);
  });

  it('order values stay short after repeated inserts into one gap (S9)', async () => {
    const { store, order } = await setUp();
    const add = (id: string, position: Parameters<typeof move>[3]): unknown =>
      store.transact((t) => void move(store, t, t.insert('shape', { id }), position));
    const undo = createUndoManager(store, { depth: 2000 });
    for (let n = 0; n < 150; n++) add(`last${n}`, { before: 'shape/f' });
    for (let n = 0; n < 150; n++) add(`first${n}`, { after: 'shape/a' });
    const rows = store.get('shape') as { id: string; rank: string }[];
    expect([rows[1]!.id, rows.at(-2)!.id, Math.max(...rows.map(({ rank }) => rank.length))]).toEqual([
      'first149',
      'last149',
      5,
    ]);
    while (undo.canUndo) undo.undo();
    expect(order('shape')).toBe('abcdef');
  });

  it('neighbours get new order values after repeated inserts between the newest two, also in nested lists (S9)', async () => {
    const { store } = await setUp();
    const points = (): { _id: string }[] => store.get('shape/a/points') as { _id: string }[];
    const expected = points().map(({ _id }) => _id);
    const undo = createUndoManager(store);
    for (let n = 0, at = 1; n < 70; n++, at += n % 2) {
      store.transact((t) => void move(store, t, t.insert('shape/a/points', { _id: `p${n}` }), { at }));
      expected.splice(at, 0, `p${n}`);
    }
    expect(points().map(({ _id }) => _id)).toEqual(expected);
    const [{ longest }] = (await store.query('SELECT max(length(_order)) AS longest FROM "shape.points"')) as [
      { longest: number },
    ];
    expect(longest).toBeLessThanOrEqual(100);
    while (undo.canUndo) undo.undo();
    expect(points()).toHaveLength(2);
    while (undo.canRedo) undo.redo();
    expect(points().map(({ _id }) => _id)).toEqual(expected);
  });

  it('rows of two users keep their order if both fill one gap at the same time (S9)', async () => {
    const { server, store } = await setUp();
    const stores = [store, await connectStore(server)];
    server.paused = true;
    for (let n = 100; n < 130; n++)
      for (const [index, one] of stores.entries())
        one.transact((t) => void move(one, t, t.insert('shape', { id: `${index}-${n}` }), { before: 'shape/f' }));
    server.paused = false;
    server.flush();
    await waitForIdle();
    const ids = (store.get('shape') as { id: string }[]).map(({ id }) => id);
    expect((stores[1]!.get('shape') as { id: string }[]).map(({ id }) => id)).toEqual(ids);
    expect([ids.slice(0, 5).join(''), ids.at(-1), ids.length]).toEqual(['abcde', 'f', 66]);
    for (const index of ['0-', '1-'])
      expect(ids.filter((id) => id.startsWith(index))).toEqual(
        Array.from({ length: 30 }, (_, n) => `${index}${n + 100}`),
      );
  });

  it('a row can be moved among rows without order values (S9)', async () => {
    const { server, store, order } = await setUp();
    server.sql('UPDATE shape SET rank = NULL');
    await waitForIdle();
    store.transact((t) => void move(store, t, 'shape/f', { after: 'shape/b' }));
    expect(order('shape')).toBe('abfcde');
    await waitForIdle();
    expect((server.pushes.at(-1)!.changes as unknown[]).length).toBe(4);
  });

  it('a row can be moved to another list with its nested rows (S9)', async () => {
    const { store, order } = await setUp();
    store.transact((t) => void move(store, t, 'shape/a', { among: 'layer', value: 'l2', after: 'shape/d' }));
    expect([order('shape', { layer: 'l1' }), order('shape', { layer: 'l2' })]).toEqual(['bc', 'daef']);
    const [first] = store.get('shape/b/points') as { _id: string }[];
    const paths: string[] = [];
    store.transact(
      (t) => void paths.push(...move(store, t, `shape/b/points/${first!._id}`, { list: 'shape/c/points', at: 1 })),
    );
    expect(paths).toEqual([`shape/c/points/${first!._id}`]);
    expect(store.get('shape/c/points')).toMatchObject([
      { x: 1, marks: [{ text: 'c' }] },
      { x: 1, marks: [{ text: 'b' }] },
      { x: 2 },
    ]);
    expect(store.get('shape/b/points')).toMatchObject([{ x: 2 }]);
  });

  it('a row can be moved among rows with the default value (S9)', async () => {
    const { store, order } = await setUp();
    const moveTo = (position: Parameters<typeof move>[3]): unknown =>
      store.transact((t) => void move(store, t, 'shape/d', position));
    store.transact((t) => {
      t.set('shape/d/state', 'done');
      t.sql("UPDATE shape SET state = 'todo' WHERE id = 'b'");
    });
    moveTo({ among: 'state', value: 'todo', before: 'shape/b' });
    expect(order('shape', { state: 'todo' })).toBe('adbcef');
    moveTo({ among: 'state', value: 'todo', at: 0 });
    expect(order('shape', { state: 'todo' })).toBe('dabcef');
    moveTo({ after: 'shape/c', among: 'state' });
    expect(order('shape', { state: 'todo' })).toBe('abcdef');
    moveTo({ among: 'done', value: true });
    expect([order('shape', { done: true }), store.get('shape/d/state')]).toEqual(['d', 'todo']);
    expect(() => moveTo({ among: 'done', value: 'yes' })).toThrow('done must be true or false');
  });

  it('rejects a cycle in a tree, at the client or later at the server (S4)', async () => {
    const { server, store, order } = await setUp();
    const moveTo = (path: string, position: Parameters<typeof move>[3]): unknown =>
      store.transact((t) => void move(store, t, path, position));
    moveTo('group/u', { under: 'group/r', before: 'group/t' });
    expect([order('group', { parent: 'r' }), order('group', { parent: 's' })]).toEqual(['sut', '']);
    expect(() => moveTo('group/r', { under: 'group/u' })).toThrow(
      expect.objectContaining({ code: 'cycle', errors: [expect.objectContaining({ path: 'group/r/parent' })] }),
    );
    moveTo('group/u', { under: null, at: 0 });
    expect(order('group', { parent: undefined })).toBe('ur');
    expect(() => moveTo('shape/a', { under: 'shape/b' })).toThrow('shape is not a tree');
    await waitForIdle();
    server.rejectionOf = () => 'cycle';
    moveTo('group/t', { under: 'group/s' });
    await waitForIdle();
    expect(order('group', { parent: 'r' })).toBe('st');
  });

  it('moves hundreds of rows in a draft as one mutation, without deleted ones (S9)', async () => {
    const { server, store } = await setUp();
    const ids = Array.from({ length: 300 }, () => newId());
    expect([new Set(ids).size, ids.every((one) => /^[\w-]{22}$/.test(one))]).toEqual([300, true]);
    store.transact((t) => ids.forEach((one) => t.insert('shape', { id: one, x: 0 })));
    await waitForIdle();
    const draft = store.draft();
    for (let x = 1; x <= 5; x++) draft.transact((t) => ids.forEach((one) => t.set(`shape/${one}/x`, x)));
    server.paused = true;
    server.commit([['d', 'shape', [ids[7]!]]]);
    const sent = draft.save({ tag: 'drag' })!;
    server.paused = false;
    server.flush();
    expect(await sent.confirmed).toMatchObject({ kind: 'committed', skipped: [`shape/${ids[7]}`] });
    expect(server.pushes.at(-1)!.changes).toHaveLength(300);
    expect(server.read('SELECT count(*) FROM shape WHERE x = 5')).toEqual([[299]]);
  });

  it('can be undone (S9)', async () => {
    const { store, order } = await setUp();
    const undo = createUndoManager(store);
    store.transact((t) => void move(store, t, ['shape/e', 'shape/f'], { at: 0 }));
    undo.undo();
    expect(order('shape')).toBe('abcdef');
    undo.redo();
    expect(order('shape')).toBe('efabcd');
  });
});
