import { describe, expect, it } from 'vitest';
import { openStoreOn } from '../../src/store/open-store.js';
import { withTimeouts } from '../../src/sync/timeouts.js';
import type { Platform } from '../../src/sync/platform.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer, PROJECT } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const engine = ENGINES[0]!;
const never = <T>(): Promise<T> => new Promise(() => undefined);

function createServer(): FakeServer {
  const server = new FakeServer(engine, SCENE);
  server.commit([['i', 'annotation', ['a1'], { name: 'One' }]]);
  return server;
}

describe('a request without a response', () => {
  const open = (server: FakeServer, url: string[], fetch: Platform['fetch']): ReturnType<typeof openStoreOn> =>
    openStoreOn({ url, project: PROJECT, engine: engine.name }, { ...server.platform, fetch });

  it('goes to the next node after 10 s (S13)', async () => {
    const server = createServer();
    const opening = open(server, ['http://hangs', 'http://fake'], (url, init) =>
      url.includes('hangs') ? never() : server.platform.fetch!(url, init),
    );
    await waitForIdle();
    await server.clock.advance(10_000);
    expect((await opening).get('annotation/a1/name')).toBe('One');
  });

  it('fails if there is no other node (S13)', async () => {
    const server = createServer();
    const opening = open(server, ['http://hangs'], never);
    const failed = expect(opening).rejects.toMatchObject({
      code: 'unreachable',
      message: expect.stringContaining('hangs did not answer within 60 s'),
    });
    await waitForIdle();
    await server.clock.advance(60_000);
    await failed;
  });

  it('fails when the response stalls, but not while it is slow (S13)', async () => {
    const { clock } = createServer();
    let stream!: ReadableStreamDefaultController<Uint8Array>;
    const body = new ReadableStream<Uint8Array>({
      start: (controller) => {
        stream = controller;
      },
    });
    const response = await withTimeouts(async () => new Response(body), clock.timers)('http://slow/db');
    const failed = expect(response.arrayBuffer()).rejects.toThrow('slow did not answer within 60 s');
    for (let piece = 0; piece < 5; piece++) {
      stream.enqueue(new Uint8Array(10));
      await clock.advance(50_000);
    }
    await clock.advance(10_000);
    await failed;
  });

  it('is repeated at the same server if it was for a token (S13)', async () => {
    const server = createServer();
    let silent = false;
    const token = (): string | Promise<string> => {
      if (!silent) return 'any';
      silent = false;
      return never<string>();
    };
    const store = await connectStore(server, { token });
    silent = true;
    await server.disconnectAll();
    await server.clock.advance(19_000);
    expect(store.status.connection).toBe('connecting');
    await server.clock.advance(3000);
    await waitForIdle();
    expect(store.status.connection).toBe('online');
  });
});

describe('a lost network', () => {
  it('is detected at once if the device reports it (S14)', async () => {
    const server = createServer();
    let offline = (): void => undefined;
    const listening = {
      ...server.platform,
      offline: (fn: () => void) => {
        offline = fn;
        return () => undefined;
      },
    };
    const store = await openStoreOn({ url: 'http://fake', project: PROJECT, engine: engine.name }, listening);
    await waitForIdle();
    offline();
    expect(store.status).toMatchObject({ connection: 'offline', error: { message: 'this device has no network' } });
    await server.clock.advance(1000);
    await waitForIdle();
    expect(store.status.connection).toBe('online');
  });

  it('is detected within 10 s otherwise (S14)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.intercept = () => undefined;
    await server.clock.advance(10_000);
    expect(store.status.connection).toBe('offline');
  });

  it('is distinguished from a slow one: the next connection gets more time (S14)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.intercept = (text) => (text.includes('pong') ? undefined : text);
    await server.clock.advance(11_000);
    await waitForIdle();
    expect(store.status.connection).toBe('online');
    await server.clock.advance(14_000);
    expect(store.status.connection).toBe('online');
  });
});

it('a fast clock does not cause repeated token requests (S15)', async () => {
  const server = createServer();
  let tokenRequests = 0;
  const token = (): string =>
    `h.${btoa(JSON.stringify({ exp: server.clock.time / 1000 - 3600, n: ++tokenRequests }))}.s`;
  await connectStore(server, { token });
  const before = tokenRequests;
  await server.clock.advance(60_000);
  expect(tokenRequests).toBe(before);
});
