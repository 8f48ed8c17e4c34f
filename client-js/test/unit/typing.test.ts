// @vitest-environment jsdom
/** Typing into fields: incomplete input is shown but not stored, and throws nothing. */
import { act, createElement as h, type ChangeEvent, type ReactElement } from 'react';
import { createRoot } from 'react-dom/client';
import { effectScope, createApp, isRef } from 'vue';
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { Store, Tree } from '../../src/api.js';
import { bindField, type Field } from '../../src/forms/index.js';
import { DraftProvider, StoreProvider, useList, useQuery, useValue } from '../../src/react/index.js';
import { value } from '../../src/svelte/index.js';
import { storePlugin, useValue as useVueValue } from '../../src/vue/index.js';
import { ENGINES } from '../engines.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

(globalThis as { IS_REACT_ACT_ENVIRONMENT?: boolean }).IS_REACT_ACT_ENVIRONMENT = true;

const CONTRACT = {
  type: 'object',
  properties: {
    sign: {
      type: 'array',
      items: {
        type: 'object',
        required: ['id', 'weight'],
        properties: {
          id: { type: 'string' },
          ink: { type: 'string', pattern: '^#[0-9a-f]{6}$', default: '#ffffff' },
          title: { type: 'string', maxLength: 4 },
          size: { type: 'number', minimum: 10, default: 12 },
          count: { type: 'integer' },
          weight: { type: 'number' },
          kind: { type: 'string', enum: ['red', 'blue'] },
        },
      },
    },
  },
};

async function setUp(): Promise<{ server: FakeServer; store: Store }> {
  const server = new FakeServer(ENGINES[0]!, CONTRACT);
  server.commit([['i', 'sign', ['s'], { weight: 120 }]]);
  return { server, store: await connectStore(server) };
}

/** What the field shows and what is stored after each step. */
function typeInto(store: Store, field: Field, ...steps: Tree[]): [shown: Tree | undefined, stored: Tree | undefined][] {
  return steps.map((step) => {
    field.set(step);
    return [field.get().value, store.get(field.path)];
  });
}

afterEach(() => document.dispatchEvent(new Event('focusout')));

describe('a field', () => {
  it('shows the text as typed with its validation error, and stores it once it is valid (G5)', async () => {
    const { server, store } = await setUp();
    const field = bindField(store, 'sign/s/ink');
    expect(typeInto(store, field, '', '#12ab3')).toEqual([
      ['', '#ffffff'],
      ['#12ab3', '#ffffff'],
    ]);
    expect(field.get().errors).toMatchObject([
      { path: 'sign/s/ink', code: 'invalid', message: expect.stringContaining('pattern') },
    ]);
    expect([typeInto(store, field, '#12ab34'), field.get().errors]).toEqual([[['#12ab34', '#12ab34']], []]);
    await waitForIdle();
    expect(server.pushes).toHaveLength(1);
    expect(typeInto(store, bindField(store, 'sign/s/title'), 'abcd', 'abcde', 'abc')).toEqual([
      ['abcd', 'abcd'],
      ['abcde', 'abcd'],
      ['abc', 'abc'],
    ]);
    expect(typeInto(store, bindField(store, 'sign/s/kind'), 'r', 'red')).toEqual([
      ['r', undefined],
      ['red', 'red'],
    ]);
  });

  it('accepts numbers as they are typed, and stores no remaining digit of an emptied field (G5)', async () => {
    const { store } = await setUp();
    const [weight, size, count] = ['weight', 'size', 'count'].map((name) => bindField(store, `sign/s/${name}`));
    expect(typeInto(store, weight!, 12, 1, NaN)).toEqual([
      [12, 12],
      [1, 1],
      ['', 120],
    ]);
    expect(weight!.get().errors).toMatchObject([{ message: 'weight is required' }]);
    expect(typeInto(store, weight!, '-', '-0', '-0.', '-0.1', '-0.10', '1e', '1e2', '１２')).toEqual([
      ['-', 120],
      ['-0', 0],
      ['-0.', 0],
      ['-0.1', -0.1],
      ['-0.10', -0.1],
      ['1e', 120],
      ['1e2', 100],
      ['１２', 12],
    ]);
    expect(typeInto(store, size!, '1', '15', '1', '')).toEqual([
      ['1', 12],
      ['15', 15],
      ['1', 12],
      ['', 12],
    ]);
    expect(typeInto(store, count!, '1.', '1.5', '9007199254740993')).toEqual([
      ['1.', 1],
      ['1.5', undefined],
      ['9007199254740993', 9007199254740993n],
    ]);
  });

  it('shows the stored value when it loses focus, and keeps invalid input until another user changes the value (G5)', async () => {
    const { server, store } = await setUp();
    const [weight, ink] = [bindField(store, 'sign/s/weight'), bindField(store, 'sign/s/ink')];
    typeInto(store, weight, '0.10');
    typeInto(store, ink, '#1');
    server.commit([['u', 'sign', ['s'], { ink: '#000000' }, { ink: null }]]);
    await waitForIdle();
    expect([weight.get().value, ink.get().value]).toEqual(['0.10', '#1']);
    document.dispatchEvent(new Event('focusout'));
    expect([weight.get().value, ink.get().value]).toEqual([0.1, '#000000']);
  });

  it('reports a deleted row without throwing (G5)', async () => {
    const { server, store } = await setUp();
    const field = bindField(store, 'sign/s/title');
    field.get();
    server.commit([['d', 'sign', ['s']]]);
    await waitForIdle();
    expect(typeInto(store, field, 'late')).toEqual([['late', undefined]]);
    expect(field.get().errors).toMatchObject([{ code: 'not_found' }]);
  });
});

it('a draft with an invalid value cannot be saved and stores nothing of it (E6)', async () => {
  const { server, store } = await setUp();
  const draft = store.draft('sign/s');
  for (const number of [12, 1, NaN]) draft.set('sign/s/weight', number);
  expect([draft.errors, draft.changes]).toMatchObject([
    [{ path: 'sign/s/weight', code: 'invalid', message: 'weight must be a finite number' }],
    [],
  ]);
  expect(() => draft.save()).toThrow('weight must be a finite number');
  draft.set('sign/s/weight', 15);
  expect(draft.errors).toEqual([]);
  draft.set('sign/s/weight', 'wide');
  draft.revert('sign/s');
  expect([draft.errors, draft.save(), server.pushes]).toEqual([[], undefined, []]);
  expect(() => store.draft('sign/s').set('sign/t/weight', NaN)).toThrow('is outside the scope of this draft');
});

describe('the bindings', () => {
  async function render(store: Store, element: ReactElement): Promise<HTMLElement> {
    const page = document.createElement('main');
    await act(async () => createRoot(page).render(h(StoreProvider, { store }, element)));
    return page;
  }

  it.each(['store', 'draft'])('a React field with a pattern accepts partial input, in the %s (G5)', async (where) => {
    const { store } = await setUp();
    const Input = (): ReactElement => {
      const [ink, setInk] = useValue<string>('sign/s/ink');
      return h('input', {
        value: ink,
        onChange: (event: ChangeEvent<HTMLInputElement>) => void setInk(event.target.value),
      });
    };
    const page = await render(
      store,
      h(DraftProvider, { draft: where === 'draft' ? store.draft() : undefined }, h(Input)),
    );
    const input = page.querySelector('input')!;
    const shown: string[] = [];
    for (const letter of ['', ...'#12ab34']) {
      const text = letter === '' ? '' : input.value + letter;
      Object.getOwnPropertyDescriptor(HTMLInputElement.prototype, 'value')!.set!.call(input, text);
      await act(async () => void input.dispatchEvent(new Event('input', { bubbles: true })));
      shown.push(input.value);
    }
    expect([shown.slice(0, 3), shown.at(-1), store.get('sign/s/ink')]).toEqual([['', '#', '#1'], '#12ab34', '#12ab34']);
  });

  it('show nothing for properties that the contract lacks, and update when they are added (S16)', async () => {
    const warned = vi.spyOn(console, 'warn').mockImplementation(() => undefined);
    const { server, store } = await setUp();
    const Part = (): ReactElement =>
      h(
        'p',
        null,
        JSON.stringify([
          useValue('sign/s/colour')[0],
          useValue('board/1/x')[0],
          useList('board'),
          useQuery('SELECT * FROM board'),
        ]),
      );
    const page = await render(store, h('div', null, h(Part), h(Part)));
    expect(page.textContent).toBe('[null,null,[],[]]'.repeat(2));
    const warnings = warned.mock.calls.map(([text]) => text as string);
    expect([warnings.length, warnings[0]]).toEqual([4, 'sharelite: sign/s/colour: sign has no property colour']);
    const contract = structuredClone(CONTRACT);
    Object.assign(contract.properties.sign.items.properties, { colour: { type: 'string', default: 'red' } });
    await act(async () => {
      server.append([], {
        kind: 'schema',
        contract,
        contract_hash: 'hash-2',
        steps: ['ALTER TABLE sign ADD COLUMN colour TEXT'],
      });
      await waitForIdle();
    });
    expect(page.textContent).toBe('["red",null,[],[]]'.repeat(2));
    warned.mockRestore();
  });

  it('Vue and Svelte show partial input (G5)', async () => {
    const { store } = await setUp();
    const app = createApp({}).use(storePlugin(store));
    const ink = app.runWithContext(() => effectScope().run(() => useVueValue<string>('sign/s/ink'))!);
    ink.value = '#12';
    expect([isRef(ink), ink.value, ink.errors.value.length, store.get('sign/s/ink')]).toEqual([
      true,
      '#12',
      1,
      '#ffffff',
    ]);
    ink.value = '#123456';
    const size = value<Tree>(store, 'sign/s/size');
    const seen: unknown[] = [];
    size.subscribe((one) => seen.push(one));
    size.set('1');
    size.set('14');
    expect([ink.value, ink.errors.value, seen, store.get('sign/s/size')]).toEqual(['#123456', [], [12, '1', '14'], 14]);
  });
});
