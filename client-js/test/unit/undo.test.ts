import { describe, expect, it } from 'vitest';
import type { SkippedPath, Store, UndoManager, UndoOptions } from '../../src/api.js';
import { createUndoManager } from '../../src/undo/undo.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const X = 'annotation/a1/x';

describe.each(ENGINES)('undo on $name', (engine) => {
  async function setUp(
    options: UndoOptions = {},
  ): Promise<{ server: FakeServer; store: Store; undo: UndoManager; late: SkippedPath[] }> {
    const server = new FakeServer(engine, SCENE);
    server.commit([
      ['i', 'annotation', ['a1'], { name: 'One', order: 'a0' }],
      ['i', 'annotation.points', ['a1', 'p1'], { _order: 'a0', x: 1 }],
    ]);
    const store = await connectStore(server);
    const undo = createUndoManager(store, options);
    const late: SkippedPath[] = [];
    undo.subscribe((skipped) => void late.push(...skipped));
    return { server, store, undo, late };
  }

  it('reverts a drag as one step by its tag, and redo restores it (U1)', async () => {
    const { server, store, undo } = await setUp();
    store.set('annotation/a1/count', 3, { tag: 'panel' });
    for (let x = 1; x <= 50; x++) store.set(X, x, { tag: 'drag' });
    await waitForIdle();
    expect([undo.canUndo, undo.canRedo, undo.undoTag]).toEqual([true, false, 'drag']);
    const undone = undo.undo();
    expect(undone).toMatchObject({ done: true, tag: 'drag', paths: [X], skipped: [] });
    expect([store.get(X), store.get('annotation/a1/count'), undo.redoTag]).toEqual([0, 3, 'drag']);
    expect(await undone.sent!.confirmed).toMatchObject({ kind: 'committed' });
    expect(server.pushes.at(-1)).toMatchObject({ reverts: [[store.status.client, 2, 51]], tag: 'drag' });
    expect(server.pushes.at(-1)).not.toHaveProperty('changes');
    undo.redo();
    expect([store.get(X), undo.canRedo]).toEqual([50, false]);
    undo.undo();
    undo.undo();
    expect([store.get(X), store.get('annotation/a1/count'), undo.undo()]).toEqual([
      0,
      undefined,
      { done: false, confirmed: expect.any(Promise), paths: [], skipped: [] },
    ]);
  });

  it('separates steps by tag, pause and mark, and joins those of a group (U1)', async () => {
    const { server, store, undo } = await setUp();
    const steps = (): number => {
      let count = 0;
      while (undo.undo().done) count++;
      return count;
    };
    for (const tag of ['a', 'b', undefined, undefined]) store.set(X, Math.random(), tag === undefined ? {} : { tag });
    expect(steps()).toBe(4);
    store.set(X, 1, { tag: 'a' });
    server.clock.advance(1500);
    store.set(X, 2, { tag: 'a' });
    undo.stopCapturing();
    store.set(X, 3, { tag: 'a' });
    expect(steps()).toBe(3);
    const end = undo.group();
    store.set(X, 1, { tag: 'a' });
    server.clock.advance(1500);
    store.set('annotation/a1/count', 2);
    end();
    store.set(X, 2, { tag: 'a' });
    expect(steps()).toBe(2);
    expect(store.get(X)).toBe(0);
  });

  it('reverts later writes of a group after one of its steps was undone, cleared or rejected (U1)', async () => {
    const { server, store, undo } = await setUp();
    server.rejectionOf = (push) => (JSON.stringify(push).includes('"x":7') ? 'conflict' : undefined);
    for (const end of [() => undo.undo(), () => undo.clear(), waitForIdle]) {
      const close = undo.group();
      store.set(X, 7);
      await end();
      store.set(X, 2);
      store.set('annotation/a1/count', 2);
      close();
      expect(undo.undo().paths).toEqual([X, 'annotation/a1/count']);
      expect(undo.canUndo).toBe(false);
      await waitForIdle();
    }
  });

  it('keeps later edits by others and reports them (U3)', async () => {
    const { server, store, undo } = await setUp();
    store.set('annotation/a1', { x: 5, count: 1, note: 'mine' });
    await waitForIdle();
    server.commit([['u', 'annotation', ['a1'], { x: 8 }]]);
    await waitForIdle();
    expect(undo.undo()).toMatchObject({
      done: true,
      paths: ['annotation/a1/note', 'annotation/a1/count'],
      skipped: [{ path: X, reason: 'changed' }],
    });
    expect([store.get(X), store.get('annotation/a1/count')]).toEqual([8, undefined]);
    undo.redo();
    expect([store.get(X), store.get('annotation/a1/count')]).toEqual([8, 1]);
    server.commit([['d', 'annotation', ['a1']]]);
    await waitForIdle();
    expect(undo.undo()).toMatchObject({ done: false, skipped: [{ reason: 'not_found' }, { reason: 'not_found' }] });
    expect(undo.canUndo).toBe(false);
  });

  it('reverts a value that has not changed since the step, even if its row was deleted and restored (U3)', async () => {
    const { server, store, undo } = await setUp();
    await store.set('annotation/a1/x', 5).confirmed;
    const [row] = server.read('SELECT name, "order", x FROM annotation WHERE id=\'a1\'') as [[string, string, number]];
    server.commit([['d', 'annotation', ['a1']]]);
    server.commit([['i', 'annotation', ['a1'], { name: row[0], order: row[1], x: row[2] }]]);
    await waitForIdle();
    expect(undo.undo()).toMatchObject({ done: true, skipped: [] });
    expect(store.get('annotation/a1/x')).toBe(0);
  });

  it('undoing and redoing all steps changes nothing (U2)', async () => {
    const { server, store, undo } = await setUp();
    store.set(X, 5);
    store.transact((t) =>
      t.set('annotation/a1/points', [
        { id: 'p2', x: 7 },
        { id: 'p1', x: 3 },
      ]),
    );
    store.transact((t) => void t.insert('annotation', { id: 'a2', name: 'Two', points: [{ id: 'q' }] }));
    store.transact((t) => t.delete('annotation/a1'));
    const before = JSON.stringify(store.get('annotation'));
    await waitForIdle();
    for (let i = 0; i < 4; i++) expect(undo.undo().skipped).toEqual([]);
    server.commit([['u', 'scene', [1], { title: 'Theirs' }]]);
    await waitForIdle();
    expect(JSON.stringify(store.get('annotation'))).toBe(JSON.stringify([store.get('annotation/a1')]));
    for (let i = 0; i < 4; i++) expect(undo.redo().skipped).toEqual([]);
    await waitForIdle();
    expect(JSON.stringify(store.get('annotation'))).toBe(before);
    expect(store.get('scene/title')).toBe('Theirs');
  });

  it('skips a value changed by a concurrent commit, and reverts the rest (U3)', async () => {
    const { server, store, undo, late } = await setUp();
    store.set('annotation/a1', { x: 5, count: 1 });
    await waitForIdle();
    server.paused = true;
    server.commit([['u', 'annotation', ['a1'], { x: 8 }]]);
    expect(undo.undo()).toMatchObject({ done: true, skipped: [] });
    server.paused = false;
    server.flush();
    await waitForIdle();
    expect([store.get(X), store.get('annotation/a1/count'), store.status.pending]).toEqual([8, undefined, 0]);
    expect(late).toEqual([{ path: X, reason: 'changed' }]);
    undo.redo();
    await waitForIdle();
    expect([store.get(X), store.get('annotation/a1/count')]).toEqual([8, 1]);
  });

  it('removes an inserted row only if others did not change it (U3)', async () => {
    const { server, store, undo } = await setUp();
    store.transact((t) => void t.insert('annotation', { id: 'a2', name: 'Two', points: [{ id: 'q' }] }));
    store.transact((t) => void t.insert('annotation', { id: 'a3', name: 'Three' }));
    await waitForIdle();
    server.commit([['i', 'annotation.points', ['a3', 'theirs'], { _order: 'a0' }]]);
    await waitForIdle();
    expect(undo.undo()).toMatchObject({ done: false, skipped: [{ path: 'annotation/a3', reason: 'referenced' }] });
    expect(undo.undo()).toMatchObject({ done: true, skipped: [] });
    undo.redo();
    await waitForIdle();
    server.commit([['u', 'annotation.points', ['a2', 'q'], { x: 9 }]]);
    await waitForIdle();
    expect(undo.undo().skipped).toEqual([
      { path: 'annotation/a2/points/q', reason: 'changed' },
      { path: 'annotation/a2', reason: 'referenced' },
    ]);
    expect(store.get('annotation/a2/points/q/x')).toBe(9);
  });

  it('restores a deleted row with its lists, unless its key is taken (U3)', async () => {
    const { server, store, undo } = await setUp();
    const before = store.get('annotation/a1');
    store.transact((t) => t.delete('annotation/a1'));
    await waitForIdle();
    undo.undo();
    expect(store.get('annotation/a1')).toEqual(before);
    undo.redo();
    await waitForIdle();
    server.commit([['i', 'annotation', ['a1'], { name: 'Another' }]]);
    await waitForIdle();
    expect(undo.undo()).toMatchObject({ done: true, skipped: [{ path: 'annotation/a1', reason: 'exists' }] });
    expect(store.get('annotation/a1/name')).toBe('Another');
  });

  it('does not include a rejected step (U5)', async () => {
    const { server, store, undo } = await setUp();
    server.rejectionOf = (push) => (JSON.stringify(push).includes('"x":7') ? 'invalid' : undefined);
    store.set(X, 5);
    store.set(X, 7);
    store.set(X, 9);
    await waitForIdle();
    expect(store.get(X)).toBe(9);
    undo.undo();
    expect(store.get(X)).toBe(5);
    undo.undo();
    expect([store.get(X), undo.canUndo]).toEqual([0, false]);
  });

  it('lists an undo that the server rejects, and lets the server decide again on a retry (U8)', async () => {
    const { server, store, undo, late } = await setUp();
    await store.set('annotation/a1', { x: 5, count: 1 }).confirmed;
    server.rejectionOf = () => 'forbidden';
    expect([await undo.undo().confirmed, store.get(X), undo.canUndo, undo.canRedo]).toEqual([false, 5, false, false]);
    expect(late).toContainEqual({ path: X, reason: 'rejected' });
    expect(store.rejected.list).toMatchObject([{ changes: [{ path: 'annotation/a1', values: { x: 0 } }] }]);

    server.rejectionOf = () => undefined;
    server.commit([['u', 'annotation', ['a1'], { count: 2 }]]);
    await store.rejected.retry(store.rejected.list[0]!.id).confirmed;
    expect([store.get(X), store.get('annotation/a1/count'), store.rejected.list]).toEqual([0, 2, []]);
  });

  it.each(['the edit', 'everything'])(
    'lists an undone edit only after a redo, if %s is rejected (U8)',
    async (what) => {
      const { server, store, undo } = await setUp();
      server.rejectionOf = (push) => (push.changes || what === 'everything' ? 'forbidden' : undefined);
      store.transact((t) => t.delete('annotation/a1'));
      await undo.undo().confirmed;
      expect(store.rejected.list).toEqual([]);
      store.set(X, 5);
      undo.undo();
      await undo.redo().confirmed;
      expect(store.rejected.list).toMatchObject([{ changes: [{ values: { x: 5 } }] }]);
    },
  );

  it('does not list a rejected undo that the page has skipped entirely (U8)', async () => {
    const { server, store, undo } = await setUp();
    await store.set(X, 5).confirmed;
    server.commit([['u', 'annotation', ['a1'], { x: 8 }]]);
    await waitForIdle();
    server.rejectionOf = () => 'unique';
    const { skipped, confirmed } = undo.undo();
    expect([skipped, await confirmed, store.rejected.list]).toEqual([[{ path: X, reason: 'changed' }], false, []]);
  });

  it('omits what the contract no longer allows, and reports why (U5)', async () => {
    const { server, store, undo } = await setUp();
    store.transact((t) => {
      t.set('annotation/a1/name', 'Renamed');
      t.delete('annotation/a1/points/p1');
    });
    await waitForIdle();
    server.commit(
      Array.from({ length: 9 }, (_, i) => ['i', 'annotation.points', ['a1', `n${i}`], { _order: `b${i}` }] as never),
    );
    await waitForIdle();
    const undone = undo.undo();
    expect(undone).toMatchObject({
      done: true,
      paths: ['annotation/a1/name'],
      skipped: [{ path: 'annotation/a1/points/p1', reason: 'rejected' }],
    });
    expect(undone.skipped[0]!.message).toContain('at most 9');
    expect(store.get('annotation/a1/name')).toBe('One');
  });

  it('continues after a contract changed the key of a table, and reports what remains (U5)', async () => {
    const { server, store, undo } = await setUp();
    store.set('scene/title', 'Mine');
    store.transact((t) => void t.insert('todo', { id: 1, title: 'Milk' }));
    await waitForIdle();
    const contract = structuredClone(SCENE) as { properties: { todo: object } };
    const properties = { id: { type: 'integer' }, site: { type: 'string' } };
    contract.properties.todo = {
      type: 'array',
      'x-sql': { key: ['site', 'id'] },
      items: { type: 'object', required: ['site', 'id'], properties },
    };
    const steps = [
      'DROP TABLE todo',
      'CREATE TABLE todo(site TEXT NOT NULL, id INTEGER NOT NULL, PRIMARY KEY(site, id)) STRICT',
    ];
    server.append([], { kind: 'schema', contract, contract_hash: 'hash-2', steps });
    await waitForIdle();
    expect(undo.undo()).toMatchObject({ done: false, skipped: [{ reason: 'unknown' }] });
    expect([undo.undo().paths, store.get('scene/title')]).toEqual([['scene/title'], 'A scene']);
  });

  it('works below an open draft, which stays unchanged (B3)', async () => {
    const { store, undo } = await setUp();
    store.set(X, 5);
    const draft = store.draft();
    draft.set(X, 7);
    undo.undo();
    expect([store.get(X), undo.canUndo]).toEqual([7, false]);
    draft.save();
    expect(undo.undo()).toMatchObject({ done: true, paths: [X] });
    expect(store.get(X)).toBe(0);
  });

  it('restores what the server recorded, also after edits by others (U4)', async () => {
    const { server, store, undo } = await setUp();
    server.paused = true;
    server.commit([['u', 'annotation', ['a1'], { x: 8 }]]);
    store.set(X, 5);
    server.paused = false;
    server.flush();
    await waitForIdle();
    expect(store.get(X)).toBe(5);
    undo.undo();
    expect(store.get(X)).toBe(8);
  });

  it('notifications have the tag and the origin `undo` (O4)', async () => {
    const { store, undo } = await setUp();
    const notifications: unknown[] = [];
    store.subscribe(X, (value, { origin, tag }) => notifications.push([value, origin, tag]));
    store.set(X, 5, { tag: 'drag' });
    undo.undo();
    undo.redo();
    expect(notifications).toEqual([
      [5, 'local', 'drag'],
      [0, 'undo', 'drag'],
      [5, 'undo', 'drag'],
    ]);
  });
});

describe('a rollback by this user', () => {
  it('can be undone without reverting later edits by others (U1)', async () => {
    const server = new FakeServer(ENGINES[0]!, SCENE);
    server.commit([
      ['i', 'annotation', ['a1'], { name: 'Harbour', order: 'a0' }],
      ['i', 'annotation', ['a2'], { name: 'Two', order: 'a1' }],
    ]);
    const store = await connectStore(server);
    const history = createUndoManager(store);
    const version = server.commit([['u', 'annotation', ['a1'], { name: 'One' }]], { kind: 'rollback' });
    expect(await history.adopt(version)).toBe(true);
    server.commit([
      ['u', 'annotation', ['a1'], { note: 'theirs' }],
      ['u', 'annotation', ['a2'], { name: 'theirs' }],
    ]);
    await waitForIdle();
    expect(history.undo()).toMatchObject({ done: true, tag: 'rollback', skipped: [] });
    expect(store.get('annotation')).toMatchObject([{ name: 'Harbour', note: 'theirs' }, { name: 'theirs' }]);
  });

  it('is not an undo step if it arrived as a new file (U1)', async () => {
    const server = new FakeServer(ENGINES[0]!, SCENE);
    const history = createUndoManager(await connectStore(server));
    expect([await history.adopt(server.version), history.canUndo]).toEqual([false, false]);
  });
});
