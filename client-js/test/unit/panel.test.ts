// @vitest-environment jsdom
/** The property panel. tests/browser/test_property_panel.py has what needs a real browser. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { act, createElement as h } from 'react';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Store, Tree } from '../../src/api.js';
import { readContract } from '../../src/contract/read-contract.js';
import type { Operation } from '../../src/core/core-types.js';
import { mountPropertyPanel, PANEL_DRAFT, type MountOptions, type PropertyInputProps } from '../../src/panel/index.js';
import { columnSegments, listPath } from '../../src/paths/build-paths.js';
import { openText } from '../../src/text/index.js';
import { ENGINES } from '../engines.js';
import { FakeServer } from '../fake/server.js';
import { connectStore, waitForIdle } from '../fake/store.js';

(globalThis as { IS_REACT_ACT_ENVIRONMENT?: boolean }).IS_REACT_ACT_ENVIRONMENT = true;

const TEXT = { type: 'string' };
const NUMBER = { type: 'number', default: 0 };
const zh = (title: string) => ({ 'x-i18n': { zh: { title } } });
const list = (properties: object, required = ['id'], more = {}) => ({
  type: 'array',
  items: { type: 'object', required, properties },
  ...more,
});
const SIGN = {
  id: TEXT,
  name: { ...TEXT, minLength: 2, ...zh('名称') },
  layer: { ...TEXT, 'x-sql': { references: 'layer' } },
  shape: {
    ...TEXT,
    default: 'o',
    oneOf: [
      { const: 'o', title: 'Round', ...zh('圆形') },
      { const: 'x', title: 'Cross' },
    ],
  },
  visible: { type: 'boolean', default: true },
  position: { type: 'object', properties: { x: NUMBER, y: NUMBER, z: NUMBER } },
  range: { type: 'array', items: { type: 'number' }, minItems: 2, maxItems: 2 },
  tags: { type: 'array', items: TEXT },
  limit: { type: ['integer', 'null'], default: 5 },
  data: { 'x-sql': { any: true } },
  icon: {
    type: 'object',
    ...zh('图标'),
    properties: {
      size: { type: 'number', default: 14, minimum: 1, maximum: 100, 'x-step': 0.5, ...zh('大小') },
      color: { ...TEXT, format: 'color', default: '#000000' },
    },
  },
  points: list({ id: TEXT, x: NUMBER }),
  stops: list({ town: TEXT, minutes: { type: 'integer' } }, ['town', 'minutes'], { 'x-sql': { key: 'town' } }),
};
const contractWith = (sign: object) => ({
  type: 'object',
  properties: {
    layer: list({ id: TEXT, name: TEXT }),
    sign: list(sign, ['id', 'name']),
    seat: list({ row: TEXT, number: { type: 'integer' } }, ['row', 'number'], { 'x-sql': { key: ['row', 'number'] } }),
    ticket: list({ id: { type: 'integer' } }),
  },
});
const ROWS: Operation[] = [
  ['i', 'sign', ['a'], { name: 'Exit', 'position.x': 1, limit: 5 }],
  ['i', 'sign', ['b'], { name: 'Stop', 'position.x': 2, 'icon.size': 30, limit: 5 }],
];
const SIZE = 'sign/a/icon/size';

let server: FakeServer;
let store: Store;

beforeEach(() => {
  document.documentElement.lang = '';
});

/** Runs an action, and waits until the server and the page have seen its effects. */
async function settle(action: () => unknown = () => undefined): Promise<void> {
  await act(async () => void action());
  await act(waitForIdle);
}

async function connect(contract: object = contractWith(SIGN), rows = ROWS, welcome = {}): Promise<void> {
  server = new FakeServer(ENGINES[0]!, contract);
  if (rows.length > 0) server.commit(rows);
  server.welcomeOverrides = welcome;
  const own = await connectStore(server);
  store = own;
  onTestFinished(() => own.close());
}

async function mount(props: Partial<MountOptions> = {}) {
  const element = document.body.appendChild(document.createElement('div'));
  const panel = await act(async () => mountPropertyPanel(element, { store, path: 'sign/a', ...props }));
  await settle();
  onTestFinished(async () => {
    await act(async () => panel.unmount());
    element.remove();
  });
  return { element, update: (changes: Partial<MountOptions>) => settle(() => panel.update(changes)) };
}

async function open(props: Partial<MountOptions> = {}) {
  await connect();
  return mount(props);
}

const all = (selector: string): HTMLElement[] => [...document.querySelectorAll<HTMLElement>(selector)];
const textsOf = (selector: string): string[] => all(selector).map(({ textContent }) => textContent);
const input = (name: string): HTMLInputElement => all(`[aria-label="${name}"]`).at(-1) as HTMLInputElement;
const slider = (): HTMLInputElement => all('[type=range]')[0] as HTMLInputElement;
const button = (name: string): HTMLElement | undefined =>
  all('button').find((one) => (one.getAttribute('aria-label') ?? one.textContent) === name);
const press = (name: string): Promise<void> => settle(() => button(name)!.click());
const key = (element: Element, name: string, keyCode = 0): Promise<void> =>
  settle(() => element.dispatchEvent(new KeyboardEvent('keydown', { key: name, keyCode, bubbles: true })));
const fieldPaths = (): string[] => all('.sl-field').map(({ dataset }) => dataset.path!);

function type(element: HTMLElement, value: string): Promise<void> {
  return settle(() => {
    element.focus();
    // React ignores a value that is set through the element's own property.
    Object.getOwnPropertyDescriptor(Object.getPrototypeOf(element), 'value')!.set!.call(element, value);
    element.dispatchEvent(new Event(element.tagName === 'SELECT' ? 'change' : 'input', { bubbles: true }));
  });
}

async function enter(name: string, value: string): Promise<void> {
  await type(input(name), value);
  await settle(() => input(name).blur());
}

describe('inputs', () => {
  const folders = ['../../../contracts', '../../../tests/contracts/good'].map((path) =>
    join(import.meta.dirname, path),
  );
  const files = folders.flatMap((folder) => readdirSync(folder).map((name) => [name, join(folder, name)] as const));

  it.each(files)('exist for every property of %s (G18)', async (_, file) => {
    const document = JSON.parse(readFileSync(file, 'utf8')) as Record<string, unknown>;
    await connect(document, []);
    await import('../../src/panel/file-input.js');
    const panel = await mount({ path: undefined, expanded: true });
    for (const table of readContract(document, '').tables.values()) {
      if (table.text) continue;
      const parent = table.key.slice(0, -table.own.length).map(() => 1);
      const path = listPath(table, parent);
      await panel.update({ path });
      const fields = new Map(all('[data-path]').map((field) => [field.dataset.path, field]));
      const missing = table.root.leaves.filter(({ column, schema }) => {
        const at = [path, ...(table.singleton ? [] : ['+']), ...columnSegments(column)].join('/');
        const field = fields.get(at);
        return (
          column !== table.order &&
          schema['x-component'] !== 'hidden' &&
          !field?.querySelector('input, select, textarea')
        );
      });
      expect(missing.map(({ column }) => `${table.name}.${column}`)).toEqual([]);
    }
  });

  it.each<[string, string, string, Tree | undefined]>([
    ['Name', 'Way out', 'name', 'Way out'],
    ['Shape', 'x', 'shape', 'x'],
    ['Position Y', '－２.５', 'position', { x: 1, y: -2.5, z: 0 }],
    ['Position Y', '2。5', 'position', { x: 1, y: 2.5, z: 0 }],
    ['Range 2', '7', 'range', [0, 7]],
    ['Tags', '["a"]', 'tags', ['a']],
    ['Limit', '', 'limit', null],
    ['Limit', '9007199254740993', 'limit', 9007199254740993n],
    ['Data', '7', 'data', 7],
    ['Data', '007', 'data', '007'],
    ['Color', 'FF8800', 'icon/color', '#ff8800'],
  ])('write %s = %j (G18)', async (name, text, property, value) => {
    await open();
    await enter(name, text);
    expect([store.get(`sign/a/${property}`), server.pushes.length]).toEqual([value, 1]);
  });

  it.each([
    ['1700000000000001', '1700000000000002'],
    ['9007199254740993', '9007199254740994'],
  ])('step %s to %s (G18)', async (from, to) => {
    await open();
    await enter('Limit', from);
    await key(input('Limit'), 'ArrowUp');
    expect(String(store.get('sign/a/limit'))).toBe(to);
  });

  it('ignore keywords of the wrong type (G18)', async () => {
    const odd = { toString: 1 };
    const name = { ...TEXT, 'x-component': odd, 'x-i18n': [odd], 'x-step': odd, 'x-unit': odd };
    const items = { type: 'object', properties: { id: TEXT, name }, 'x-label': [odd, 'constructor', 'name'] };
    await connect({ properties: { sign: { type: 'array', items } } }, [['i', 'sign', ['a'], { name: 'Exit' }]]);
    await mount({ language: '__proto__' });
    expect([textsOf('h2'), input('Name').value]).toEqual([['Exit'], 'Exit']);
  });

  it('reset a value to its default, also a nullable one (G18)', async () => {
    await open({ path: 'sign/b' });
    await enter('Limit', '');
    for (const name of ['Size', 'Limit', 'Position']) await press(`Reset ${name}`);
    expect(store.get('sign/b')).toMatchObject({ icon: { size: 14 }, limit: 5, position: { x: 0 } });
    expect([button('Reset Size'), button('Reset Name'), input('Id')]).toEqual([undefined, undefined, undefined]);
  });

  it('follow the language of the page and an upgrade of the contract (G18)', async () => {
    await open();
    await settle(() => {
      document.documentElement.lang = 'zh-CN';
    });
    expect([input('名称').value, textsOf('option')[0]]).toEqual(['Exit', '圆形']);
    const contract = contractWith({ ...SIGN, note: { ...TEXT, ...zh('备注') } }) as never;
    const steps = ['ALTER TABLE sign ADD COLUMN note TEXT'];
    await settle(() => server.append([], { kind: 'schema', contract, contract_hash: 'hash-2', steps }));
    expect([input('备注').value, input('名称').value]).toEqual(['', 'Exit']);
  });

  it('can be replaced, hidden and reworded (G18)', async () => {
    const Stars = ({ value, onChange, attributes }: PropertyInputProps) =>
      h('button', { ...attributes, onClick: () => onChange(Number(value) + 1) });
    await open({ inputs: { 'sign.icon.size': Stars }, hide: ['sign.tags'], texts: { ok: 'Save' }, confirm: true });
    await press('Size');
    await press('Save');
    expect([store.get(SIZE), server.pushes.length, input('Tags')]).toEqual([15, 1, undefined]);
  });
});

describe('without confirm', () => {
  it('a drag shows each value and is one mutation (G19)', async () => {
    await open();
    for (const value of ['20', '21']) await type(slider(), value);
    expect([store.get(SIZE), input('Size').value, server.pushes.length]).toEqual([21, '21', 0]);
    await settle(() => slider().dispatchEvent(new Event('change')));
    expect([store.get(SIZE), server.pushes.length, store.drafts]).toEqual([21, 1, []]);
  });

  it('Escape discards typed text (G19)', async () => {
    await open();
    await type(input('Name'), 'Typed');
    await key(input('Name'), 'Escape');
    expect([input('Name').value, server.pushes, store.drafts]).toEqual(['Exit', [], []]);
  });

  it.each([
    ['Size', '50', '500', 'Enter at most 100.'],
    ['Name', 'Ab', 'A', 'It has 1 characters, at least 2'],
    ['Tags', '[]', '[', 'This is not valid JSON.'],
  ])(
    'invalid input in %s stays with its message, and its valid beginning is not stored (G19)',
    async (name, valid, invalid, message) => {
      await open();
      const before = store.get('sign/a');
      await type(input(name), valid);
      await enter(name, invalid);
      expect([input(name).value, textsOf('[role=alert]')]).toEqual([invalid, [expect.stringContaining(message)]]);
      expect([store.get('sign/a'), server.pushes, store.drafts]).toEqual([before, [], []]);
    },
  );

  it('the Escape that ends a composition in Safari keeps the typed text (G19)', async () => {
    await open();
    await type(input('Name'), '安全出口');
    await key(input('Name'), 'Escape', 229);
    expect(input('Name').value).toBe('安全出口');
  });

  it('typed text goes to its own row when the selection changes (G19)', async () => {
    const panel = await open();
    await type(input('Name'), 'Typed');
    await panel.update({ path: 'sign/b' });
    expect([server.read('SELECT name FROM sign'), input('Name').value]).toEqual([[['Typed'], ['Stop']], 'Stop']);
  });

  it('typed text is saved although another window has cancelled its draft (G19)', async () => {
    await open();
    await type(input('Name'), 'Typed');
    await settle(() => store.drafts[0]!.cancel());
    await key(input('Name'), 'Enter');
    expect(server.read('SELECT name FROM sign')[0]).toEqual(['Typed']);
  });

  it('a rejection is shown (G21)', async () => {
    await open({ language: 'zh' });
    server.rejectionOf = () => 'unique';
    await enter('名称', 'Stop');
    expect([input('名称').value, textsOf('[role=alert] p')]).toEqual(['Exit', ['未保存：该值已被使用，请换一个']]);
  });
});

describe('with confirm', () => {
  it('the draft outlasts the selection, takes edits of the application, and is one mutation (G20)', async () => {
    const onDone = vi.fn();
    const panel = await open({ confirm: true, onDone });
    expect(button('OK')).toBeUndefined();
    await enter('Size', '20');
    await panel.update({ path: undefined });
    await settle(() => store.drafts.find(({ name }) => name === PANEL_DRAFT)!.set('sign/b/name', 'Go'));
    expect([textsOf('.sl-footer [role=status]'), server.pushes]).toEqual([['2 changes'], []]);
    await press('OK');
    expect([server.pushes.length, button('OK'), onDone.mock.calls]).toEqual([1, undefined, [['saved']]]);
  });

  it('all panels share the draft, and Cancel also drops invalid text (G20)', async () => {
    await open({ confirm: true });
    await enter('Size', '20');
    await mount({ confirm: true });
    expect(input('Size').value).toBe('20');
    await settle(() => button('Cancel')!.click());
    await enter('Name', 'Other');
    await enter('Limit', 'many');
    await settle(() => all('.sl-footer button').at(-2)!.click());
    expect([input('Size').value, input('Name').value, input('Limit').value]).toEqual(['14', 'Exit', '5']);
    expect([store.drafts, server.pushes]).toEqual([[], []]);
  });

  it('Escape returns to the value of the draft (G20)', async () => {
    await open({ confirm: true });
    await enter('Size', '20');
    await type(slider(), '40');
    await key(slider(), 'Escape');
    expect([store.get(SIZE), store.drafts.length]).toEqual([20, 1]);
  });

  it('OK refuses an invalid value, and opens its group (G21)', async () => {
    await open({ confirm: true, language: 'zh', expanded: false });
    await enter('名称', 'Other');
    await settle(() => store.drafts[0]!.set(SIZE, 0));
    await press('确定');
    expect(textsOf('[role=alert]').join()).toMatch(/^不能小于 1,未保存/);
    expect([server.pushes, document.activeElement?.getAttribute('aria-label')]).toEqual([[], '大小']);
  });

  it.each([
    ['Keep mine', 20],
    ['Take theirs', 7],
  ])('a conflict is resolved with %s (G21)', async (choice, size) => {
    await open({ confirm: true });
    await enter('Size', '20');
    await settle(() => server.commit([['u', 'sign', ['a'], { 'icon.size': 7 }]]));
    expect(textsOf(`[data-path="${SIZE}"] .sl-conflict p`)).toEqual(['anna changed this to “7”.']);
    await press(choice);
    expect([store.get(SIZE), all('.sl-conflict')]).toEqual([size, []]);
  });

  it('the edit of a deleted row is listed until it is discarded (G21)', async () => {
    await open({ confirm: true, children: 'Select a sign.' });
    await enter('Size', '20');
    await settle(() => server.commit([['d', 'sign', ['a']]]));
    expect(textsOf('.sl-body, [role=alert] p')).toEqual([
      'Select a sign.',
      expect.stringContaining('Size It was deleted'),
    ]);
    await press('Discard');
    expect(store.drafts[0]!.lost).toEqual([]);
  });

  it('a rejected draft opens again (G21)', async () => {
    await open({ confirm: true });
    server.rejectionOf = () => 'conflict';
    await enter('Size', '20');
    await press('OK');
    expect([input('Size').value, textsOf('[role=alert]')]).toEqual(['20', ['Not saved. Rejected: conflict.']]);
    server.rejectionOf = () => undefined;
    await press('OK');
    expect([server.read('SELECT "icon.size" FROM sign')[0], all('[role=alert]')]).toEqual([[20], []]);
  });

  it('nothing is written after the draft that was passed has closed (G20)', async () => {
    await connect();
    await mount({ draft: store.draft('sign/a') });
    await enter('Size', '20');
    await press('Cancel');
    expect([input('Size').value, input('Size').readOnly]).toEqual(['14', true]);
  });
});

it('shows who else is in a field, and trusts only a verified name and a plain color (G21)', async () => {
  await open();
  const state = { field: SIZE, name: 'Claimed', color: 'url(//evil)' };
  const [anna, guest] = ['a', 'b'].map((letter) => letter.repeat(32)) as [string, string];
  const editor = { role: 'editor', can_edit: true };
  const peers = { [anna]: state, [guest]: { ...state, color: '#ffee00' } };
  await settle(() =>
    server.broadcast({ type: 'presence', peers, users: { [anna]: { ...editor, name: 'Anna' }, [guest]: editor } }),
  );
  expect(all(`[data-path="${SIZE}"] .sl-editor`).map(({ title, style }) => [title, style.background])).toEqual([
    ['Anna is editing this', ''],
    ['Claimed is editing this', 'rgb(255, 238, 0)'],
  ]);
  await settle(() => input('Name').focus());
  expect(server.received.at(-1)).toMatchObject({ type: 'presence', state: { field: 'sign/a/name' } });
});

it('edits several rows together, and keeps the other components of their vectors (G22)', async () => {
  await open({ path: ['sign/a', 'sign/b', 'sign/gone'] });
  expect([textsOf('h2'), input('Size').placeholder, input('Position Y').value]).toEqual([['2 selected'], 'Mixed', '0']);
  await enter('Position Y', '9');
  expect(server.read('SELECT "position.x", "position.y" FROM sign').join(' ')).toBe('1,9 2,9');
  await type(input('Size'), '50');
  await key(input('Size'), 'Escape');
  expect([store.get(SIZE), store.get('sign/b/icon/size'), server.pushes.length]).toEqual([14, 30, 1]);
});

it('does not step values that are mixed (G22)', async () => {
  await open({ path: ['sign/a', 'sign/b'] });
  await key(input('Size'), 'ArrowUp');
  expect([store.get(SIZE), store.get('sign/b/icon/size')]).toEqual([14, 30]);
});

it('discards typing and resolves conflicts for many rows at once (G22)', async () => {
  const ids = Array.from({ length: 30 }, (_, at) => `s${at}`);
  await connect(
    contractWith(SIGN),
    ids.map((id) => ['i', 'sign', [id], { name: id }]),
  );
  await mount({ path: ids.map((id) => `sign/${id}`), confirm: true });
  const draft = store.draft([], { name: PANEL_DRAFT });
  const notified = vi.fn();
  draft.subscribe(notified);
  await settle(() => draft.set('sign/s1/icon/size', 20));
  await type(input('Size'), '50');
  await key(input('Size'), 'Escape');
  expect([draft.changes, store.get('sign/s1/icon/size')]).toEqual([['sign/s1/icon/size'], 20]);
  await enter('Size', '60');
  await settle(() => server.commit(ids.map((id) => ['u', 'sign', [id], { 'icon.size': 7 }])));
  await press('Keep mine');
  expect([draft.changes.length, draft.conflicts]).toEqual([ids.length, []]);
  expect(notified.mock.calls.length).toBeLessThan(ids.length / 2);
});

it.each([
  ['the vector', { ...SIGN.position, 'x-unit': 'mm' }],
  ['its components', { type: 'object', properties: { x: { ...NUMBER, 'x-unit': 'mm' }, y: NUMBER } }],
])('shows the unit of %s beside the title', async (_, position) => {
  await connect(contractWith({ ...SIGN, position }));
  await mount();
  expect(textsOf('[data-path="sign/a/position"] .sl-title .sl-hint')).toEqual(['mm']);
});

it('follows the rights of a role in all selected rows (G23)', async () => {
  const rule = { read: [[]], selected: [[]], write: [[{ column: 'name', in: ['Exit'] }]], change: ['icon.size'] };
  await connect(contractWith(SIGN), ROWS, { role: 'painter', rules: { sign: rule } });
  const panel = await mount();
  expect([input('Size').readOnly, input('Name').readOnly, button('Add to Points')]).toEqual([false, true, undefined]);
  await panel.update({ path: ['sign/a', 'sign/b'] });
  expect([input('Size').readOnly, textsOf('.sl-footer')]).toEqual([true, ['Read-only']]);
  await settle(() => server.broadcast({ type: 'rights', role: 'editor' }));
  expect(input('Name').readOnly).toBe(false);
});

it('shows a read-only store that another class implements (G23)', async () => {
  await connect(
    contractWith({ ...SIGN, photo: { ...TEXT, format: 'asset' }, note: { ...TEXT, 'x-sql': { sharedText: 'plain' } } }),
  );
  store.upsert('sign/a', { photo: `asset:${'0'.repeat(64)}/door.png`, note: 'Hello' });
  await import('../../src/panel/file-input.js');
  const { contract, status, presence } = store;
  const reads = Object.fromEntries(
    (['get', 'subscribe', 'query', 'on'] as const).map((name) => [name, store[name].bind(store)]),
  );
  await mount({
    store: { contract, status, presence, drafts: [], canWrite: () => false, ...reads } as never,
    confirm: true,
  });
  expect([input('Note').value, textsOf('[data-path="sign/a/photo"] .sl-input')]).toEqual(['Hello', ['door.png']]);
  expect(all('.sl-field :is(input, select, textarea):not([readonly], :disabled)')).toEqual([]);
});

it('renders only the field that has changed (G24)', async () => {
  const rendered: string[] = [];
  const Spy = ({ path }: PropertyInputProps) => void rendered.push(path) as never;
  const props = () => ({ inputs: { 'sign.name': Spy, 'sign.icon.size': Spy, color: Spy }, path: ['sign/a'] });
  const panel = await open({ ...props(), confirm: true });
  rendered.length = 0;
  await settle(() => store.draft([], { name: PANEL_DRAFT }).set(SIZE, 20));
  await panel.update(props());
  expect(rendered).toEqual([SIZE]);
});

it('finds a referenced row among thousands by its label (G24)', async () => {
  await connect();
  server.sql(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000)
    INSERT INTO layer(id, name) SELECT 'l' || i, 'Floor ' || i FROM n`);
  await mount();
  await key(input('Layer'), 'ArrowDown');
  expect([all('[role=option]').length, textsOf('.sl-popup p')]).toEqual([51, ['Type to find more']]);
  const box = all('[role=combobox]')[0]!;
  await type(box, 'floor 199');
  expect(textsOf('[role=option]').slice(0, 2)).toEqual(['Floor 199', 'Floor 1990']);
  await key(box, 'Enter');
  await settle(() => server.commit([['u', 'layer', ['l199'], { name: 'Roof' }]]));
  expect([store.get('sign/a/layer'), input('Layer').value]).toEqual(['l199', 'Roof']);
});

it('searches titles in the shown language and names, and filters changed values (G25)', async () => {
  await open({ path: 'sign/b', language: 'zh', expanded: false });
  for (const text of ['大小', '图标 size', 'ICON.SIZE']) {
    await type(input('查找属性'), text);
    expect(fieldPaths()).toEqual(['sign/b/icon/size']);
  }
  await type(input('查找属性'), '');
  await press('已修改');
  expect([fieldPaths(), textsOf('.sl-count')]).toEqual([['sign/b/position', 'sign/b/icon/size'], ['1']]);
  await type(input('大小'), '14');
  expect(fieldPaths()).toContain('sign/b/icon/size');
});

describe('a nested list', () => {
  const positions = (): unknown => (store.get('sign/a/points') as { x: number }[]).map(({ x }) => x);

  it.each([false, true])('adds, edits, moves and removes items with confirm=%s (G26)', async (confirm) => {
    await open({ confirm });
    for (const x of ['1', '2', '3']) {
      await press('Add to Points');
      await enter('X', x);
    }
    await press('Move Item 3 up');
    await press('Remove Item 1');
    expect(positions()).toEqual([3, 2]);
    if (confirm) await press('OK');
    expect(server.read('SELECT x FROM "sign.points" ORDER BY _order')).toEqual([[3], [2]]);
  });

  it('renders one page (G24)', async () => {
    await connect();
    store.set(
      'sign/a/points',
      Array.from({ length: 45 }, (_, x) => ({ id: `p${x}`, x })),
    );
    await mount();
    expect(all('li').length).toBe(20);
    await press('Move Item 20 down');
    expect([all('li')[0]!.dataset.path, textsOf('.sl-list-foot .sl-hint')]).toEqual([
      'sign/a/points/p19',
      ['21–40 of 45'],
    ]);
  });

  it('asks for the key and the required values of a new item (G26)', async () => {
    await open({ confirm: true });
    await press('Add to Stops');
    await enter('Town', 'Ulm/Donau');
    await press('Add to Stops');
    expect([store.get('sign/a/stops'), input('Minutes').getAttribute('aria-invalid')]).toEqual([[], 'true']);
    await enter('Minutes', '4');
    await press('Add to Stops');
    expect([store.get('sign/a/stops'), all('[role=alert]')]).toEqual([[{ town: 'Ulm/Donau', minutes: 4 }], []]);
  });
});

describe('a new row', () => {
  it('is inserted when it is valid, with a generated key (G26)', async () => {
    const onDone = vi.fn();
    await open({ path: 'sign', onDone });
    await press('OK');
    expect([server.pushes, input('Name').getAttribute('aria-invalid')]).toEqual([[], 'true']);
    await enter('Name', 'Fresh');
    await press('OK');
    expect(store.get(onDone.mock.calls[0]![1] as string)).toMatchObject({ name: 'Fresh', limit: 5 });
    expect([input('Name').value, all('[role=alert]')]).toEqual(['', []]);
  });

  it('has a composite key, or the next integer (G26)', async () => {
    const onDone = vi.fn();
    const panel = await open({ path: 'seat', onDone });
    await enter('Row', 'A');
    await enter('Number', '7');
    await press('OK');
    await panel.update({ path: 'ticket' });
    await press('OK');
    await press('OK');
    expect(onDone.mock.calls.map(([, path]) => path)).toEqual(['seat/A,7', 'ticket/1', 'ticket/2']);
  });
});

it('edits the words of a rich text, and shows those of others (G18)', async () => {
  await connect(contractWith({ ...SIGN, note: { ...TEXT, 'x-sql': { sharedText: 'rich' } } }));
  await import('../../src/panel/shared-text-input.js');
  await mount();
  const other = openText(await connectStore(server), 'sign/a/note');
  await type(input('Note'), 'One\ntwo');
  expect(other.value).toBe('One\ntwo');
  await settle(() => other.set('One\nmore'));
  expect(input('Note').value).toBe('One\nmore');
});

it('keeps the composition and the caret in a rich text while another user types (G18)', async () => {
  await connect(contractWith({ ...SIGN, note: { ...TEXT, 'x-sql': { sharedText: 'rich' } } }));
  await import('../../src/panel/shared-text-input.js');
  await mount();
  const other = openText(await connectStore(server), 'sign/a/note');
  const note = input('Note');
  await type(note, '安全');
  await settle(() => note.dispatchEvent(new Event('compositionstart')));
  await type(note, '安全chu');
  await settle(() => other.set(`东侧${other.value}`));
  expect([note.value, other.value]).toEqual(['安全chu', '东侧安全']);
  await type(note, '安全出口');
  await settle(() => note.dispatchEvent(new Event('compositionend')));
  expect([note.value, other.value, note.selectionStart]).toEqual(['东侧安全出口', '东侧安全出口', 6]);
});

it('reads bytes from a file (G18)', async () => {
  await connect(contractWith({ ...SIGN, logo: { ...TEXT, contentEncoding: 'base64' } }));
  await mount();
  const [picker] = all('[type=file]');
  Object.defineProperty(picker, 'files', { value: [{ arrayBuffer: async () => new Uint8Array([1, 2, 3]).buffer }] });
  await settle(() => picker!.dispatchEvent(new Event('change', { bubbles: true })));
  expect([store.get('sign/a/logo'), input('Logo').textContent]).toEqual(['AQID', expect.stringContaining('3 bytes')]);
});

it.each([
  ['de', '2,5', 2.5],
  ['de', '1,234', 1.234],
  ['de_AT', '1,234', 1.234],
  ['de', '7.5', 7.5],
  ['de', '1.234,5', 1],
  ['en', '2,5', 2.5],
  ['en', '0,125', 0.125],
  ['en', '1,234', 1],
  ['en', '2²', 1],
  ['sv', '−0,5', -0.5],
  ['ar', '٢٫٥', 2.5],
])('in %s, reads the number %s as it was meant or keeps the value', async (language, text, expected) => {
  await open({ language });
  await enter('Position X', text);
  expect(store.get('sign/a/position/x')).toBe(expected);
});

it('searches and sorts references beyond ASCII (G24)', async () => {
  const names = ['[a*]', 'Étage 2', 'étage 10', 'Überdachung', 'Zaun', 'Στέγες', 'Стена'];
  await connect();
  server.commit(names.map((name, at): Operation => ['i', 'layer', [`l${at}`], { name }]));
  await mount();
  await key(input('Layer'), 'ArrowDown');
  expect(textsOf('[role=option]').slice(1)).toEqual(names);
  const found = {
    über: 'Überdachung',
    стена: 'Стена',
    'etage 2': 'Étage 2',
    ΣΤΕΓΕΣ: 'Στέγες',
    '*': '[a*]',
    '[A': '[a*]',
  };
  for (const [text, name] of Object.entries(found)) {
    await type(all('[role=combobox]')[0]!, text);
    expect(textsOf('[role=option]')).toEqual([name]);
  }
});

it('keeps the parts of a value that its input does not show', async () => {
  await connect();
  server.commit([['u', 'sign', ['a'], { name: 'a\r\nb', 'icon.color': '#11223380', 'icon.size': 2.123456 }]]);
  await mount();
  await type(input('Name'), 'a\nbc');
  await type(all('[type=color]')[0]!, '#ff0000');
  await key(input('Size'), 'ArrowUp');
  expect(store.get('sign/a')).toMatchObject({ name: 'a\r\nbc', icon: { color: '#ff000080', size: 2.623456 } });
});
