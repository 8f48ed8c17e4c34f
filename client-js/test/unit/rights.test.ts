/** The rules of a role in a store: `canWrite`, drafts and forms. */
import { describe, expect, it } from 'vitest';
import type { RuleCondition, Store, WriteRule } from '../../src/api.js';
import { bindForm } from '../../src/formily/index.js';
import { bindField } from '../../src/forms/bind-field.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { ENGINES } from '../engines.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const TEXT = { type: 'string' };
const list = (properties: object, required = ['id']) => ({
  type: 'array',
  items: { type: 'object', required, properties },
});
const CONTRACT = {
  type: 'object',
  properties: {
    wall: list({ id: TEXT, height: { type: 'number' }, finish: { type: 'object', properties: { color: TEXT } } }),
    comment: list({ id: TEXT, author: TEXT, text: TEXT, marks: list({ x: { type: 'number' } }, []) }),
    seat: { ...list({ user: TEXT }, ['user']), 'x-sql': { key: 'user' } },
  },
};

function rule(write: RuleCondition = [[]], change: string[] | null = null): WriteRule {
  return { read: [[]], selected: [[]], write, change };
}

const RULES = {
  wall: rule([[]], ['finish.color']),
  comment: rule([[{ column: 'author', in: ['eva'] }]]),
  'comment.marks': rule([[{ columns: ['_parent.id'], table: 'comment', target: ['id'], writable: true }]]),
  seat: rule([[{ column: 'user', in: ['eva'] }]]),
};

describe.each(ENGINES)('the rights of a role on $name', (engine) => {
  async function storeOf(
    user: string,
    welcome: object = user === 'eva' ? { role: 'painter', rules: RULES } : { role: 'reader' },
  ): Promise<{ server: FakeServer; store: Store }> {
    const server = new FakeServer(engine, CONTRACT);
    server.commit([
      ['i', 'wall', ['w'], { height: 3 }],
      ['i', 'comment', ['e'], { author: 'eva', text: 'mine' }],
      ['i', 'comment', ['k'], { author: 'kim', text: 'hers' }],
    ]);
    server.welcomeOverrides = { user, ...welcome };
    return { server, store: await connectStore(server) };
  }

  it('are reported for each path, and forms show them (S4, G4)', async () => {
    const { store } = await storeOf('eva');
    const writable = [
      'wall/w/finish/color',
      'wall/w/finish',
      'comment',
      'comment/e',
      'comment/e/text',
      'comment/e/marks',
      'seat',
    ];
    const readOnly = ['wall', 'wall/w', 'wall/w/height', 'comment/k', 'comment/k/text', 'comment/k/marks'];
    expect([writable, readOnly].map((paths) => paths.map((path) => store.canWrite(path)))).toEqual([
      writable.map(() => true),
      readOnly.map(() => false),
    ]);
    expect([store.canWrite(), store.status.rules]).toEqual([true, RULES]);
    expect(['comment/e/text', 'comment/k/text'].map((path) => bindField(store, path).get().readOnly)).toEqual([
      false,
      true,
    ]);
  });

  it('cover nothing for a plain reader, and everything for an editor (P6)', async () => {
    const { store: reader } = await storeOf('rita');
    expect([reader.canWrite(), reader.canWrite('comment')]).toEqual([false, false]);
    expect(() => reader.set('comment/e/text', 'x')).toThrow('this requires the role editor');
    const { store: editor } = await storeOf('ed', { role: 'editor' });
    expect([editor.canWrite(), editor.canWrite('wall/w')]).toEqual([true, true]);
    editor.close();
    expect(editor.canWrite()).toBe(false);
  });

  it('change with a new token (S4)', async () => {
    const { server, store } = await storeOf('rita');
    const seen: unknown[] = [];
    store.on('status', ({ rules }) => seen.push(rules));
    server.broadcast({ type: 'rights', role: 'author', rules: { comment: rule() } });
    await waitForIdle();
    expect([seen.at(-1), store.canWrite('comment/k')]).toEqual([{ comment: rule() }, true]);
    server.broadcast({ type: 'rights', role: 'editor' });
    await waitForIdle();
    expect(store.canWrite('wall')).toBe(true);
  });

  it('name the property that a rejected row must correct (S4)', async () => {
    const { store } = await storeOf('eva');
    expect(() => store.transact((t) => t.insert('comment', { id: 'n', text: 'no author' }))).toThrow(
      'the role painter may not write comment ["n"] with these values; check author',
    );
  });

  it('are known before `welcome`, and apply to drafts and their forms (S4, G4)', async () => {
    const { server, store } = await storeOf('eva');
    const early = await openStoreOn(
      { url: 'http://fake', project: store.project, engine: engine.name },
      server.platform,
    );
    expect([early.status.connection, early.status.user, early.canWrite('wall')]).toEqual(['connecting', 'eva', false]);
    const draft = store.draft('comment/k');
    draft.set('comment/k/text', 'not hers');
    expect(draft.errors).toMatchObject([
      { code: 'forbidden', path: 'comment/k/text', message: 'the role painter may not write comment ["k"]' },
    ]);
    draft.cancel();
    const { form } = bindForm(store, 'wall/w');
    form.createObjectField({ name: 'finish' });
    const [height, color] = [
      form.createField({ name: 'height' }),
      form.createField({ name: 'color', basePath: 'finish' }),
    ];
    expect([height.pattern, color.pattern]).toEqual(['disabled', 'editable']);
    server.broadcast({ type: 'rights', role: 'editor' });
    await waitForIdle();
    expect([height.pattern, color.pattern]).toEqual(['editable', 'editable']);
  });
});
