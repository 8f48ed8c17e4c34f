import { describe, expect, it } from 'vitest';
import type { WireChange } from '../../src/capture/wire.js';
import { pluginHost } from '../../src/store/plugin-host.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer, PROJECT } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const engine = ENGINES[0]!;
const NOTE = 'annotation/a1/note';

function createServer(): FakeServer {
  const server = new FakeServer(engine, SCENE);
  server.commit([['i', 'annotation', ['a1'], { name: 'One', order: 'a0' }]]);
  return server;
}

/** Make the server reject the next push. */
const reject = (server: FakeServer, code = 'contract_changed'): void => {
  server.rejectionOf = () => {
    server.rejectionOf = () => undefined;
    return code;
  };
};

describe('an edit that the server rejects', () => {
  it('is returned with its content and the reason, as plain JSON (E10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    reject(server);
    const counts: number[] = [];
    store.rejected.subscribe(() => counts.push(store.rejected.list.length));
    await store.transact(
      (t) => {
        t.set(NOTE, 'an hour of work');
        t.insert('annotation', { id: 'b1', name: 'Made' });
      },
      { tag: 'typing' },
    ).confirmed;
    const [edit] = store.rejected.list;
    expect(edit).toMatchObject({
      tag: 'typing',
      reason: { code: 'contract_changed' },
      changes: [
        { change: 'updated', path: 'annotation/a1', values: { note: 'an hour of work' } },
        { change: 'inserted', path: 'annotation/b1', values: { name: 'Made' } },
      ],
    });
    expect(JSON.parse(JSON.stringify(edit))).toEqual(edit);
    expect([counts, store.get(NOTE)]).toEqual([[1], undefined]);
  });

  it('can be retried, edited as a draft, or dropped (E10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    const rejected = async (text: string): Promise<string> => {
      reject(server);
      await store.set(NOTE, text).confirmed;
      return store.rejected.list[0]!.id;
    };
    expect(await store.rejected.retry(await rejected('one')).confirmed).toMatchObject({ kind: 'committed' });
    expect([store.get(NOTE), store.rejected.list]).toEqual(['one', []]);
    const draft = store.rejected.edit(await rejected('two'));
    expect([store.get(NOTE), draft.changes, store.rejected.list]).toEqual(['two', [NOTE], []]);
    draft.cancel();
    store.rejected.drop(await rejected('three'));
    expect([store.get(NOTE), store.rejected.list]).toEqual(['one', []]);
  });

  it('keeps the properties of a new row that still fit when it is edited (E10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    const changes = [['i', 'annotation', ['b1'], { name: 'New', removed: 'typed', x: 'far' }]] as WireChange[];
    pluginHost(store).rejected.add({ changes }, { code: 'contract_changed', message: '', errors: [] }, 'old');
    const draft = store.rejected.edit('old');
    expect(draft.lost.map(({ value }) => value)).toEqual(['typed', 'far']);
    await draft.save()!.confirmed;
    expect(server.read("SELECT name FROM annotation WHERE id = 'b1'")).toEqual([['New']]);
    expect(store.rejected.list[0]!.changes.map(({ values }) => values)).toEqual([{ removed: 'typed' }, { x: 'far' }]);
  });

  it('stays in the list if it cannot be retried (E10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    reject(server);
    await store.set(NOTE, 'typed').confirmed;
    server.commit([['d', 'annotation', ['a1']]]);
    await waitForIdle();
    const { id } = store.rejected.list[0]!;
    expect(() => store.rejected.retry(id)).toThrow(expect.objectContaining({ code: 'not_found' }));
    expect(store.rejected.list).toHaveLength(1);
    expect(store.rejected.edit(id).lost).toMatchObject([{ path: NOTE, value: 'typed', code: 'not_found' }]);
  });

  it('is removed from the list while its draft is open again (E10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    const draft = store.draft();
    draft.set(NOTE, 'typed');
    reject(server);
    await draft.save()!.confirmed;
    await waitForIdle();
    expect(store.rejected.list).toHaveLength(1);
    draft.reopen();
    expect([store.rejected.list, store.get(NOTE)]).toEqual([[], 'typed']);
  });
});

describe('text for a deleted row', () => {
  it('is kept if the server skipped it, also if nothing else was sent (E10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    server.commit([['i', 'annotation', ['a2'], { name: 'Two', order: 'a1' }]]);
    await waitForIdle();
    server.reachable = false;
    await server.disconnectAll();
    store.set(NOTE, 'alone', { missing: 'skip' });
    store.transact(
      (t) => {
        t.set(NOTE, 'with another');
        t.set('annotation/a2/note', 'fine');
      },
      { missing: 'skip' },
    );
    server.commit([['d', 'annotation', ['a1']]]);
    server.reachable = true;
    await server.clock.advance(2000);
    await waitForIdle();
    const texts = store.rejected.list.map(({ reason, changes }) => [
      reason.code,
      changes.map(({ values }) => values.note),
    ]);
    expect(texts).toEqual([
      ['not_found', ['alone']],
      ['not_found', ['with another']],
    ]);
    expect(store.get('annotation/a2/note')).toBe('fine');
  });

  it('is kept when its draft is saved, or keeps the draft open (E10)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    const draft = store.draft();
    draft.set(NOTE, 'half an hour of work');
    server.commit([['d', 'annotation', ['a1']]]);
    await waitForIdle();
    expect(() => draft.save({ missing: 'reject' })).toThrow(
      expect.objectContaining({ code: 'not_found', errors: [expect.objectContaining({ path: NOTE })] }),
    );
    expect([draft.open, store.rejected.list]).toEqual([true, []]);
    expect(draft.save()).toBeUndefined();
    expect(store.rejected.list).toMatchObject([
      {
        reason: { code: 'not_found' },
        changes: [{ change: 'updated', path: 'annotation/a1', values: { note: 'half an hour of work' } }],
      },
    ]);
    server.commit([['i', 'annotation', ['a1'], { name: 'Back', order: 'a0' }]]);
    await waitForIdle();
    await store.rejected.retry(store.rejected.list[0]!.id).confirmed;
    expect(store.get(NOTE)).toBe('half an hour of work');
  });
});

describe('a browser that blocks storage', () => {
  const NAMES = ['localStorage', 'sessionStorage', 'indexedDB', 'caches', 'BroadcastChannel', 'Worker', 'SharedWorker'];

  it('opens a store, which reports that edits are kept in memory (B8)', async () => {
    const before = new Map(NAMES.map((name) => [name, Object.getOwnPropertyDescriptor(globalThis, name)]));
    const rejected = {
      configurable: true,
      get: () => {
        throw new DOMException('The operation is insecure.', 'SecurityError');
      },
    };
    for (const name of NAMES) Object.defineProperty(globalThis, name, rejected);
    try {
      const server = createServer();
      const store = await openStoreOn({ url: 'http://fake', project: PROJECT, device: true }, server.platform);
      await waitForIdle();
      expect(store.status).toMatchObject({ connection: 'online', storage: 'memory' });
      expect(await store.set(NOTE, 'typed').confirmed).toMatchObject({ kind: 'committed' });
      store.close();
    } finally {
      for (const [name, descriptor] of before)
        if (descriptor) Object.defineProperty(globalThis, name, descriptor);
        else delete (globalThis as Record<string, unknown>)[name];
    }
  });
});
