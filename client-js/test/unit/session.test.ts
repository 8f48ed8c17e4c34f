import { describe, expect, it, vi } from 'vitest';
import type { Store } from '../../src/api.js';
import { shareDraft } from '../../src/drafts/share.js';
import { bindField } from '../../src/forms/bind-field.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const engine = ENGINES[0]!;
const ANNA = 'f'.repeat(32);

type Tables = { scene: { properties: Record<string, object> }; todo?: object };

/** Upgrades to a copy of the contract that `change` has modified. */
async function upgrade(server: FakeServer, steps: string[], change: (properties: Tables) => void): Promise<void> {
  const contract = structuredClone(SCENE) as unknown as { properties: Tables };
  change(contract.properties);
  server.append([], { kind: 'schema', contract: contract as never, contract_hash: 'hash-2', steps });
  await waitForIdle();
}

async function setUp(): Promise<{ server: FakeServer; store: Store }> {
  const server = new FakeServer(engine, SCENE);
  return { server, store: await connectStore(server) };
}

describe('presence', () => {
  it('shows other users with their names, but not this client (W3)', async () => {
    const { server, store } = await setUp();
    const seen = vi.fn();
    store.presence.subscribe(seen);
    server.broadcast({
      type: 'presence',
      peers: { [ANNA]: { at: [1, 2] }, [store.status.client]: { at: [0, 0] } },
      users: { [ANNA]: { user: 'anna', role: 'editor', can_edit: true } },
    });
    await waitForIdle();
    expect([...store.presence.peers]).toEqual([
      [ANNA, { user: 'anna', role: 'editor', canEdit: true, state: { at: [1, 2] } }],
    ]);
    server.broadcast({ type: 'presence', peers: { [ANNA]: null } });
    await waitForIdle();
    expect(store.presence.peers.size).toBe(0);
    expect(seen).toHaveBeenCalledTimes(2);
  });

  it('is sent at a limited rate, the newest state last, and again after a reconnect (W3)', async () => {
    const { server, store } = await setUp();
    const sent = (): unknown[] =>
      server.received.filter((message) => message.type === 'presence').map((message) => message.state);
    for (let i = 0; i < 20; i++) store.presence.set({ i });
    await server.clock.advance(100);
    expect(sent()).toEqual([{ i: 0 }, { i: 19 }]);
    server.broadcast({ type: 'presence', peers: { [ANNA]: {} }, users: {} });
    await waitForIdle();
    await server.disconnectAll();
    expect(store.presence.peers.size).toBe(0);
    await server.clock.advance(1000);
    await waitForIdle();
    expect(sent().at(-1)).toEqual({ i: 19 });
    expect(sent()).toHaveLength(3);
    expect(() => store.presence.set('x'.repeat(5000))).toThrow(/at most 4096 bytes/);
  });

  it('is sent, like shared drafts and pings, after the clock was set back (W3, E9, S14)', async () => {
    const { server, store } = await setUp();
    const draft = store.draft();
    shareDraft(store, draft);
    store.presence.set({ i: 0 });
    server.clock.offset = -3_600_000;
    store.presence.set({ i: 1 });
    draft.set('scene/title', 'New');
    server.received.length = 0;
    await server.clock.advance(50);
    expect(server.received.map(({ type }) => type).sort()).toEqual(['presence', 'signal']);
    await server.clock.advance(6_000);
    expect(server.received).toContainEqual({ type: 'ping' });
  });
});

describe('signals', () => {
  it('reach the subscribers of their topic (W3)', async () => {
    const { server, store } = await setUp();
    const received = vi.fn();
    const unsubscribe = store.onSignal('ping', received);
    store.onSignal('other', received);
    server.broadcast({
      type: 'signal',
      from: ANNA,
      by: { user: 'anna', role: 'reader' },
      topic: 'ping',
      data: { at: 3 },
    });
    await waitForIdle();
    unsubscribe();
    server.broadcast({ type: 'signal', from: ANNA, topic: 'ping', data: null });
    await waitForIdle();
    expect(received.mock.calls).toEqual([[{ at: 3 }, ANNA, { user: 'anna', role: 'reader', canEdit: false }]]);
    store.signal('ping', { at: 4 });
    expect(server.received.at(-1)).toEqual({ type: 'signal', topic: 'ping', data: { at: 4 } });
    expect(() => store.signal('ping', 'x'.repeat(300_000))).toThrow(/at most 262144 bytes/);
  });
});

describe('the store', () => {
  it('rejects writes of a reader (S4)', async () => {
    const server = new FakeServer(engine, SCENE);
    server.welcomeOverrides = { role: 'reader' };
    const store = await connectStore(server);
    expect(() => store.set('scene/title', 'x')).toThrow(/role editor/);
    expect(() => store.draft()).toThrow(/role editor/);
    expect(store.get('scene/title')).toBe('A scene');
  });

  it('sends a function call and shows its effect when the commit arrives', async () => {
    const { server, store } = await setUp();
    const sent = store.call('tidy', { how: 'well' });
    expect(server.pushes).toEqual([{ type: 'push', id: sent.id, acked: 0, call: 'tidy', args: { how: 'well' } }]);
    expect(await sent.confirmed).toMatchObject({ kind: 'no_op' });
  });

  it('sends expectations and the handling of missing rows', async () => {
    const { server, store } = await setUp();
    const key = ['a1'];
    store.transact((t) => t.insert('annotation', { id: 'a1', name: 'One' }), {
      missing: 'skip',
      expect: [
        { kind: 'absent', table: 'annotation', key },
        { kind: 'since', table: 'annotation', key, version: 1 },
        { kind: '=', table: 'annotation', key, cells: { x: 2 } },
      ],
    });
    expect(server.pushes[0]).toMatchObject({
      missing: 'skip',
      expect: [
        ['absent', 'annotation', ['a1']],
        ['since', 'annotation', ['a1'], 1],
        ['=', 'annotation', ['a1'], { x: 2 }],
      ],
    });
  });

  it('exports the confirmed rows as a file', async () => {
    const { server, store } = await setUp();
    server.paused = true;
    store.set('scene/title', 'Mine');
    const db = engine.open(await store.export());
    expect(db.all('SELECT title FROM scene')).toEqual([[null]]);
    expect(store.get('scene/title')).toBe('Mine');
  });

  it('sends no notifications after it was closed', async () => {
    const { server, store } = await setUp();
    const seen = vi.fn();
    store.subscribe('scene/title', seen);
    store.close();
    store.close();
    server.commit([['u', 'scene', [1], { title: 'x' }]]);
    await server.clock.advance(100_000);
    await waitForIdle();
    expect(seen).not.toHaveBeenCalled();
    expect(server.received.filter((message) => message.type === 'hello')).toHaveLength(1);
    expect(store.status.connection).toBe('closed');
    expect(() => store.get('scene')).toThrow(/closed/);
  });

  it('applies a new contract while it is connected (S16)', async () => {
    const { server, store } = await setUp();
    const titles: unknown[] = [];
    store.subscribe('scene', (value, info) => titles.push([value, info.paths]));
    const hashes = vi.fn();
    store.on('contract', hashes);
    const wider = structuredClone(SCENE) as unknown as {
      properties: { scene: { properties: Record<string, unknown> } };
    };
    wider.properties.scene.properties.colour = { type: 'string', default: 'red' };
    const steps = ['ALTER TABLE scene ADD COLUMN colour TEXT'];
    server.append([], { kind: 'schema', contract: wider as never, contract_hash: 'hash-2', steps });
    await waitForIdle();
    expect(hashes.mock.calls).toEqual([['hash-2']]);
    expect(store.contract.hash).toBe('hash-2');
    expect(titles).toEqual([[{ title: 'A scene', colour: 'red', grid: { step: 15 } }, ['scene/colour']]]);
    await store.set('scene/colour', 'blue').confirmed;
    expect(server.pushes.at(-1)).toMatchObject({
      contract: 'hash-2@2',
      changes: [['u', 'scene', [1], { colour: 'blue' }]],
    });
    expect(titles).toHaveLength(2);
  });

  it('updates subscriptions to the new contract (S16)', async () => {
    const { server, store } = await setUp();
    server.commit([['u', 'scene', [1], { title: 'Mine' }]]);
    await waitForIdle();
    const seen: unknown[] = [];
    const queried: string[][] = [];
    store.subscribe('scene', (value, { paths }) => seen.push([value, paths]));
    store.subscribe({ sql: 'SELECT * FROM scene' }, ([row]) => queried.push(Object.keys(row!)));
    await upgrade(
      server,
      ['ALTER TABLE scene DROP COLUMN title', 'ALTER TABLE scene ADD COLUMN "fog.density" REAL'],
      ({ scene }) => {
        delete scene.properties.title;
        scene.properties.fog = { type: 'object', properties: { density: { type: 'number', default: 1 } } };
      },
    );
    const now = { grid: { step: 15 }, fog: { density: 1 } };
    expect(seen).toEqual([[now, expect.arrayContaining(['scene/title', 'scene/fog'])]]);
    expect(queried).toEqual([
      ['_id', 'title', 'grid.step'],
      ['_id', 'grid.step', 'fog.density'],
    ]);
    store.set('scene', { ...(store.get('scene') as object), grid: { step: 5 } });
    expect(store.get('scene/grid/step')).toBe(5);
  });

  it('shows a list that replaced a single value (S16)', async () => {
    const { server, store } = await setUp();
    store.subscribe('scene', () => undefined);
    const table =
      'CREATE TABLE "scene.title"("_parent._id" INTEGER, _id TEXT, _order TEXT, text TEXT, PRIMARY KEY("_parent._id", _id)) STRICT';
    await upgrade(server, ['ALTER TABLE scene DROP COLUMN title', table], ({ scene }) => {
      scene.properties.title = { type: 'array', items: { type: 'object', properties: { text: { type: 'string' } } } };
    });
    expect(store.get('scene')).toEqual({ title: [], grid: { step: 15 } });
  });

  it('rejects writes if the new contract has no tables (S4, S16)', async () => {
    const { server, store } = await setUp();
    expect(store.canWrite('todo/1/title')).toBe(true);
    await upgrade(server, ['DROP TABLE todo'], (properties) => delete properties.todo);
    expect(['todo', 'todo/1', 'todo/1/title', 'scene'].map((path) => store.canWrite(path))).toEqual([
      false,
      false,
      false,
      true,
    ]);
  });

  it('shows a field as read-only if its property was dropped (S16, G4)', async () => {
    const { server, store } = await setUp();
    const field = bindField(store, 'scene/title');
    const states: [boolean, boolean][] = [];
    const reported = vi.spyOn(console, 'error').mockReturnValue();
    field.follow(() => void states.push([field.get().node === undefined, field.get().readOnly]));
    const narrower = structuredClone(SCENE) as unknown as {
      properties: { scene: { properties: Record<string, unknown> } };
    };
    delete narrower.properties.scene.properties.title;
    server.append([], {
      kind: 'schema',
      contract: narrower as never,
      contract_hash: 'hash-2',
      steps: ['ALTER TABLE scene DROP COLUMN title'],
    });
    await waitForIdle();
    expect([states.at(-1), reported.mock.calls]).toEqual([[true, true], []]);
    reported.mockRestore();
  });
});
