import { describe, expect, it, vi } from 'vitest';
import { createSharedValue } from '../../src/device/shared-value.js';
import { DeviceScenario, type Window } from '../fake/windows.js';

const X = 'annotation/a1/x';
const ANNA = 'f'.repeat(32);

async function threeWindows(): Promise<[env: DeviceScenario, leader: Window, Window, Window]> {
  const env = new DeviceScenario();
  return [env, await env.open(), await env.open(), await env.open()];
}

async function advance(env: DeviceScenario, ms: number): Promise<void> {
  await env.settle();
  await env.server.clock.advance(ms);
  await env.settle();
}

const presenceOf = ({ server }: DeviceScenario): unknown =>
  server.received.findLast(({ type }) => type === 'presence')?.['state'];

describe('the windows of a user', () => {
  it('send and receive through one connection (B14)', async () => {
    const [env, ...windows] = await threeWindows();
    for (const [x, { store }] of windows.entries())
      expect(await store.set(X, x + 1).confirmed).toMatchObject({ kind: 'committed' });
    env.server.commit([['u', 'annotation', ['a1'], { count: 7 }]]);
    await advance(env, 60_000);
    for (const { store } of windows)
      expect([store.get('annotation/a1'), store.status.connection]).toMatchObject([{ x: 3, count: 7 }, 'online']);
    expect([env.server.connected.length, env.server.received.filter(({ type }) => type === 'hello').length]).toEqual([
      1, 3,
    ]);
  });

  it('end up with one connection if they open at the same time (B14)', async () => {
    const env = new DeviceScenario();
    await Promise.all([env.open(), env.open(), env.open()]);
    await advance(env, 2000);
    expect(env.server.connected).toHaveLength(1);
  });

  it.each([
    ['crash', 0],
    ['kill', 0],
    ['freeze', 2500],
  ] as const)('continue under the same id after a %s of the leader (B13)', async (fault, ms) => {
    const [env, leader, two, three] = await threeWindows();
    const { connected } = env.server;
    void leader[fault]();
    two.store.set(X, 5);
    await advance(env, ms);
    for (const { store } of [two, three])
      expect(store.status).toMatchObject({ pending: 0, version: 3, connection: 'online' });
    await advance(env, 1000);
    expect(env.server.connected).toEqual(connected);
  });

  it('reconnect a leader that was frozen (B13)', async () => {
    const [env, leader, two] = await threeWindows();
    leader.freeze();
    two.store.set(X, 5);
    await advance(env, 3000);
    leader.resume();
    leader.store.set(X, 6);
    await advance(env, 3000);
    expect([two.store.get(X), leader.store.status.pending, env.server.version, env.server.connected.length]).toEqual([
      6, 0, 4, 1,
    ]);
  });

  it('do not share their rights with a window with another token (B15)', async () => {
    const [env] = await threeWindows();
    env.server.welcomeOverrides = { role: 'reader' };
    const { store } = await env.open();
    await advance(env, 5000);
    expect([store.status.role, env.server.connected.length]).toEqual(['reader', 2]);
  });

  it('all learn of changed rights (B15)', async () => {
    const [env, ...windows] = await threeWindows();
    env.server.welcomeOverrides = { role: 'reader' };
    env.server.broadcast({ type: 'rights', role: 'reader' });
    await advance(env, 1000);
    expect([windows.map(({ store }) => store.status.role), env.server.connected.length]).toEqual([
      ['reader', 'reader', 'reader'],
      1,
    ]);
  });

  it('continue if only the token of the leader has expired (B15)', async () => {
    const env = new DeviceScenario();
    const device = { user: 'ben' };
    const [leader, two] = [await env.open({ device, token: 'old' }), await env.open({ device, token: 'new' })];
    await env.server.goodbye('unauthenticated', 'the token has expired');
    await two.store.set(X, 5).confirmed;
    expect([leader.store.status.error?.code, two.store.status.connection]).toEqual(['unauthenticated', 'online']);
  });

  it('have one presence, to which each open window contributes (B14)', async () => {
    const [env, leader, two, three] = await threeWindows();
    for (const [{ store }, state] of [
      [leader, { cursor: 1, tool: 'pen' }],
      [two, { field: X, tool: 'hand' }],
      [three, { name: 'Ben' }],
    ] as const) {
      store.presence.set(state);
      await advance(env, 100);
    }
    expect(presenceOf(env)).toEqual({ cursor: 1, field: X, tool: 'hand', name: 'Ben' });
    two.crash();
    await advance(env, 100);
    expect(presenceOf(env)).toEqual({ cursor: 1, tool: 'pen', name: 'Ben' });
    leader.crash();
    await advance(env, 100);
    expect(presenceOf(env)).toEqual({ name: 'Ben' });
  });

  it('publish only the newest presence if all together are too large (B14)', async () => {
    const [env, leader, two] = await threeWindows();
    leader.store.presence.set({ a: 'a'.repeat(3000) });
    two.store.presence.set({ b: 'b'.repeat(3000) });
    await advance(env, 100);
    expect(Object.keys(presenceOf(env) as object)).toEqual(['b']);
  });

  it('see other users, but not each other (B14)', async () => {
    const [env, ...windows] = await threeWindows();
    env.server.broadcast({ type: 'presence', peers: { [ANNA]: 1, [env.server.connected[0]!]: 2 } });
    for (const { store } of [...windows, await env.open()]) expect([...store.presence.peers.keys()]).toEqual([ANNA]);
  });

  it('exchange each signal once with each other and with other users', async () => {
    const [env, ...windows] = await threeWindows();
    const all = [...windows, await env.open({ device: false })];
    const received = all.map((): unknown[] => []);
    all.forEach(({ store }, at) => store.onSignal('wave', (data) => received[at]!.push(data)));
    all.forEach(({ store }, at) => store.signal('wave', at));
    await env.settle();
    expect(received.map((data) => data.sort())).toEqual([
      [1, 2, 3],
      [0, 2, 3],
      [0, 1, 3],
      [0, 1, 2],
    ]);
  });

  it('share a value with later windows, but not with another user (B11)', async () => {
    const { store } = await new DeviceScenario().open();
    const first = createSharedValue(store, 'selection', 'none');
    const ofEve = createSharedValue(
      { project: store.project, status: { ...store.status, user: 'eve' } },
      'selection',
      'none',
    );
    first.set('a1');
    const later = createSharedValue(store, 'selection', 'none');
    expect(await new Promise((resolve) => later.subscribe(resolve))).toBe('a1');
    later.set('a2');
    await vi.waitFor(() => expect([first.get(), ofEve.get()]).toEqual(['a2', 'none']), 30_000);
    for (const value of [first, later, ofEve]) value.close();
  });
});
