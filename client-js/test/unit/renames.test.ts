import { describe, expect, it } from 'vitest';
import type { Store, Tree } from '../../src/api.js';
import { createUndoManager } from '../../src/undo/undo.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';
import { DeviceScenario } from '../fake/windows.js';

const X = 'annotation/a1/x';

/** `annotation` is now `marker`, and in it `x` is `left`, `text` is `words`, `points` are `corners` and `count` is a text. */
function renamedScene(): object {
  const { annotation, ...properties } = structuredClone(SCENE.properties) as unknown as Record<
    string,
    { items: { properties: Record<string, object> } }
  >;
  const { x, text, points, count: _, ...others } = annotation!.items.properties;
  const was = (schema: object, renamedFrom: string): object => ({
    ...schema,
    'x-sql': { ...(schema as Record<string, object>)['x-sql'], renamedFrom },
  });
  annotation!.items.properties = {
    ...others,
    count: { type: 'string' },
    left: was(x!, 'x'),
    words: was(text!, 'text'),
    corners: was(points!, 'points'),
  };
  return { ...SCENE, properties: { ...properties, marker: was(annotation!, 'annotation') } };
}

const STEPS = [
  'ALTER TABLE annotation RENAME TO marker',
  'ALTER TABLE marker RENAME COLUMN x TO "left"',
  ...['content', 'font.size', 'font.family'].map(
    (name) => `ALTER TABLE marker RENAME COLUMN "text.${name}" TO "words.${name}"`,
  ),
  'ALTER TABLE marker DROP COLUMN count',
  'ALTER TABLE marker ADD COLUMN count TEXT',
  'ALTER TABLE "annotation.points" RENAME TO "marker.corners"',
  'ALTER TABLE "annotation.points.marks" RENAME TO "marker.corners.marks"',
];

const TABLES = {
  annotation: 'marker',
  'annotation.points': 'marker.corners',
  'annotation.points.marks': 'marker.corners.marks',
};
const COLUMNS = {
  x: 'left',
  ...Object.fromEntries(
    ['', '.content', '.font', '.font.size', '.font.family'].map((name) => [`text${name}`, `words${name}`]),
  ),
};
const NAMES = { tables: TABLES, columns: { annotation: COLUMNS } };
const inverted = (names: Record<string, string>): Record<string, string> =>
  Object.fromEntries(Object.entries(names).map(([one, other]) => [other, one]));

function rename(server: FakeServer): void {
  server.append([], {
    kind: 'schema',
    contract: renamedScene() as never,
    contract_hash: 'hash-2',
    steps: STEPS,
    names: NAMES,
  });
}

it('keeps drafts and undo steps of the page before a reload (B3, C13)', async () => {
  const env = new DeviceScenario();
  const before = await env.open();
  createUndoManager(before.store);
  before.store.set(X, 5);
  before.store.draft([], { name: 'panel' }).set('annotation/a1/text/content', 'typed');
  await env.server.clock.advance(1000);
  await env.settle();
  await before.kill();
  rename(env.server);
  const { store } = await env.open();
  expect(store.drafts[0]!.changes).toEqual(['marker/a1/words/content']);
  expect([createUndoManager(store).undo().paths, store.get('marker/a1/left')]).toEqual([['marker/a1/left'], 0]);
});

it('takes stored drafts and undo steps to the renamed property if its name was used again (C14)', async () => {
  const env = new DeviceScenario();
  const before = await env.open();
  createUndoManager(before.store);
  before.store.set(X, 5);
  before.store.draft([], { name: 'panel' }).set(X, 6);
  await env.server.clock.advance(1000);
  await env.settle();
  await before.kill();
  const contract = structuredClone(SCENE);
  const { properties } = contract.properties.annotation.items;
  Object.assign(properties, { left: properties.x });
  env.server.append([], {
    kind: 'schema',
    contract: contract as never,
    contract_hash: 'hash-2',
    steps: ['ALTER TABLE annotation RENAME COLUMN x TO "left"', 'ALTER TABLE annotation ADD COLUMN x REAL'],
    names: { columns: { annotation: { x: 'left', left: null } } },
  });
  const { store } = await env.open();
  expect(store.drafts[0]!.changes).toEqual(['annotation/a1/left']);
  expect(createUndoManager(store).undo().paths).toEqual(['annotation/a1/left']);
});

describe.each(ENGINES)('renamed tables and properties on $name', (engine) => {
  async function setUp(): Promise<{ server: FakeServer; store: Store }> {
    const server = new FakeServer(engine, SCENE);
    server.commit([
      ['i', 'annotation', ['a1'], { name: 'One', order: 'a0' }],
      ['i', 'annotation.points', ['a1', 'p1'], { _order: 'a0', x: 1 }],
    ]);
    return { server, store: await connectStore(server) };
  }

  it('keep unsent edits, drafts and undo steps (E5, C13)', async () => {
    const { server, store } = await setUp();
    const undo = createUndoManager(store);
    store.set(X, 5);
    await waitForIdle();
    const draft = store.draft('annotation/a1');
    draft.set('annotation/a1/text/font/size', 20);
    draft.set('annotation/a1/count', 3);
    draft.transact((t) => void t.insert('annotation/a1/points', { id: 'p2', x: 2 }));
    server.paused = true;
    store.set('annotation/a1/name', 'Mine');
    rename(server);
    server.paused = false;
    server.flush();
    await waitForIdle();
    expect(store.get('marker/a1')).toMatchObject({
      name: 'Mine',
      left: 5,
      count: '3',
      words: { font: { size: 20 } },
      corners: [{ id: 'p1' }, { id: 'p2' }],
    });
    expect(draft.lost).toEqual([]);
    draft.set('marker/a1/words/font/size', 30);
    await draft.save()!.confirmed;
    expect(server.read('SELECT "left", count, "words.font.size" FROM marker')).toEqual([[5, '3', 30]]);
    while (undo.canUndo) expect(undo.undo().skipped).toEqual([]);
    expect(store.get('marker/a1')).toMatchObject({
      name: 'One',
      left: 0,
      words: { font: { size: 12 } },
      corners: [{ id: 'p1' }],
    });
  });

  it('are found by both names after the contract has returned to the former ones (S17)', async () => {
    const { server, store } = await setUp();
    rename(server);
    await waitForIdle();
    const draft = store.draft('marker/a1/words');
    draft.set('marker/a1/words/content', 'typed');
    store.set('marker/a1/left', 3);
    const back = STEPS.toReversed().map((step) =>
      step
        .replace(/TABLE (\S+) RENAME TO (\S+)/, 'TABLE $2 RENAME TO $1')
        .replace(/COLUMN (\S+) TO (\S+)/, 'COLUMN $2 TO $1'),
    );
    server.append([], {
      kind: 'schema',
      contract: SCENE as never,
      contract_hash: 'hash-1',
      names: { tables: inverted(TABLES), columns: { marker: inverted(COLUMNS) } },
      steps: back.filter((step) => !/DROP|ADD/.test(step)),
    });
    await waitForIdle();
    expect([store.get('annotation/a1/text/content'), store.get('marker/a1/left'), store.get(X), draft.lost]).toEqual([
      'typed',
      3,
      3,
      [],
    ]);
    await draft.save()!.confirmed;
    expect(server.read('SELECT x, "text.content" FROM annotation')).toEqual([[3, 'typed']]);
  });

  it('can still be read, observed and written by a page that has only the former names (S17)', async () => {
    const { server, store } = await setUp();
    const seen: (Tree | undefined)[] = [];
    store.subscribe(X, (value) => seen.push(value));
    rename(server);
    await waitForIdle();
    store.set(X, 7);
    store.set('annotation/a1/count', 3);
    store.set('annotation/a1', { x: 8, text: { content: 'new' } });
    store.transact((t) => void t.insert('annotation/a1/points', { id: 'p2', x: 2 }));
    await waitForIdle();
    const row = store.get('annotation/a1') as unknown as { x: number; text: { content: string }; points: Tree[] };
    expect([row.x, row.text.content, row.points.length, seen]).toEqual([8, 'new', 2, [7, 8]]);
    expect(Object.keys(row)).not.toContain('x');
    expect(server.read('SELECT "left", "words.content", count FROM marker')).toEqual([[8, 'new', '3']]);
  });
});
