import { describe, expect, it } from 'vitest';
import type { Draft, Store, Tree } from '../../src/api.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const A1 = 'annotation/a1';
const X = 'annotation/a1/x';

function list(properties: object): object {
  return {
    type: 'array',
    items: { type: 'object', required: ['id'], properties: { id: { type: 'string' }, ...properties } },
  };
}

/** Rows that belong to layers. */
const LAYERS = {
  type: 'object',
  properties: {
    layer: list({}),
    thing: list({
      x: { type: 'number' },
      code: { type: 'string', 'x-sql': { unique: true } },
      layer: { type: 'string', 'x-sql': { references: 'layer', onDelete: 'set null' } },
    }),
  },
};

describe.each(ENGINES)('a draft with concurrent edits on $name', (engine) => {
  async function setUp(
    scope: string | string[] = [],
    document: object = SCENE,
  ): Promise<{ server: FakeServer; store: Store; draft: Draft; notified: { times: number } }> {
    const server = new FakeServer(engine, document);
    server.commit([
      ['i', 'annotation', ['a1'], { name: 'One', order: 'a0' }],
      ['i', 'annotation', ['a2'], { name: 'Two', order: 'a1' }],
      ['i', 'annotation.points', ['a1', 'p1'], { _order: 'a0', x: 1 }],
    ]);
    const store = await connectStore(server);
    const draft = store.draft(scope);
    const notified = { times: 0 };
    draft.subscribe(() => notified.times++);
    return { server, store, draft, notified };
  }

  it('marks properties that others changed, with both values (E4)', async () => {
    const { server, store, draft, notified } = await setUp();
    draft.set(A1, { x: 5, count: 1, text: { font: { size: 20 } } });
    const before = notified.times;
    server.commit([['u', 'annotation', ['a1'], { x: 8, 'text.font.size': 30, note: 'theirs' }]], { by: 'anna' });
    await waitForIdle();
    expect(notified.times).toBeGreaterThan(before);
    expect(draft.conflicts).toEqual([
      { path: X, theirs: 8, mine: 5, by: 'anna' },
      { path: 'annotation/a1/text/font/size', theirs: 30, mine: 20, by: 'anna' },
    ]);
    expect([store.get(X), store.get('annotation/a1/note')]).toEqual([5, 'theirs']);
    draft.resolve(X, 'mine');
    draft.resolve('annotation/a1/text', 'theirs');
    expect([draft.conflicts, store.get(X), store.get('annotation/a1/text/font/size')]).toEqual([[], 5, 30]);
    expect(draft.changes).toEqual([X, 'annotation/a1/count']);
  });

  it('has no conflict with its own user, with equal values, or after the other edit was reverted (E4)', async () => {
    const { server, store, draft } = await setUp();
    draft.set(A1, { x: 5, count: 1 });
    await store.set(X, 3).confirmed;
    expect(draft.conflicts).toEqual([]);
    server.commit([['u', 'annotation', ['a1'], { count: 1 }]]);
    await waitForIdle();
    expect(draft.conflicts).toEqual([]);
    server.commit([['u', 'annotation', ['a1'], { x: 9 }]]);
    await waitForIdle();
    expect(draft.conflicts).toMatchObject([{ path: X, theirs: 9 }]);
    server.commit([['u', 'annotation', ['a1'], { x: 3 }]]);
    await waitForIdle();
    expect(draft.conflicts).toEqual([]);
  });

  it('marks a row that it deletes and another user changed (E4)', async () => {
    const { server, draft } = await setUp();
    draft.transact((t) => t.delete('annotation/a2'));
    server.commit([['u', 'annotation', ['a2'], { x: 9 }]]);
    await waitForIdle();
    expect(draft.conflicts).toMatchObject([{ path: 'annotation/a2', mine: undefined }]);
    draft.resolve('annotation/a2', 'theirs');
    expect([draft.changes, draft.conflicts]).toEqual([[], []]);
  });

  it('keeps edits of a deleted row and applies them when the row is restored (E5)', async () => {
    const { server, store, draft } = await setUp(A1);
    draft.set(A1, { x: 5, note: 'mine' });
    server.commit([['d', 'annotation', ['a1']]]);
    await waitForIdle();
    expect([draft.open, draft.changes, store.get(A1)]).toEqual([true, [], undefined]);
    expect(draft.lost).toMatchObject([
      { path: 'annotation/a1/note', value: 'mine', code: 'not_found' },
      { path: X, value: 5, code: 'not_found' },
    ]);
    expect(() => draft.set(X, 6)).toThrow(/not|no/);
    server.commit([['i', 'annotation', ['a1'], { name: 'Back', x: 2 }]]);
    await waitForIdle();
    expect([draft.lost, store.get(X), store.get('annotation/a1/note')]).toEqual([[], 5, 'mine']);
    await draft.save()!.confirmed;
    expect(server.read("SELECT name, x, note FROM annotation WHERE id='a1'")).toEqual([['Back', 5, 'mine']]);
  });

  it('keeps items that it added to a deleted row, and can be saved without them (E5)', async () => {
    const { server, store, draft } = await setUp();
    const point = 'annotation/a1/points/p2';
    draft.set('annotation/a2/x', 7);
    draft.transact((t) => void t.insert('annotation/a1/points', { id: 'p2', marks: [{ size: 1 }] }));
    server.commit([['d', 'annotation', ['a1']]]);
    await waitForIdle();
    expect([draft.changes, draft.errors, draft.lost.map(({ code }) => code)]).toEqual([
      ['annotation/a2/x'],
      [],
      ['reference', 'reference'],
    ]);
    expect(draft.lost.map(({ path }) => path)).toContain(point);
    server.commit([['i', 'annotation', ['a1'], { name: 'Back' }]]);
    await waitForIdle();
    expect([draft.lost, store.get(point)]).toMatchObject([[], { id: 'p2', marks: [{ size: 1 }] }]);
    server.commit([['d', 'annotation', ['a1']]]);
    await waitForIdle();
    expect(await draft.save()!.confirmed).toMatchObject({ kind: 'committed' });
    expect(server.read('SELECT id, x FROM annotation')).toEqual([['a2', 7]]);
  });

  it('reports a new row that references a deleted one, and can be saved after it is corrected (E6)', async () => {
    const server = new FakeServer(engine, LAYERS);
    server.commit([
      ['i', 'layer', ['l1'], {}],
      ['i', 'layer', ['l2'], {}],
    ]);
    const store = await connectStore(server);
    const draft = store.draft();
    draft.transact((t) => void t.insert('thing', { id: 'n1', x: 3, layer: 'l2' }));
    server.commit([['d', 'layer', ['l2']]]);
    await waitForIdle();
    expect([draft.changes, draft.lost, store.get('thing/n1/x')]).toEqual([['thing/n1'], [], 3]);
    expect(draft.errors).toMatchObject([{ path: 'thing/n1', code: 'reference' }]);
    draft.set('thing/n1/layer', 'l1');
    expect(await draft.save()!.confirmed).toMatchObject({ kind: 'committed' });
    expect(server.read('SELECT id, x, layer FROM thing')).toEqual([['n1', 3, 'l1']]);
  });

  it('applies edits to a restored row as far as possible, and the rest later (E5)', async () => {
    const server = new FakeServer(engine, LAYERS);
    server.commit([
      ['i', 'layer', ['l2'], {}],
      ['i', 'thing', ['t1'], {}],
      ['i', 'thing', ['t2'], {}],
    ]);
    const draft = (await connectStore(server)).draft();
    draft.set('thing/t1', { x: 5, code: 'A', layer: 'l2' });
    server.commit([
      ['d', 'thing', ['t1']],
      ['d', 'layer', ['l2']],
      ['u', 'thing', ['t2'], { code: 'A' }],
    ]);
    await waitForIdle();
    expect(draft.lost).toHaveLength(3);
    server.commit([['i', 'thing', ['t1'], {}]]);
    await waitForIdle();
    expect([draft.changes.sort(), draft.lost]).toMatchObject([
      ['thing/t1/layer', 'thing/t1/x'],
      [{ path: 'thing/t1/code', value: 'A', code: 'unique' }],
    ]);
    server.commit([['u', 'thing', ['t2'], { code: 'B' }]]);
    await waitForIdle();
    expect([draft.changes.length, draft.lost]).toEqual([3, []]);
  });

  it('keeps new rows whose keys reference each other (E5)', async () => {
    const named = (references: string): object => list({ id: { type: 'string', 'x-sql': { references } } });
    const server = new FakeServer(engine, {
      type: 'object',
      properties: { user: named('profile'), profile: named('user'), other: list({}) },
    });
    const draft = (await connectStore(server)).draft();
    draft.transact((t) => ['user', 'profile'].forEach((name) => t.insert(name, { id: 'u1' })));
    server.commit([['i', 'other', ['o1'], {}]]);
    await waitForIdle();
    expect([draft.changes, draft.lost]).toEqual([['user/u1', 'profile/u1'], []]);
  });

  it('can be saved without a deleted row, and reports skipped rows (E5)', async () => {
    const { server, draft } = await setUp();
    draft.set(X, 5);
    draft.set('annotation/a2/x', 6);
    server.paused = true;
    server.commit([['d', 'annotation', ['a2']]]);
    const { confirmed } = draft.save()!;
    server.paused = false;
    server.flush();
    expect(await confirmed).toMatchObject({ kind: 'committed', skipped: ['annotation/a2'] });
    expect(draft.state).toBe('saved');
  });

  it('is merged with the edit of another user by property: the last save wins (E4)', async () => {
    const { server, draft } = await setUp(A1);
    const other = await connectStore(server);
    const theirs = other.draft(A1);
    draft.set(A1, { x: 5, count: 1 });
    theirs.set(A1, { x: 8, note: 'theirs' });
    await draft.save()!.confirmed;
    await waitForIdle();
    expect(theirs.conflicts).toEqual([{ path: X, theirs: 5, mine: 8, by: 'ben' }]);
    await theirs.save()!.confirmed;
    expect(server.read("SELECT x, count, note FROM annotation WHERE id='a1'")).toEqual([[8, 1, 'theirs']]);
  });

  it('lists edits of dropped properties as lost, and gets new properties at once (E5)', async () => {
    const { server, store, draft } = await setUp(A1);
    draft.set(A1, { x: 5, note: 'mine' });
    const properties = {
      ...SCENE.properties.annotation.items.properties,
      fresh: { type: 'integer', default: 3 },
    } as Record<string, unknown>;
    delete properties.note;
    const contract = {
      ...SCENE,
      properties: {
        ...SCENE.properties,
        annotation: { ...SCENE.properties.annotation, items: { ...SCENE.properties.annotation.items, properties } },
      },
    };
    server.append([], {
      kind: 'schema',
      contract,
      contract_hash: 'hash-2',
      steps: ['ALTER TABLE annotation DROP COLUMN note', 'ALTER TABLE annotation ADD COLUMN fresh INTEGER'],
    });
    await waitForIdle();
    expect(draft.lost).toMatchObject([{ path: 'annotation/a1/note', value: 'mine', code: 'invalid' }]);
    expect([draft.changes, store.get(X), store.get('annotation/a1/fresh')]).toEqual([[X], 5, 3]);
    draft.set('annotation/a1/fresh', 7);
    draft.revert('annotation/a1/x');
    expect([draft.changes, store.get(X)]).toEqual([['annotation/a1/fresh'], 0]);
  });

  it('names the row of an edit whose table was dropped (E5)', async () => {
    const { server, draft } = await setUp();
    draft.transact((t) => void t.insert('todo', { id: 5, title: 'mine' }));
    const { todo: _, ...properties } = SCENE.properties;
    server.append([], {
      kind: 'schema',
      contract: { ...SCENE, properties },
      contract_hash: 'hash-2',
      steps: ['DROP TABLE todo'],
    });
    await waitForIdle();
    expect(draft.lost).toMatchObject([{ path: 'todo/5', code: 'invalid' }]);
  });

  it('lists edits of dropped properties as lost in each nested draft (E5)', async () => {
    const { server, store, draft } = await setUp();
    draft.set(A1, { x: 5, note: 'outer' });
    const inner = draft.draft(A1);
    inner.set(A1, { count: 2, note: 'inner' });
    const innermost = inner.draft();
    innermost.set('annotation/a1/note', 'innermost');
    const properties = { ...SCENE.properties.annotation.items.properties } as Record<string, unknown>;
    delete properties.note;
    const contract = {
      ...SCENE,
      properties: {
        ...SCENE.properties,
        annotation: { ...SCENE.properties.annotation, items: { ...SCENE.properties.annotation.items, properties } },
      },
    };
    server.append([], {
      kind: 'schema',
      contract,
      contract_hash: 'hash-2',
      steps: ['ALTER TABLE annotation DROP COLUMN note'],
    });
    await waitForIdle();
    expect([innermost, inner, draft].map(({ lost }) => lost.map(({ value }) => value))).toEqual([
      ['innermost'],
      ['inner'],
      ['outer'],
    ]);
    expect([innermost.changes, inner.changes, draft.changes]).toEqual([[], ['annotation/a1/count'], [X]]);
    innermost.save();
    inner.save();
    expect(draft.changes).toEqual([X, 'annotation/a1/count']);
    await draft.save()!.confirmed;
    expect(server.pushes).toMatchObject([{ changes: [['u', 'annotation', ['a1'], { x: 5, count: 2 }]] }]);
    expect(store.get(A1)).toMatchObject({ x: 5, count: 2 });
  });

  it('reports validation errors with path and code before it is saved (E6)', async () => {
    const { draft } = await setUp();
    draft.set('annotation/a1/anchor/offset', 3);
    draft.set(X, 2000);
    expect(draft.errors).toEqual([
      expect.objectContaining({
        path: 'annotation/a1/anchor/target',
        code: 'invalid',
        table: 'annotation',
        key: ['a1'],
        pointer: '/anchor/target',
      }),
      expect.objectContaining({ path: X, code: 'invalid', pointer: '/x' }),
    ]);
    draft.set(X, 1);
    draft.set('annotation/a1/anchor/target', 'a2');
    draft.transact((t) =>
      t.set(
        'annotation/a1/points',
        Array.from({ length: 10 }, (_, i) => ({ id: `n${i}` })),
      ),
    );
    expect(draft.errors).toMatchObject([{ path: 'annotation/a1/points', code: 'invalid' }]);
    draft.revert('annotation/a1/points');
    expect(draft.errors).toEqual([]);
  });

  it('is reopened with its content and errors after the server rejected it (E11)', async () => {
    const { server, store, draft } = await setUp();
    const before = JSON.stringify(store.get('annotation'));
    draft.transact((t) => {
      t.set(X, 5);
      t.insert('annotation', { id: 'a3', name: 'Three', points: [{ id: 'q' }] });
      t.delete('annotation/a2');
    });
    const filled = store.get('annotation') as Tree;
    server.rejectionOf = () => 'invalid';
    server.intercept = (text) =>
      text.replace('"errors":[]', '"errors":[{"message":"too far","table":"annotation","key":["a1"],"pointer":"/x"}]');
    expect(await draft.save()!.confirmed).toMatchObject({ kind: 'rejected', rejection: { errors: [{ path: X }] } });
    await waitForIdle();
    expect([draft.state, draft.errors, JSON.stringify(store.get('annotation'))]).toMatchObject([
      'rejected',
      [{ path: X, message: 'too far' }],
      before,
    ]);
    draft.reopen();
    expect(store.get('annotation')).toEqual(filled);
    server.rejectionOf = () => undefined;
    server.intercept = (text) => text;
    draft.set(X, 4);
    expect(await draft.save()!.confirmed).toMatchObject({ kind: 'committed' });
    expect(server.read('SELECT id, x FROM annotation ORDER BY id')).toEqual([
      ['a1', 4],
      ['a3', null],
    ]);
  });

  it('rejects writes outside its scope (E7)', async () => {
    const { store, draft } = await setUp([A1, 'scene/grid']);
    draft.set(X, 5);
    draft.set('scene/grid/step', 5);
    draft.transact((t) => void t.insert('annotation/a1/points', { id: 'p2' }));
    for (const write of [
      () => draft.set('annotation/a2/x', 1),
      () => draft.set('scene/title', 'x'),
      () => draft.transact((t) => t.sql('UPDATE annotation SET x = 7')),
    ])
      expect(write).toThrow('is outside the scope of this draft: annotation/a1, scene/grid');
    expect([store.get('annotation/a2/x'), draft.changes.length]).toEqual([0, 3]);
    expect(() => store.draft('nowhere/x')).toThrow('nowhere');
  });

  it('restricts nested drafts to its scope (E7)', async () => {
    const { draft } = await setUp([A1, 'scene/grid']);
    expect(() => draft.draft(['annotation/a1/points', 'annotation/a2'])).toThrow(
      'annotation/a2 is outside the scope of this draft',
    );
    expect([draft.draft('annotation/a1/points').scope, draft.draft([]).scope]).toEqual([
      ['annotation/a1/points'],
      [A1, 'scene/grid'],
    ]);
  });

  it('writes, resolves and reverts a property with any name (E7)', async () => {
    const properties = { id: { type: 'string' }, 'km/h': { type: 'number' }, 'load%': { type: 'number' } };
    const server = new FakeServer(engine, {
      type: 'object',
      properties: { car: { type: 'array', items: { type: 'object', required: ['id'], properties } } },
    });
    server.commit([['i', 'car', ['c1'], { 'km/h': 1, 'load%': 1 }]]);
    const store = await connectStore(server);
    for (const [path, column] of [
      ['car/c1/km%2Fh', 'km/h'],
      ['car/c1/load%25', 'load%'],
    ] as const) {
      const draft = store.draft(path);
      draft.set(path, 5);
      server.commit([['u', 'car', ['c1'], { [column]: 3 }]]);
      await waitForIdle();
      expect(draft.conflicts).toMatchObject([{ path, theirs: 3, mine: 5 }]);
      draft.resolve(path, 'mine');
      expect([draft.conflicts, store.get(path)]).toEqual([[], 5]);
      draft.revert(path);
      expect([draft.changes, store.get(path)]).toEqual([[], 3]);
    }
  });

  it('can have nested drafts, which are merged into it or discarded (E8)', async () => {
    const { server, store, draft } = await setUp();
    draft.set(X, 5);
    const sibling = store.draft();
    sibling.set('scene/title', 'Beside');
    const inner = draft.draft(A1);
    inner.set(X, 6);
    inner.set('annotation/a1/count', 2);
    expect([store.get(X), draft.changes, store.drafts.length]).toEqual([6, [X], 3]);
    expect(() => draft.save()).toThrow('a nested draft is open');
    expect(inner.save()).toBeUndefined();
    expect([draft.changes, inner.state, store.get(X)]).toEqual([[X, 'annotation/a1/count'], 'saved', 6]);
    const other = draft.draft();
    other.set(X, 9);
    other.cancel();
    expect(store.get(X)).toBe(6);
    draft.draft().set(X, 10);
    draft.cancel();
    expect([store.get(X), store.get('scene/title'), store.drafts.length]).toEqual([0, 'Beside', 1]);
    await waitForIdle();
    expect(server.pushes).toEqual([]);
  });

  it('keeps its conflicts and edits when the project is loaded again (E4)', async () => {
    const { server, store, draft } = await setUp();
    draft.set(A1, { x: 5, count: 1 });
    server.reachable = false;
    await server.disconnectAll();
    server.commit([['u', 'annotation', ['a1'], { x: 8 }]]);
    server.epoch = 'd'.repeat(32);
    server.reachable = true;
    server.clock.advance(5000);
    for (let i = 0; i < 4; i++) await waitForIdle();
    expect(store.get(A1)).toMatchObject({ x: 5, count: 1 });
    expect(draft.conflicts).toMatchObject([{ path: X, theirs: 8, mine: 5 }]);
  });
});
