import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Store } from '../../src/api.js';
import type { DeviceWorkerPort } from '../../src/device/device-messages.js';
import { decodeRecords, encodeRecords } from '../../src/device/records.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { createUndoManager } from '../../src/undo/undo.js';
import { SCENE } from '../fake/contract.js';
import { ENGINES } from '../engines.js';
import { FakeServer, PROJECT } from '../fake/server.js';
import { DeviceScenario, type Window } from '../fake/windows.js';

const X = 'annotation/a1/x';
/** The files of a copy without rows. */
const ONLY_EDITS = [expect.stringMatching(/^identity/), expect.stringMatching(/^log/)];

describe('a project on the device', () => {
  it('opens without a download and fetches only missing commits (B1)', async () => {
    const env = new DeviceScenario();
    const first = await env.open();
    env.server.commit([['u', 'annotation', ['a1'], { x: 1 }]]);
    await env.settle();
    await first.kill();
    env.server.commit([['u', 'annotation', ['a1'], { count: 2 }]]);
    env.server.received.length = 0;
    const { store } = await env.open();
    expect(env.server.received[0]).toMatchObject({ type: 'hello', cursor: 3 });
    expect([store.get('annotation/a1'), store.status.version, env.downloads]).toMatchObject([{ x: 1, count: 2 }, 4, 1]);
  });

  it('applies a stored contract change (B1)', async () => {
    const env = new DeviceScenario();
    const first = await env.open();
    const contract = {
      ...SCENE,
      properties: {
        ...SCENE.properties,
        extra: { type: 'array', items: { type: 'object', required: ['id'], properties: { id: { type: 'string' } } } },
      },
    };
    env.server.append([], {
      kind: 'schema',
      steps: ['CREATE TABLE extra(id TEXT NOT NULL PRIMARY KEY) STRICT'],
      contract,
      contract_hash: 'hash-2',
    });
    await env.settle();
    await first.kill();
    await env.goOffline();
    const { store } = await env.open();
    store.transact((t) => void t.insert('extra', { id: 'e1' }));
    expect([store.get('extra'), store.contract.hash]).toEqual([[{ id: 'e1' }], 'hash-2']);
  });

  it('can be edited and reopened offline, and every edit arrives once (B2)', async () => {
    const env = new DeviceScenario();
    await (await env.open()).kill();
    await env.goOffline();
    const first = await env.open();
    first.store.set(X, 5);
    first.store.transact((t) => void t.insert('annotation', { id: 'b1', name: 'Made' }));
    await env.settle();
    await first.kill();
    const second = await env.open();
    expect([second.store.get(X), second.store.get('annotation/b1/name'), second.store.status]).toMatchObject([
      5,
      'Made',
      { pending: 2, storage: 'device' },
    ]);
    second.store.set(X, 6);
    await env.settle();
    await second.kill();
    const third = await env.open();
    expect([third.store.get(X), third.store.status.pending]).toEqual([6, 3]);
    await env.goOnline();
    expect([env.server.read('SELECT id, x FROM annotation ORDER BY id'), env.server.version]).toEqual([
      [
        ['a1', 6],
        ['b1', null],
      ],
      5,
    ]);
    expect(third.store.status).toMatchObject({ pending: 0, version: 5, connection: 'online' });
    await third.kill();
    expect((await env.open()).store.status.pending).toBe(0);
  });

  it('does not repeat edits whose answers were lost (B2)', async () => {
    const env = new DeviceScenario();
    const first = await env.open();
    env.server.paused = true;
    first.store.set(X, 5);
    await env.settle();
    await first.kill();
    env.server.paused = false;
    env.server.commit([['u', 'annotation', ['a1'], { x: 7 }]]);
    const { store } = await env.open();
    expect([store.get(X), store.status.pending, env.server.version]).toEqual([7, 0, 4]);
  });

  it('resends unprocessed edits, in order per client (S10, B2)', async () => {
    const env = new DeviceScenario();
    const first = await env.open();
    await env.goOffline();
    for (const x of [1, 2, 3]) first.store.set(X, x);
    await env.settle();
    await first.kill();
    const { store } = await env.open();
    store.set(X, 4);
    const codes = ['unavailable', 'out_of_order', undefined, 'out_of_order'];
    env.server.rejectionOf = () => codes.shift();
    await env.goOnline();
    expect([env.server.read('SELECT x FROM annotation'), store.get(X), store.status.pending]).toEqual([[[4]], 4, 0]);
  });

  it('belongs to one user (B5)', async () => {
    const env = new DeviceScenario();
    const token = (sub: string): string => `.${btoa(JSON.stringify({ sub }))}.`;
    const first = await env.open({ device: true, token: token('ben') });
    await env.goOffline();
    first.store.set(X, 5);
    await env.settle();
    await first.kill();
    await expect(env.open({ device: true, token: token('eve') })).rejects.toMatchObject({ code: 'unreachable' });
    await expect(env.open({ device: true, token: 'of another kind' })).rejects.toMatchObject({ code: 'unreachable' });
    for (const options of [
      { device: true, token: token('ben') },
      { device: { user: 'ben' }, token: () => Promise.reject(new Error('no network')) },
    ]) {
      const { store, kill } = await env.open(options);
      expect(store.get(X)).toBe(5);
      await kill();
    }
  });

  it.each(['1001', 1001, 'józef'])('belongs to the user that the server makes of the subject %j (B5)', async (sub) => {
    const items = new Map<string, string>();
    vi.stubGlobal('localStorage', { getItem: items.get.bind(items), setItem: items.set.bind(items) });
    onTestFinished(() => void vi.unstubAllGlobals());
    const env = new DeviceScenario();
    const open = (iss: string): Promise<Window> =>
      env.open({ device: true, token: `.${Buffer.from(JSON.stringify({ iss, sub })).toString('base64url')}.` });
    env.server.welcomeOverrides = { user: `google:${sub}` };
    const first = await open('google');
    await env.goOffline();
    first.store.set(X, 5);
    await env.settle();
    await first.kill();
    await expect(open('another service')).rejects.toMatchObject({ code: 'unreachable' });
    expect((await open('google')).store.get(X)).toBe(5);
  });

  it.each([{}, { token: 'an API key' }])(
    'belongs to the user that the server names, if the page does not (B5)',
    async (login) => {
      const env = new DeviceScenario();
      const open = (user: string): Promise<Window> => {
        env.server.welcomeOverrides = { user };
        return env.open({ device: true, ...login });
      };
      const first = await open('ben');
      first.store.draft([], { name: 'panel' }).set(X, 5);
      await env.server.clock.advance(1000);
      const other = await open('eve');
      expect([other.store.drafts, other.store.status.storage, env.downloads]).toEqual([[], 'device', 2]);
      await Promise.all([first.kill(), other.kill()]);
      expect([(await open('ben')).store.get(X), env.downloads]).toEqual([5, 2]);
      await env.goOffline();
      await expect(open('eve')).rejects.toMatchObject({ code: 'unreachable' });
      await expect(env.copy({ device: true, ...login })).rejects.toMatchObject({ code: 'unreachable' });
    },
  );

  it.each(['local', 'anonymous'])(
    'opens offline for all users if it was loaded without a login, as %s (B5)',
    async (user) => {
      const env = new DeviceScenario();
      env.server.welcomeOverrides = { user };
      await (await env.open({ device: true })).kill();
      await env.goOffline();
      const { store } = await env.open({ device: true });
      env.server.welcomeOverrides = { user: 'ben' };
      env.server.commit([['u', 'annotation', ['a1'], { name: 'Not public any more' }]]);
      await env.goOnline();
      expect([store.get('annotation/a1/name'), store.status.error?.code]).toEqual(['One', 'foreign_client']);
    },
  );

  it('sends no edits as another user (B5)', async () => {
    const env = new DeviceScenario();
    await (await env.open()).kill();
    await env.goOffline();
    const { store } = await env.open();
    store.set(X, 5);
    env.server.welcomeOverrides = { user: 'eve' };
    await env.goOnline();
    expect([env.server.pushes, store.status]).toMatchObject([
      [],
      { pending: 1, user: 'ben', error: { code: 'foreign_client' } },
    ]);
  });

  it('stores nothing that was sent to another user (B5)', async () => {
    const env = new DeviceScenario();
    await expect(env.open({ device: { user: 'everyone' } })).rejects.toThrow("`device: { user: 'ben' }`");
    expect(env.device.names.filter((name) => name.startsWith('snapshot'))).toEqual([]);
  });

  it('is downloaded again if it is damaged, and edits are kept (B7)', async () => {
    const env = new DeviceScenario();
    const first = await env.open();
    await env.goOffline();
    first.store.set(X, 5);
    await env.settle();
    await first.kill();
    env.server.reachable = true;
    for (const files of env.device.folders.values())
      for (const [name, bytes] of files) if (name.startsWith('snapshot')) bytes[5000]! ^= 1;
    const { store } = await env.open();
    expect([env.downloads, store.status.pending, env.server.read('SELECT x FROM annotation')]).toEqual([2, 0, [[5]]]);
  });

  it('is kept if the project cannot be opened for another reason (B7)', async () => {
    const env = new DeviceScenario();
    await (await env.open()).kill();
    await env.goOffline();
    await expect(env.open({ wasmUrl: 'file:///missing.wasm' })).rejects.toThrow();
    await expect(env.open({ project: 'name:my scene' })).rejects.toMatchObject({ code: 'unreachable' });
    await env.settle();
    expect(env.device.held).toEqual({ locks: 0, channels: 0 });
    expect((await env.open()).store.get('annotation/a1/name')).toBe('One');
  });

  it('is removed to make room for edits when the device is full, and `status` says so (B8)', async () => {
    const env = new DeviceScenario();
    const { store, kill } = await env.open();
    await env.goOffline();
    env.device.capacity = env.device.used + 10;
    store.set(X, 5);
    await env.settle();
    expect([store.status.storage, env.device.names]).toEqual(['device', ONLY_EDITS]);
    env.device.capacity = 0;
    store.set(X, 6);
    await env.settle();
    expect([store.status.storage, store.get(X)]).toEqual(['memory', 6]);
    await kill();
    env.device.capacity = Infinity;
    await env.goOnline();
    await env.open();
    expect(env.server.read('SELECT x FROM annotation')).toEqual([[5]]);
  });

  it('opens on a full device and is removed for the first new edit (B8)', async () => {
    const env = new DeviceScenario();
    const first = await env.open();
    await env.goOffline();
    first.store.set(X, 5);
    await env.settle();
    await first.kill();
    const { names, used } = env.device;
    env.device.capacity = used;
    const second = await env.open();
    expect([second.store.get(X), second.store.status.storage, env.device.names]).toEqual([5, 'memory', names]);
    second.store.set(X, 6);
    await env.settle();
    expect([second.store.status.storage, env.device.names]).toEqual(['device', ONLY_EDITS]);
    await second.kill();
    await env.goOnline();
    await env.open();
    expect(env.server.read('SELECT x FROM annotation')).toEqual([[6]]);
  });

  it('stores edits again as soon as there is room (B8)', async () => {
    const env = new DeviceScenario();
    const { store, kill } = await env.open();
    env.device.capacity = 0;
    await env.server.goodbye('forbidden', 'this project is not yours any more');
    store.set(X, 5);
    await env.settle();
    expect(store.status.storage).toBe('memory');
    env.device.capacity = Infinity;
    store.set(X, 6);
    await env.settle();
    expect(store.status.storage).toBe('device');
    await kill();
    expect((await env.copy()).unsent.map(({ mutation }) => mutation.changes![0]![3])).toEqual([{ x: 5 }, { x: 6 }]);
  });

  it('stores edits again without a new edit when there is room (B8)', async () => {
    const env = new DeviceScenario();
    const { store } = await env.open();
    env.device.capacity = 0;
    store.set(X, 5);
    await env.settle();
    expect(store.status.storage).toBe('memory');
    env.device.capacity = Infinity;
    await env.server.clock.advance(10_000);
    await env.settle();
    expect(store.status.storage).toBe('device');
  });

  it('is deleted when the user loses access, except for the edits (B9)', async () => {
    const env = new DeviceScenario();
    const { store, kill } = await env.open();
    await env.server.goodbye('forbidden', 'this project is not yours any more');
    await env.settle();
    const { names } = env.device;
    expect([store.status.error?.code, names]).toEqual(['forbidden', ONLY_EDITS]);
    store.set(X, 5);
    await env.settle();
    // The edit was added to the log, and nothing was deleted again.
    expect(env.device.names).toEqual(names);
    await kill();
    await env.goOffline();
    await expect(env.open()).rejects.toMatchObject({ code: 'unreachable' });
  });

  it('is replaced by a newer file when its log has become long (B1)', async () => {
    const env = new DeviceScenario();
    const first = await env.open();
    const note = 'long'.repeat(100_000);
    for (const x of [1, 2, 3]) env.server.commit([['u', 'annotation', ['a1'], { note: note + x }]]);
    await env.settle();
    expect(env.downloads).toBe(2);
    await first.kill();
    await env.goOffline();
    const { store } = await env.open();
    expect([store.status.version, store.get('annotation/a1/note')]).toEqual([5, `${note}3`]);
  });

  it.each([false, true])('drops finished edits of other windows when it is replaced (B1)', async (frozen) => {
    const env = new DeviceScenario();
    const [one, two] = [await env.open(), await env.open()];
    env.server.rejectionOf = () => 'invalid';
    await two.store.set(X, 4).confirmed;
    env.server.rejectionOf = () => undefined;
    await env.goOffline();
    two.store.set(X, 5);
    await env.settle();
    if (frozen) two.freeze();
    else await two.kill();
    await env.goOnline();
    one.store.rejected.drop(one.store.rejected.list[0]!.id);
    for (const x of [6, 7, 8])
      env.server.commit([['u', 'annotation', ['a1'], { x, note: 'long'.repeat(100_000) + x }]]);
    await env.settle();
    for (const { kill } of [two, one]) await kill();
    await env.goOffline();
    const { store } = await env.open();
    expect([env.downloads, store.get(X), store.status.pending, store.rejected.list]).toEqual([2, 8, 0, []]);
  });

  it('keeps the newest rights when it is replaced (B1)', async () => {
    const env = new DeviceScenario();
    const [one, two] = [await env.open(), await env.open()];
    two.freeze();
    env.server.welcomeOverrides = { role: 'reader' };
    await env.goOffline();
    await env.goOnline();
    for (const x of [6, 7, 8]) env.server.commit([['u', 'annotation', ['a1'], { note: 'long'.repeat(100_000) + x }]]);
    await env.settle();
    for (const { kill } of [two, one]) await kill();
    await env.goOffline();
    expect([env.downloads, (await env.open()).store.status.role]).toEqual([2, 'reader']);
  });

  it('retries a failed download of the newer file (B1)', async () => {
    const env = new DeviceScenario();
    const reported = vi.spyOn(console, 'error').mockReturnValue();
    const { fetch } = env.server.platform;
    let failing = false;
    await openStoreOn(
      { url: 'http://fake', project: PROJECT, device: true },
      {
        ...env.server.platform,
        ...env.device.window(),
        fetch: (url, init) => (failing ? Promise.reject(new TypeError('fetch failed')) : fetch!(url, init)),
      },
    );
    const grow = async (): Promise<void> => {
      for (const note of ['a', 'b', 'c'])
        env.server.commit([['u', 'annotation', ['a1'], { note: note.repeat(400_000) }]]);
      await env.settle();
    };
    failing = true;
    await grow();
    expect(reported).toHaveBeenCalledOnce();
    failing = false;
    await grow();
    expect([env.downloads, env.device.used < 1_500_000]).toEqual([2, true]);
    reported.mockRestore();
  });

  it('is not shown under a name that now belongs to another project (B6)', async () => {
    const env = new DeviceScenario();
    await (await env.open({ project: 'name:my scene' })).kill();
    const { fetch } = env.server.platform;
    const other = Response.json({ projects: [{ id: 'b'.repeat(32) }] });
    const store = await openStoreOn(
      { url: 'http://fake', project: 'name:my scene', device: true },
      {
        ...env.server.platform,
        ...env.device.window(),
        fetch: (url, init) => (url.includes('?name=') ? Promise.resolve(other) : fetch!(url, init)),
      },
    );
    await env.settle();
    expect(store.status).toMatchObject({ connection: 'offline', error: { code: 'not_found' } });
    expect(env.device.names).toEqual(ONLY_EDITS);
  });

  it('returns edits of a project that has lost its name (B6)', async () => {
    const env = new DeviceScenario();
    const project = 'name:my scene';
    const first = await env.open({ project });
    await env.goOffline();
    first.store.set(X, 5);
    first.store.draft([], { name: 'panel' }).set('annotation/a1/count', 1);
    await env.server.clock.advance(1000);
    await env.settle();
    const other = new FakeServer(ENGINES[0]!, SCENE, 'b'.repeat(32));
    const open = async (): Promise<Store> => {
      const store = await openStoreOn(
        { url: 'http://fake', project, device: true },
        { ...other.platform, ...env.device.window() },
      );
      await env.settle();
      return store;
    };
    const old = await open();
    expect([old.project, old.status.error?.code]).toEqual([PROJECT, 'not_found']);
    old.close();
    const current = await open();
    expect([current.project, current.status.pending, current.rejected.list.length, current.drafts]).toEqual([
      'b'.repeat(32),
      0,
      1,
      [],
    ]);
    first.store.set(X, 6);
    await env.settle();
    expect(current.status.pending).toBe(0);
    for (const store of [current, first.store]) store.close();
    await first.kill();
    for (const store of [await open(), await open()]) {
      expect(store.rejected.list.map(({ reason, changes }) => [reason.code, changes[0]!.values])).toEqual([
        ['not_found', { count: 1 }],
        ['not_found', { x: 5 }],
        ['not_found', { x: 6 }],
      ]);
    }
    expect(other.pushes).toEqual([]);
  });
});

describe('several windows', () => {
  it('show edits of other windows before they are sent, also offline (B11)', async () => {
    const env = new DeviceScenario();
    const [one, two] = [await env.open(), await env.open()];
    await env.goOffline();
    one.store.set(X, 5);
    await env.settle();
    two.store.set('annotation/a1/count', 1);
    await env.settle();
    const three = await env.open();
    for (const { store } of [one, two, three])
      expect([store.get('annotation/a1'), store.status.pending]).toMatchObject([{ x: 5, count: 1 }, 2]);
    await env.goOnline();
    for (const { store } of [one, two, three]) expect(store.status).toMatchObject({ pending: 0, version: 4 });
    expect(env.server.version).toBe(4);
  });

  it('send edits in the order in which the user made them (B12)', async () => {
    const env = new DeviceScenario();
    const [one, two] = [await env.open(), await env.open()];
    await env.goOffline();
    for (const [window, x] of [
      [two, 1],
      [one, 2],
      [two, 3],
      [one, 4],
    ] as const) {
      window.store.set(X, x);
      await env.settle();
    }
    const later = await env.open();
    expect([one, two, later].map(({ store }) => store.get(X))).toEqual([4, 4, 4]);
    await env.goOnline();
    expect([env.server.history.slice(1).map(({ changes }) => changes[0]![3]!['x']), env.server.version]).toEqual([
      [1, 2, 3, 4],
      6,
    ]);
    for (const { store } of [one, two, later]) expect([store.get(X), store.status.pending]).toEqual([4, 0]);
  });

  it('show edits that exist only in memory to a later window, and send them in order (B11, B12)', async () => {
    const env = new DeviceScenario();
    const one = await env.open();
    await env.goOffline();
    env.device.capacity = 0;
    for (const x of [1, 2]) one.store.set(X, x);
    await env.settle();
    env.server.reachable = true;
    const two = await env.open();
    one.store.set('annotation/a1/count', 3);
    await env.settle();
    two.store.set('annotation/a1/name', 'Two');
    await env.settle();
    await env.goOnline();
    expect([
      one.store.status.storage,
      env.server.read('SELECT x, count, name FROM annotation'),
      one.store.rejected.list,
    ]).toEqual(['memory', [[2, 3, 'Two']], []]);
  });

  it('store the edits that other windows have only in memory (B2, B3)', async () => {
    const env = new DeviceScenario();
    const one = await env.open();
    expect(await env.delete(await env.copy())).toBeUndefined();
    env.server.rejectionOf = () => 'invalid';
    await one.store.set(X, 4).confirmed;
    env.server.rejectionOf = () => 'unavailable';
    one.store.set(X, 5);
    await env.settle();
    const two = await env.open();
    expect([one.store.status.storage, two.store.status.storage]).toEqual(['memory', 'device']);
    for (const { kill } of [one, two]) await kill();
    env.server.rejectionOf = () => undefined;
    const { store } = await env.open();
    expect([
      env.server.read('SELECT x FROM annotation'),
      store.rejected.list.map(({ changes }) => changes[0]!.values),
    ]).toEqual([[[5]], [{ x: 4 }]]);
  });

  it('show the newest edit regardless of the order of messages (B11)', async () => {
    const env = new DeviceScenario();
    const [one, two, three] = [await env.open(), await env.open(), await env.open()];
    await env.goOffline();
    const messages: (() => void)[] = [];
    env.device.deliver = (message) => void messages.push(message);
    one.store.set(X, 1);
    const [toTwo, toThree] = messages;
    env.device.deliver = setImmediate;
    toTwo!();
    two.store.set(X, 2);
    await env.settle();
    toThree!();
    expect([one, two, three].map(({ store }) => store.get(X))).toEqual([2, 2, 2]);
  });

  it('can open at the same time, as after a restart of the browser (B2)', async () => {
    const env = new DeviceScenario();
    const before: Window[] = [];
    for (let i = 0; i < 6; i++) before.push(await env.open());
    await env.goOffline();
    before.forEach(({ store }, at) =>
      store.transact((t) => void t.insert('annotation', { id: `b${at}`, name: 'Made' })),
    );
    await env.settle();
    for (const { kill } of before) await kill();
    env.device.beforeAccess = () => new Promise((resolve) => setTimeout(resolve, 5 * Math.random()));
    const after = await Promise.all(before.map(() => env.open()));
    for (const { store } of after)
      expect([store.status.storage, store.status.pending, store.get('annotation')]).toMatchObject([
        'device',
        6,
        { length: 7 },
      ]);
    await env.goOnline();
    expect(env.server.version).toBe(8);
  });

  it('show an edit of an earlier page once, also if two open at the same time (B11)', async () => {
    const env = new DeviceScenario();
    const first = await env.open();
    await env.goOffline();
    first.store.set(X, 5);
    await env.settle();
    await first.kill();
    let release = (): void => undefined;
    const gate = new Promise<void>((resolve) => (release = resolve));
    // The first one has written its log, but not yet deleted the log that it replaces.
    env.device.beforeAccess = () =>
      env.device.names.filter((name) => name.startsWith('log')).length > 1 ? gate : Promise.resolve();
    const opening = env.open();
    await env.settle();
    env.device.beforeAccess = () => Promise.resolve();
    expect((await env.open()).store.status.pending).toBe(1);
    release();
    expect((await opening).store.status.pending).toBe(1);
  });

  it('do not show an old edit again that was made while they opened (B11)', async () => {
    const env = new DeviceScenario();
    const one = await env.open();
    let release = (): void => undefined;
    const gate = new Promise<void>((resolve) => (release = resolve));
    env.device.beforeAccess = () => gate;
    const opening = env.open();
    await env.settle();
    one.store.set(X, 5);
    await env.settle();
    env.server.commit([['u', 'annotation', ['a1'], { x: 7 }]]);
    await env.settle();
    release();
    const { store } = await opening;
    expect([store.get(X), store.status.pending, env.server.version]).toEqual([7, 0, 4]);
  });

  it.each([
    [0, 1],
    [1, 0],
  ])('do not show an edit whose commit arrived first (B11)', async (from, to) => {
    const env = new DeviceScenario();
    const windows = [await env.open()];
    // With other rights, the second window keeps its own connection.
    env.server.welcomeOverrides = { role: 'owner' };
    windows.push(await env.open());
    const [one, two] = [windows[from]!, windows[to]!];
    const late: (() => void)[] = [];
    env.device.deliver = (message) => void late.push(message);
    await one.store.set(X, 5).confirmed;
    env.server.commit([['u', 'annotation', ['a1'], { x: 7 }]]);
    await env.settle();
    late.forEach((deliver) => deliver());
    expect([two.store.get(X), two.store.status.pending]).toEqual([7, 0]);
  });

  it('pass their edits to the next page in order (B12)', async () => {
    const env = new DeviceScenario();
    const windows = [await env.open(), await env.open()];
    await env.goOffline();
    for (const x of [1, 2, 3]) {
      windows[(x + 1) % 2]!.store.set(X, x);
      await env.settle();
    }
    for (const { kill } of windows) await kill();
    const { store } = await env.open();
    expect(store.get(X)).toBe(3);
    await env.goOnline();
    expect(env.server.read('SELECT x FROM annotation')).toEqual([[3]]);
  });

  it('withdraw an edit that the server rejects (B11)', async () => {
    const env = new DeviceScenario();
    const [one, two] = [await env.open(), await env.open()];
    const seen: unknown[] = [];
    two.store.subscribe(X, (x) => seen.push(x));
    env.server.rejectionOf = () => 'invalid';
    await one.store.set(X, 5).confirmed;
    await env.settle();
    expect([seen, two.store.status.pending]).toEqual([[5, 0], 0]);
  });

  it('report a rejection in the window that made the edit, even if another one sent it first (B12)', async () => {
    const env = new DeviceScenario();
    const [one, two] = [await env.open(), await env.open()];
    await env.goOffline();
    const received: string[] = [];
    for (const [name, { store }] of Object.entries({ one, two })) store.on('rejected', () => received.push(name));
    const { confirmed } = two.store.set(X, 5);
    await env.settle();
    one.store.set('annotation/a1/count', 1);
    env.server.rejectionOf = ({ changes }) => (JSON.stringify(changes).includes('"x"') ? 'invalid' : undefined);
    await env.goOnline();
    expect([(await confirmed).kind, received, env.server.read('SELECT x, count FROM annotation')]).toEqual([
      'rejected',
      ['two'],
      [[null, 1]],
    ]);
    for (const { store } of [one, two])
      expect([store.get(X), store.status.pending, store.rejected.list.length]).toEqual([0, 0, 1]);
  });

  it('have one undo history (B11)', async () => {
    const env = new DeviceScenario();
    const [one, two] = [await env.open(), await env.open()];
    const [undoOne, undoTwo] = [createUndoManager(one.store), createUndoManager(two.store)];
    one.store.set(X, 5, { tag: 'drag' });
    await env.settle();
    two.store.set(X, 6);
    await env.settle();
    expect(undoOne.undo()).toMatchObject({ done: true, skipped: [] });
    await env.settle();
    expect([two.store.get(X), undoTwo.undoTag, undoTwo.canRedo]).toEqual([5, 'drag', true]);
    const undoThree = createUndoManager((await env.open()).store);
    await env.settle();
    expect(undoThree.undo()).toMatchObject({ done: true, skipped: [] });
    await env.settle();
    expect([one.store.get(X), undoOne.canUndo]).toEqual([0, false]);
    undoTwo.redo();
    undoTwo.redo();
    await env.settle();
    expect([one.store.get(X), undoOne.canRedo, env.server.read('SELECT x FROM annotation')]).toEqual([6, false, [[6]]]);
  });

  it.each(['window', 'page'])('undo in a later %s restores what the server recorded (U4, B11)', async (later) => {
    const env = new DeviceScenario();
    const one = await env.open();
    createUndoManager(one.store);
    await env.goOffline();
    one.store.set(X, 5);
    await env.settle();
    await env.server.clock.advance(1000);
    await env.settle();
    if (later === 'page') await one.kill();
    const { store } = await env.open();
    const undo = createUndoManager(store);
    await env.settle();
    env.server.commit([['u', 'annotation', ['a1'], { x: 8 }]]);
    await env.goOnline();
    undo.undo();
    expect(store.get(X)).toBe(8);
  });

  it('persist as many undo steps as fit for later pages (B3)', async () => {
    const env = new DeviceScenario();
    const one = await env.open();
    const undo = createUndoManager(one.store, { depth: 3 });
    for (let x = 1; x <= 5; x++) one.store.set(X, x);
    one.store.set('annotation/a1/icon', new Uint8Array([1, 2]));
    undo.undo();
    await env.server.clock.advance(1000);
    await env.settle();
    await one.kill();
    const two = await env.open();
    const later = createUndoManager(two.store);
    expect([later.canUndo, later.canRedo]).toEqual([true, true]);
    later.redo();
    expect(two.store.get('annotation/a1/icon')).toBe('AQI=');
    while (later.undo().done);
    expect([two.store.get(X), two.store.get('annotation/a1/icon')]).toEqual([3, undefined]);
    for (const note of ['a', 'b', 'c']) two.store.set('annotation/a1/note', note.repeat(200_000));
    await env.server.clock.advance(1000);
    await env.settle();
    await two.kill();
    const [files] = [...env.device.folders.values()].filter(({ size }) => size > 0);
    files!.set('steps-9999999999-ended', new Uint8Array());
    const three = await env.open();
    const last = createUndoManager(three.store);
    while (last.undo().done);
    expect(String(three.store.get('annotation/a1/note')).slice(0, 1)).toBe('b');
  });

  it('end an undo step together (U1, B11)', async () => {
    const env = new DeviceScenario();
    const [one, two] = [await env.open(), await env.open()];
    const [undoOne, undoTwo] = [createUndoManager(one.store), createUndoManager(two.store)];
    one.store.set(X, 5, { tag: 'drag' });
    await env.settle();
    undoTwo.stopCapturing();
    await env.settle();
    one.store.set(X, 6, { tag: 'drag' });
    await env.settle();
    undoOne.undo();
    expect(one.store.get(X)).toBe(5);
  });

  it('send the edits of a window that was killed (B13)', async () => {
    const env = new DeviceScenario();
    const [one, two] = [await env.open(), await env.open()];
    await env.goOffline();
    one.store.set(X, 5);
    await env.settle();
    await one.kill();
    expect([two.store.get(X), two.store.status.pending]).toEqual([5, 1]);
    await env.goOnline();
    expect([env.server.read('SELECT x FROM annotation'), env.server.version, two.store.status.pending]).toEqual([
      [[5]],
      3,
      0,
    ]);
    await two.kill();
    expect((await env.open()).store.status).toMatchObject({ pending: 0, version: 3 });
    expect(env.server.version).toBe(3);
  });

  it('and later pages show the same rejected edits (B3)', async () => {
    const env = new DeviceScenario();
    const [one, two] = [await env.open(), await env.open()];
    env.server.rejectionOf = () => 'invalid';
    for (const x of [5, 6]) await one.store.set(X, x).confirmed;
    await env.settle();
    const shown = ({ store }: Window): unknown[] => store.rejected.list.map(({ changes }) => changes[0]!.values['x']);
    expect([shown(one), shown(two)]).toEqual([
      [5, 6],
      [5, 6],
    ]);
    two.store.rejected.drop(two.store.rejected.list[0]!.id);
    await env.settle();
    expect(shown(one)).toEqual([6]);
    for (const { kill } of [one, two]) await kill();
    expect(shown(await env.open())).toEqual([6]);
  });
});

describe('the copy of a user', () => {
  const token = (sub: string): string => `.${btoa(JSON.stringify({ sub }))}.`;

  it('lists rejected edits as JSON, and is deleted with all projects (B10)', async () => {
    const env = new DeviceScenario();
    const ben = { device: true, token: token('ben') };
    const { store, kill } = await env.open(ben);
    await (await env.open({ ...ben, project: 'name:my scene' })).kill();
    env.server.rejectionOf = () => 'invalid';
    await store.set(X, 4).confirmed;
    await env.goOffline();
    store.set(X, 5);
    await env.settle();
    await kill();
    const eve = await env.copy({ device: true, token: token('eve') });
    await eve.delete();
    const copy = await env.copy(ben);
    expect([eve.unsent, copy.unsent]).toEqual([
      [],
      [
        { project: PROJECT, mutation: expect.objectContaining({ changes: [['u', 'annotation', ['a1'], { x: 5 }]] }) },
        {
          project: PROJECT,
          mutation: expect.objectContaining({ changes: [['u', 'annotation', ['a1'], { x: 4 }]] }),
          reason: expect.objectContaining({ code: 'invalid' }),
        },
      ],
    ]);
    expect(JSON.parse(JSON.stringify(copy.unsent))).toEqual(copy.unsent);
    await copy.delete();
    expect([env.device.names, (await env.copy(ben)).unsent]).toEqual([[], []]);
    await expect(env.open(ben)).rejects.toMatchObject({ code: 'unreachable' });
  });

  it('keeps the content of a rejected edit wherever the browser crashes (B3)', async () => {
    const env = new DeviceScenario();
    const { store, kill } = await env.open();
    env.server.rejectionOf = () => 'invalid';
    await store.set(X, 4).confirmed;
    await env.settle();
    await kill();
    const [files] = [...env.device.folders.values()].filter(({ size }) => size > 0);
    const log = [...files!.keys()].findLast((name) => name.startsWith('log'))!;
    const records = decodeRecords(files!.get(log)!);
    for (let end = records.findIndex((text) => text.startsWith('{"type":"push"')) + 1; end <= records.length; end++) {
      files!.set(log, encodeRecords(records.slice(0, end)));
      expect((await env.copy()).unsent[0]).toMatchObject({
        mutation: { changes: [['u', 'annotation', ['a1'], { x: 4 }]] },
      });
    }
  });

  it('can be deleted for one project (B10)', async () => {
    const env = new DeviceScenario();
    const other = new FakeServer(ENGINES[0]!, SCENE, 'b'.repeat(32));
    await (await env.open({ project: 'name:my scene' })).kill();
    await (await env.open({ project: 'b'.repeat(32) }, other)).kill();
    await (await env.copy({ project: PROJECT })).delete();
    await env.goOffline();
    await expect(env.open({ project: 'name:my scene' })).rejects.toMatchObject({ code: 'unreachable' });
    expect((await env.open({ project: 'b'.repeat(32) })).store.project).toBe('b'.repeat(32));
  });

  it('can be deleted while windows are open, which continue in memory (B10)', async () => {
    const env = new DeviceScenario();
    const [one, two] = [await env.open(), await env.open()];
    await env.goOffline();
    one.store.set(X, 5);
    await env.settle();
    const copy = await env.copy();
    expect(copy.unsent).toHaveLength(1);
    expect(await env.delete(copy)).toBeUndefined();
    two.store.set('annotation/a1/count', 1);
    await env.settle();
    expect([env.device.names, one.store.status.storage, two.store.status.storage]).toEqual([[], 'memory', 'memory']);
    await env.goOnline();
    expect([env.server.read('SELECT x, count FROM annotation'), env.server.version, env.device.names]).toEqual([
      [[5, 1]],
      4,
      [],
    ]);
    expect((await env.open()).store.status).toMatchObject({ storage: 'device', pending: 0 });
  });

  it('is not reported as deleted while a frozen window has it open (B10)', async () => {
    const env = new DeviceScenario();
    const { freeze } = await env.open();
    freeze();
    expect(await env.delete(await env.copy())).toMatchObject({
      code: 'unavailable',
      message: expect.stringContaining('close it'),
    });
    expect(env.device.names).toEqual(ONLY_EDITS);
  });
});

it('is not used if its worker fails (B8)', async () => {
  const env = new DeviceScenario();
  const deviceWorker = (): DeviceWorkerPort => {
    const port: DeviceWorkerPort = { send: () => port.broken(), onMessage: () => undefined, broken: () => undefined };
    return port;
  };
  const store = await openStoreOn(
    { url: 'http://fake', project: PROJECT, device: true },
    { ...env.server.platform, deviceWorker },
  );
  await env.settle();
  expect(store.status).toMatchObject({ connection: 'online', storage: 'memory' });
});

it('is read up to a damaged record (B2)', () => {
  const texts = ['{"type":"push"}', 'grün', 'x'.repeat(300)];
  const bytes = encodeRecords(texts);
  const ends = texts.map((_, at) => encodeRecords(texts.slice(0, at + 1)).length);
  for (let cut = 0; cut <= bytes.length; cut++)
    expect(decodeRecords(bytes.slice(0, cut))).toEqual(texts.slice(0, ends.filter((end) => end <= cut).length));
  for (let bit = 0; bit < bytes.length * 8; bit++) {
    const damaged = bytes.slice();
    damaged[bit >> 3]! ^= 1 << (bit & 7);
    expect(decodeRecords(damaged)).toEqual(texts.slice(0, ends.filter((end) => end <= bit >> 3).length));
  }
  expect(decodeRecords(new Uint8Array(100))).toEqual([]);
});
