import { describe, expect, it, vi } from 'vitest';
import type { Expectation, Store } from '../../src/api.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer, PROJECT } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const engine = ENGINES[0]!;
const X = 'annotation/a1/x';

function createServer(): FakeServer {
  const server = new FakeServer(engine, SCENE);
  server.commit([['i', 'annotation', ['a1'], { name: 'One' }]]);
  return server;
}

type Pushed = { id: [string, number] };
const counter = (push: unknown): number => (push as Pushed).id[1];
const counters = (server: FakeServer): number[] => server.pushes.map(counter);

function statesOf(store: Store): string[] {
  const states: string[] = [];
  store.on('status', ({ connection }) => states.push(connection));
  return states;
}

describe('values that cannot be sent', () => {
  const unknownTable: Expectation[] = [{ kind: '=', table: 'nowhere', key: [1], cells: {} }];

  it('leave no gap in the counters (S4)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    expect(() => store.call('count', { from: 1n })).toThrow(TypeError);
    expect(await store.set(X, 5).confirmed).toMatchObject({ kind: 'committed' });
    expect(counters(server)).toEqual([1]);
  });

  it('include text with half of a surrogate pair (S4)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    const half = 'renamed to \ud83d';
    const calls = [
      () => store.set(X, 5, { tag: half }),
      () => store.set(X, 5, { expect: [{ kind: '=', table: 'annotation', key: ['a1'], cells: { name: half } }] }),
      () => store.call('tidy', { [half]: 1 }),
      () => store.presence.set({ typing: half }),
      () => store.signal('chat', half),
    ];
    for (const call of calls) expect(call).toThrow('lone surrogate');
    expect([store.get(X), store.status.pending]).toEqual([0, 0]);
    expect(await store.set(X, 6, { tag: 'renamed to \\ud83d 😀' }).confirmed).toMatchObject({
      kind: 'committed',
      id: [store.status.client, 1],
    });
  });

  it('are rejected before the edit, and a draft stays open (S4)', async () => {
    const store = await connectStore(createServer());
    expect(() => store.set(X, 5, { expect: unknownTable })).toThrow('there is no table nowhere');
    const draft = store.draft();
    draft.set(X, 7);
    expect(() => draft.save({ expect: unknownTable })).toThrow('there is no table nowhere');
    expect([draft.open, store.get(X)]).toEqual([true, 7]);
    draft.cancel();
    expect([store.get(X), store.status.pending]).toEqual([0, 0]);
  });
});

describe('mutations that were not processed', () => {
  it('are resent from the first one, regardless of the order of answers (S10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    let next = 1;
    server.rejectionOf = (push) => {
      if (counter(push) === next && server.pushes.length > 2) next++;
      return counter(push) < next ? undefined : counter(push) === next ? 'unavailable' : 'out_of_order';
    };
    server.intercept = (text) => (text.includes('"unavailable"') ? undefined : text);
    const answers = [store.set(X, 1).confirmed, store.set('annotation/a1/count', 2).confirmed];
    await waitForIdle();
    server.intercept = (text) => text;
    server.broadcast({
      type: 'rejected',
      id: [store.status.client, 1],
      version: 2,
      code: 'unavailable',
      message: '',
      errors: [],
    });
    await waitForIdle();
    await server.clock.advance(1000);
    await waitForIdle();
    expect((await Promise.all(answers)).map(({ kind }) => kind)).toEqual(['committed', 'committed']);
    expect(counters(server)).toEqual([1, 2, 1, 2]);
  });

  it('delay later mutations (S10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.rejectionOf = (push) => (counter(push) === 1 ? 'unavailable' : 'out_of_order');
    for (const x of [1, 2, 3]) {
      store.set(X, x);
      await waitForIdle();
    }
    expect(counters(server)).toEqual([1]);
  });

  it('are sent again if the response is truncated (S10)', async () => {
    const server = createServer();
    let hasFailed = false;
    const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
      const response = await server.platform.fetch!(url, init);
      if (hasFailed || init?.method !== 'POST') return response;
      hasFailed = true;
      return new Response(new ReadableStream({ pull: (body) => body.error(new TypeError('network error')) }));
    };
    const store = await openStoreOn(
      { url: 'http://fake', project: PROJECT, engine: engine.name },
      { ...server.platform, fetch },
    );
    await waitForIdle();
    server.paused = true;
    store.set('annotation/a1/note', 'x'.repeat(5000));
    await waitForIdle();
    await server.clock.advance(1000);
    expect(counters(server)).toEqual([1, 1]);
  });

  it('are sent again after an unrelated error response (S10)', async () => {
    const server = createServer();
    const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
      if (init?.method !== 'POST' || server.requests.at(-1) === 'refused') return server.platform.fetch!(url, init);
      server.requests.push('refused');
      return Response.json(
        { error: { code: 'forbidden', message: 'this requires the role reader', errors: [] } },
        { status: 403 },
      );
    };
    const store = await openStoreOn(
      { url: 'http://fake', project: PROJECT, engine: engine.name },
      { ...server.platform, fetch },
    );
    await waitForIdle();
    const answer = store.set('annotation/a1/note', 'x'.repeat(5000)).confirmed;
    await waitForIdle();
    expect(store.status.pending).toBe(1);
    await server.clock.advance(1000);
    expect(await answer).toMatchObject({ kind: 'committed' });
  });

  it('are sent again after the token function failed, followed by later ones (S10)', async () => {
    const server = createServer();
    const reported = vi.spyOn(console, 'error').mockReturnValue();
    const failure = new Error('no session');
    let failing = false;
    const store = await connectStore(server, {
      token: () => (failing ? Promise.reject(failure) : Promise.resolve('ben')),
    });
    failing = true;
    const answers = [store.set('annotation/a1/note', 'x'.repeat(5000)).confirmed, store.set(X, 1).confirmed];
    await waitForIdle();
    failing = false;
    await server.clock.advance(1000);
    expect((await Promise.all(answers)).map(({ kind }) => kind)).toEqual(['committed', 'committed']);
    expect(reported.mock.calls).toEqual([[failure]]);
    reported.mockRestore();
  });

  it('are sent again after a timeout if a request gets no response (S10)', async () => {
    const server = createServer();
    let arrives = true;
    const requests: RequestInit[] = [];
    const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
      if (init?.method !== 'POST') return server.platform.fetch!(url, init);
      requests.push(init);
      if (arrives) await server.platform.fetch!(url, init);
      return new Promise((_, fail) => init.signal!.addEventListener('abort', () => fail(init.signal!.reason as Error)));
    };
    const { timeout } = AbortSignal;
    AbortSignal.timeout = (ms) => {
      const controller = new AbortController();
      server.clock.timers.after(ms, () => controller.abort());
      return controller.signal;
    };
    try {
      const store = await openStoreOn(
        { url: 'http://fake', project: PROJECT, engine: engine.name },
        { ...server.platform, fetch },
      );
      await waitForIdle();
      const answers = [store.set('annotation/a1/note', 'x'.repeat(5000)).confirmed, store.set(X, 1).confirmed];
      expect((await Promise.all(answers)).map(({ kind }) => kind)).toEqual(['committed', 'committed']);
      arrives = false;
      store.set('annotation/a1/note', 'y'.repeat(5000));
      const last = store.set(X, 2).confirmed;
      await waitForIdle();
      arrives = true;
      await server.clock.advance(65_000);
      expect([(await last).kind, requests.length, counters(server)]).toEqual(['committed', 3, [1, 2, 3, 4]]);
    } finally {
      AbortSignal.timeout = timeout;
    }
  });
});

describe('a page with delayed timers', () => {
  it('keeps a connection on which the server answers (S14)', async () => {
    const server = createServer();
    const states = statesOf(await connectStore(server));
    for (let minutes = 0; minutes < 5; minutes++) {
      server.clock.time += 60_000;
      await server.clock.advance(0);
      await waitForIdle();
    }
    expect(states).toEqual([]);
    expect(server.received.filter((message) => message.type === 'ping')).toHaveLength(5);
  });
});

describe('closing', () => {
  it('is rejected within a transaction', async () => {
    const store = await connectStore(createServer());
    expect(() => store.transact(() => store.close())).toThrow('a transaction is running');
    expect(store.get(X)).toBe(0);
  });

  it('in a callback stops all later notifications', async () => {
    const server = createServer();
    const store = await connectStore(server);
    const states = statesOf(store);
    store.subscribe(X, () => store.close());
    server.commit([['u', 'annotation', ['a1'], { x: 3 }]]);
    await waitForIdle();
    expect(states).toEqual(['closed']);
  });

  it('while the project is loaded again does not reconnect', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.intercept = (text) => (text.includes('"commits"') ? undefined : text);
    store.subscribe(X, () => store.close());
    server.commit([['u', 'annotation', ['a1'], { x: 3 }]]);
    server.broadcast({ type: 'reset', reason: 'restored' });
    await waitForIdle();
    await server.clock.advance(60_000);
    expect(store.status.connection).toBe('closed');
    expect(server.received.filter((message) => message.type === 'hello')).toHaveLength(1);
  });
});

describe('a default', () => {
  it('is frozen like all values that are read (S6)', async () => {
    const store = await connectStore(createServer());
    const { tags } = store.get('annotation/a1') as { tags: string[] };
    expect([tags, store.get('annotation/a1/tags')].map(Object.isFrozen)).toEqual([true, true]);
  });
});
