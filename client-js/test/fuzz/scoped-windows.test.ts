/**
 * A contractor edits and selects in several windows, while the owner edits and changes the contractor's rights, and
 * windows and the network fail. The server is real, so a seed repeats the actions but not their timing.
 */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { RowSelection, Store } from '../../src/api.js';
import { StoreError } from '../../src/errors.js';
import { createUndoManager } from '../../src/undo/undo.js';
import { attempt } from '../helpers.js';
import { OF_PIPES, SECRET, Site, type SiteWindow } from '../live/device-site.js';
import { Random } from './random.js';
import { ServerProcess } from './server-process.js';

const LONG = process.env['SHARELITE_LONG'] !== undefined;
const ROUNDS = Number(process.env['FUZZ_SCOPED_WINDOWS'] ?? (LONG ? 40 : 3));
// Fixed seeds in normal runs; the long run tries new ones.
const SEED = Number(process.env['FUZZ_SEED'] ?? (LONG ? Date.now() : 1));
const STEPS = 40;
const SOON = { timeout: 40_000, interval: 200 };
const STOREYS = ['S1', 'S2'];
const SELECTIONS: RowSelection[] = [{}, ...STOREYS.map((storey) => ({ element: { storey } }))];

const server = new ServerProcess().withLogin();
beforeAll(() => server.start());
afterAll(() => server.stop());

class Contractor {
  readonly windows: SiteWindow[] = [];
  private count = 0;

  constructor(
    private readonly site: Site,
    private readonly random: Random,
  ) {}

  async act(): Promise<void> {
    const { site, random, windows } = this;
    const action = random.below(100);
    if (windows.length === 0 || (action < 12 && windows.length < 3)) return this.open();
    const at = random.below(windows.length);
    const { store } = windows[at]!;
    if (action < 16) windows.splice(at, 1)[0]!.crash();
    else if (action < 20) windows.splice(at, 1)[0]!.store.close();
    else if (action < 30) site.setOnline(!site.isOnline && random.chance(0.9));
    else if (action < 42) await store.select(random.pick(SELECTIONS)).catch(unlessOffline);
    else if (action < 46) await site.grant(...random.pick([['walls'], ['walls', 'pipes']]));
    else if (action < 70) await site.commit(this.ownersChange());
    else this.edit(store);
  }

  async open(): Promise<void> {
    const only = this.random.pick([undefined, ...SELECTIONS]);
    const window = await this.site.open({ only }).catch(unlessOffline);
    if (window === undefined) return;
    // Stores steps on the device.
    createUndoManager(window.store);
    this.windows.push(window);
  }

  edit(store: Store): void {
    const { random } = this;
    const rows = store.get('element') as { id: string; layer: string; storey: string }[];
    if (rows.length === 0) return;
    const { id, layer, storey } = random.pick(rows);
    const text = `edit ${++this.count}`;
    attempt(
      random.pick<() => void>([
        () => store.set(`element/${id}/note`, text),
        () => store.transact((t) => t.insert('element', { id: text.replace(' ', '-'), layer, storey })),
        () => store.transact((t) => t.insert(`element/${id}/checks`, { id: text })),
        () => id !== 'wall' && id !== 'roof' && store.transact((t) => t.delete(`element/${id}`)),
      ]),
    );
  }

  private ownersChange(): unknown[] {
    const { random } = this;
    const [id, layer] = random.pick([
      ['door', 'walls'],
      ['pipe', 'pipes'],
      ['tap', 'pipes'],
    ]);
    const cells = random.pick([
      { storey: random.pick(STOREYS) },
      { layer: random.pick([layer, 'secret-vault']) },
      { secret_cost: `${SECRET} ${++this.count}` },
      { name: `${layer === 'pipes' ? OF_PIPES : 'name'} ${++this.count}` },
    ]);
    return ['u', 'element', [id], cells];
  }
}

function unlessOffline(error: unknown): undefined {
  if (!(error instanceof StoreError) || error.code !== 'unreachable') throw error;
}

it.each(Array.from({ length: ROUNDS }, (_, round) => SEED + round))(
  'converges, undoes and stores nothing that is hidden with seed %i (B17, B18)',
  async (seed) => {
    const site = await new Site(server).create();
    onTestFinished(() => site.close());
    const user = new Contractor(site, new Random(seed));
    for (let i = 0; i < STEPS; i++) {
      await user.act();
      // A message reaches another window sooner than the user can switch to it.
      await new Promise((resolve) => setTimeout(resolve, 20));
      expect(site.filesWith(SECRET)).toEqual([]);
    }
    await site.grant('walls');
    site.setOnline(true);
    await user.open();
    const stores = user.windows.map(({ store }) => store);
    const [first] = stores as [Store];

    // Convergence: all windows have one selection, and the rows that the server has for it.
    await expect
      .poll(async () => {
        const { only } = first.status;
        const expected = JSON.stringify([only ?? {}, 0, await site.elementsFor('con', only)]);
        const shown = stores.map(({ status }, at) => [status.only ?? {}, status.pending, stores[at]!.get('element')]);
        return shown.map((one) => JSON.stringify(one)).filter((text) => text !== expected);
      }, SOON)
      .toEqual([]);

    // Markers: neither what was never readable, nor what no longer is.
    await expect.poll(() => [site.filesWith(SECRET), site.filesWith(OF_PIPES)], SOON).toEqual([[], []]);

    // Inverse: a window that opens offline undoes edits from the device, and restores the whole project.
    await Promise.all(stores.map((store) => site.synced(store)));
    const before = await site.elementsFor('ada');
    const [{ id }] = first.get('element') as [{ id: string }];
    await first.transact((t) => {
      t.set(`element/${id}/note`, 'last edit');
      t.insert(`element/${id}/checks`, { id: 'last check' });
    }).confirmed;
    const shown = first.get('element');
    await Promise.all(stores.map((store) => expect.poll(() => store.get('element'), SOON).toEqual(shown)));
    await expect.poll(() => site.filesWith('last check').some((name) => name.startsWith('steps')), SOON).toBe(true);
    site.setOnline(false);
    const { store } = await site.open();
    expect(store.get('element')).toEqual(shown);
    const { confirmed } = createUndoManager(store).undo();
    site.setOnline(true);
    expect([await confirmed, await site.elementsFor('ada')]).toEqual([true, before]);
  },
  120_000,
);

/** Edits offline, continues in another window, and undoes everything. Returns all that the contractor has seen. */
async function editAndUndo(site: Site, seed: number): Promise<unknown[]> {
  const before = await site.elementsFor('ada');
  const first = await site.open();
  const undo = createUndoManager(first.store);
  const user = new Contractor(site, new Random(seed));
  await site.synced(first.store);
  await expect.poll(() => site.filesWith('"type":"snapshot"'), SOON).not.toEqual([]);
  site.setOnline(false);
  for (let i = 0; i < STEPS / 4; i++) user.edit(first.store);
  first.store.transact((t) => t.insert('element/wall/checks', { id: 'last check' }));
  const seen: unknown[] = [first.store.get('element')];
  undo.close();
  await expect.poll(() => site.filesWith('last check').join(), SOON).toMatch(/log.*steps|steps.*log/);
  first.crash();

  const { store } = await site.open();
  seen.push(store.get('element'), store.status.pending);
  site.setOnline(true);
  await site.synced(store);
  seen.push(store.get('element'), store.status.version);
  for (const steps = createUndoManager(store); steps.canUndo; ) seen.push(await steps.undo().confirmed);
  await site.synced(store);
  expect([store.rejected.list, await site.elementsFor('ada')]).toEqual([[], before]);
  return [...seen, store.get('element'), store.status.version];
}

it.each(Array.from({ length: ROUNDS }, (_, round) => SEED + round))(
  'shows the same for twins, and undoes all offline edits, with seed %i (P37, P38)',
  async (seed) => {
    const [site, twin] = [await new Site(server).create(), await new Site(server).create()];
    for (const one of [site, twin]) onTestFinished(() => one.close());
    await site.commit(['u', 'element', ['wall'], { secret_cost: 'secret 2' }]);
    await twin.commit(
      ['d', 'element', ['secret-safe']],
      ['i', 'element', ['secret-door'], { layer: 'secret-vault', storey: 'S2' }],
      ['u', 'secret_invoice', ['secret-1'], { text: 'secret 3' }],
    );
    expect(await editAndUndo(twin, seed)).toEqual(await editAndUndo(site, seed));
  },
  120_000,
);
