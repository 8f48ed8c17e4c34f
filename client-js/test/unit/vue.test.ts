// @vitest-environment jsdom
/** Vue composables: plain refs in a scope. */
import { createApp, effectScope, h, nextTick, ref, watchEffect } from 'vue';
import { describe, expect, it } from 'vitest';
import {
  provideDraft,
  storePlugin,
  useCanWrite,
  useList,
  usePresence,
  useQuery,
  useRow,
  useSelection,
  useStatus,
  useStore,
  useUndo,
  useValue,
} from '../../src/vue/index.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const ANNA = 'a'.repeat(32);

async function setUp() {
  const server = new FakeServer(ENGINES[0]!, SCENE);
  server.commit([
    ['i', 'annotation', ['a1'], { name: 'One', order: 'a0', x: 1 }],
    ['i', 'annotation', ['a2'], { name: 'Two', order: 'a1' }],
  ]);
  const store = await connectStore(server);
  const app = createApp({});
  app.use(storePlugin(store));
  const scope = effectScope();
  const setup = <T>(fn: () => T): T => app.runWithContext(() => scope.run(fn)!);
  return { server, store, scope, setup };
}

describe('Vue', () => {
  it('follows paths, lists and queries, also when the path changes (G3)', async () => {
    const { store, setup } = await setUp();
    const id = ref('a1');
    const seen: unknown[] = [];
    const { list, names } = setup(() => {
      const x = useValue<number>(() => `annotation/${id.value}/x`);
      watchEffect(() => seen.push(x.value), { flush: 'sync' });
      return {
        list: useList('annotation'),
        names: useQuery('SELECT name FROM annotation WHERE id = ?', () => [id.value]),
      };
    });
    store.set('annotation/a1/x', 2);
    store.set('annotation/a1/name', 'Other');
    id.value = 'a2';
    store.set('annotation/a2/x', 3);
    store.set('annotation/a1/x', 9);
    expect([seen, list.value.length, names.value]).toEqual([[1, 2, 0, 3], 2, [{ name: 'Two' }]]);
  });

  it('writes through a ref, into the store or the surrounding draft (G3)', async () => {
    const { server, store, setup } = await setUp();
    setup(() => (useValue<number>('annotation/a1/x').value = 5));
    await waitForIdle();
    expect(server.pushes).toHaveLength(1);
    const draft = store.draft();
    const inner = createApp({ setup: () => provideDraft(draft), render: () => h(Writer) });
    const Writer = {
      setup: () => {
        useValue<number>('annotation/a1/x').value = 6;
      },
      render: () => null,
    };
    inner.use(storePlugin(store)).mount(document.createElement('div'));
    expect([draft.changes, server.pushes.length]).toEqual([['annotation/a1/x'], 1]);
  });

  it('shows presence and status until its scope ends (G3)', async () => {
    const { server, store, scope, setup } = await setUp();
    const { status, presence, row } = setup(() => ({
      status: useStatus(),
      presence: usePresence(),
      row: useRow<{ x: number }>('annotation/a1'),
    }));
    server.broadcast({ type: 'presence', peers: { [ANNA]: { at: 1 } }, users: {} });
    await waitForIdle();
    expect([status.value.connection, [...presence.peers.value.values()]]).toMatchObject([
      'online',
      [{ state: { at: 1 } }],
    ]);
    scope.stop();
    store.set('annotation/a1/x', 77);
    await nextTick();
    expect(row.value!.x).toBe(1);
  });

  it('shows and runs undo (G3)', async () => {
    const { store, setup } = await setUp();
    const { canUndo, canRedo, undoTag, undo } = setup(() => useUndo());
    store.set('annotation/a1/x', 9, { tag: 'move' });
    expect([canUndo.value, undoTag.value]).toEqual([true, 'move']);
    undo();
    expect([canRedo.value, store.get('annotation/a1/x')]).toEqual([true, 1]);
  });

  it('explains a missing store (G3)', () => {
    expect(() => createApp({}).runWithContext(() => useStore())).toThrow('provideStore');
  });
});

it('Vue selects when a ref changes, and follows the rights (G12)', async () => {
  const { server, store, setup } = await setUp();
  const name = ref('One');
  const [state, canWrite] = setup(
    () => [useSelection(() => ({ annotation: { name: name.value } })), useCanWrite('annotation/a1/x')] as const,
  );
  expect([state.value, canWrite.value]).toEqual([{ isLoading: true }, true]);
  server.welcomeOverrides = { role: 'reader' };
  name.value = 'Two';
  await expect.poll(() => state.value).toEqual({ isLoading: false });
  expect([store.status.only, canWrite.value]).toEqual([{ annotation: { name: 'Two' } }, false]);
});
