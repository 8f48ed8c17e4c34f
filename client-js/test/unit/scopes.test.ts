/** A store that holds a part of a project: its write check, its feed, and the limit on its size. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Store } from '../../src/api.js';
import { allEqual, quoted } from '../../src/capture/quote-sql.js';
import { readCommits } from '../../src/sync/server-messages.js';
import type { StoreError } from '../../src/errors.js';
import { passes } from '../../src/store/conditions.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { pluginHost } from '../../src/store/plugin-host.js';
import { IncomingFeed } from '../../src/sync/feed.js';
import type { Json } from '../../src/values.js';
import { ENGINES } from '../engines.js';
import { FakeServer, PROJECT } from '../fake/server.js';
import { waitForIdle } from '../fake/store.js';
import { ROLE_VECTORS } from '../role-vectors.js';

const engine = ENGINES[0]!;
/**
 * Hidden names are `invalid` only in the narrowed contract of a real server. A store sends a row that it deletes and
 * inserts again as an update.
 */
const STORE_CASES = ROLE_VECTORS.cases.filter(
  ({ server_only, code, changes }) => !server_only && code !== 'invalid' && changes.map(([op]) => op).join() !== 'd,i',
);

/** A store with the rows and rules of a grant. The server rejects all its edits, so each test starts from the same rows. */
async function openAs(name: string): Promise<Store> {
  const { only, rights, rows_outside: outside } = ROLE_VECTORS.grants[name]!;
  const server = new FakeServer(engine, ROLE_VECTORS.contract);
  server.commit(ROLE_VECTORS.rows);
  server.welcomeOverrides = rights;
  server.rejectionOf = () => 'failed';
  const db = engine.open(server.core.exportConfirmed());
  db.exec('PRAGMA foreign_keys=OFF');
  for (const [table, key] of outside)
    db.run(`DELETE FROM ${quoted(table)} WHERE ${allEqual(server.core.tables.get(table)!.key)}`, key);
  const headers = { ...server.rights, ...(rights.scope && { 'sharelite-loaded': 'signed' }) };
  const file = new Response(db.export().slice().buffer, { headers });
  db.close();
  const store = await openStoreOn(
    { url: 'http://fake', project: PROJECT, engine: engine.name, only: only ?? undefined },
    { ...server.platform, fetch: async () => file },
  );
  onTestFinished(() => store.close());
  await waitForIdle();
  return store;
}

describe('the write check', () => {
  it.each(Object.keys(ROLE_VECTORS.grants))('agrees with the server for the grant %s (S4, P6, P7)', async (grant) => {
    const store = await openAs(grant);
    const cases = STORE_CASES.filter((one) => one.grant === grant);
    for (const { changes, code, at } of cases) {
      let error: StoreError | undefined;
      try {
        pluginHost(store).write({ origin: 'local', options: {}, edit: (writer) => writer.applyAll(changes) });
      } catch (thrown) {
        error = thrown as StoreError;
      }
      await waitForIdle();
      // Rows in a cycle belong to no subtree, which the server notices before the cycle.
      const found = error?.code === 'cycle' ? 'forbidden' : (error?.code ?? null);
      expect.soft([found, at && error?.errors[0]?.table], JSON.stringify(changes)).toEqual([code, at?.[0]]);
    }
    expect(cases.length).toBeGreaterThan(0);
  });

  it('answers for rows and properties, and keeps references to rows outside (S25)', async () => {
    const store = await openAs('contractor');
    const writable = ['element', 'element/wall/status', 'element/wall/notes', 'comment/mine', 'comment/stray/text'];
    const readOnly = ['layer/walls/name', 'element/pipe/status', 'comment/open/text', 'comment/stray/element'];
    expect([...writable, ...readOnly, 'comment/stray'].filter((path) => store.canWrite(path))).toEqual(writable);
  });

  it('leaves a field editable while a draft has a wrong value in it (S25, G4)', async () => {
    const store = await openAs('contractor in S1');
    const draft = store.draft();
    draft.set('element/wall/storey', 'S2');
    expect(draft.errors).toMatchObject([{ code: 'outside_selection', path: 'element/wall/storey' }]);
    draft.transact((t) => t.insert('comment', { id: 'new' }));
    expect([store.canWrite('element/wall/storey'), store.canWrite('comment/new/author')]).toEqual([true, true]);
  });

  it('compares texts by code point, and numbers by value', () => {
    const upTo = { column: 'name', min: null, max: '\uffff', null: false };
    expect(['\ue000', '\uffff', '😀', 5, null].map((cell) => passes(upTo, cell))).toEqual([
      true,
      true,
      false,
      false,
      false,
    ]);
    const values: Json[] = [{ $r: 3 }, { $i: '9007199254740993' }];
    const oneOf = { column: 'size', in: values };
    expect([3, '3', 9007199254740993n, 2 ** 53].map((cell) => passes(oneOf, cell))).toEqual([true, false, true, false]);
  });
});

describe('the feed of a scope', () => {
  const message = (from: number, to: number, ...versions: number[]) =>
    readCommits(
      JSON.stringify({ from, to, digest: 'd', commits: versions.map((v) => ({ v, kind: 'edit', changes: [] })) }),
    );

  it('skips versions, also before a commit in parts (S1)', () => {
    const feed = new IncomingFeed(4);
    feed.commits(message(4, 9, 6, 8));
    feed.commits(message(9, 12));
    const part = { type: 'part', version: 15, of: 2, digest: 'd', span: { from: 12, to: 16 } } as const;
    feed.part({ ...part, part: 1, data: '{"v":15,"kind":"edit",' });
    expect(readCommits(feed.part({ ...part, part: 2, data: '"changes":[]}' })!.text)).toEqual(message(12, 16, 15));
  });

  it.each([
    ['a gap', message(5, 9)],
    ['a repetition', message(4, 9, 4)],
    ['a commit after its end', message(4, 9, 10)],
    ['an end before its start', message(4, 3)],
  ])('is not trusted after %s (S12)', (_, batch) => {
    expect(() => new IncomingFeed(4).commits(batch)).toThrow('out of order');
  });
});

it('a project that is too large is not downloaded, and the error names `only` (S29)', async () => {
  const cancel = vi.fn();
  const response = new Response(new ReadableStream({ cancel }), { headers: { 'sharelite-size': String(3 * 2 ** 30) } });
  const { platform } = new FakeServer(engine, ROLE_VECTORS.contract);
  await expect(
    openStoreOn(
      { url: 'http://fake', project: PROJECT, engine: engine.name },
      { ...platform, fetch: async () => response },
    ),
  ).rejects.toMatchObject({ code: 'project_too_large', message: expect.stringMatching(/3072 MiB.*`only`/) });
  expect(cancel).toHaveBeenCalled();
});

it.each([
  [8000, 'too_large'],
  [9000, 'bad_request'],
])('a selection of %i bytes that a proxy refuses is not reported as an unreachable server', async (bytes, code) => {
  const { platform } = new FakeServer(engine, ROLE_VECTORS.contract);
  const opening = openStoreOn(
    { url: 'http://fake', project: PROJECT, engine: engine.name, only: { layer: { id: 'x'.repeat(bytes) } } },
    { ...platform, fetch: async () => new Response('<html>', { status: 414 }) },
  );
  await expect(opening).rejects.toMatchObject({ code });
});
