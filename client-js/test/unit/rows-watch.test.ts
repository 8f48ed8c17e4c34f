import { describe, expect, it } from 'vitest';
import type { Store } from '../../src/api.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

describe.each(ENGINES)('touched rows on $name', (engine) => {
  async function setUp(): Promise<{ server: FakeServer; store: Store; notifications: string[][] }> {
    const server = new FakeServer(engine, SCENE);
    server.commit([1, 2, 3].map((n) => ['i', 'annotation', [`a${n}`], { name: `N${n}`, order: `a${n}` }] as never));
    const store = await connectStore(server);
    const notifications: string[][] = [];
    store.subscribe({ rows: 'annotation' }, (value, info) => {
      expect(value).toBeUndefined();
      notifications.push(info.paths);
    });
    return { server, store, notifications };
  }

  it('include rows that were changed, inserted and deleted here, also in a draft (O1)', async () => {
    const { store, notifications } = await setUp();
    store.set('annotation/a1/text/font/size', 20);
    store.transact((t) => {
      t.insert('annotation', { id: 'a b', name: 'New' });
      t.delete('annotation/a3');
    });
    const draft = store.draft();
    draft.set('annotation/a2/name', 'Other');
    draft.cancel();
    expect(notifications.slice(0, 3).map((paths) => paths.sort())).toEqual([
      ['annotation/a1'],
      ['annotation/a%20b', 'annotation/a3'],
      ['annotation/a2'],
    ]);
    expect(notifications.slice(3).flat()).toContain('annotation/a2');
  });

  it('include rows that others changed, also in their nested lists (O1)', async () => {
    const { server, notifications } = await setUp();
    server.commit([
      ['u', 'annotation', ['a2'], { name: 'Theirs' }],
      ['i', 'annotation.points', ['a1', 'p1'], { _order: 'a0', x: 1 }],
    ]);
    await waitForIdle();
    expect(notifications.flat().sort()).toEqual(['annotation/a1', 'annotation/a2']);
  });

  it('can be observed only for lists (O1)', async () => {
    const { store } = await setUp();
    expect(() => store.subscribe({ rows: 'annotation/a1' }, () => undefined)).toThrow(/not a list/);
  });
});
