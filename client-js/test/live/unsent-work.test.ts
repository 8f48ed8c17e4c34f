/** Work that the real server does not save returns in `store.rejected`, readable and safe to retry. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { Store } from '../../src/api.js';
import { pluginHost } from '../../src/store/plugin-host.js';
import { timers } from '../../src/sync/platform.js';
import { openText } from '../../src/text/index.js';
import { FakeDevice } from '../fake/device.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { User } from './user.js';

const TEXT = { type: 'string' };
const LAYER = { ...TEXT, 'x-sql': { references: 'layer' } };
const list = (properties: object, ...required: string[]): object => ({
  type: 'array',
  items: { type: 'object', required: ['id', ...required], properties: { id: TEXT, ...properties } },
});
const CONTRACT = {
  type: 'object',
  properties: {
    layer: list({}),
    label: list({ layer: LAYER, parts: list({}) }, 'layer'),
    item: list({
      name: TEXT,
      storey: { type: 'integer' },
      layer: LAYER,
      plain: { ...TEXT, 'x-sql': { sharedText: 'plain' } },
      rich: { ...TEXT, 'x-sql': { sharedText: 'rich' } },
    }),
  },
};

const server = new ServerProcess();
beforeAll(async () => {
  await server.start();
  await server.request('PUT', '/contracts/site', CONTRACT);
});
afterAll(() => server.stop());

let count = 0;
async function setUp(device?: FakeDevice) {
  const project = await server.create(`site${count++}`, 'site');
  const post = async (path: string, body: object): Promise<number> =>
    ((await server.request('POST', `/projects/${project}/${path}`, body)) as { version: number }).version;
  const mutate = (...changes: unknown[]): Promise<number> => post('mutations', { changes });
  const to = await mutate(
    ['i', 'layer', ['old'], {}],
    ['i', 'item', ['wall'], { storey: 1, plain: 'Report.', rich: 'Report.' }],
  );
  const open = async (on?: FakeDevice): Promise<User> => {
    const user = await new User().open(server.url, project, on);
    onTestFinished(() => user.store.close());
    return user;
  };
  const ada = await open(device);
  return { ada, store: ada.store, open, mutate, rollBack: () => post('rollback', { to }) };
}

const listed = ({ rejected }: Store): unknown[] =>
  rejected.list.map(({ reason, changes }) => [
    reason.code,
    ...changes.map(({ path, values }) => ({ path, ...values })),
  ]);
const retry = ({ rejected }: Store): Promise<unknown> => rejected.retry(rejected.list[0]!.id).confirmed;

it('lists the delete of a row that has left the selection, until it can be retried (E10)', async () => {
  const { ada, store, mutate } = await setUp();
  await store.select({ item: { storey: 1 } });
  await ada.connect();
  await ada.disconnect();
  store.transact((t) => t.delete('item/wall'));
  await ada.connect(await mutate(['u', 'item', ['wall'], { storey: 2 }]));
  expect(() => retry(store)).toThrow('not loaded');
  expect(listed(store)).toEqual([['not_found', { path: 'item/wall' }]]);
  await store.select();
  expect([await retry(store), store.get('item')]).toMatchObject([{ kind: 'committed' }, []]);
});

describe.each(['plain', 'rich'])('typing in a %s text', (kind) => {
  const path = `item/wall/${kind}`;
  const whole = (value: string): object => ({ path: 'item/wall', [kind]: value });

  it('is kept and listed once, and a retry keeps what others have typed (Z1)', async () => {
    const { ada, store, open, mutate } = await setUp();
    await store.select({ item: { storey: 1 } });
    await ada.connect();
    await ada.disconnect();
    const text = openText(store, path);
    for (const letter of ' Crack') text.set(text.value + letter);
    expect(pluginHost(store).outbox.stored.filter(({ typed }) => typed)).toHaveLength(1);
    const bob = await open();
    openText(bob.store, path).set('First Report.');
    await bob.connect();
    await ada.connect(await mutate(['u', 'item', ['wall'], { storey: 2 }]));
    expect(listed(store)).toEqual([['outside_selection', whole('Report. Crack')]]);
    await store.select();
    await retry(store);
    expect([text.value, listed(store)]).toEqual(['First Report. Crack', []]);
  });

  it('is not listed if it is saved after its row was unloaded (Z1)', async () => {
    const { ada, store, mutate } = await setUp();
    await ada.disconnect();
    const text = openText(store, path);
    text.set('Report. Saved.');
    await mutate(['i', 'layer', ['new'], {}]);
    await store.select({ item: { storey: 2 } });
    await ada.connect();
    await store.select();
    expect([text.value, listed(store)]).toEqual(['Report. Saved.', []]);
  });

  it('returns whole from the draft of an earlier page whose row is not loaded (Z1)', async () => {
    const device = new FakeDevice(timers);
    const { store: earlier, open } = await setUp(device);
    openText(earlier, path, { draft: earlier.draft([], { name: 'panel' }) }).set('Report. Checked.');
    earlier.close();
    await expect.poll(() => device.held.locks, { timeout: 30_000 }).toBe(0);
    const { store } = await open(device);
    await store.select({ item: { storey: 2 } });
    expect(store.drafts[0]!.lost).toMatchObject([{ path, value: 'Report. Checked.' }]);
    store.drafts[0]!.save();
    expect(listed(store)).toEqual([['not_found', whole('Report. Checked.')]]);
    await store.select();
    await retry(store);
    expect(openText(store, path).value).toBe('Report. Checked.');
  });

  it.each(['open', 'closed'])('returns from a draft after a rollback, with the editor %s (Z1)', async (editor) => {
    const { ada, store, rollBack } = await setUp();
    openText(store, path).set('Report. One');
    await ada.connect();
    const draft = store.draft();
    const text = openText(store, path, { draft });
    text.set('Report. One two');
    if (editor === 'closed') text.close();
    await ada.connect(await rollBack());
    await draft.save()?.confirmed;
    expect([store.rejected.retryValid(), listed(store)]).toEqual([[], [['text_reset', whole('Report. One two')]]]);
    await retry(store);
    expect(store.get(path)).toBe('Report. One two');
  });
});

describe('retrying what is still valid', () => {
  it('saves a paste and its later edits without their dangling references (E13)', async () => {
    const { ada, store, mutate } = await setUp();
    await ada.disconnect();
    store.transact((t) => {
      t.insert('item', { id: 'door', name: 'Door', layer: 'old' });
      t.insert('item', { id: 'roof' });
      t.insert('label', { id: 'sign', layer: 'old', parts: [{ id: 'pole' }] });
    });
    store.set('item/roof/name', 'Roof');
    const text = openText(store, 'item/door/plain');
    text.set('Oak');
    await ada.connect(await mutate(['d', 'layer', ['old']]));

    const outcomes = await Promise.all(store.rejected.retryValid().map(({ confirmed }) => confirmed));

    expect(outcomes.map(({ kind }) => kind)).toEqual(['committed', 'committed', 'committed']);
    expect([store.get('item/door/name'), store.get('item/roof/name'), text.value]).toEqual(['Door', 'Roof', 'Oak']);
    expect(listed(store)).toMatchObject([
      [
        'reference',
        { path: 'item/door', layer: 'old' },
        { path: 'label/sign', layer: 'old' },
        { path: 'label/sign/parts/pole' },
      ],
    ]);
    expect(store.rejected.retryValid()).toEqual([]);
  });

  it('does not delete a row whose replacement is invalid (E13)', async () => {
    const { ada, store, mutate } = await setUp();
    await ada.disconnect();
    store.transact((t) => {
      t.insert('label', { id: 'wall', layer: 'old' });
      t.delete('item/wall');
    });
    await ada.connect(await mutate(['d', 'layer', ['old']]));
    expect([store.rejected.retryValid(), store.get('item/wall/storey')]).toEqual([[], 1]);
  });
});
