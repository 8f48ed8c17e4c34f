/** Forms generated from the contract: field descriptions and bound fields. */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { Sent, Store, Tree } from '../../src/api.js';
import { bindField, fieldsAt, type Field, type FieldState } from '../../src/forms/index.js';
import { readContract, tableFields } from '../../src/tables.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const ANNA = 'a'.repeat(32);

async function setUp(): Promise<{ server: FakeServer; store: Store }> {
  const server = new FakeServer(ENGINES[0]!, SCENE);
  server.commit([
    ['i', 'annotation', ['a1'], { name: 'One', order: 'a0', x: 1 }],
    ['i', 'annotation.points', ['a1', 'p1'], { _order: 'a0', x: 1 }],
  ]);
  return { server, store: await connectStore(server) };
}

function recordStates(field: Field): FieldState[] {
  const states = [field.get()];
  field.follow(() => states.push(field.get()));
  return states;
}

describe('fields of a contract', () => {
  const document = {
    properties: {
      sign: {
        type: 'array',
        items: {
          type: 'object',
          'x-sql': { key: 'id' },
          properties: {
            id: { type: 'string', readOnly: true },
            fontSize: { type: 'integer', minimum: 1, maximum: 9, default: 3, 'x-component': 'Slider', 'x-index': 2 },
            board: { type: 'string', maxLength: 64, 'x-sql': { references: 'board' } },
            look: {
              type: 'object',
              title: 'Look',
              properties: {
                ink: { enum: ['red', 'blue'], type: 'string', default: 'red' },
                data: { type: ['string', 'number'] },
              },
            },
            points: {
              type: 'array',
              items: { type: 'object', properties: { id: { type: 'string' }, x: { type: 'number', multipleOf: 0.5 } } },
            },
          },
        },
      },
    },
  };

  it('have title, type, limits and choices, and pass on `x-` keywords (G4)', () => {
    const [id, size, board, look, points] = fieldsAt(document, 'sign/1').fields;
    expect(id).toMatchObject({ kind: 'string', title: 'Id', readOnly: true, extra: {} });
    expect(size).toMatchObject({
      kind: 'integer',
      title: 'Font size',
      minimum: 1,
      maximum: 9,
      step: 1,
      default: 3,
      extra: { 'x-component': 'Slider', 'x-index': 2 },
    });
    expect(board).toMatchObject({ kind: 'string', maxLength: 64, references: 'board', extra: {} });
    expect(look).toMatchObject({
      kind: 'object',
      title: 'Look',
      fields: [{ choices: [{ value: 'red' }, { value: 'blue' }] }, { kind: 'json' }],
    });
    expect(points).toMatchObject({ kind: 'list', fields: [{ name: 'id' }, { name: 'x', step: 0.5 }] });
  });

  it('have the kinds that the contract reference names (G4)', () => {
    const page = readFileSync(new URL('../../../docs/contract.md', import.meta.url), 'utf8');
    const contract = JSON.parse(/^```json\n([\s\S]*?)^```/m.exec(page)![1]!) as Record<string, unknown>;
    const shown = [...page.matchAll(/ \| `([\w/]+)` \| `(\w+)` \|$/gm)].map(
      ([, path, kind]) => [path!, kind!] as const,
    );
    expect(shown).toHaveLength(10);
    for (const [path, kind] of shown) expect([path, fieldsAt(contract, path).kind]).toEqual([path, kind]);
  });

  it('have one title for a list and one for its items', () => {
    const items = { type: 'object', title: 'Door', properties: { id: { type: 'string' } } };
    const door = { type: 'array', title: 'Doors', 'x-i18n': { zh: { title: '门' } }, items };
    expect(fieldsAt({ properties: { door } }, 'door')).toMatchObject({ title: 'Doors', itemTitle: 'Door' });
    expect(fieldsAt({ properties: { door } }, 'door', 'zh').title).toBe('门');
  });

  it('can be listed for a table that no path leads to', () => {
    const { tables } = readContract({ properties: { 'in/out': { type: 'array', items: { type: 'object' } } } }, '');
    expect(tableFields(tables.get('in/out')!).title).toBe('In/out');
  });

  it('can be listed for a list, an object or one property (G4)', () => {
    expect(fieldsAt(document, 'sign').kind).toBe('list');
    expect(fieldsAt(document, 'sign/1/look/ink').choices?.map(({ title }) => title)).toEqual(['red', 'blue']);
    expect(() => fieldsAt(document, 'sign/1/none')).toThrow('no property none');
  });
});

describe('a bound field', () => {
  it('shows and writes its property, and whether it differs from the default (G4)', async () => {
    const { server, store } = await setUp();
    const field = bindField(store, 'annotation/a1/text/font/size');
    const states = recordStates(field);
    field.set(20);
    field.reset();
    await waitForIdle();
    expect(states.map(({ value, changed }) => [value, changed])).toEqual([
      [12, false],
      [20, true],
      [12, false],
    ]);
    expect(server.pushes).toHaveLength(2);
  });

  it('writes to its draft, and marks changes by others (G4)', async () => {
    const { server, store } = await setUp();
    const draft = store.draft('annotation/a1');
    const field = bindField(store, 'annotation/a1/x', { draft });
    const states = recordStates(field);
    field.set(5);
    server.commit([['u', 'annotation', ['a1'], { x: 7 }, { x: 1 }]]);
    await waitForIdle();
    expect([field.get().value, field.get().drafted, field.get().conflict, server.pushes]).toMatchObject([
      5,
      true,
      { theirs: 7, mine: 5 },
      [],
    ]);
    field.resolve('theirs');
    expect([states.at(-1)!.value, states.at(-1)!.drafted, states.at(-1)!.conflict]).toEqual([7, false, undefined]);
  });

  it('finds conflicts, changes, errors and editors for any spelling of its path (G4)', async () => {
    const { server, store } = await setUp();
    const draft = store.draft('annotation/a1');
    const field = bindField(store, 'annotation/a1/text.font.size', { draft });
    recordStates(field);
    field.set(-4);
    server.commit([['u', 'annotation', ['a1'], { 'text.font.size': 7 }, { 'text.font.size': null }]]);
    server.broadcast({
      type: 'presence',
      peers: { [ANNA]: { field: 'annotation/a1/text/font/size' } },
      users: { [ANNA]: { role: 'editor', can_edit: true } },
    });
    await waitForIdle();
    const path = 'annotation/a1/text/font/size';
    expect(field.get()).toMatchObject({
      value: -4,
      drafted: true,
      conflict: { path, theirs: 7 },
      errors: [{ path }],
      editors: [{ client: ANNA }],
    });
    field.resolve('theirs');
    expect(field.get()).toMatchObject({ value: 7, drafted: false, conflict: undefined });
  });

  it('shows validation errors of the draft or the server until it is written again (G4)', async () => {
    const { server, store } = await setUp();
    const draft = store.draft();
    const drafted = bindField(store, 'annotation/a1/text/font/size', { draft });
    recordStates(drafted);
    drafted.set(-4);
    expect(drafted.get().errors).toMatchObject([{ path: 'annotation/a1/text/font/size' }]);
    draft.cancel();
    const field = bindField(store, 'annotation/a1/x');
    const other = bindField(store, 'annotation/a1/name');
    [field, other].forEach(recordStates);
    server.rejectionOf = () => 'invalid';
    server.errors = [{ message: 'too far', table: 'annotation', key: ['a1'], pointer: '/x' }];
    field.set(99);
    await waitForIdle();
    expect([field.get().errors, other.get().errors, field.get().value]).toMatchObject([
      [{ message: 'too far', code: 'invalid' }],
      [],
      1,
    ]);
    field.set(2);
    expect(field.get().errors).toEqual([]);
  });

  it('shows a rejection of its property in every panel until the value changes (G4)', async () => {
    const { server, store } = await setUp();
    const panels = [bindField(store, 'annotation/a1/x'), bindField(store, 'annotation/a1/x')];
    const other = bindField(store, 'annotation/a1/name');
    [...panels, other].forEach(recordStates);
    server.rejectionOf = () => 'invalid';
    server.errors = [{ message: 'too far', table: 'annotation', key: ['a1'], pointer: '/x' }];
    store.transact((t) => t.set('annotation/a1', { x: 99, name: 'Far' }));
    await waitForIdle();
    expect([...panels, other].map((field) => field.get().errors.map(({ message }) => message))).toEqual([
      ['too far'],
      ['too far'],
      [],
    ]);
    server.commit([['u', 'annotation', ['a1'], { x: 7 }, { x: 1 }]]);
    await waitForIdle();
    expect(panels.map((field) => field.get().errors)).toEqual([[], []]);
  });

  it('shows only the rejection of its own property among twenty (G4)', async () => {
    const { server, store } = await setUp();
    const fields = ['x', 'count'].map((name) => bindField(store, `annotation/a1/${name}`));
    fields.forEach(recordStates);
    server.errors = [{ message: 'not ten', table: 'annotation', key: ['a1'], pointer: '/x' }];
    server.rejectionOf = ({ id }) => ((id as unknown as [string, number])[1] === 10 ? 'invalid' : undefined);
    const sent = Array.from({ length: 20 }, (_, n) =>
      store.set(n === 9 ? 'annotation/a1/x' : 'annotation/a1/count', n + 1),
    );
    expect((await Promise.all(sent.map(({ confirmed }) => confirmed))).map(({ kind }) => kind)).toEqual(
      sent.map((_, n) => (n === 9 ? 'rejected' : 'committed')),
    );
    expect(fields.map((field) => [field.get().value, field.get().errors.map(({ message }) => message)])).toEqual([
      [1, ['not ten']],
      [20, []],
    ]);
  });

  it('uses a custom write function (G4)', async () => {
    const { server, store } = await setUp();
    const write = (path: string, value: Tree): Sent =>
      store.transact((t) => [path, 'annotation/a1/count'].forEach((one) => t.set(one, value)));
    const field = bindField(store, 'annotation/a1/x', { write });
    recordStates(field);
    field.set(5);
    await waitForIdle();
    expect([server.pushes.length, field.get().value, store.get('annotation/a1/count')]).toEqual([1, 5, 5]);
  });

  it('shows its other editors (G4)', async () => {
    const { server, store } = await setUp();
    const field = bindField(store, 'annotation/a1/x');
    recordStates(field);
    server.broadcast({
      type: 'presence',
      peers: { [ANNA]: { field: 'annotation/a1/x' } },
      users: { [ANNA]: { user: 'anna', role: 'editor', can_edit: true } },
    });
    await waitForIdle();
    expect(field.get().editors).toEqual([{ client: ANNA, user: 'anna' }]);
    field.focus();
    expect(server.received.at(-1)).toMatchObject({ type: 'presence', state: { field: 'annotation/a1/x' } });
  });
});

it.each([{ type: 'string' }, {}])(
  'labels choices in its language, and lists them in an error: %j (G4)',
  async (type) => {
    const oneOf = [{ const: 'a', title: 'Day', 'x-i18n': { zh: { title: '白天' } } }, { const: 'b' }];
    const contract = { properties: { site: { type: 'object', properties: { light: { ...type, oneOf } } } } };
    const field = bindField(await connectStore(new FakeServer(ENGINES[0]!, contract)), 'site/light', {
      language: 'zh-CN',
    });
    recordStates(field);
    field.set('c');
    expect(field.get().node!.choices!.map(({ title }) => title)).toEqual(['白天', 'b']);
    expect(field.get().errors.map(({ message }) => message)).toEqual(['it must be one of ["a","b"]']);
  },
);
