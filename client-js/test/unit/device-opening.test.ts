import { describe, expect, it, vi } from 'vitest';
import type { OpenOptions, Store } from '../../src/api.js';
import { openStoreOn } from '../../src/store/open-store.js';
import type { Platform } from '../../src/sync/platform.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer, PROJECT } from '../fake/server.js';
import { DeviceScenario } from '../fake/windows.js';

const X = 'annotation/a1/x';
const NAME = 'name:my scene';

/** A device with an unsent edit, and without a network. */
async function editedOffline(options: Partial<OpenOptions>): Promise<DeviceScenario> {
  const env = new DeviceScenario();
  const { store, kill } = await env.open(options);
  await env.goOffline();
  store.set(X, 5);
  await env.settle();
  await kill();
  return env;
}

describe('a page finds its copy', () => {
  it.each([[['http://b', 'http://a']], [['http://b']], [['http://new', 'http://a']], [['HTTP://A:80/']]])(
    'offline with the URLs %j (B1)',
    async (url) => {
      const env = await editedOffline({ url: ['http://a', 'http://b'] });
      expect((await env.open({ url })).store.get(X)).toBe(5);
    },
  );

  it.each([
    [{ url: 'http://old' }, { url: 'http://new' }],
    [
      { url: 'http://old', project: NAME },
      { url: 'http://new', project: 'name:My Scene' },
    ],
    [{ project: NAME }, { project: PROJECT }],
    [{ project: PROJECT }, { project: NAME }],
  ])('online if %j becomes %j, and offline afterwards (B1)', async (before, after) => {
    const env = await editedOffline(before);
    await expect(env.open(after)).rejects.toMatchObject({ code: 'unreachable' });
    await env.goOnline();
    await (await env.open(after)).kill();
    expect([env.server.read('SELECT x FROM annotation'), env.downloads]).toEqual([[[5]], 1]);
    await env.goOffline();
    for (const options of [before, after]) expect((await env.open(options)).store.get(X)).toBe(5);
  });

  it('together with a window that opens at the same time with other URLs (B1)', async () => {
    const env = new DeviceScenario();
    const [one, two] = await Promise.all([env.open({ url: 'http://a' }), env.open({ url: 'http://b' })]);
    await env.goOffline();
    one.store.set(X, 5);
    await env.settle();
    expect(two.store.get(X)).toBe(5);
  });

  it('to delete it, with other URLs (B10)', async () => {
    const env = await editedOffline({ url: 'http://old' });
    const other = new FakeServer(ENGINES[0]!, SCENE, 'b'.repeat(32));
    await (await env.open({ url: 'http://other', project: NAME }, other)).kill();
    await env.goOnline();
    const copy = await env.copy({ url: 'http://new' });
    expect(copy.unsent).toMatchObject([{ project: PROJECT }]);
    await copy.delete();
    await env.goOffline();
    await expect(env.open({ url: 'http://old' })).rejects.toMatchObject({ code: 'unreachable' });
    expect((await env.open({ url: 'http://other', project: NAME })).store.project).toBe('b'.repeat(32));
  });
});

describe('another server has a copy of its own', () => {
  it('for a project with the same name (B6)', async () => {
    const env = await editedOffline({ project: NAME });
    const other = new FakeServer(ENGINES[0]!, SCENE, 'b'.repeat(32));
    const { store } = await env.open({ url: 'http://other', project: NAME }, other);
    expect([store.get('annotation'), store.rejected.list, other.pushes]).toEqual([[], [], []]);
    expect((await env.open({ project: NAME })).store.get(X)).toBe(5);
  });

  it('for a project that it has restored, and lists the unsent edits once (B6)', async () => {
    const env = await editedOffline({});
    const restored = new FakeServer(ENGINES[0]!, SCENE, PROJECT, 'd'.repeat(32));
    const { store, kill } = await env.open({ url: 'http://restored' }, restored);
    expect([store.rejected.list, restored.pushes]).toMatchObject([[{ changes: [{ values: { x: 5 } }] }], []]);
    store.rejected.drop(store.rejected.list[0]!.id);
    await env.settle();
    await kill();
    expect((await env.open({ url: 'http://restored' }, restored)).store.rejected.list).toEqual([]);
    expect((await env.open()).store.get(X)).toBe(5);
  });
});

describe('a copy with an older contract', () => {
  const extra = { type: 'array', items: { type: 'object', required: ['id'], properties: { id: { type: 'string' } } } };
  const NEWER = { ...SCENE, properties: { ...SCENE.properties, extra } };

  async function outdated(): Promise<DeviceScenario> {
    const env = await editedOffline({});
    const steps = ['CREATE TABLE extra(id TEXT NOT NULL PRIMARY KEY) STRICT'];
    env.server.append([], { kind: 'schema', steps, contract: NEWER, contract_hash: 'hash-2' });
    return env;
  }

  /** Unlike `env.open`, this does not let the store catch up. */
  const open = (env: DeviceScenario, options: object, overrides: Partial<Platform> = {}): Promise<Store> =>
    openStoreOn(
      { url: 'http://fake', project: PROJECT, device: { user: 'ben' }, ...options },
      { ...env.server.platform, ...env.device.window(), ...overrides },
    );

  it.each([{}, { contract: 'scene' }, { contract: NEWER }])('opens with the current one (B4)', async (options) => {
    const env = await outdated();
    await env.goOnline();
    const store = await open(env, options);
    expect([store.contract.document, store.get(X), env.downloads]).toEqual([NEWER, 5, 1]);
  });

  it('opens offline, and gets the current one later (B4)', async () => {
    const env = await outdated();
    const store = await open(env, { contract: NEWER });
    expect([store.contract.document, store.get(X)]).toEqual([SCENE, 5]);
    await env.goOnline();
    expect(store.contract.document).toEqual(NEWER);
  });

  it.each([
    [0, { contract: SCENE }],
    [3_000, {}],
    [15_000, { contract: NEWER }],
  ])('waits %i ms for a silent server (B4)', async (limit, options) => {
    const env = await outdated();
    let isOpen = false;
    const socket = vi.fn(env.server.platform.socket);
    void open(env, options, { fetch: () => new Promise(() => undefined), socket }).then(() => {
      isOpen = true;
    });
    await vi.waitUntil(() => socket.mock.calls.length > 0, { timeout: 30_000 });
    await env.server.clock.advance(Math.max(0, limit - 1));
    expect(isOpen).toBe(limit === 0);
    await env.server.clock.advance(1);
    await env.settle();
    expect(isOpen).toBe(true);
  });

  it('opens if the changefeed does not deliver the current one (B4)', async () => {
    const env = await outdated();
    await env.goOnline();
    env.server.intercept = () => undefined;
    const opening = open(env, {});
    await vi.waitUntil(() => env.server.connected.length > 0, { timeout: 30_000 });
    await env.settle();
    await env.server.clock.advance(15_000);
    expect((await opening).contract.document).toEqual(SCENE);
  });
});
