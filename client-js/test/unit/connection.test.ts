import { describe, expect, it } from 'vitest';
import type { Outcome, Store } from '../../src/api.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer, PROJECT } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const engine = ENGINES[0]!;

function createServer(): FakeServer {
  const server = new FakeServer(engine, SCENE);
  server.commit([
    ['i', 'annotation', ['a1'], { name: 'One' }],
    ['i', 'annotation', ['a2'], { name: 'Two' }],
  ]);
  return server;
}

const move = (store: Store, x: number): Promise<Outcome> => store.set('annotation/a1/x', x).confirmed;
const hellos = (server: FakeServer): unknown[] => server.received.filter((message) => message.type === 'hello');

describe('opening', () => {
  it('loads the file, then sends `hello` with its version', async () => {
    const server = createServer();
    const store = await connectStore(server, { project: 'name:my Scene' });
    expect(server.requests).toEqual(['GET /v1/workspaces/default/projects', `GET /v1/projects/${PROJECT}/db`]);
    expect(hellos(server)).toEqual([
      {
        type: 'hello',
        protocol: 1,
        client: store.status.client,
        cursor: 2,
        digest: '0'.repeat(16),
        epoch: server.epoch,
        contract: 'hash-1',
      },
    ]);
    expect(store.status.client).toMatch(/^[0-9a-f]{32}$/);
  });

  it('reports the reason if it fails', async () => {
    const server = createServer();
    const open = (options: object): Promise<unknown> =>
      openStoreOn({ url: 'http://fake', project: PROJECT, ...options }, server.platform);
    await expect(open({ project: 'name:Nobody' })).rejects.toMatchObject({ code: 'not_found' });
    await expect(open({ project: 'b'.repeat(32) })).rejects.toMatchObject({ code: 'not_found' });
    await expect(open({ url: undefined })).rejects.toMatchObject({ code: 'invalid' });
    server.reachable = false;
    await expect(open({})).rejects.toMatchObject({ code: 'unreachable' });
  });

  it('rejects the file of another project (S12)', async () => {
    const server = createServer();
    const { fetch } = server.platform;
    const openFile = (body: BodyInit): Promise<unknown> =>
      openStoreOn(
        { url: 'http://fake', project: PROJECT },
        { ...server.platform, fetch: async () => new Response(body) },
      );
    await expect(openFile('<html>')).rejects.toMatchObject({ code: 'bad_file' });
    const other = new FakeServer(engine, SCENE);
    other.core.edit((writer) => writer.sql('SELECT 1'));
    const file = await (await fetch!(`http://fake/v1/projects/${PROJECT}/db`, { method: 'GET' })).arrayBuffer();
    const db = engine.open(new Uint8Array(file));
    db.run('UPDATE "_sharelite" SET project=? WHERE id=1', ['b'.repeat(32)]);
    await expect(openFile(db.export().slice().buffer)).rejects.toMatchObject({ code: 'wrong_project' });
  });
});

describe('the link', () => {
  it('resumes at its cursor and resends the same bytes in counter order (S10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.intercept = (text) => (text.includes('"commits"') ? undefined : text);
    const answers = [move(store, 1), move(store, 2)];
    await waitForIdle();
    await server.disconnectAll();
    expect(store.status).toMatchObject({ connection: 'offline', pending: 2, error: { code: 'unreachable' } });
    answers.push(move(store, 3));
    server.commit([['u', 'annotation', ['a2'], { x: 9 }]]);
    server.intercept = (text) => text;
    await server.clock.advance(1000);
    await waitForIdle();
    expect((await Promise.all(answers)).map((answer) => [answer.kind, answer.id[1]])).toEqual([
      ['committed', 1],
      ['committed', 2],
      ['committed', 3],
    ]);
    expect(server.pushes.map((push) => (push.id as unknown[])[1])).toEqual([1, 2, 1, 2, 3]);
    expect(server.pushes.slice(0, 2)).toEqual(server.pushes.slice(2, 4));
    expect(hellos(server)[1]).toMatchObject({ cursor: 2 });
    expect(store.status).toMatchObject({ connection: 'online', pending: 0, version: server.version });
    expect([store.get('annotation/a1/x'), store.get('annotation/a2/x')]).toEqual([3, 9]);
  });

  it('waits longer after each failure, with random jitter (S10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.reachable = false;
    await server.disconnectAll();
    const attempts: number[] = [];
    store.on('status', ({ connection }) => void (connection === 'connecting' && attempts.push(server.clock.time)));
    for (let i = 0; i < 400; i++) {
      await server.clock.advance(100);
      await waitForIdle();
    }
    const waits = attempts.map((at, i) => at - (attempts[i - 1] ?? at)).slice(1);
    expect(attempts.length).toBeLessThan(9);
    expect(waits.every((wait, i) => i === 0 || wait > waits[i - 1]!)).toBe(true);
    server.reachable = true;
    await server.clock.advance(60_000);
    await waitForIdle();
    expect(store.status.connection).toBe('online');
  });

  it('keeps mutation ids if an older log was restored on the server (S10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    const { client } = store.status;
    for (const x of [1, 2, 3]) await move(store, x);
    let last = 1;
    server.rejectionOf = ({ id, acked }) => {
      const [, counter] = id as [string, number];
      if (counter > Math.max(last, acked as number) + 1) return 'out_of_order';
      last = counter;
      return undefined;
    };
    expect(await Promise.all([move(store, 4), move(store, 5)])).toMatchObject([
      { kind: 'committed', id: [client, 4] },
      { kind: 'committed', id: [client, 5] },
    ]);
    expect([store.status.client, store.status.pending, store.get('annotation/a1/x')]).toEqual([client, 0, 5]);
  });

  it('sends the log digest with its version (F2)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.digest = '5'.repeat(16);
    await move(store, 1);
    await server.disconnectAll();
    await server.clock.advance(1000);
    await waitForIdle();
    expect(hellos(server)).toMatchObject([
      { cursor: server.version - 1, digest: '0'.repeat(16) },
      { cursor: server.version, digest: server.digest },
    ]);
  });

  it('pings a silent server and reconnects if it does not respond (S10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    await server.clock.advance(35_000);
    await waitForIdle();
    expect(server.received.filter((message) => message.type === 'ping').length).toBeGreaterThan(0);
    expect(store.status.connection).toBe('online');
    server.intercept = () => undefined;
    const states: string[] = [];
    store.on('status', ({ connection }) => states.push(connection));
    await server.clock.advance(45_000);
    await waitForIdle();
    expect(states).toContain('offline');
  });

  it('resends mutations that the server did not process, and all later ones (S10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    let busy = 2;
    server.rejectionOf = (push) =>
      (push.id as unknown[])[1] === 1 && busy-- > 0 ? 'unavailable' : busy > 0 ? 'out_of_order' : undefined;
    const answers = [move(store, 1), move(store, 2)];
    for (let i = 0; i < 20; i++) {
      await server.clock.advance(200);
      await waitForIdle();
    }
    expect((await Promise.all(answers)).map(({ kind }) => kind)).toEqual(['committed', 'committed']);
    expect(new Set(server.pushes.map((push) => JSON.stringify(push))).size).toBe(2);
  });

  it('keeps edits while the workspace is over its quota, and says so (S10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.rejectionOf = () => 'over_quota';
    const { confirmed } = store.set('annotation/a1/x', 5);
    await server.clock.advance(200);
    await waitForIdle();
    expect(store.status).toMatchObject({ connection: 'online', pending: 1, error: { code: 'over_quota' } });
    server.rejectionOf = () => undefined;
    await server.clock.advance(10_000);
    expect(await confirmed).toMatchObject({ kind: 'committed' });
    expect(store.status.error).toBeUndefined();
  });

  it('drops a rejected mutation, but not later ones (S10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.rejectionOf = (push) => ((push.id as unknown[])[1] === 1 ? 'conflict' : undefined);
    const [rejected, other] = [store.set('annotation/a1/x', 5), store.set('annotation/a2/x', 6)];
    expect(await rejected.confirmed).toMatchObject({
      kind: 'rejected',
      rejection: { code: 'conflict', message: 'rejected: conflict' },
    });
    expect(await other.confirmed).toMatchObject({ kind: 'committed' });
    expect([store.get('annotation/a1/x'), store.get('annotation/a2/x')]).toEqual([0, 6]);
  });

  it('sends large mutations by POST, in order (S10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    const answers = [move(store, 1), store.set('annotation/a1/note', 'x'.repeat(5000)).confirmed, move(store, 2)];
    await waitForIdle();
    expect((await Promise.all(answers)).map(({ kind, version }) => [kind, version])).toEqual([
      ['committed', 3],
      ['committed', 4],
      ['committed', 5],
    ]);
    expect(server.requests.at(-1)).toBe(`POST /v1/projects/${PROJECT}/mutations`);
    expect(server.pushes.map((push) => (push.id as unknown[])[1])).toEqual([1, 2, 3]);
  });

  it('completes a mutation sent by POST only when the feed has passed its version (S10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.intercept = (text) => (text.includes('"commits"') ? undefined : text);
    let answer: Outcome | undefined;
    void store.set('annotation/a1/note', 'x'.repeat(5000)).confirmed.then((outcome) => (answer = outcome));
    await waitForIdle();
    expect([answer, store.status.pending]).toEqual([undefined, 1]);
    await server.disconnectAll();
    server.intercept = (text) => text;
    await server.clock.advance(1000);
    await waitForIdle();
    expect(answer).toMatchObject({ kind: 'committed', version: 3 });
    expect((store.get('annotation/a1/note') as string).length).toBe(5000);
  });

  it('does not reconnect if that would fail again', async () => {
    const server = createServer();
    const store = await connectStore(server);
    await server.goodbye('not_found', 'the project was deleted');
    await server.clock.advance(100_000);
    await waitForIdle();
    expect(hellos(server)).toHaveLength(1);
    expect(store.status).toMatchObject({
      connection: 'offline',
      error: { code: 'not_found', message: 'the project was deleted' },
    });
  });

  it('waits as long as the server asked before it reconnects', async () => {
    const server = createServer();
    await connectStore(server);
    await server.goodbye('restart', 'the server is being restarted', 5);
    await server.clock.advance(4900);
    await waitForIdle();
    expect(hellos(server)).toHaveLength(1);
    await server.clock.advance(200);
    await waitForIdle();
    expect(hellos(server)).toHaveLength(2);
  });

  it('renews its token before it expires, and requests another one if it is rejected (S15)', async () => {
    const server = createServer();
    const token = (n: number): string => `h.${btoa(JSON.stringify({ exp: server.clock.time / 1000 + 100, n }))}.s`;
    let fetched = 0;
    const store = await connectStore(server, { token: () => token(++fetched) });
    expect(hellos(server)[0]).toMatchObject({ token: expect.stringMatching(/^h\./) });
    const before = fetched;
    await server.clock.advance(75_000);
    await waitForIdle();
    expect(server.received.filter((message) => message.type === 'auth')).toHaveLength(1);
    expect(fetched).toBe(before + 1);
    await server.goodbye('unauthenticated', 'a valid token is required');
    await waitForIdle();
    expect(hellos(server)).toHaveLength(2);
    expect(store.status.connection).toBe('online');
  });

  it.each([
    ['lasts a minute', { seconds: 60 }],
    ['lasts five seconds', { seconds: 5 }],
    ['is cached until it expires', { seconds: 60, isCached: true }],
    ['cannot be fetched at first', { seconds: 60, outage: 45 }],
    ['comes from a clock that is ahead', { seconds: 60, skew: 7200 }],
    ['comes from a clock that is behind', { seconds: 60, skew: -7200 }],
  ])('renews a token that %s (S15)', async (_, service) => {
    const { seconds, isCached, outage, skew } = { isCached: false, outage: 0, skew: 0, ...service };
    const server = createServer();
    const now = (): number => server.clock.time / 1000 + skew;
    const start = now();
    let iat = start;
    const token = (): string => {
      if (now() > start + 1 && now() < start + outage) return '';
      if (!isCached || now() >= iat + seconds) iat = now();
      return `h.${btoa(JSON.stringify({ iat, exp: iat + seconds }))}.s`;
    };
    await connectStore(server, { token });
    while (now() < start + 200) {
      await server.clock.advance(5_000);
      await waitForIdle();
      const sent = server.received.flatMap((message) => ('token' in message ? [String(message.token)] : []));
      expect(JSON.parse(atob(sent.at(-1)!.split('.')[1]!)).exp + 15).toBeGreaterThan(now());
      expect(new Set(sent).size).toBe(sent.length);
    }
    expect(hellos(server)).toHaveLength(1);
  });

  it('reconnects after its session ended, because the user may have a new cookie', async () => {
    const server = createServer();
    const store = await connectStore(server);
    await server.goodbye('unauthenticated', 'the token has expired; log in again');
    await waitForIdle();
    expect(hellos(server)).toHaveLength(2);
    expect(store.status.connection).toBe('online');
  });

  it('does not send the edits of one user after another one has logged in (S15)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.welcomeOverrides = { user: 'eve' };
    await server.goodbye('unauthenticated', 'the token has expired; log in again');
    store.set('annotation/a1/x', 9);
    await waitForIdle();
    expect(server.received.filter((message) => message.type === 'push')).toEqual([]);
    expect(store.status).toMatchObject({ connection: 'offline', pending: 1, error: { code: 'foreign_client' } });
  });
});

describe('a faulty server', () => {
  const FAULTS: Record<string, (server: FakeServer) => void> = {
    'a gap': (server) =>
      server.broadcast({ type: 'commits', commits: [{ v: server.version + 2, kind: 'edit', changes: [] }] }),
    'a version twice': (server) =>
      server.broadcast({ type: 'commits', commits: [{ v: server.version, kind: 'edit', changes: [] }] }),
    'an update of a missing row': (server) => commit(server, ['u', 'annotation', ['gone'], { x: 1 }, { x: 0 }]),
    'wrong old values': (server) => commit(server, ['u', 'annotation', ['a1'], { x: 66 }, { x: 5 }]),
    'a wrong type': (server) => commit(server, ['u', 'annotation', ['a1'], { x: 'sixty-six' }, { x: null }]),
    'an unknown table': (server) => commit(server, ['i', 'nothing', ['a'], {}]),
    'half of a batch': (server) =>
      commit(server, ['u', 'annotation', ['a1'], { x: 66 }, { x: null }], ['d', 'annotation', ['gone'], null, {}]),
    'invalid JSON': (server) => server.broadcast('{"type"' as never),
    'a reset': (server) => server.broadcast({ type: 'reset', reason: 'the cursor is too old', snapshot: null }),
    'parts out of order': (server) =>
      server.broadcast({ type: 'commits', version: server.version + 1, part: 2, of: 2, data: '{}' }),
    'an oversized message': (server) =>
      server.broadcast({ type: 'signal', from: 'x', topic: 'y', data: 'z'.repeat(2 ** 24) }),
    'an oversized commit': (server) => {
      for (let part = 1; part <= 9; part++)
        server.broadcast({ type: 'commits', version: server.version + 1, part, of: 100, data: ' '.repeat(2 ** 23) });
    },
    'a version twice in one message': (server) => {
      const commit = {
        v: server.version + 1,
        kind: 'edit',
        changes: [['u', 'annotation', ['a1'], { x: 66 }, { x: null }]],
      };
      server.broadcast({ type: 'commits', commits: [commit, commit] });
    },
    'an insert of an existing row': (server) => commit(server, ['i', 'annotation', ['a1'], { name: 'Theirs' }]),
    'a key of the wrong length': (server) => commit(server, ['u', 'annotation', ['a1', 'b'], { x: 66 }, { x: null }]),
    'an unknown column': (server) =>
      commit(server, ['u', 'annotation', ['a1'], { y_of_another: 66 }, { y_of_another: null }]),
    'half of a message': (server) => {
      server.intercept = (text) => {
        server.intercept = (whole) => whole;
        return text.slice(0, text.length / 2);
      };
      commit(server, ['u', 'annotation', ['a1'], { x: 66 }, { x: null }]);
    },
    'a list': (server) => server.broadcast([1, 2, 3]),
    'commits that are not a list': (server) =>
      server.broadcast({ type: 'commits', commits: { v: server.version + 1 } }),
    'a rejection with an invalid id': (server) =>
      server.broadcast({
        type: 'rejected',
        id: 'mine',
        version: server.version,
        code: 'invalid',
        message: '',
        errors: [],
      }),
    'an answer with an invalid version': (server) =>
      server.broadcast({ type: 'no_op', id: ['f'.repeat(32), 1], version: -1 }),
    'peers as a string': (server) => server.broadcast({ type: 'presence', peers: 'everybody' }),
    'a second welcome for another project': (server) => server.broadcast(welcome(server, { project: 'b'.repeat(32) })),
    'a second welcome for another log': (server) => server.broadcast(welcome(server, { epoch: 'b'.repeat(32) })),
    'a malformed commit': (server) => server.broadcast({ type: 'commits', commits: [{ v: 'three' }] }),
  };
  const commit = (server: FakeServer, ...changes: unknown[]): void =>
    server.broadcast({ type: 'commits', commits: [{ v: server.version + 1, kind: 'edit', changes }] });
  const welcome = ({ version, epoch, document }: FakeServer, overrides: object): object => ({
    type: 'welcome',
    protocol: 1,
    project: PROJECT,
    version,
    epoch,
    contract: document,
    contract_hash: 'hash-1',
    snapshot: null,
    limits: {},
    client: 'c',
    ...overrides,
  });

  it.each(Object.keys(FAULTS))(
    'that sends %s: the project is loaded again and invalid data is never shown (S12)',
    async (fault) => {
      const server = createServer();
      const store = await connectStore(server);
      const seen: unknown[] = [];
      store.subscribe('annotation/a1/x', (value) => seen.push(value));
      FAULTS[fault]!(server);
      const sent = store.set('annotation/a2/x', 7);
      await waitForIdle();
      await waitForIdle();
      expect(server.requests.filter((request) => request.endsWith('/db'))).toHaveLength(2);
      expect(await sent.confirmed).toMatchObject({ kind: 'committed' });
      expect(seen).toEqual([]);
      expect([store.get('annotation/a1/x'), store.get('annotation/a2/x'), store.status.pending]).toEqual([0, 7, 0]);
      expect(store.status).toMatchObject({ connection: 'online', version: server.version });
    },
  );

  it('that sends `welcome` for another project or log: the queue is kept and rows are not mixed (S12)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    for (const field of ['project', 'epoch']) {
      server.welcomeOverrides = { [field]: 'b'.repeat(32) };
      await server.disconnectAll();
      await server.clock.advance(1000);
      await waitForIdle();
      expect(store.status).toMatchObject({ connection: 'connecting', error: { code: 'reset' } });
      server.welcomeOverrides = {};
      await server.clock.advance(60_000);
      await waitForIdle();
      expect(store.status.connection).toBe('online');
    }
  });

  it('that sends commits before `welcome`, or an earlier version than before, is disconnected (S12)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.intercept = (text) => (text.includes('"welcome"') ? undefined : text);
    await server.disconnectAll();
    server.commit([['u', 'annotation', ['a1'], { x: 3 }]]);
    await server.clock.advance(500);
    await waitForIdle();
    expect(store.status).toMatchObject({ connection: 'connecting', error: { code: 'reset' } });
    server.intercept = (text) => text.replace(/"version":\d+,"epoch"/, '"version":1,"epoch"');
    await server.clock.advance(20_000);
    await waitForIdle();
    expect(store.status).toMatchObject({
      connection: 'connecting',
      error: { code: 'reset', message: expect.stringContaining('behind') },
    });
    server.intercept = (text) => text;
    await server.clock.advance(60_000);
    await waitForIdle();
    expect([store.status.connection, store.get('annotation/a1/x')]).toEqual(['online', 3]);
  });

  it('is contacted less and less often if errors repeat (S12)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.welcomeOverrides = { project: 'b'.repeat(32) };
    await server.disconnectAll();
    for (let i = 0; i < 300; i++) {
      await server.clock.advance(200);
      await waitForIdle();
    }
    expect(server.requests.filter((request) => request.endsWith('/db')).length).toBeLessThan(12);
    store.set('annotation/a1/x', 4);
    expect([store.get('annotation/a1/x'), store.status.pending]).toEqual([4, 1]);
  });
});

describe('large commits', () => {
  it('are assembled from their parts (S1)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.intercept = (text) => {
      const { type, commits } = JSON.parse(text) as { type: string; commits: { v: number }[] };
      if (type !== 'commits') return text;
      const whole = JSON.stringify(commits[0]);
      const data = [whole.slice(0, 20), whole.slice(20, 40), whole.slice(40)];
      server.intercept = (inner) => inner;
      for (const [at, piece] of data.entries())
        server.broadcast({ type: 'commits', version: commits[0]!.v, part: at + 1, of: 3, data: piece });
      return undefined;
    };
    server.commit([['u', 'annotation', ['a1'], { name: 'Größe' }]]);
    await waitForIdle();
    expect(store.get('annotation/a1/name')).toBe('Größe');
    server.commit([['u', 'annotation', ['a1'], { x: 1 }]]);
    await waitForIdle();
    expect(store.status).toMatchObject({ version: server.version, connection: 'online' });
    expect(hellos(server)).toHaveLength(1);
  });
});
