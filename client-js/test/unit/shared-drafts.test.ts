import { describe, expect, it } from 'vitest';
import type { ChangeInfo, Store, Tree } from '../../src/api.js';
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

  it('stays below a local draft, and becomes the commit without flicker (E9)', async () => {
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
    const receiveDraft = async (by: object | undefined, ...changes: unknown[]): Promise<unknown[]> => {
      server.broadcast({
        type: 'signal',
        from: 'c'.repeat(32),
        by,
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
    expect(await receiveDraft(commenter, moved)).toEqual([7, undefined, 1]);
    expect(await receiveDraft({ ...commenter, can_edit: false }, moved, added)).toEqual(nothing);
    expect((await receiveDraft(commenter, ['i', 'nowhere', ['a'], {}])).slice(0, 2)).toEqual([0, undefined]);
    shown.stop();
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
