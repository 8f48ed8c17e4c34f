/** A viewer on published files and a store on the same project return the same results. */
import { describe, expect, it, vi } from 'vitest';
import type { ChangeInfo, Tree } from '../../src/api.js';
import type { Operation } from '../../src/core/core-types.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { Publisher } from '../fake/publisher.js';
import { FakeServer, PROJECT } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';
import { nextTask, type Clock } from '../fake/platform.js';

const PATHS = [
  'scene',
  'scene/title',
  'scene/grid/step',
  'annotation',
  'annotation/a1',
  'annotation/a1/text/font',
  'annotation/a1/text.font.size',
  'annotation/a1/anchor',
  'annotation/a1/icon',
  'annotation/a1/count',
  'annotation/a1/points',
  'annotation/a1/points/p1/marks',
  'annotation/nobody',
  'annotation/nobody/points',
  'todo',
  'todo/3/done',
];
const WIDE = 400;

/** A project of several hundred pages. */
function createServer(): FakeServer {
  const server = new FakeServer(ENGINES[0]!, SCENE);
  server.commit(
    [
      [
        'i',
        'annotation',
        ['a1'],
        {
          name: 'One',
          order: 'a0',
          count: 9007199254740993n,
          icon: new Uint8Array([1, 2]),
          'anchor.target': 'x',
          tags: '["b"]',
        },
      ],
      ['i', 'annotation.points', ['a1', 'p1'], { _order: 'a0', x: 1 }],
      ['i', 'annotation.points.points', ['a1', 'p1', 'm1'], { _order: 'a0', size: 3 }],
      ['i', 'todo', [3], { title: 'Three', done: 1 }],
    ].map((operation) =>
      operation[1] === 'annotation.points.points'
        ? [operation[0], 'annotation.points.marks', ...operation.slice(2)]
        : operation,
    ) as Operation[],
  );
  server.sql(
    `WITH n(i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM n WHERE i < ${100 + WIDE - 1}) INSERT INTO todo(id, title) SELECT i, printf('%.2000c', 'x') FROM n`,
  );
  return server;
}

async function until(condition: () => boolean): Promise<void> {
  for (let i = 0; i < 5000 && !condition(); i++) await nextTask();
  expect(condition()).toBe(true);
}

async function withRunningClock<T>(clock: Clock, promise: Promise<T>): Promise<T> {
  let waiting = true;
  promise.catch(() => undefined).finally(() => (waiting = false));
  while (waiting) {
    await nextTask();
    await clock.advance(100);
  }
  return promise;
}

describe('a viewer', () => {
  it('returns the same values as a store of the same version, by path and by query (V2)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    const viewer = await new Publisher(server).open();
    for (const path of PATHS) expect([path, await viewer.fetch(path)]).toEqual([path, store.get(path)]);
    const sql = 'SELECT id, title, length(title) AS n FROM todo WHERE id IN (?, ?) ORDER BY id';
    expect(await viewer.query(sql, [3, 101])).toEqual(await store.query(sql, [3, 101]));
    expect(viewer.contract).toEqual(store.contract);
    expect(viewer.status).toMatchObject({ version: server.version, connection: 'online', role: 'reader', pending: 0 });
    expect(Object.isFrozen(await viewer.fetch('annotation/a1/text'))).toBe(true);
    expect(await viewer.fetch('nothing')).toBeUndefined();
    expect(() => viewer.subscribe({ rows: 'scene' }, () => undefined)).toThrow('not a list');
  });

  it('reads only the required part of the file, and reports how much (V3)', async () => {
    const publisher = new Publisher(createServer());
    const viewer = await publisher.open();
    const onTraffic = vi.fn();
    await viewer.query('SELECT title FROM todo WHERE id = ?', [250], { traffic: onTraffic });
    expect(onTraffic.mock.calls[0]![0].requests).toBeGreaterThan(0);
    expect(onTraffic.mock.calls[0]![0].requests).toBeLessThanOrEqual(4);
    expect(viewer.traffic.bytes).toBeLessThan(publisher.newest.file.length / 10);
    expect(viewer.traffic.bytes).toBe(publisher.newest.requests.reduce((sum, { from, to }) => sum + to - from, 0));
    await viewer.query('SELECT title FROM todo WHERE id = ?', [250], { traffic: onTraffic });
    expect(onTraffic.mock.calls[1]![0]).toEqual({ bytes: 0, requests: 0 });
  });

  it('never writes, regardless of the text of a query (V9)', async () => {
    const viewer = await new Publisher(createServer()).open();
    for (const sql of [
      'DELETE FROM todo',
      'WITH a AS (SELECT 1) DELETE FROM todo',
      'CREATE TEMP TABLE t(a)',
      'PRAGMA writable_schema = 1',
      "ATTACH 'x' AS y",
      'VACUUM',
    ])
      await expect(viewer.query(sql)).rejects.toMatchObject({ name: 'StoreError' });
    await expect(viewer.query('SELEC')).rejects.toMatchObject({ code: expect.stringMatching(/failed|invalid/) });
    expect(await viewer.query('SELECT count(*) AS n FROM annotation')).toEqual([{ n: 1 }]);
  });

  it('returns cached results at once, and notifies subscribers of newer ones (V2)', async () => {
    const viewer = await new Publisher(createServer()).open();
    const notifications: [Tree | undefined, ChangeInfo][] = [];
    expect(viewer.get('annotation/a1/name')).toBeUndefined();
    viewer.subscribe('annotation/a1/name', (value, info) => notifications.push([value, info]));
    viewer.subscribe('annotation/nobody', (value, info) => notifications.push([value, info]));
    await until(() => notifications.length > 0);
    await waitForIdle();
    expect(notifications).toEqual([
      ['One', { origin: 'load', version: viewer.snapshot.version, paths: ['annotation/a1/name'] }],
    ]);
    expect(viewer.get('annotation/a1/name')).toBe('One');
  });

  it('rejects a query that exceeds its budget, and runs the next one (V4)', async () => {
    const viewer = await new Publisher(createServer()).open();
    const all = viewer.query('SELECT max(title) AS m FROM todo', [], { budget: { bytes: 200_000 } });
    await expect(all).rejects.toMatchObject({
      code: 'budget',
      message: expect.stringMatching(/more than 195 KiB or 256 requests/),
    });
    await expect(
      viewer.query('SELECT max(title) AS m FROM todo', [], { budget: { requests: 2 } }),
    ).rejects.toMatchObject({ code: 'budget' });
    expect(await viewer.query('SELECT id FROM todo WHERE id = 477')).toEqual([{ id: 477 }]);
    expect(await viewer.query('SELECT count(DISTINCT title) AS n FROM todo')).toEqual([{ n: 2 }]);
  });

  it('stops a cancelled query, also while it only computes (V4)', async () => {
    const viewer = await new Publisher(createServer()).open();
    const stop = new AbortController();
    const forever = viewer.query(
      'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n',
      [],
      { signal: stop.signal },
    );
    const next = viewer.query('SELECT 1 AS one');
    stop.abort();
    await expect(forever).rejects.toMatchObject({ code: 'aborted' });
    expect(await next).toEqual([{ one: 1 }]);
    await expect(viewer.fetch('scene', { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'aborted' });
  });

  it('retries after temporary errors, reports them, and later queries succeed (V6)', async () => {
    const publisher = new Publisher(createServer());
    const { clock } = publisher.server;
    const viewer = await publisher.open();
    const seen: string[] = [];
    viewer.on('status', ({ connection }) => seen.push(connection));
    publisher.newest.faults = ['responds 503', 'responds 503', 'loses the connection'];
    expect(await withRunningClock(clock, viewer.query('SELECT id FROM todo WHERE id = 300'))).toEqual([{ id: 300 }]);
    expect(seen).toEqual(['offline', 'online']);
    publisher.newest.permanentFault = 'responds 503';
    await expect(withRunningClock(clock, viewer.query('SELECT id FROM todo WHERE id = 410'))).rejects.toMatchObject({
      code: 'unavailable',
    });
    expect(viewer.status.error).toMatchObject({ code: 'unavailable' });
    publisher.newest.permanentFault = undefined;
    expect(await viewer.query('SELECT id FROM todo WHERE id = 410')).toEqual([{ id: 410 }]);
    expect(viewer.status.connection).toBe('online');
  });

  it('continues with a new URL after the old one expired (V6)', async () => {
    const publisher = new Publisher(createServer());
    publisher.signature = '?s=1';
    const viewer = await publisher.open();
    publisher.server.commit([['u', 'todo', [3], { title: 'Later' }]]);
    publisher.publish();
    publisher.signature = '?s=2';
    expect(await viewer.query('SELECT title FROM todo WHERE id = 3')).toEqual([{ title: 'Three' }]);
    expect(viewer.snapshot.url).toBe(`http://fake/v1/snapshots/${PROJECT}/${viewer.snapshot.version}-snapshot.db?s=2`);
  });

  it('stays online while it renews its URL (V6)', async () => {
    const publisher = new Publisher(createServer());
    const viewer = await publisher.open();
    const onStatus = vi.fn();
    viewer.on('status', onStatus);
    publisher.signature = '?s=2';
    expect(await viewer.query('SELECT id FROM todo WHERE id = 300')).toEqual([{ id: 300 }]);
    expect(onStatus).not.toHaveBeenCalled();
  });

  it('reports a snapshot that was retired after its URL expired (V5)', async () => {
    const publisher = new Publisher(createServer());
    const viewer = await publisher.open();
    publisher.retired.add(publisher.newest);
    publisher.server.commit([['u', 'todo', [3], { title: 'Later' }]]);
    publisher.publish();
    publisher.signature = '?s=2';
    await expect(viewer.query('SELECT id FROM todo WHERE id = 300')).rejects.toMatchObject({ code: 'retired' });
    expect(await viewer.refresh()).toBe(true);
  });

  it('answers all waiting queries after the URL expired (V6)', async () => {
    const publisher = new Publisher(createServer());
    publisher.signature = '?s=1';
    const viewer = await publisher.open();
    publisher.signature = '?s=2';
    const ids = [150, 300, 450];
    expect(await Promise.all(ids.map((id) => viewer.query('SELECT id FROM todo WHERE id = ?', [id])))).toEqual(
      ids.map((id) => [{ id }]),
    );
  });

  it.each([
    ['the pages that differ', true],
    ['no list', false],
  ])('switches to a newer snapshot with %s, and notifies of the differences (V5)', async (_, listsPages) => {
    const server = createServer();
    const publisher = new Publisher(server);
    publisher.listsPages = listsPages;
    const viewer = await publisher.open({ pollSeconds: 10 });
    const notifications: unknown[] = [];
    viewer.subscribe('annotation', (value, { paths }) =>
      notifications.push(['annotation', paths, (value as Tree[]).length]),
    );
    viewer.subscribe('annotation/a1/x', (x, { version }) => notifications.push(['x', x, version]));
    viewer.subscribe('todo/3/title', (title) => notifications.push(['title', title]));
    viewer.subscribe({ rows: 'todo' }, (__, { paths }) => notifications.push(['rows', paths]));
    viewer.subscribe({ sql: 'SELECT x FROM annotation WHERE id = ?', params: ['a1'] }, (rows) =>
      notifications.push(['query', rows]),
    );
    await viewer.query('SELECT max(title) FROM todo');
    const before = (await viewer.fetch('annotation')) as Tree[];
    await until(() => notifications.length === 4);
    notifications.length = 0;
    const newer = new Promise((resolve) => viewer.on('newer', resolve));
    const version = server.commit([
      ['u', 'annotation', ['a1'], { x: 5 }],
      ['i', 'annotation', ['a2'], { name: 'Two', order: 'a1' }],
    ]);
    publisher.publish();
    await server.clock.advance(10_000);
    expect(await newer).toMatchObject({ version });
    expect(viewer.newer).toEqual(await newer);
    expect(viewer.snapshot.version).toBe(version - 1);
    const spent = viewer.traffic.bytes;
    const versions: number[] = [];
    viewer.on('status', (status) => versions.push(status.version));
    expect(await viewer.refresh()).toBe(true);
    expect(versions).toEqual([version]);
    expect([viewer.snapshot.version, viewer.status.version, viewer.newer]).toEqual([version, version, undefined]);
    expect(notifications.slice(1).sort()).toEqual(
      [
        ['annotation', ['annotation/a1/x', 'annotation/a2'], 2],
        ['query', [{ x: 5 }]],
        ['x', 5, version],
      ].sort(),
    );
    expect(notifications[0]).toEqual(['rows', ['todo']]);
    expect(((await viewer.fetch('annotation')) as { points: Tree }[])[0]!.points).toBe(
      (before[0] as { points: Tree }).points,
    );
    if (listsPages) {
      await viewer.query('SELECT max(title) FROM todo');
      expect(viewer.traffic.bytes - spent).toBeLessThan(60_000);
    }
    expect(await viewer.refresh()).toBe(false);
  });

  it('reports a retired version and continues with a newer one (V5)', async () => {
    const server = createServer();
    const publisher = new Publisher(server);
    const viewer = await publisher.open();
    await viewer.fetch('annotation');
    server.commit([['u', 'todo', [3], { title: 'Later' }]]);
    publisher.retired.add(publisher.newest);
    publisher.publish();
    await expect(viewer.query('SELECT title FROM todo WHERE id = 400')).rejects.toMatchObject({
      code: 'retired',
      message: expect.stringContaining('refresh()'),
    });
    expect(await viewer.fetch('annotation')).toHaveLength(1);
    await until(() => viewer.newer !== undefined);
    expect(viewer.status).toMatchObject({ connection: 'offline', error: { code: 'retired' } });
    expect(await viewer.refresh()).toBe(true);
    expect(await viewer.fetch('todo/3/title')).toBe('Later');
    expect(viewer.status.connection).toBe('online');
  });

  it('is online again after the file was missing for a moment (V5)', async () => {
    const publisher = new Publisher(createServer());
    const viewer = await publisher.open();
    await viewer.fetch('annotation');
    publisher.retired.add(publisher.newest);
    await expect(viewer.query('SELECT id FROM todo WHERE id = 400')).rejects.toMatchObject({ code: 'retired' });
    publisher.retired.clear();
    await viewer.fetch('annotation/a1');
    expect(viewer.status.connection).toBe('offline');
    expect(await viewer.query('SELECT id FROM todo WHERE id = 400')).toEqual([{ id: 400 }]);
    expect(viewer.status).toMatchObject({ connection: 'online' });
    expect(viewer.status.error).toBeUndefined();
  });

  it('notifies subscribers while a newer snapshot cannot be opened (V2, V5)', async () => {
    const server = createServer();
    const publisher = new Publisher(server);
    const viewer = await publisher.open();
    server.commit([['u', 'todo', [3], { title: 'Later' }]]);
    publisher.publish().permanentFault = 'garbles Content-Range';
    const refreshing = expect(viewer.refresh()).rejects.toMatchObject({ code: 'unreadable' });
    await until(() => viewer.snapshot.version === server.version);
    const notifications = vi.fn();
    viewer.subscribe('todo/3/title', notifications);
    await refreshing;
    await until(() => notifications.mock.calls.length > 0);
    expect(notifications).toHaveBeenCalledWith('Three', expect.anything());
  });

  it('keeps its snapshot if the newer one cannot be opened (V5)', async () => {
    const server = createServer();
    const publisher = new Publisher(server);
    const viewer = await publisher.open();
    server.commit([['u', 'todo', [3], { title: 'Later' }]]);
    publisher.publish().permanentFault = 'garbles Content-Range';
    await expect(viewer.refresh()).rejects.toMatchObject({ code: 'unreadable' });
    expect(viewer.snapshot.version).toBe(server.version - 1);
    expect(await viewer.fetch('todo/3/title')).toBe('Three');
    publisher.newest.permanentFault = undefined;
    expect(await viewer.refresh()).toBe(true);
    expect(await viewer.fetch('todo/3/title')).toBe('Later');
  });

  it('becomes a store at exactly its version, and reuses cached blocks (V7)', async () => {
    const server = createServer();
    const publisher = new Publisher(server);
    const viewer = await publisher.open();
    await viewer.query('SELECT max(title) FROM todo');
    const { version } = viewer.snapshot;
    server.commit([['u', 'annotation', ['a1'], { x: 5 }]]);
    const progress: number[] = [];
    const before = viewer.traffic.bytes;
    const store = await viewer.join({ progress: (bytes) => progress.push(bytes) });
    expect(server.requests.filter((request) => request.endsWith('/db'))).toEqual([]);
    await waitForIdle();
    expect(server.received.find(({ type }) => type === 'hello')).toMatchObject({ cursor: version });
    expect(store.status).toMatchObject({ version: version + 1, connection: 'online' });
    expect(store.get('annotation/a1/x')).toBe(5);
    expect(progress.at(-1)).toBe(publisher.newest.file.length);
    expect(viewer.traffic.bytes - before).toBeLessThan(publisher.newest.file.length / 2);
    await store.set('annotation/a1/x', 6).confirmed;
    store.close();
  });

  it('becomes a store that has the rights of its user at once (V7)', async () => {
    const server = createServer();
    server.welcomeOverrides = { role: 'reader' };
    const store = await (await new Publisher(server).open()).join();
    expect(store.status.role).toBe('reader');
    expect(() => store.set('todo/3/title', 'mine')).toThrow();
    store.close();
  });

  it('loads the scope of its user if its file was published for a role (V7)', async () => {
    const server = createServer();
    const publisher = new Publisher(server);
    publisher.role = 'guest';
    const viewer = await publisher.open({ base: 'http://fake/files' });
    const before = viewer.traffic.requests;
    const store = await viewer.join({ url: 'http://fake' });
    expect(server.requests.filter((request) => request.endsWith('/db'))).toHaveLength(1);
    expect(viewer.traffic.requests).toBe(before);
    store.close();
  });

  it('reports that there is no server to join, without downloading anything (V7)', async () => {
    const publisher = new Publisher(createServer());
    const viewer = await publisher.open();
    const before = viewer.traffic.requests;
    vi.spyOn(publisher.server, 'rights', 'get').mockReturnValue({});
    await expect(viewer.join()).rejects.toMatchObject({
      code: 'unreachable',
      message: expect.stringContaining('not a Sharelite server'),
    });
    expect(viewer.traffic.requests).toBe(before);
  });

  it('opens a folder on a file host, without a server (V8)', async () => {
    const server = createServer();
    const publisher = new Publisher(server);
    server.reachable = false;
    const viewer = await publisher.open({ base: 'http://fake/files' });
    expect(await viewer.fetch('todo/3/title')).toBe('Three');
    expect(viewer.snapshot.project).toBe(PROJECT);
    expect((await viewer.export()).length).toBe(publisher.newest.file.length);
  });

  it.each([
    ['another version', 3, PROJECT, 'bad_file'],
    ['another project', 0, 'b'.repeat(32), 'wrong_project'],
  ])('rejects a file that belongs to %s (V1)', async (_, versionOffset, project, code) => {
    const publisher = new Publisher(createServer());
    Object.assign(publisher.newest.snapshot, { version: publisher.newest.snapshot.version + versionOffset, project });
    const opening = publisher.open(project === PROJECT ? {} : { base: 'http://fake/files' });
    if (code === 'wrong_project')
      vi.spyOn(Response, 'json').mockReturnValueOnce(
        new Response(JSON.stringify({ ...publisher.newest.snapshot, page_size: 4096 })),
      );
    await expect(opening).rejects.toMatchObject({ code });
    vi.restoreAllMocks();
  });

  it('rejects queries after it was closed (V2)', async () => {
    const viewer = await new Publisher(createServer()).open();
    const waiting = viewer.query('SELECT 1');
    viewer.close();
    viewer.close();
    await expect(waiting).rejects.toMatchObject({ code: 'closed' });
    await expect(viewer.fetch('scene')).rejects.toMatchObject({ code: 'closed' });
    expect(() => viewer.get('scene')).toThrow('closed');
    expect(viewer.status.connection).toBe('closed');
  });
});
