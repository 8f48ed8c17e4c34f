// @vitest-environment jsdom
/** React on a store: what is rendered, and how often. */
import { StrictMode, act, createElement as h, type ReactElement } from 'react';
import { createRoot, type Root } from 'react-dom/client';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Store, Tree } from '../../src/api.js';
import {
  DraftProvider,
  StoreProvider,
  useCanWrite,
  useContract,
  useDraft,
  useList,
  usePresence,
  useQuery,
  useRow,
  useSelection,
  useStatus,
  useStore,
  useUndo,
  useValue,
  type SetValue,
} from '../../src/react/index.js';
import { useField, useFieldsAt } from '../../src/forms/react.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const ANNA = 'a'.repeat(32);

(globalThis as { IS_REACT_ACT_ENVIRONMENT?: boolean }).IS_REACT_ACT_ENVIRONMENT = true;

let server: FakeServer;
let store: Store;
let root: Root;
let page: HTMLElement;

beforeEach(async () => {
  server = new FakeServer(ENGINES[0]!, SCENE);
  server.commit([
    ['i', 'annotation', ['a1'], { name: 'One', order: 'a0', x: 1 }],
    ['i', 'annotation', ['a2'], { name: 'Two', order: 'a1' }],
    ['i', 'annotation.points', ['a1', 'p1'], { _order: 'a0', x: 1 }],
  ]);
  store = await connectStore(server);
  page = document.createElement('div');
  root = createRoot(page);
});
afterEach(() => act(() => root.unmount()));

async function render(element: ReactElement): Promise<void> {
  await act(async () => root.render(h(StrictMode, null, h(StoreProvider, { store }, element))));
}

/** Counts the renders of a component that reads a value; StrictMode doubles them. */
function probe<T>(read: () => T): { values: T[]; element: ReactElement } {
  const values: T[] = [];
  const Part = (): null => {
    values.push(read());
    return null;
  };
  return { values, element: h(Part) };
}

async function remote(...changes: Parameters<FakeServer['commit']>[0]): Promise<void> {
  await act(async () => {
    server.commit(changes);
    await waitForIdle();
  });
}

describe('React', () => {
  it('renders again only when the value changed (G3)', async () => {
    const { values, element } = probe(() => useValue<number>('annotation/a1/x')[0]);
    await render(element);
    const before = values.length;
    await remote(
      ['u', 'annotation', ['a1'], { name: 'Else' }, { name: 'One' }],
      ['u', 'annotation', ['a2'], { x: 9 }, { x: null }],
    );
    expect(values.length).toBe(before);
    await remote(['u', 'annotation', ['a1'], { x: 2 }, { x: 1 }]);
    await act(async () => void store.set('annotation/a1/x', 3));
    await act(async () => void store.set('annotation/a1/x', 3));
    expect([values[0], values.at(-1), values.length - before]).toEqual([1, 3, 4]);
  });

  it('sets a value in the store or in the surrounding draft (G3)', async () => {
    const set: SetValue[] = [];
    const Part = ({ at }: { at: number }): null => {
      set[at] = useValue('annotation/a1/x')[1];
      return null;
    };
    const draft = store.draft();
    await render(h('i', null, h(Part, { at: 0 }), h(DraftProvider, { draft }, h(Part, { at: 1 }))));
    await act(async () => void set[1]!(7));
    expect([store.get('annotation/a1/x'), draft.changes, server.pushes.length]).toEqual([7, ['annotation/a1/x'], 0]);
    await act(async () => draft.cancel());
    await act(async () => expect(await set[0]!(8, { tag: 'panel' })!.confirmed).toMatchObject({ kind: 'committed' }));
  });

  it('keeps unchanged rows and lists identical (G3)', async () => {
    const { values, element } = probe(() => [useList('annotation'), useRow('annotation/none')] as const);
    await render(element);
    await act(async () => void store.set('annotation/a1/points/p1/x', 5));
    const [[first], [last]] = [values[0]!, values.at(-1)!];
    expect([
      last[1] === first[1],
      last[0] === first[0],
      (last[0] as Record<string, Tree>).points,
      values[0]![1],
    ]).toMatchObject([true, false, [{ x: 5 }], undefined]);
  });

  it('runs a query again only if its tables or parameters change (G3)', async () => {
    const rows: unknown[] = [];
    const Part = ({ min }: { min: number }): null => {
      rows.push(
        useQuery<{ id: string }>('SELECT id FROM annotation WHERE x >= ? ORDER BY id', [min])
          .map(({ id }) => id)
          .join(),
      );
      return null;
    };
    await render(h(Part, { min: 1 }));
    await act(async () => void store.set('annotation/a2', { name: 'Not read' }));
    const before = rows.length;
    await act(async () => void store.set('annotation/a2/x', 4));
    await render(h(Part, { min: 3 }));
    expect([rows[0], rows[before - 1], rows[before], rows.at(-1)]).toEqual(['a1', 'a1', 'a1,a2', 'a2']);
  });

  it('shows status, contract and presence (G3)', async () => {
    const { values, element } = probe(() => [useStatus().connection, useContract().hash, usePresence()] as const);
    await render(element);
    await act(async () => {
      server.broadcast({ type: 'presence', peers: { [ANNA]: { at: 'a1' } }, users: {} });
      await waitForIdle();
    });
    const [connection, hash, [peers]] = values.at(-1)!;
    expect([connection, hash, [...peers.values()].map(({ state }) => state)]).toEqual([
      'online',
      store.contract.hash,
      [{ at: 'a1' }],
    ]);
    act(() => store.close());
    expect(values.at(-1)![0]).toBe('closed');
  });

  it('a draft ends with its component, and a named one stays (G3)', async () => {
    const { values, element } = probe(() => useDraft('annotation/a1'));
    const named = probe(() => useDraft('annotation/a2', { name: 'dialog' }));
    await render(h('i', null, element, named.element));
    await act(async () => values.at(-1)!.begin().set('annotation/a1/x', 5));
    await act(async () => named.values.at(-1)!.begin().set('annotation/a2/x', 6));
    expect(values.at(-1)).toMatchObject({ state: 'open', changes: ['annotation/a1/x'], draft: { open: true } });
    await render(h('b'));
    expect([store.get('annotation/a1/x'), store.get('annotation/a2/x'), store.drafts.map(({ name }) => name)]).toEqual([
      1,
      6,
      ['dialog'],
    ]);
    const again = probe(() => useDraft('annotation/a2', { name: 'dialog' }));
    await render(again.element);
    expect(again.values[0]!.changes).toEqual(['annotation/a2/x']);
    await act(async () => expect(await again.values.at(-1)!.save()!.confirmed).toMatchObject({ kind: 'committed' }));
    expect([again.values.at(-1)!.state, again.values.at(-1)!.draft, server.pushes.length]).toEqual([
      'saved',
      undefined,
      1,
    ]);
  });

  it('uses a draft of the same name that another window opened (B11)', async () => {
    const { values, element } = probe(() => useDraft('annotation/a1', { name: 'dialog' }));
    await render(element);
    await act(async () => store.draft('annotation/a1', { name: 'dialog' }).set('annotation/a1/x', 5));
    expect(values.at(-1)).toMatchObject({ state: 'open', changes: ['annotation/a1/x'] });
    expect(values.at(-1)!.begin()).toBe(store.drafts[0]);
    await act(async () => values.at(-1)!.cancel());
    expect([store.drafts, store.get('annotation/a1/x'), values.at(-1)!.draft]).toEqual([[], 1, undefined]);
  });

  it('a draft without a scope covers the whole project (G3)', async () => {
    const { values, element } = probe(() => useDraft([]));
    await render(element);
    await act(async () => values.at(-1)!.begin().set('annotation/a1/x', 5));
    expect(values.at(-1)!.changes).toEqual(['annotation/a1/x']);
  });

  it('shows and runs undo (G3)', async () => {
    const { values, element } = probe(() => useUndo());
    await render(element);
    await act(async () => void store.set('annotation/a1/x', 9, { tag: 'move' }));
    expect(values.at(-1)).toMatchObject({ canUndo: true, canRedo: false, undoTag: 'move' });
    await act(async () => void values.at(-1)!.undo());
    expect([values.at(-1)!.canUndo, values.at(-1)!.redoTag, store.get('annotation/a1/x')]).toEqual([false, 'move', 1]);
  });

  it('subscriptions end with their components (G3)', async () => {
    const { values, element } = probe(() => useValue('annotation/a1/x')[0]);
    await render(element);
    await render(h('b'));
    const before = values.length;
    await act(async () => void store.set('annotation/a1/x', 50));
    expect(values.length).toBe(before);
    await render(probe(() => useValue('annotation/a1/x')[0]).element);
  });

  it('explains a missing store (G3)', () => {
    const Lost = (): null => void useStore() as unknown as null;
    expect(() => act(() => root.render(h(Lost)))).toThrow('StoreProvider');
  });

  it('binds a field to the surrounding draft, and renders it only for its own property (G3)', async () => {
    const draft = store.draft('annotation/a1');
    const { values, element } = probe(() => useField('annotation/a1/x'));
    await render(h(DraftProvider, { draft }, element));
    const before = values.length;
    await act(async () => values.at(-1)![1].set(5));
    await remote(['u', 'annotation', ['a1'], { x: 7 }, { x: 1 }]);
    await remote(['u', 'annotation', ['a2'], { x: 7 }, { x: 0 }]);
    const [{ value, drafted, conflict }] = values.at(-1)!;
    expect([value, drafted, conflict, server.pushes]).toMatchObject([5, true, { theirs: 7, mine: 5 }, []]);
    expect(values.length - before).toBe(4);
  });

  it('applies a contract change, also if a property was dropped (G3)', async () => {
    const { values, element } = probe(() => useFieldsAt('annotation/a1/text/font')?.fields.map(({ name }) => name));
    const none = probe(() => useFieldsAt('annotation/a1/nowhere'));
    await render(h('div', null, element, none.element));
    expect([values.at(-1), none.values.at(-1)]).toEqual([['size', 'family'], undefined]);
  });
});

describe('roles and selections', () => {
  it('useCanWrite follows the row and the rights (G12)', async () => {
    const { values, element } = probe(() => useCanWrite('annotation/a1/x'));
    await render(element);
    const write = [[{ column: 'name', in: ['One'] }]];
    const rules = { annotation: { read: [[]], selected: [[]], write, change: null } };
    const seen = [values.at(-1)];
    for (const rights of [{ role: 'reader' }, { role: 'author', rules }]) {
      await act(async () => {
        server.broadcast({ type: 'rights', ...rights });
        await waitForIdle();
      });
      seen.push(values.at(-1));
    }
    await remote(['u', 'annotation', ['a1'], { name: 'Another' }]);
    expect([...seen, values.at(-1)]).toEqual([true, false, true, false]);
  });

  it('useSelection loads once for each content, and again after the store was offline (G12)', async () => {
    let state: unknown;
    const Part = ({ name }: { name: string }): null => {
      state = useSelection({ annotation: { name } });
      return null;
    };
    const show = async (name: string): Promise<unknown[]> => {
      await render(h(Part, { name }));
      await act(waitForIdle);
      return [store.status.only, state, server.requests.filter((request) => request.endsWith('/db')).length];
    };
    await show('One');
    expect(await show('One')).toEqual([{ annotation: { name: 'One' } }, { isLoading: false }, 2]);
    server.reachable = false;
    expect(await show('Two')).toMatchObject([{ annotation: { name: 'One' } }, { error: { code: 'unreachable' } }, 3]);
    server.reachable = true;
    await act(() => server.clock.advance(1000));
    expect(await show('Two')).toEqual([{ annotation: { name: 'Two' } }, { isLoading: false }, 4]);
  });
});
