import { describe, expect, it } from 'vitest';
import { createSearch } from '../../src/search/search.js';
import { openStoreOn } from '../../src/store/open-store.js';
import type { Platform } from '../../src/sync/platform.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer, PROJECT } from '../fake/server.js';
import { waitForIdle } from '../fake/store.js';

const engine = ENGINES[0]!;
const NODES = ['http://a', 'http://b/', 'http://c'];

/** Nodes of one cluster, some of which do not respond; records which ones were asked. */
function cluster(server: FakeServer, dead: Set<string>, contacted: string[]): Partial<Platform> {
  const { fetch, socket } = server.platform;
  const contact = (url: string): boolean => {
    contacted.push(new URL(url).host);
    return !dead.has(new URL(url).host);
  };
  return {
    ...server.platform,
    fetch: async (url, init) => {
      if (!contact(url)) throw new TypeError('fetch failed');
      return fetch!(url, init);
    },
    socket: (url) => {
      server.reachable = contact(url);
      return socket!(url);
    },
  };
}

describe('the nodes of a cluster', () => {
  it('are tried in order, and losing one loses no edits (K8)', async () => {
    const server = new FakeServer(engine, SCENE);
    server.commit([['i', 'annotation', ['a1'], { name: 'One' }]]);
    const [dead, contacted] = [new Set(['a']), [] as string[]];
    const store = await openStoreOn(
      { url: NODES, project: PROJECT, engine: engine.name },
      cluster(server, dead, contacted),
    );
    await waitForIdle();
    expect([store.status.connection, contacted]).toEqual(['online', ['a', 'b', 'b']]);
    dead.add('b');
    const answer = store.set('annotation/a1/x', 5).confirmed;
    await server.disconnectAll();
    await server.clock.advance(20_000);
    await waitForIdle();
    expect([store.status.connection, contacted.at(-1)]).toEqual(['online', 'c']);
    expect((await answer).kind).toBe('committed');
  });

  it('are tried again if none knew the project', async () => {
    const dead = new Set(['a']);
    const fetch = async (url: string): Promise<Response> => {
      if (dead.has(new URL(url).host)) throw new TypeError('fetch failed');
      return Response.json(
        url.endsWith('/projects?name=plan')
          ? { projects: [{ id: 'p', name: 'plan' }] }
          : { version: 1, rows: [], more: false },
      );
    };
    const search = createSearch({ url: 'http://a', project: 'name:plan' }, { fetch });
    await expect(search('oak')).rejects.toMatchObject({ code: 'unreachable' });
    dead.clear();
    expect(await search('oak')).toEqual({ version: 1, rows: [], more: false });
  });

  it('are all listed in the error if none responds (K8)', async () => {
    const server = new FakeServer(engine, SCENE);
    const contacted: string[] = [];
    const open = (url: string[]): Promise<unknown> =>
      openStoreOn({ url, project: PROJECT }, cluster(server, new Set(['a', 'b', 'c']), contacted));
    await expect(open(NODES)).rejects.toMatchObject({ code: 'unreachable' });
    expect(contacted).toEqual(['a', 'b', 'c']);
    await expect(open([])).rejects.toMatchObject({ code: 'invalid' });
  });
});
