import { afterEach, describe, expect, it, vi } from 'vitest';
import type { ChangeInfo, Store } from '../../src/api.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const X = 'annotation/a1/x';

describe.each(ENGINES)('observers on $name', (engine) => {
  afterEach(() => vi.restoreAllMocks());

  async function setUp(): Promise<{ server: FakeServer; store: Store; frame(): Promise<void> }> {
    const server = new FakeServer(engine, SCENE);
    server.commit(
      ['a1', 'a2', 'a3'].map((key, at) => ['i', 'annotation', [key], { name: key, order: `a${at}` }] as never),
    );
    return { server, store: await connectStore(server), frame: () => server.clock.advance(16) };
  }

  it('can be notified once per frame, with the newest value, its origin and every path (O6)', async () => {
    const { server, store, frame } = await setUp();
    const notifications: unknown[] = [];
    const record = (value: unknown, { origin, tag, paths }: ChangeInfo): void =>
      void notifications.push([value, origin, tag, paths]);
    store.subscribe(X, record, { when: 'frame' });
    store.subscribe({ rows: 'annotation' }, record, { when: 'frame' });
    store.subscribe(
      { sql: 'SELECT max(x) AS m FROM annotation' },
      ([row], { origin }) => notifications.push([row!.m, origin]),
      { when: 'frame' },
    );
    const draft = store.draft();
    for (let x = 1; x <= 50; x++) draft.set(X, x);
    server.commit([['u', 'annotation', ['a2'], { x: 90 }]], { tag: 'theirs' });
    await waitForIdle();
    draft.set(X, 51);
    expect([notifications, store.get(X)]).toEqual([[[null, 'load']], 51]);
    await frame();
    expect(notifications.slice(1)).toEqual([
      [51, 'draft', undefined, [X]],
      [undefined, 'draft', undefined, ['annotation/a1', 'annotation/a2']],
      [90, 'remote'],
    ]);
    await frame();
    expect(notifications).toHaveLength(4);
  });

  it('are not notified of changes that cancel each other out, nor after they unsubscribe (O6)', async () => {
    const { store, frame } = await setUp();
    const notifications: unknown[] = [];
    const unsubscribe = ['annotation/a1', X, 'annotation', 'annotation/a2'].map((path) =>
      store.subscribe(path, (value) => notifications.push([path, value]), { when: 'frame' }),
    );
    const draft = store.draft();
    draft.set(X, 5);
    draft.cancel();
    await frame();
    expect(notifications).toEqual([]);
    store.set('annotation/a2/x', 1);
    unsubscribe[3]!();
    unsubscribe[2]!();
    await frame();
    expect(notifications).toEqual([]);
    store.set(X, 1);
    store.close();
    await frame();
    expect(notifications).toEqual([]);
  });

  it('can throw, unsubscribe and write in a frame without affecting others (O6)', async () => {
    const { store, frame } = await setUp();
    const reported = vi.spyOn(console, 'error').mockImplementation(() => undefined);
    const notifications: unknown[] = [];
    store.subscribe(
      X,
      () => {
        throw new Error('a panel crashed');
      },
      { when: 'frame' },
    );
    store.subscribe(
      X,
      (value) => {
        unsubscribe();
        if (value === 1) store.set(X, 2);
      },
      { when: 'frame' },
    );
    const unsubscribe = store.subscribe(X, () => notifications.push('left'), { when: 'frame' });
    store.subscribe(X, (value) => notifications.push(value), { when: 'frame' });
    store.set(X, 1);
    await frame();
    await frame();
    expect([notifications.filter((one) => one !== 2), reported.mock.calls.length]).toEqual([[], 2]);
    expect(notifications).toContain(2);
  });

  it('are notified only of real differences after a rebase, with their origins (O1)', async () => {
    const { server, store } = await setUp();
    const notifications: unknown[] = [];
    for (const path of [X, 'annotation/a2/x', 'annotation/a3/x'])
      store.subscribe(path, (value, { origin, tag, by }) => notifications.push([path, value, origin, tag, by]));
    server.paused = true;
    server.rejectionOf = (push) => (JSON.stringify(push.changes).includes('"a3"') ? 'invalid' : undefined);
    store.set(X, 5, { tag: 'mine' });
    store.set('annotation/a3/x', 7);
    server.commit([['u', 'annotation', ['a2'], { x: 9 }]], { tag: 'theirs' });
    server.paused = false;
    server.flush();
    await waitForIdle();
    expect(notifications).toEqual([
      [X, 5, 'local', 'mine', undefined],
      ['annotation/a3/x', 7, 'local', undefined, undefined],
      ['annotation/a2/x', 9, 'remote', 'theirs', 'anna'],
      ['annotation/a3/x', 0, 'rebase', undefined, undefined],
    ]);
  });

  it('scale to ten thousand, and a change notifies only those that it affects (O1)', async () => {
    const { store, frame } = await setUp();
    let count = 0;
    const unsubscribe: (() => void)[] = [];
    for (let i = 0; i < 10_000; i++) {
      const path = i % 10 === 0 ? X : `annotation/${['a1', 'a2', 'a3'][i % 3]}/text/font/size`;
      unsubscribe.push(store.subscribe(path, () => count++, { when: i % 2 === 0 ? 'now' : 'frame' }));
    }
    store.set(X, 5);
    expect(count).toBe(1000);
    store.set('annotation/a2/text/font/size', 20);
    await frame();
    expect(count).toBe(1000 + 3000);
    unsubscribe.forEach((one) => one());
    store.set(X, 6);
    await frame();
    expect(count).toBe(4000);
  });
});
