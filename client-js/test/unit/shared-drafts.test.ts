import { describe, expect, it } from 'vitest';
import type { ChangeInfo, Store, Transaction, Tree } from '../../src/api.js';
import { shareDraft, showDrafts } from '../../src/drafts/share.js';
import type { LocalDraft } from '../../src/drafts/draft.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const A1 = 'annotation/a1';
const X = 'annotation/a1/x';

async function createServer(engine: (typeof ENGINES)[number]): Promise<FakeServer> {
  const server = new FakeServer(engine, SCENE);
  server.commit([
    ['i', 'annotation', ['a1'], { name: 'One', order: 'a0' }],
    ['i', 'annotation', ['a2'], { name: 'Two', order: 'a1' }],
    ['i', 'annotation.points', ['a1', 'p1'], { _order: 'a0', x: 1 }],
  ]);
  return server;
}

describe.each(ENGINES)('a shared draft on $name', (engine) => {
  async function openTwo(): Promise<{ server: FakeServer; anna: Store; ben: Store }> {
    const server = await createServer(engine);
    return { server, anna: await connectStore(server), ben: await connectStore(server) };
  }

  it('is shown live to other users, is never stored, and disappears when cancelled (E9)', async () => {
    const { server, anna, ben } = await openTwo();
    const shown = showDrafts(ben);
    const notifications: [Tree | undefined, ChangeInfo['origin']][] = [];
    ben.subscribe(X, (value, { origin }) => notifications.push([value, origin]));
    const draft = anna.draft(A1);
    shareDraft(anna, draft);
    for (let x = 1; x <= 30; x++) {
      draft.set(X, x);
      await server.clock.advance(10);
      await waitForIdle();
    }
    await server.clock.advance(50);
    await waitForIdle();
    expect(ben.get(X)).toBe(30);
    expect(notifications.length).toBeLessThan(12);
    expect([...new Set(notifications.map(([, origin]) => origin))]).toEqual(['remote']);
    expect([...shown.paths.values()].at(0)).toEqual([X]);
    expect([server.pushes, ben.status.pending, ben.drafts]).toEqual([[], 0, []]);
    draft.cancel();
    await waitForIdle();
    expect([ben.get(X), shown.paths.size]).toEqual([0, 0]);
  });

  it('leaves the values of a local draft visible, and becomes the commit without flicker (E9)', async () => {
    const { server, anna, ben } = await openTwo();
    showDrafts(ben);
    const mine = ben.draft();
    const theirs = anna.draft();
    shareDraft(anna, theirs);
    theirs.set(A1, { x: 7, count: 1 });
    await server.clock.advance(100);
    await waitForIdle();
    expect([ben.get(X), ben.get('annotation/a1/count')]).toEqual([7, 1]);
    mine.set(X, 3);
    expect([ben.get(X), ben.get('annotation/a1/count')]).toEqual([3, 1]);
    const counts: unknown[] = [];
    ben.subscribe('annotation/a1/count', (value) => counts.push(value));
    theirs.save();
    await waitForIdle();
    await waitForIdle();
    expect([ben.get(X), ben.get('annotation/a1/count'), counts]).toEqual([3, 1, []]);
    expect(mine.conflicts).toMatchObject([{ path: X, theirs: 7, mine: 3 }]);
  });

  it('is removed after its user has disconnected, and invalid ones are ignored (E9)', async () => {
    const { server, anna, ben } = await openTwo();
    const shown = showDrafts(ben);
    const draft = anna.draft();
    shareDraft(anna, draft);
    draft.set(X, 7);
    await server.clock.advance(100);
    await waitForIdle();
    for (const data of [
      null,
      3,
      { draft: 1, changes: [['u']] },
      { draft: 2, changes: [['u', 'nowhere', ['x'], { y: 1 }, {}]] },
      { draft: 3, changes: 'all' },
    ])
      anna.signal('sharelite draft', data);
    await waitForIdle();
    expect(ben.get(X)).toBe(7);
    anna.close();
    await server.clock.advance(15_000);
    await waitForIdle();
    expect([ben.get(X), shown.paths.size]).toEqual([0, 0]);
    shown.stop();
  });

  it('is not shown if its user may not edit (E9)', async () => {
    const { server, ben } = await openTwo();
    const shown = showDrafts(ben);
    let writes: object | undefined;
    const receiveDraft = async (by: object | undefined, ...changes: unknown[]): Promise<unknown[]> => {
      server.broadcast({
        type: 'signal',
        from: 'c'.repeat(32),
        by,
        writes,
        topic: 'sharelite draft',
        data: { draft: 1, changes },
      });
      await waitForIdle();
      return [ben.get(X), ben.get('annotation/a9/name'), shown.paths.size];
    };
    const moved = ['u', 'annotation', ['a1'], { x: 7 }, { x: null }];
    const added = ['i', 'annotation', ['a9'], { name: 'faked', order: 'a9' }];
    const nothing = [0, undefined, 0];
    expect(await receiveDraft({ user: 'anonymous', role: 'reader' }, moved, added)).toEqual(nothing);
    expect(await receiveDraft(undefined, moved, added)).toEqual(nothing);
    const commenter = { user: 'eva', role: 'inspector', can_edit: true };
    expect(await receiveDraft(commenter, moved)).toEqual(nothing);
    writes = { annotation: { change: ['x'], owners: [] } };
    expect(await receiveDraft(commenter, moved)).toEqual([7, undefined, 1]);
    expect(await receiveDraft(commenter, moved, added)).toEqual(nothing);
    expect(await receiveDraft(commenter, ['i', 'nowhere', ['a'], {}])).toEqual(nothing);
    writes = { annotation: { change: null, owners: ['name'] } };
    const own = ['i', 'annotation', ['a9'], { name: 'eva', order: 'a9' }];
    expect(await receiveDraft(commenter, own)).toEqual([0, 'eva', 1]);
    for (const change of [
      added,
      ['u', 'annotation', ['a1'], { x: 7, name: 'eva' }, { name: 'eva' }],
      ['i', 'annotation', ['a1'], { x: 7, name: 'eva' }],
      ['d', 'annotation', ['a1'], null, { name: 'eva' }],
    ])
      expect(await receiveDraft(commenter, change)).toEqual(nothing);
    shown.stop();
  });

  it('shows only the parts that fit the tables, columns and rows of this store (E9)', async () => {
    const { anna, ben } = await openTwo();
    const shown = showDrafts(ben);
    const before = ben.get('annotation');
    const changes = [
      ['i', 'invoice', ['i1'], { text: 'x' }],
      ['u', 'annotation', ['a1'], { cost: 1, x: 7 }, {}],
      ['u', 'annotation', ['a7'], { x: 1 }, {}],
      ['u', 'annotation', [], { x: 1 }, {}],
      ['d', 'annotation', ['a8'], null, {}],
      ['i', 'annotation.points', ['a7', 'p1'], { _order: 'a0' }],
    ];
    anna.signal('sharelite draft', { draft: 1, changes });
    await waitForIdle();
    expect([ben.get(X), await ben.query('SELECT count(*) AS n FROM "annotation.points"')]).toEqual([7, [{ n: 1 }]]);
    expect((await ben.set('annotation/a2/x', 0.5).confirmed).kind).toBe('committed');
    await ben.set('annotation/a2/x', null).confirmed;
    shown.stop();
    expect(ben.get('annotation')).toEqual(before);
  });

  it('leaves out the rows with values that the contract forbids (E9)', async () => {
    const { anna, ben } = await openTwo();
    showDrafts(ben);
    const changes = [
      ['u', 'annotation', ['a1'], { x: 1e300 }, {}],
      ['u', 'annotation', ['a2'], { x: 7 }, {}],
      ['i', 'annotation', ['a3'], { name: '', order: 'a2' }],
    ];
    anna.signal('sharelite draft', { draft: 1, changes });
    await waitForIdle();
    expect([ben.get(X), ben.get('annotation/a2/x'), ben.get('annotation/a3')]).toEqual([0, 7, undefined]);
  });

  /** Anna shares a draft, and Ben sees each edit of it. */
  async function openShared() {
    const { server, anna, ben } = await openTwo();
    showDrafts(ben);
    const theirs = anna.draft();
    shareDraft(anna, theirs);
    const edit = async (fn: (t: Transaction) => void): Promise<void> => {
      theirs.transact(fn);
      await server.clock.advance(1000);
      await waitForIdle();
    };
    return { server, anna, ben, theirs, edit };
  }

  it('does not swallow an equal edit in a draft of the user (E12)', async () => {
    const { server, ben, edit } = await openShared();
    await edit((t) => t.set(X, 7));
    const mine = ben.draft();
    mine.set(X, 7);
    await mine.save()!.confirmed;
    expect(server.read("SELECT x FROM annotation WHERE id='a1'")).toEqual([[7]]);
  });

  it('gives way to an edit in a draft of the user in one step, and returns after it (E12, O4)', async () => {
    const { ben, edit } = await openShared();
    await edit((t) => t.set(X, 7));
    const seen: unknown[] = [];
    ben.subscribe(X, (x, { origin }) => seen.push(`${x} ${origin}`));
    const mine = ben.draft();
    mine.set(X, 3);
    mine.cancel();
    expect(seen).toEqual(['3 draft', '7 draft']);
  });

  it('has new rows that other users cannot displace with an update (E12, S37)', async () => {
    const { ben, theirs, edit } = await openShared();
    await edit((t) => t.insert('annotation', { id: 'a3', name: 'Three' }));
    for (const target of [ben, ben.draft()])
      expect(() => target.set('annotation/a3', { name: 'Mine' })).toThrow('has no row');
    expect(ben.get('annotation/a3/name')).toBe('Three');
    expect((await theirs.save()!.confirmed).kind).toBe('committed');
  });

  it('is shown while it grows, and stays when it outgrows a signal (E9)', async () => {
    const { ben, edit } = await openShared();
    const lengths: number[] = [];
    for (const length of [10_000, 200_000, 300_000]) {
      await edit((t) => t.set(`${A1}/note`, 'x'.repeat(length)));
      lengths.push((ben.get(`${A1}/note`) as string).length);
    }
    expect(lengths).toEqual([10_000, 200_000, 200_000]);
  });

  it('is limited in its rows, and in number for each user (E9)', async () => {
    const { anna, ben } = await openShared();
    const send = async (draft: number, length: number): Promise<number> => {
      const changes = Array.from({ length }, (_, at) => ['i', 'todo', [10_000 * draft + at], {}]);
      anna.signal('sharelite draft', { draft, changes });
      await waitForIdle();
      return (ben.get('todo') as Tree[]).length;
    };
    for (let draft = 10; draft < 70; draft++) await send(draft, 1);
    expect([await send(70, 1), await send(10, 4000)]).toEqual([50, 2500]);
  });

  it('is sent without the values below it', async () => {
    const { server, anna } = await openTwo();
    const draft = anna.draft();
    shareDraft(anna, draft);
    draft.transact((t) => t.delete('annotation/a2'));
    await server.clock.advance(100);
    const { data } = server.received.findLast(({ type }) => type === 'signal')!;
    expect(data).toMatchObject({ changes: [['d', 'annotation', ['a2'], null, {}]] });
    expect(JSON.stringify(data)).not.toContain('Two');
  });

  it('is removed as soon as presence reports that its user has left (E9)', async () => {
    const { server, anna, ben } = await openTwo();
    const shown = showDrafts(ben);
    const draft = anna.draft();
    shareDraft(anna, draft);
    draft.set(X, 7);
    server.broadcast({ type: 'presence', peers: { [anna.status.client]: {} }, users: {} });
    await server.clock.advance(100);
    await waitForIdle();
    expect(ben.get(X)).toBe(7);
    server.broadcast({ type: 'presence', peers: { [anna.status.client]: null }, users: {} });
    await waitForIdle();
    expect([ben.get(X), shown.paths.size]).toEqual([0, 0]);
  });

  it('does not flicker if the end of sharing arrives before the commit (E9)', async () => {
    const { server, anna, ben } = await openTwo();
    showDrafts(ben);
    const seen: unknown[] = [];
    ben.subscribe(X, (x) => seen.push(x));
    const draft = anna.draft();
    const stop = shareDraft(anna, draft);
    draft.set(X, 7);
    await server.clock.advance(100);
    await waitForIdle();
    server.paused = true;
    draft.save();
    stop();
    await waitForIdle();
    anna.signal('sharelite draft', { draft: (draft as LocalDraft).core, version: ben.status.version + 1 });
    await waitForIdle();
    expect(ben.get(X)).toBe(7);
    server.paused = false;
    server.flush();
    await waitForIdle();
    expect([ben.get(X), seen, ben.status.version]).toEqual([7, [7], anna.status.version]);
  });
});
