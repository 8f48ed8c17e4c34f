/** formily on a store: a dialog is a draft and a field is a property, without mapping code. */
import { createForm, onFieldValueChange, type Field, type ArrayField } from '@formily/core';
import { describe, expect, it } from 'vitest';
import type { Store } from '../../src/api.js';
import { bindForm, formilySchema } from '../../src/formily/index.js';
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

describe('a formily schema', () => {
  it('chooses components by type, and the contract can override them (G4)', () => {
    const properties = {
      id: { type: 'string' },
      size: { type: 'number', minimum: 0, maximum: 9, 'x-reactions': '{{dim}}', 'x-sql': { index: true } },
      note: { type: 'string', 'x-component': 'textarea' },
      ink: { enum: ['red'], type: 'string', 'x-component': 'Ink' },
    };
    const document = { properties: { sign: { type: 'array', items: { type: 'object', properties } } } };
    expect(formilySchema(document, 'sign/1')).toMatchObject({
      type: 'object',
      properties: {
        id: { type: 'string', title: 'Id', 'x-component': 'Input', 'x-decorator': 'FormItem' },
        size: {
          type: 'number',
          'x-component': 'Slider',
          'x-component-props': { min: 0, max: 9 },
          'x-reactions': '{{dim}}',
        },
        note: { 'x-component': 'Input.TextArea' },
        ink: { 'x-component': 'Ink', enum: [{ label: 'red', value: 'red' }] },
      },
    });
    expect(JSON.stringify(formilySchema(document, 'sign/1'))).not.toContain('x-sql');
  });

  it('has the language that you ask for, and merges your props with the generated ones (G29)', () => {
    const size = { type: 'number', minimum: 1, 'x-i18n': { zh: { title: '大小' } }, 'x-component-props': { min: 2 } };
    const component = () => ({ 'x-component': 'Dial', 'x-component-props': { min: 3, max: 4 } });
    const document = { properties: { sign: { type: 'object', properties: { size } } } };
    expect(formilySchema(document, 'sign/size', { language: 'zh-CN', component })).toMatchObject({
      title: '大小',
      'x-component': 'Dial',
      'x-component-props': { 'aria-label': '大小', min: 2, max: 4 },
    });
  });

  it('names the file picker for an asset, with its pattern (G14)', () => {
    const properties = { id: { type: 'string' }, model: { type: 'string', format: 'asset', pattern: '\\.glb$' } };
    const document = { properties: { layer: { type: 'array', items: { type: 'object', properties } } } };
    expect(formilySchema(document, 'layer/1/model')).toMatchObject({
      'x-component': 'AssetPicker',
      'x-component-props': { pattern: '\\.glb$', required: false, 'aria-label': 'Model' },
    });
  });
});

describe('a formily form', () => {
  it('writes input to a draft and saves it as one mutation (G4)', async () => {
    const { server, store } = await setUp();
    const { form, save } = saved(bindForm(store, 'annotation/a1'));
    const size = form.createField({ name: 'size', basePath: 'text.font' });
    expect(size.value).toBe(12);
    for (const value of [13, 14, 15]) await size.onInput(value);
    expect([store.get('annotation/a1/text/font/size'), server.pushes]).toEqual([15, []]);
    save({ tag: 'dialog' });
    await waitForIdle();
    expect(server.pushes).toMatchObject([
      { changes: [['u', 'annotation', ['a1'], { 'text.font.size': 15 }]], tag: 'dialog' },
    ]);
  });

  it('shows remote changes and linked fields without writing them back (G4)', async () => {
    const { server, store } = await setUp();
    const seen: unknown[] = [];
    const form = createForm({ effects: () => onFieldValueChange('x', (field) => seen.push((field as Field).value)) });
    const bound = bindForm(store, 'annotation/a1', { form });
    form.createField({ name: 'x' });
    server.commit([['u', 'annotation', ['a1'], { x: 7 }, { x: 1 }]]);
    await waitForIdle();
    expect([seen.at(-1), bound.draft!.changes, server.pushes]).toEqual([7, [], []]);
    bound.cancel();
  });

  it('saves values set by reactions, resets and the application together with the input (G4)', async () => {
    const { server, store } = await setUp();
    const form = createForm({
      effects: () => onFieldValueChange('x', ({ value }: Field) => form.setValuesIn('count', value * 2)),
    });
    const { save } = saved(bindForm(store, 'annotation/a1', { form }));
    const x = form.createField({ name: 'x' });
    form.createField({ name: 'count' });
    form.createField({ name: 'name' }).setValue('Two');
    await x.onInput(5);
    expect(store.get('annotation/a1')).toMatchObject({ x: 5, count: 10, name: 'Two' });
    await form.reset('count');
    expect(store.get('annotation/a1/count')).toBe(undefined);
    save();
    await waitForIdle();
    expect(server.pushes).toMatchObject([{ changes: [['u', 'annotation', ['a1'], { x: 5, name: 'Two' }]] }]);
  });

  it('shows an invalid value at its field and saves nothing until it is valid (G4)', async () => {
    const { server, store } = await setUp();
    const bound = bindForm(store, 'annotation/a1');
    const [x, own] = ['x', 'confirmed'].map((name) => bound.form.createField({ name }));
    await own!.onInput('yes');
    expect([own!.value, own!.selfErrors, bound.draft!.changes]).toEqual(['yes', [], []]);
    await x!.onInput('wide');
    expect([x!.selfErrors, x!.value, bound.draft!.changes]).toEqual([['x must be a number'], 'wide', []]);
    expect(() => bound.save()).toThrow('x must be a number');
    await x!.onInput(4);
    expect([x!.selfErrors, bound.draft!.changes]).toEqual([[], ['annotation/a1/x']]);
    await x!.onInput('wide');
    bound.cancel();
    expect([x!.selfErrors, x!.value, server.pushes]).toEqual([[], 1, []]);
  });

  it('edits the items of a nested list, including new ones (G4)', async () => {
    const { server, store } = await setUp();
    const { form, save } = saved(bindForm(store, 'annotation/a1'));
    const points: ArrayField = form.createArrayField({ name: 'points' });
    await form.createField({ name: 'x', basePath: 'points.0' }).onInput(5);
    await points.push({ id: 'p2', x: 9, marks: [] });
    save();
    await waitForIdle();
    const [push] = server.pushes as unknown as { changes: unknown[] }[];
    expect(push!.changes).toMatchObject([
      ['u', 'annotation.points', ['a1', 'p1'], { x: 5 }],
      ['i', 'annotation.points', ['a1', 'p2'], { x: 9 }],
    ]);
    server.commit([['d', 'annotation.points', ['a1', 'p1'], null, {}]] as never);
    await waitForIdle();
    expect(points.value.map(({ id }: { id: string }) => id)).toEqual(['p2']);
  });

  it('shows validation errors, conflicts and other editors at the field (G4)', async () => {
    const { server, store } = await setUp();
    const bound = bindForm(store, 'annotation/a1');
    const field = bound.form.createField({ name: 'x' });
    await field.onInput(5000);
    expect(field.selfErrors.join()).toContain('1000');
    await field.onInput(5);
    expect(field.selfErrors).toEqual([]);
    server.commit([['u', 'annotation', ['a1'], { x: 7 }, { x: 1 }]]);
    server.broadcast({
      type: 'presence',
      peers: { [ANNA]: { field: 'annotation/a1/x' } },
      users: { [ANNA]: { user: 'anna', role: 'editor', can_edit: true } },
    });
    await waitForIdle();
    expect(field.data).toMatchObject({ conflict: { theirs: 7, mine: 5 }, editors: [{ user: 'anna' }] });
    bound.resolve('x', 'theirs');
    expect([field.value, field.data.conflict]).toEqual([7, undefined]);
    field.onFocus({} as never);
    expect(server.received.at(-1)).toMatchObject({ type: 'presence', state: { field: 'annotation/a1/x' } });
    bound.close();
    expect(store.drafts).toEqual([]);
  });

  it('accepts any spelling of the path of its row, and does not disturb typing (G4)', async () => {
    const { server, store } = await setUp();
    server.commit([['i', 'annotation', ['Größe 1'], { name: 'One', order: 'a1' }]]);
    await waitForIdle();
    const bound = bindForm(store, 'annotation/Größe 1');
    const field = bound.form.createField({ name: 'x' });
    await field.onInput(5000);
    expect(field.selfErrors.join()).toContain('1000');
    await field.onInput(5);
    server.commit([['u', 'annotation', ['Größe 1'], { x: 7 }]]);
    await waitForIdle();
    expect(field.data).toMatchObject({ conflict: { theirs: 7, mine: 5 } });
    await field.onInput('12 k');
    server.commit([['u', 'annotation', ['Größe 1'], { note: 'hers' }]]);
    await waitForIdle();
    expect([field.value, bound.form.values.note]).toEqual(['12 k', 'hers']);
  });

  it('keeps every number exactly, and reports invalid ones (G4)', async () => {
    const { server, store } = await setUp();
    server.commit([['u', 'annotation', ['a1'], { count: 2n ** 60n }]]);
    await waitForIdle();
    const bound = bindForm(store, 'annotation/a1');
    const [count, x] = ['count', 'x'].map((name) => bound.form.createField({ name }));
    expect(count!.value).toBe(2n ** 60n);
    await count!.onInput(2n ** 60n + 1n);
    server.commit([['u', 'annotation', ['a1'], { count: 2n ** 61n }]]);
    await waitForIdle();
    expect(count!.data).toMatchObject({ conflict: { theirs: 2n ** 61n, mine: 2n ** 60n + 1n } });
    for (const typed of [12, NaN]) await x!.onInput(typed);
    expect([x!.selfErrors, x!.value, store.get('annotation/a1/x')]).toEqual([['x must be a finite number'], NaN, 1]);
  });

  it('accepts numbers as text, shows them as typed, and resets an emptied field (G5)', async () => {
    const { store } = await setUp();
    const { form } = bindForm(store, 'annotation/a1');
    const x = form.createField({ name: 'x' });
    const shown: unknown[] = [];
    for (const text of ['12', '1', '', '0.10']) {
      await x.onInput(text);
      shown.push([x.value, store.get('annotation/a1/x'), x.selfErrors]);
    }
    expect(shown).toEqual([
      ['12', 12, []],
      ['1', 1, []],
      ['', 0, []],
      ['0.10', 0.1, []],
    ]);
  });

  it('stores the Date of a picker as text (G4)', async () => {
    const { store } = await setUp();
    const { form } = bindForm(store, 'annotation/a1');
    await form.createField({ name: 'note' }).onInput(new Date(0));
    expect(store.get('annotation/a1/note')).toBe('1970-01-01T00:00:00.000Z');
  });

  it('continues with a new draft after OK and Cancel, and gets rejected changes back (G30)', async () => {
    const { server, store } = await setUp();
    const bound = bindForm(store, 'annotation/a1');
    const x = bound.form.createField({ name: 'x' });
    bound.cancel();
    await x.onInput(2);
    bound.save();
    await x.onInput(3);
    await waitForIdle();
    expect([server.pushes.length, bound.draft!.changes]).toEqual([1, ['annotation/a1/x']]);
    server.rejectionOf = () => 'invalid';
    server.errors = [{ message: 'too far', table: 'annotation', key: ['a1'], pointer: '/x' }];
    bound.save();
    await waitForIdle();
    expect([x.value, x.selfErrors, store.drafts, store.rejected.list]).toEqual([3, ['too far'], [bound.draft], []]);
  });

  it('is disabled for a reader, and gets a draft when they become an editor (G30)', async () => {
    const { server, store } = await setUp();
    server.broadcast({ type: 'rights', role: 'reader' });
    await waitForIdle();
    const bound = bindForm(store, 'annotation/a1');
    const [x, id] = ['x', 'id'].map((name) => bound.form.createField({ name }));
    expect([x!.pattern, bound.draft]).toEqual(['disabled', undefined]);
    server.broadcast({ type: 'rights', role: 'editor' });
    await waitForIdle();
    await x!.onInput(2);
    expect([x!.pattern, id!.pattern, bound.draft!.changes]).toEqual(['editable', 'disabled', ['annotation/a1/x']]);
  });

  it('shows an item that another user inserts before the others (G30)', async () => {
    const { server, store } = await setUp();
    const { form } = bindForm(store, 'annotation/a1');
    server.commit([['i', 'annotation.points', ['a1', 'p0'], { _order: 'Zz', x: 5 }]]);
    await waitForIdle();
    expect(form.values.points).toMatchObject([{ id: 'p0' }, { id: 'p1' }]);
  });

  it('gives new and copied items their own keys, also without a draft (G29)', async () => {
    const { store } = await setUp();
    const { form } = bindForm(store, 'annotation/a1', { draft: false });
    await form.createArrayField({ name: 'points' }).push({ id: 'p1', x: 2 }, { x: 3 });
    await waitForIdle();
    expect(store.get('annotation/a1/points')).toMatchObject([{ id: 'p1', x: 1 }, { x: 2 }, { x: 3 }]);
    expect(form.values.points).toEqual(store.get('annotation/a1/points'));
  });

  it('gives a new item a key of the format that the contract asks for (G29)', async () => {
    const list = (properties: object) => ({ type: 'array', items: { type: 'object', required: ['id'], properties } });
    const steps = list({ id: { type: 'string', format: 'uuid' } });
    const server = new FakeServer(ENGINES[0]!, { properties: { task: list({ id: { type: 'string' }, steps }) } });
    server.commit([['i', 'task', ['t1'], {}]]);
    const store = await connectStore(server);
    await bindForm(store, 'task/t1').form.createArrayField({ name: 'steps' }).push({});
    expect(store.get('task/t1/steps')).toEqual([{ id: expect.stringMatching(/^[0-9a-f]{8}-[0-9a-f-]{27}$/) }]);
  });

  it('writes fields inside layouts and inside JSON values, and obeys your validators (G4)', async () => {
    const { store } = await setUp();
    const bound = bindForm(store, 'annotation/a1');
    bound.form.createVoidField({ name: 'grid' });
    await bound.form.createField({ name: '0', basePath: 'tags' }).onInput('new');
    await bound.form.createField({ name: 'x', basePath: 'grid', validator: () => 'too odd' }).onInput(3);
    expect(store.get('annotation/a1')).toMatchObject({ x: 3, tags: ['new'] });
    expect(() => bound.save()).toThrow('too odd');
  });

  it('shows a server rejection at the field if there is no draft (G4)', async () => {
    const { server, store } = await setUp();
    const bound = bindForm(store, 'annotation/a1', { draft: false });
    const field = bound.form.createField({ name: 'x' });
    server.rejectionOf = () => 'invalid';
    server.errors = [{ message: 'too far', table: 'annotation', key: ['a1'], pointer: '/x' }];
    await field.onInput(99);
    await waitForIdle();
    expect([field.selfErrors, field.value]).toEqual([['too far'], 1]);
    bound.close();
  });
});

function saved(bound: ReturnType<typeof bindForm>) {
  return { form: bound.form, save: bound.save.bind(bound) };
}
