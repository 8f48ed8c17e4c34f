import { describe, expect, it, vi } from 'vitest';
import { createSharedValue } from '../../src/device/shared-value.js';
import { Setting, type Window } from '../fake/windows.js';

const X = 'annotation/a1/x';
const ANNA = 'f'.repeat(32);

async function threeWindows(): Promise<[here: Setting, leader: Window, Window, Window]> {
  const here = new Setting();
  return [here, await here.open(), await here.open(), await here.open()];
}

async function pass(here: Setting, ms: number): Promise<void> {
  await here.rest();
  await here.server.clock.advance(ms);
  await here.rest();
}

const presenceOf = ({ server }: Setting): unknown => server.received.findLast(({ type }) => type === 'presence')?.['state'];

describe('the windows of a user', () => {
  it('send and receive through one connection (S410)', async () => {
    const [here, ...windows] = await threeWindows();
    for (const [x, { store }] of windows.entries()) expect(await store.set(X, x + 1).confirmed).toMatchObject({ kind: 'committed' });
    here.server.commit([['u', 'annotation', ['a1'], { count: 7 }]]);
    await pass(here, 60_000);
    for (const { store } of windows) expect([store.get('annotation/a1'), store.status.connection]).toMatchObject([{ x: 3, count: 7 }, 'online']);
    expect([here.server.connected.length, here.server.received.filter(({ type }) => type === 'hello').length]).toEqual([1, 3]);
  });

  it('end up with one connection if they open at the same time (S410)', async () => {
    const here = new Setting();
    await Promise.all([here.open(), here.open(), here.open()]);
    await pass(here, 2000);
    expect(here.server.connected).toHaveLength(1);
  });

  it.each([['crash', 0], ['kill', 0], ['freeze', 2500]] as const)('continue under the same id after a %s of the leader (S411)', async (fault, ms) => {
    const [here, leader, two, three] = await threeWindows();
    const { connected } = here.server;
    void leader[fault]();
    two.store.set(X, 5);
    await pass(here, ms);
    for (const { store } of [two, three]) expect(store.status).toMatchObject({ pending: 0, version: 3, connection: 'online' });
    await pass(here, 1000);
    expect(here.server.connected).toEqual(connected);
  });

  it('take a leader back that was frozen (S411)', async () => {
    const [here, leader, two] = await threeWindows();
    leader.freeze();
    two.store.set(X, 5);
    await pass(here, 3000);
    leader.resume();
    leader.store.set(X, 6);
    await pass(here, 3000);
    expect([two.store.get(X), leader.store.status.pending, here.server.version, here.server.connected.length]).toEqual([6, 0, 4, 1]);
  });

  it('do not lend their rights to a window with another token (S412)', async () => {
    const [here] = await threeWindows();
    here.server.welcomeMore = { role: 'reader' };
    const { store } = await here.open();
    await pass(here, 5000);
    expect([store.status.role, here.server.connected.length]).toEqual(['reader', 2]);
  });

  it('all learn of changed rights (S412)', async () => {
    const [here, ...windows] = await threeWindows();
    here.server.welcomeMore = { role: 'reader' };
    here.server.broadcast({ type: 'rights', role: 'reader' });
    await pass(here, 1000);
    expect([windows.map(({ store }) => store.status.role), here.server.connected.length]).toEqual([['reader', 'reader', 'reader'], 1]);
  });

  it('continue if only the token of the leader has expired (S412)', async () => {
    const here = new Setting();
    const device = { user: 'ben' };
    const [leader, two] = [await here.open({ device, token: 'old' }), await here.open({ device, token: 'new' })];
    await here.server.goodbye('unauthenticated', 'the token has expired');
    await two.store.set(X, 5).confirmed;
    expect([leader.store.status.error?.code, two.store.status.connection]).toEqual(['unauthenticated', 'online']);
  });

  it('have one presence, to which each open window contributes (S413)', async () => {
    const [here, leader, two, three] = await threeWindows();
    for (const [{ store }, state] of [[leader, { cursor: 1, tool: 'pen' }], [two, { field: X, tool: 'hand' }], [three, { name: 'Ben' }]] as const) {
      store.presence.set(state);
      await pass(here, 100);
    }
    expect(presenceOf(here)).toEqual({ cursor: 1, field: X, tool: 'hand', name: 'Ben' });
    two.crash();
    await pass(here, 100);
    expect(presenceOf(here)).toEqual({ cursor: 1, tool: 'pen', name: 'Ben' });
    leader.crash();
    await pass(here, 100);
    expect(presenceOf(here)).toEqual({ name: 'Ben' });
  });

  it('publish only the newest presence if all together are too large (S413)', async () => {
    const [here, leader, two] = await threeWindows();
    leader.store.presence.set({ a: 'a'.repeat(3000) });
    two.store.presence.set({ b: 'b'.repeat(3000) });
    await pass(here, 100);
    expect(Object.keys(presenceOf(here) as object)).toEqual(['b']);
  });

  it('see other users, but not each other (S413)', async () => {
    const [here, ...windows] = await threeWindows();
    here.server.broadcast({ type: 'presence', peers: { [ANNA]: 1, [here.server.connected[0]!]: 2 } });
    for (const { store } of [...windows, await here.open()]) expect([...store.presence.peers.keys()]).toEqual([ANNA]);
  });

  it('exchange each signal once with each other and with other users (S414)', async () => {
    const [here, ...windows] = await threeWindows();
    const all = [...windows, await here.open({ device: false })];
    const received = all.map((): unknown[] => []);
    all.forEach(({ store }, at) => store.onSignal('wave', (data) => received[at]!.push(data)));
    all.forEach(({ store }, at) => store.signal('wave', at));
    await here.rest();
    expect(received.map((data) => data.sort())).toEqual([[1, 2, 3], [0, 2, 3], [0, 1, 3], [0, 1, 2]]);
  });

  it('share a value with later windows, but not with another user (S415)', async () => {
    const { store } = await new Setting().open();
    const first = createSharedValue(store, 'selection', 'none');
    const ofEve = createSharedValue({ project: store.project, status: { ...store.status, user: 'eve' } }, 'selection', 'none');
    first.set('a1');
    const later = createSharedValue(store, 'selection', 'none');
    expect(await new Promise((resolve) => later.subscribe(resolve))).toBe('a1');
    later.set('a2');
    await vi.waitFor(() => expect([first.get(), ofEve.get()]).toEqual(['a2', 'none']), 30_000);
    for (const value of [first, later, ofEve]) value.close();
  });
});
