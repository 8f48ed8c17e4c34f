/** What the real server does to a write besides storing it: stored triggers, defaults and JSON. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { Store } from '../../src/api.js';
import { createUndoManager } from '../../src/index.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { User } from './user.js';

const list = (properties: object): object => ({
  type: 'array',
  items: { type: 'object', required: ['id'], properties: { id: { type: 'string' }, ...properties } },
});
const trigger = (name: string, event: string, amount: string): string =>
  `CREATE TRIGGER "${name}" AFTER ${event} ON node BEGIN UPDATE layer SET total = coalesce(total, 0) + ${amount}; END`;
const CONTRACT = {
  type: 'object',
  properties: {
    layer: list({ total: { type: 'integer', default: 0 }, tags: { type: 'array', items: { type: 'string' } } }),
    node: list({ size: { type: 'integer' }, file: { type: 'string', contentEncoding: 'base64' } }),
  },
  'x-sql': {
    triggers: {
      added: trigger('added', 'INSERT', 'NEW.size'),
      changed: trigger('changed', 'UPDATE', 'NEW.size - OLD.size'),
      removed: trigger('removed', 'DELETE', '-OLD.size'),
    },
  },
};

const server = new ServerProcess();
beforeAll(() => server.start());
afterAll(() => server.stop());

async function open(name: string): Promise<{ store: Store; sql(text: string): Promise<void> }> {
  const project = await server.create(name, CONTRACT);
  const user = await new User().open(server.url, project);
  onTestFinished(() => user.store.close());
  await user.store.transact((t) => void t.insert('layer', { id: 'l' })).confirmed;
  const sql = async (text: string): Promise<void> => {
    const { version } = (await server.request('POST', `/projects/${project}/sql`, { statements: [text] })) as {
      version: number;
    };
    await user.connect(version);
  };
  return { store: user.store, sql };
}

it('undoes and redoes the effect of a trigger exactly once (U2, M10)', async () => {
  const { store } = await open('counter');
  const undo = createUndoManager(store);
  await store.transact((t) => ['a', 'b'].map((id) => t.insert('node', { id, size: 1 }))).confirmed;
  await store.transact((t) => ['a', 'b'].map((id) => t.set(`node/${id}/size`, 5))).confirmed;
  await store.transact((t) => ['a', 'b'].map((id) => t.delete(`node/${id}`))).confirmed;
  const totals = [];
  for (const move of ['undo', 'undo', 'undo', 'redo', 'redo', 'redo', 'undo', 'undo'] as const) {
    expect(await undo[move]().confirmed).toBe(true);
    totals.push(store.get('layer/l/total'));
  }
  expect(totals).toEqual([10, 2, 0, 2, 10, 0, 10, 2]);
});

it('undoes a step after SQL has stored the default that it left (U2)', async () => {
  const { store, sql } = await open('default');
  store.set('layer/l/total', 7);
  const undo = createUndoManager(store);
  await store.set('layer/l/total', 0).confirmed;
  await sql('UPDATE layer SET total = 0');
  expect([await undo.undo().confirmed, store.get('layer/l/total')]).toEqual([true, 7]);
});

it('undoes a change of a row in which SQL has stored JSON with spaces (M10)', async () => {
  const { store, sql } = await open('json');
  await sql(`UPDATE layer SET tags = '[ "a" ]'`);
  const undo = createUndoManager(store);
  await store.set('layer/l/tags', ['b']).confirmed;
  for (const move of ['undo', 'redo', 'undo'] as const) expect(await undo[move]().confirmed).toBe(true);
  expect(store.get('layer/l/tags')).toEqual(['a']);
});
