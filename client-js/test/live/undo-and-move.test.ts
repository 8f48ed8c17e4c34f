/** Undos and moves that meet a colleague's edits, on the real server. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { Store, Transaction } from '../../src/api.js';
import { createUndoManager, move } from '../../src/index.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { User } from './user.js';

const TEXT = { type: 'string' };
const list = (properties: object): object => ({
  type: 'array',
  items: { type: 'object', required: ['id'], properties: { id: TEXT, name: TEXT, ...properties } },
});
const CONTRACT = { type: 'object', properties: { wall: list({ checks: list({ note: TEXT, photos: list({}) }) }) } };
const [NORTH, SOUTH] = ['wall/north/checks/fire', 'wall/south/checks/fire'];

const server = new ServerProcess();
beforeAll(() => server.start());
afterAll(() => server.stop());

async function setUp(name: string) {
  const project = await server.create(name, CONTRACT);
  const { store: bob } = await new User().open(server.url, project);
  const checks = [{ id: 'fire', name: 'Fire', photos: [{ id: 'old' }] }];
  await bob.set('wall', [{ id: 'north', checks }, { id: 'south' }]).confirmed;
  const page = await new User().open(server.url, project);
  onTestFinished(() => [bob, page.store].forEach((store) => store.close()));
  return { page, ann: page.store, bob, undo: createUndoManager(page.store) };
}

function moveSouth(store: Store, t: Transaction): void {
  move(store, t, NORTH, { list: 'wall/south/checks' });
  t.set(`${SOUTH}/note`, 'moved');
}

const BOBS = { name: "Bob's", photos: [{ id: 'new' }] };

it('restores what a colleague added before an offline delete arrived (U4)', async () => {
  const { page, ann, bob, undo } = await setUp('delete');
  await page.disconnect();
  ann.transact((t) => t.delete('wall/north'));
  const { confirmed } = undo.undo();
  await page.connect((await bob.set(NORTH, BOBS).confirmed).version);
  expect([await confirmed, ann.get(NORTH), ann.rejected.list]).toMatchObject([true, BOBS, []]);
});

it('lists the rows that an undo could not restore (U8)', async () => {
  const { page, ann, bob, undo } = await setUp('orphan');
  await ann.transact((t) => t.delete(NORTH)).confirmed;
  await page.disconnect();
  const { confirmed } = undo.undo();
  await page.connect((await bob.transact((t) => t.delete('wall/north')).confirmed).version);
  expect(await confirmed).toBe(false);
  expect(ann.rejected.list).toMatchObject([
    {
      reason: { code: 'not_restored' },
      changes: [{ path: NORTH, values: { name: 'Fire' } }, { path: `${NORTH}/photos/old` }],
    },
  ]);
});

it("moves the server's row, and predicts moving it back (U9)", async () => {
  const { page, ann, bob, undo } = await setUp('move');
  await page.disconnect();
  const { confirmed } = ann.transact((t) => moveSouth(ann, t));
  await page.connect((await bob.set(NORTH, BOBS).confirmed).version);
  await confirmed;
  expect(ann.get(SOUTH)).toMatchObject({ ...BOBS, note: 'moved' });

  const undone = undo.undo();
  const predicted = ann.get('wall');
  expect([undone.skipped, ann.get(NORTH), ann.get(SOUTH), ann.get(`${NORTH}/note`)]).toMatchObject([
    [],
    BOBS,
    undefined,
    undefined,
  ]);
  expect([await undone.confirmed, ann.get('wall')]).toEqual([true, predicted]);
});

it('lets a row that a draft has moved follow the edits of others (U9)', async () => {
  const { page, ann, bob } = await setUp('draft');
  const draft = ann.draft();
  draft.transact((t) => moveSouth(ann, t));
  await page.connect((await bob.set(NORTH, BOBS).confirmed).version);
  expect([ann.get(SOUTH), draft.conflicts, draft.lost]).toMatchObject([BOBS, [], []]);
  await draft.save()!.confirmed;
  expect([ann.get(NORTH), ann.get(SOUTH)]).toMatchObject([undefined, { ...BOBS, note: 'moved' }]);
});

it('does not revive a row that a colleague deletes during its move (U9, E5)', async () => {
  const { page, ann, bob } = await setUp('revive');
  const draft = ann.draft();
  draft.transact((t) => moveSouth(ann, t));
  await page.connect((await bob.transact((t) => t.delete(NORTH)).confirmed).version);
  expect([ann.get(SOUTH), draft.save()]).toEqual([undefined, undefined]);
  expect(ann.rejected.list).toMatchObject([{ changes: [{ change: 'moved', path: NORTH, values: { note: 'moved' } }] }]);
});

it('lists a delete that misses a row which a colleague has moved (E10)', async () => {
  const { page, ann, bob } = await setUp('missed');
  await page.disconnect();
  const { confirmed } = ann.transact((t) => t.delete(NORTH));
  await page.connect((await bob.transact((t) => moveSouth(bob, t)).confirmed).version);
  await confirmed;
  expect(ann.rejected.list).toMatchObject([{ changes: [{ change: 'deleted', path: NORTH }] }]);
  expect(() => ann.rejected.retry(ann.rejected.list[0]!.id)).toThrow('deleted or moved');
});

it('refuses to give the key of a moved row to another row in the same edit (S4)', async () => {
  const { ann } = await setUp('reuse');
  const edit = (t: Transaction): void => {
    moveSouth(ann, t);
    t.insert('wall/north/checks', { id: 'fire', name: 'Another' });
  };
  expect(() => ann.transact(edit)).toThrow('make two edits');
});

it.each([true, false])('deletes an emptied row only if the move has succeeded: %s (U10)', async (hasTarget) => {
  const { page, ann, bob } = await setUp(`emptied-${hasTarget}`);
  await page.disconnect();
  ann.transact((t) => moveSouth(ann, t));
  const { confirmed } = ann.transact((t) => t.delete('wall/north'));
  const sent = bob.transact((t) => (hasTarget ? t.set('wall/south/name', 'South') : t.delete('wall/south')));
  await page.connect((await sent.confirmed).version);
  expect((await confirmed).kind).toBe(hasTarget ? 'committed' : 'rejected');
  expect(ann.get(`${hasTarget ? SOUTH : NORTH}/name`)).toBe('Fire');
});
