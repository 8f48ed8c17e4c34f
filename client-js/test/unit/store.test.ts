import { describe, expect, it } from 'vitest';
import type { ChangeInfo, Tree } from '../../src/api.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

describe.each(ENGINES)('a store on $name', (engine) => {
  const createServer = (): FakeServer => {
    const server = new FakeServer(engine, SCENE);
    server.commit([
      ['i', 'annotation', ['a1'], { name: 'One', order: 'a0' }],
      ['i', 'annotation.points', ['a1', 'p1'], { _order: 'a0', x: 1 }],
      ['i', 'annotation.points', ['a1', 'p2'], { _order: 'a1', x: 2 }],
    ]);
    return server;
  };

  it('returns a row as a tree with its defaults and lists (S6)', async () => {
    const store = await connectStore(createServer());
    expect(store.get('annotation/a1')).toEqual({
      id: 'a1',
      name: 'One',
      order: 'a0',
      x: 0,
      locked: false,
      tags: [],
      text: { content: '', font: { size: 12, family: 'sans' } },
      points: [
        { id: 'p1', x: 1, marks: [] },
        { id: 'p2', x: 2, marks: [] },
      ],
    });
    expect(store.get('annotation/a1/text/font/size')).toBe(12);
    expect(store.get('annotation/a1/text.font.size')).toBe(12);
    expect(store.get('annotation/a1/anchor/offset')).toBeUndefined();
    expect(store.get('annotation/missing')).toBeUndefined();
    expect(store.get('scene')).toEqual({ title: 'A scene', grid: { step: 15 } });
  });

  it('sends only the changes of a write, which its commit confirms (S2, S3)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    const sent = store.set('annotation/a1', { x: 5, text: { font: { size: 12 } } }, { tag: 'slider' });
    expect(store.status.pending).toBe(1);
    expect(await sent.confirmed).toEqual({ kind: 'committed', id: sent.id, version: 3 });
    expect(server.pushes).toMatchObject([
      { id: sent.id, contract: 'hash-1@0', tag: 'slider', changes: [['u', 'annotation', ['a1'], { x: 5 }]] },
    ]);
    expect(store.status).toMatchObject({ pending: 0, version: 3, connection: 'online', user: 'ben', role: 'editor' });
  });

  it('notifies a subscriber of the actual changes and their origin (O1, O4)', async () => {
    const server = createServer();
    const store = await connectStore(server);
    const calls: [Tree | undefined, ChangeInfo][] = [];
    store.subscribe('annotation/a1/x', (value, info) => calls.push([value, info]));
    store.set('annotation/a1/x', 7, { tag: 'me' });
    await waitForIdle();
    store.set('annotation/a1/x', 7);
    server.commit([['u', 'annotation', ['a1'], { x: 9 }]], { tag: 'other' });
    await waitForIdle();
    expect(calls).toEqual([
      [7, { origin: 'local', tag: 'me', paths: ['annotation/a1/x'] }],
      [9, { origin: 'remote', tag: 'other', by: 'anna', version: 4, paths: ['annotation/a1/x'] }],
    ]);
  });
});

it.each([
  ['a message', 10],
  ['POST', 300_000],
])('reports a write by %s as committed if the feed is reset before its commit arrives (S11)', async (_, length) => {
  const server = new FakeServer(ENGINES[0]!, SCENE);
  const store = await connectStore(server);
  server.intercept = (text) => (text.includes('"type":"commits"') ? '{"type":"reset","reason":"too large"}' : text);
  const { confirmed } = store.transact(
    (t) => void t.insert('annotation', { id: 'a', name: 'A', note: 'x'.repeat(length) }),
  );
  await waitForIdle();
  await server.clock.advance(5000);
  expect(await confirmed).toMatchObject({ kind: 'committed', version: server.version });
});
