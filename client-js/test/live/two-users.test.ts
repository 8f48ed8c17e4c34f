/** Two stores on the real server, over real sockets, as in two open editors. */
import { readFileSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import WebSocket from 'ws';
import type { OpenOptions, Outcome, Store, Tree } from '../../src/api.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { timers, type Platform } from '../../src/sync/platform.js';
import type { Socket } from '../../src/sync/transport.js';
import { SCENE } from '../fake/contract.js';
import { FakeDevice } from '../fake/device.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { until } from '../helpers.js';

const contract = (name: string): Record<string, unknown> =>
  JSON.parse(readFileSync(new URL(`../../../contracts/${name}.schema.json`, import.meta.url), 'utf8')) as Record<
    string,
    unknown
  >;

const server = new ServerProcess();
beforeAll(() => server.start());
afterAll(() => server.stop());

const stores: Store[] = [];
afterEach(() => stores.splice(0).forEach((store) => store.close()));

/** Each test has its own project. */
async function connect(
  options: Partial<OpenOptions> & Pick<OpenOptions, 'project'>,
  platform: Partial<Platform> = {},
): Promise<Store> {
  const socket = (url: string): Socket => new WebSocket(url) as unknown as Socket;
  const store = await openStoreOn({ url: server.url, ...options }, { socket, ...platform });
  stores.push(store);
  await until(store, ({ connection }) => connection === 'online');
  return store;
}

/** The next value that a subscriber of the path receives. */
const next = (store: Store, path: string): Promise<Tree | undefined> =>
  new Promise((resolve) => {
    const unsubscribe = store.subscribe(path, (value) => {
      unsubscribe();
      resolve(value);
    });
  });

describe('two users of one project', () => {
  it('create it by name and both see all edits, on both engines (S1)', async () => {
    const anna = await connect({ project: 'name:Shared', contract: contract('todo') });
    const ben = await connect({ project: 'name:Shared', engine: 'sqljs' });
    expect(ben.contract.hash).toBe(anna.contract.hash);
    const received = next(ben, 'todo');
    const sent = anna.transact((t) => void t.insert('todo', { id: 'milk', title: 'Milk' }));
    expect(await received).toEqual([{ id: 'milk', title: 'Milk', done: false, order: 'a0' }]);
    const done = next(anna, 'todo/milk/done');
    ben.set('todo/milk/done', true);
    expect(await done).toBe(true);
    expect(await sent.confirmed).toMatchObject({ kind: 'committed', id: [anna.status.client, 1] });
  });

  it('see the same trees, and a draft only after it was saved (S1)', async () => {
    const project = await server.create('Trees', SCENE);
    const [anna, ben] = [await connect({ project }), await connect({ project, engine: 'sqljs' })];
    const draft = anna.draft();
    draft.transact((t) => {
      t.insert('annotation', {
        id: 'a1',
        name: 'Größe 🌍',
        count: 9007199254740993n,
        label: 7,
        icon: 'AAEC',
        tags: ['b', 'a'],
        anchor: { target: 'x' },
        points: [{ id: 'p1', y: 0.1, marks: [{ size: 1 }, { size: 2 }] }, { id: 'p0' }],
      });
      t.set('scene', { title: 'Ours', grid: { step: 1e-7 } });
    });
    expect(ben.get('annotation')).toEqual([]);
    const received = next(ben, 'annotation');
    await draft.save()!.confirmed;
    await received;
    expect(ben.get('annotation')).toEqual(anna.get('annotation'));
    expect(ben.get('annotation/a1')).toMatchObject({
      count: 9007199254740993n,
      label: 7,
      points: [{ id: 'p1', marks: [{ size: 1 }, { size: 2 }] }, { id: 'p0' }],
    });
    expect(ben.get('scene')).toEqual({ title: 'Ours', grid: { step: 1e-7 } });
    const moved = next(ben, 'annotation/a1/points');
    anna.set('annotation/a1/points', [...(anna.get('annotation/a1/points') as Tree[])].reverse());
    expect(((await moved) as { id: string }[]).map(({ id }) => id)).toEqual(['p0', 'p1']);
  });

  it('receive a mutation of more than a megabyte, which is sent by POST (S1)', async () => {
    const project = await server.create('Large', contract('todo'));
    const [anna, ben] = [await connect({ project }), await connect({ project })];
    const arrived = next(ben, 'todo');
    const sent = anna.transact((t) => {
      for (let i = 0; i < 3000; i++) t.insert('todo', { id: `t${i}`, title: `${'ä'.repeat(300)} ${i}`, order: 'a0' });
    });
    const after = anna.set('todo/t1/done', true);
    expect(((await arrived) as Tree[]).length).toBe(3000);
    expect(await sent.confirmed).toMatchObject({ kind: 'committed' });
    expect(await after.confirmed).toMatchObject({ kind: 'committed' });
  });

  it('exchange presence and signals (W3)', async () => {
    const project = await server.create('People', contract('todo'));
    const [anna, ben] = [await connect({ project }), await connect({ project })];
    const seen = new Promise<unknown>((resolve) => ben.presence.subscribe((peers) => resolve([...peers])));
    anna.presence.set({ at: [1, 2] });
    expect(await seen).toEqual([
      [anna.status.client, { user: expect.any(String), role: 'owner', canEdit: true, state: { at: [1, 2] } }],
    ]);
    const received = new Promise((resolve) => anna.onSignal('look', (data, from) => resolve([data, from])));
    ben.signal('look', { here: 1 });
    expect(await received).toEqual([{ here: 1 }, ben.status.client]);
    const gone = new Promise<number>((resolve) => ben.presence.subscribe((peers) => resolve(peers.size)));
    anna.close();
    expect(await gone).toBe(0);
  });

  it('get a rejection from the server, and the edit is removed (S1)', async () => {
    const project = await server.create('Rejected', SCENE);
    const [anna, ben] = [await connect({ project }), await connect({ project })];
    await anna.transact((t) => void t.insert('annotation', { id: 'a1', name: 'One' })).confirmed;
    await until(ben, ({ version }) => version === anna.status.version);
    const expectations = [{ kind: '=' as const, table: 'annotation', key: ['a1'], cells: { x: 77 } }];
    const sent = ben.set('annotation/a1/x', 5, { expect: expectations });
    expect(await sent.confirmed).toMatchObject({ kind: 'rejected', rejection: { code: 'conflict' } });
    expect(ben.get('annotation/a1/x')).toBe(0);
  });

  it('continue after the server was killed, without losing edits (S1)', async () => {
    const project = await server.create('Killed', contract('todo'));
    const [anna, ben] = [await connect({ project }), await connect({ project, engine: 'sqljs' })];
    const answers: Promise<Outcome>[] = [];
    const write = (id: string): void =>
      void answers.push(anna.transact((t) => void t.insert('todo', { id, title: id })).confirmed);
    for (let i = 0; i < 20; i++) write(`before${i}`);
    await answers[5];
    await server.kill();
    await until(anna, ({ connection }) => connection !== 'online');
    for (let i = 0; i < 20; i++) write(`while${i}`);
    expect(anna.get('todo')).toHaveLength(40);
    await server.start();
    const outcomes = await Promise.all(answers);
    expect(new Set(outcomes.map(({ kind }) => kind))).not.toContain('rejected');
    await until(ben, ({ version }) => version === anna.status.version);
    expect(ben.get('todo')).toEqual(anna.get('todo'));
    expect(anna.get('todo')).toHaveLength(40);
  });

  it('receive offline edits once when the author returns (B2)', async () => {
    const project = await server.create('Left', contract('todo'));
    const device = new FakeDevice(timers);
    const [anna, ben] = [await connect({ project, device: true }, device.window()), await connect({ project })];
    await server.kill();
    anna.transact((t) => void t.insert('todo', { id: 'milk', title: 'Milk' }));
    anna.close();
    const again = await openStoreOn(
      { url: server.url, project, device: true },
      { socket: (url) => new WebSocket(url) as unknown as Socket, ...device.window() },
    );
    stores.push(again);
    expect([again.get('todo/milk/title'), again.status.pending]).toEqual(['Milk', 1]);
    await server.start();
    await until(again, ({ pending }) => pending === 0);
    for (const store of [again, ben]) await until(store, () => store.get('todo/milk') !== undefined);
    expect([again.get('todo/milk/title'), ben.get('todo/milk/title')]).toEqual(['Milk', 'Milk']);
  });

  it('receive the edits of all windows of a user once, in order (B12)', async () => {
    const project = await server.create('Windows', contract('todo'));
    const device = new FakeDevice(timers);
    const windows: Store[] = [];
    for (let i = 0; i < 3; i++) windows.push(await connect({ project, device: true }, device.window()));
    const anna = await connect({ project });
    windows[0]!.transact((t) => void t.insert('todo', { id: 'milk', title: 'Milk' }));
    for (const store of [anna, ...windows])
      await until(store, ({ pending }) => pending === 0 && store.get('todo/milk') !== undefined);
    const { version } = anna.status;
    await server.kill();
    const titles = Array.from({ length: 30 }, (_, at) => `title ${at}`);
    for (const [at, title] of titles.entries()) {
      windows[at % 3]!.set('todo/milk/title', title);
      for (const store of windows) await until(store, ({ pending }) => pending === at + 1);
    }
    const seen: unknown[] = [];
    anna.subscribe('todo/milk/title', (title) => seen.push(title));
    await server.start();
    for (const store of [anna, ...windows])
      await until(store, (status) => status.version >= version + titles.length && status.pending === 0);
    expect([seen.at(-1), anna.status.version]).toEqual([titles.at(-1), version + titles.length]);
    expect(seen).toEqual(titles.filter((title) => seen.includes(title)));
    expect(windows.map((store) => store.get('todo/milk/title'))).toEqual(Array(3).fill(titles.at(-1)));
  });
});
