import { afterEach, describe, expect, it, vi } from 'vitest';
import type { ChangeInfo, Store, Tree } from '../../src/api.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

type Calls = [value: Tree | undefined, paths: string[]][];

describe.each(ENGINES)('subscriptions on $name', (engine) => {
  async function setUp(): Promise<{ server: FakeServer; store: Store; watch(path: string): Calls }> {
    const server = new FakeServer(engine, SCENE);
    server.commit([
      ...[1, 2, 3].map((n) => ['i', 'annotation', [`a${n}`], { name: `N${n}`, order: `a${n}` }] as never),
      ['i', 'annotation.points', ['a1', 'p1'], { _order: 'a0', x: 1 }],
      ['i', 'annotation.points', ['a1', 'p2'], { _order: 'a1', x: 2 }],
    ]);
    const store = await connectStore(server);
    const watch = (path: string): Calls => {
      const calls: Calls = [];
      store.subscribe(path, (value, info) => calls.push([value, info.paths]));
      return calls;
    };
    return { server, store, watch };
  }

  it('notify those at or above a property, and no others (O1)', async () => {
    const { store, watch } = await setUp();
    const [leaf, font, row, list, other, beside] = [
      'annotation/a1/text/font/size',
      'annotation/a1/text',
      'annotation/a1',
      'annotation',
      'annotation/a2',
      'annotation/a1/x',
    ].map(watch);
    store.set('annotation/a1/text/font/size', 20);
    const path = ['annotation/a1/text/font/size'];
    expect(leaf).toEqual([[20, path]]);
    expect(font).toEqual([[{ content: '', font: { size: 20, family: 'sans' } }, path]]);
    expect(row).toMatchObject([[{ id: 'a1', text: { font: { size: 20 } } }, path]]);
    expect(list).toMatchObject([[[{ id: 'a1', text: { font: { size: 20 } } }, { id: 'a2' }, { id: 'a3' }], path]]);
    expect([other, beside]).toEqual([[], []]);
  });

  it('notify of changes in nested lists at every level (O1)', async () => {
    const { store, watch } = await setUp();
    const [point, points, row, list] = [
      'annotation/a1/points/p2/x',
      'annotation/a1/points',
      'annotation/a1',
      'annotation',
    ].map(watch);
    store.set('annotation/a1/points/p2/x', 9);
    for (const calls of [point, points, row, list])
      expect(calls!.map(([, paths]) => paths)).toEqual([['annotation/a1/points/p2/x']]);
    store.set('annotation/a1/points', [
      { id: 'p2', x: 9 },
      { id: 'p1', x: 1 },
    ]);
    expect(points!.at(-1)).toMatchObject([[{ id: 'p2' }, { id: 'p1' }], ['annotation/a1/points']]);
    expect(row!.at(-1)![1]).toEqual(['annotation/a1/points']);
    expect(point).toHaveLength(1);
    store.transact((t) => t.delete('annotation/a1'));
    expect([point!.at(-1), points!.at(-1), row!.at(-1)]).toEqual([
      [undefined, ['annotation/a1/points/p2/x']],
      [undefined, ['annotation/a1/points']],
      [undefined, ['annotation/a1']],
    ]);
    expect(list!.at(-1)).toMatchObject([[{ id: 'a2' }, { id: 'a3' }], ['annotation/a1']]);
  });

  it('wait for paths that the contract does not have yet (S16)', async () => {
    vi.spyOn(console, 'warn').mockReturnValue();
    const { server, store, watch } = await setUp();
    const [colour, boards] = [watch('annotation/a1/colour'), watch('board')];
    const rows: string[][] = [];
    store.subscribe({ rows: 'board' }, (_, { paths }) => rows.push(paths));
    expect([store.get('annotation/a1/colour'), store.get('board')]).toEqual([undefined, undefined]);
    const contract = structuredClone(SCENE);
    Object.assign(contract.properties.annotation.items.properties, { colour: { type: 'string', default: 'red' } });
    Object.assign(contract.properties, {
      board: { type: 'array', items: { type: 'object', properties: { id: { type: 'string' } } } },
    });
    const steps = [
      'ALTER TABLE annotation ADD COLUMN colour TEXT',
      'CREATE TABLE board(id TEXT NOT NULL PRIMARY KEY) STRICT',
    ];
    server.append([], { kind: 'schema', contract, contract_hash: 'hash-2', steps });
    await waitForIdle();
    store.upsert('board/b1', {});
    expect([colour.at(-1)![0], boards.at(-1)![0], rows.at(-1)]).toEqual(['red', [{ id: 'b1' }], ['board/b1']]);
  });

  it('keep lists in order and share unchanged items (O2)', async () => {
    const { server, store, watch } = await setUp();
    const list = watch('annotation');
    const before = store.get('annotation') as Tree[];
    server.commit([
      ['u', 'annotation', ['a3'], { order: 'Zz' }],
      ['i', 'annotation', ['a4'], { name: 'N4', order: 'a9' }],
      ['d', 'annotation', ['a2']],
    ]);
    await waitForIdle();
    expect(list).toHaveLength(1);
    const [now, paths] = list[0]!;
    expect((now as { id: string }[]).map((item) => item.id)).toEqual(['a3', 'a1', 'a4']);
    expect([...paths].sort()).toEqual(['annotation', 'annotation/a2', 'annotation/a3/order', 'annotation/a4']);
    expect((now as Tree[])[1]).toBe(before[0]);
    expect(store.get('annotation')).toEqual(now);
    expect(Object.isFrozen(now) && Object.isFrozen((now as Tree[])[0])).toBe(true);
  });

  it('apply the defaults of an object only if it exists (O1)', async () => {
    const { store, watch } = await setUp();
    const offset = watch('annotation/a1/anchor/offset');
    const anchor = watch('annotation/a1/anchor');
    store.set('annotation/a1/anchor', { target: 'a2' });
    store.set('annotation/a1/anchor', null);
    expect(offset.map(([value]) => value)).toEqual([5, undefined]);
    expect(anchor.map(([value]) => value)).toEqual([{ target: 'a2', offset: 5 }, undefined]);
  });

  it('are not notified if nothing differs (O1)', async () => {
    const { server, store, watch } = await setUp();
    const calls = watch('annotation');
    store.set('annotation/a1/x', 0);
    store.set('annotation/a1/name', 'N1');
    server.paused = true;
    store.set('annotation/a1/x', 5);
    expect(calls).toHaveLength(1);
    server.commit([['u', 'annotation', ['a2'], { x: 4 }]]);
    server.commit([['u', 'annotation', ['a2'], { x: null }]]);
    server.paused = false;
    server.flush();
    await waitForIdle();
    expect(store.status).toMatchObject({ pending: 0 });
    expect(calls).toHaveLength(1);
  });

  it('show the pending edit on top of commits, and the commit when it is rejected (O1)', async () => {
    const { server, store } = await setUp();
    const calls: [Tree | undefined, ChangeInfo][] = [];
    store.subscribe('annotation/a1/x', (value, info) => calls.push([value, info]));
    const rejected = vi.fn();
    store.on('rejected', rejected);
    server.rejectionOf = () => 'forbidden';
    server.intercept = (text) => (text.includes('rejected') ? undefined : text);
    const sent = store.set('annotation/a1/x', 5);
    server.commit([['u', 'annotation', ['a1'], { x: 8 }]]);
    await waitForIdle();
    expect(calls.map(([value]) => value)).toEqual([5]);
    server.intercept = (text) => text;
    server.broadcast({ type: 'rejected', id: sent.id, version: 3, code: 'forbidden', message: 'no', errors: [] });
    expect(await sent.confirmed).toMatchObject({ kind: 'rejected', rejection: { code: 'forbidden' } });
    expect(calls.at(-1)).toEqual([8, { origin: 'rebase', paths: ['annotation/a1/x'] }]);
    expect(rejected).toHaveBeenCalledOnce();
  });

  it('run a query again only for columns that it reads, and notify only of different rows (O3)', async () => {
    const { server, store } = await setUp();
    const rows: unknown[] = [];
    const counts: unknown[] = [];
    store.subscribe(
      { sql: 'SELECT id, name FROM annotation WHERE name <> ? ORDER BY "order"', params: ['N3'] },
      (found) => rows.push(found),
    );
    store.subscribe({ sql: 'SELECT count(*) AS n FROM "annotation.points"' }, (found) => counts.push(found));
    expect([rows, counts]).toEqual([
      [
        [
          { id: 'a1', name: 'N1' },
          { id: 'a2', name: 'N2' },
        ],
      ],
      [[{ n: 2 }]],
    ]);
    store.set('annotation/a1/x', 7);
    store.set('annotation/a1/points/p1/x', 7);
    store.set('annotation/a3/text/content', 'quiet');
    expect([rows.length, counts.length]).toEqual([1, 1]);
    server.commit([
      ['u', 'annotation', ['a2'], { name: 'Two' }],
      ['d', 'annotation.points', ['a1', 'p1']],
    ]);
    await waitForIdle();
    expect([rows.at(-1), counts.at(-1)]).toEqual([
      [
        { id: 'a1', name: 'N1' },
        { id: 'a2', name: 'Two' },
      ],
      [{ n: 1 }],
    ]);
    store.set('annotation/a3/name', 'Three');
    expect(rows).toHaveLength(3);
  });

  it('find the tables that a query reads through joins, views and indexes (O3)', async () => {
    const { store } = await setUp();
    const sums: unknown[] = [];
    store.subscribe(
      {
        sql: 'SELECT a.name, total(p.x) AS s FROM annotation a JOIN "annotation.points" p ON p."_parent.id" = a.id GROUP BY a.id',
      },
      (found) => sums.push(found),
    );
    store.set('annotation/a1/points/p1/y', 3);
    expect(sums).toHaveLength(1);
    store.set('annotation/a1/points/p1/x', 3);
    store.set('annotation/a1/name', 'First');
    expect(sums.slice(1)).toEqual([[{ name: 'N1', s: 5 }], [{ name: 'First', s: 5 }]]);
  });

  describe('callbacks', () => {
    afterEach(() => vi.restoreAllMocks());

    it('that throw are reported and do not affect others (O5)', async () => {
      const { store, watch } = await setUp();
      const reported = vi.spyOn(console, 'error').mockImplementation(() => undefined);
      const problem = new Error('a panel crashed');
      store.subscribe('annotation/a1/x', () => {
        throw problem;
      });
      const calls = watch('annotation/a1/x');
      store.set('annotation/a1/x', 2);
      expect(calls).toHaveLength(1);
      expect(reported.mock.calls).toEqual([[problem]]);
    });

    it('can subscribe, unsubscribe and write; all see the states in order (O5)', async () => {
      const { store } = await setUp();
      const seen: string[] = [];
      const unsubscribe = store.subscribe('annotation/a1/x', (value) => {
        seen.push(`first ${String(value)}`);
        unsubscribeOther();
        if (value === 2) store.set('annotation/a1/x', 3);
        store.subscribe('annotation/a1/x', (later) => seen.push(`later ${String(later)}`));
        if (value === 3) unsubscribe();
      });
      const unsubscribeOther = store.subscribe('annotation/a1/x', () => seen.push('other'));
      store.subscribe('annotation/a1/x', (value) => seen.push(`last ${String(value)}`));
      store.set('annotation/a1/x', 2);
      expect(seen).toEqual(['first 2', 'last 2', 'first 3', 'last 3']);
      store.set('annotation/a1/x', 4);
      expect(seen.slice(4)).toEqual(['last 4', 'later 4', 'later 4']);
    });
  });
});
