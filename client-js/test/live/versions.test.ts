/**
 * A product that changes its contract again and again, on the real server, while pages from before keep writing: one is
 * always online, one is offline for several versions, one keeps a draft open, and one undoes its edits later. Each value
 * that a user typed must be where they expect it, or listed as one that did not fit.
 */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { Draft, Store, Tree } from '../../src/api.js';
import { StoreError } from '../../src/errors.js';
import { createUndoManager, from, pinContract } from '../../src/index.js';
import { Random } from '../fuzz/random.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { User } from './user.js';

const SEEDS = process.env['SHARELITE_LONG'] ? 12 : 1;
const VERSIONS = 30;
/** New pages are deployed after this many versions. */
const RELEASE = 5;
const ROWS = ['online', 'offline', 'draft', 'undo'];
const KINDS: Record<string, object> = {
  string: { type: 'string' },
  integer: { type: 'integer' },
  number: { type: 'number' },
  list: { type: 'array', items: { type: ['string', 'integer', 'number'] } },
};

/** A table, object, nested list or property through all versions. `names`: the present one first. */
interface Part {
  id: number;
  names: string[];
  kind: string;
  children: Part[];
  required: boolean;
}
interface Answer {
  projects: { problem: string | null; lost: { message: string }[] }[];
}

class Product {
  private count = 0;
  table: Part;

  constructor() {
    this.table = this.part('table', [
      this.part('string'),
      this.part('integer'),
      this.part('object', [this.part('string'), this.part('number')]),
      this.part('rows', [this.part('string')]),
    ]);
  }

  part(kind: string, children: Part[] = []): Part {
    const id = this.count++;
    return { id, names: [`${kind}${id}`], kind, children, required: false };
  }

  get document(): Record<string, unknown> {
    const owner = {
      type: 'array',
      items: { type: 'object', required: ['id'], properties: { id: { type: 'string' } } },
    };
    return { type: 'object', properties: { owner, [this.table.names[0]!]: this.schema(this.table) } };
  }

  private schema({ names: [, ...former], kind, children }: Part): object {
    const sql = former.length > 0 ? { 'x-sql': { renamedFrom: former } } : {};
    const required = children.filter((part) => part.required).map((part) => part.names[0]!);
    const properties = Object.fromEntries(children.map((part) => [part.names[0]!, this.schema(part)]));
    if (kind === 'object') return { type: 'object', properties, ...sql };
    const owner = kind === 'table' ? { owner: { type: 'string', 'x-sql': { references: 'owner' } } } : {};
    const items = {
      type: 'object',
      required: ['id', ...required],
      properties: { id: { type: 'string' }, ...owner, ...properties },
    };
    return kind === 'table' || kind === 'rows' ? { type: 'array', items, ...sql } : { ...KINDS[kind], ...sql };
  }

  /** Makes one random change. */
  change(random: Random): void {
    const parts = [this.table, ...this.table.children.flatMap((part) => [part, ...part.children])];
    const part = random.pick(parts);
    const parent = parts.find(({ children }) => children.includes(part));
    const action = random.below(10);
    if (action < 4) part.names.unshift(`${part.kind}${part.id}v${part.names.length}`);
    else if (action < 7 && part.kind in KINDS) part.kind = random.pick(Object.keys(KINDS));
    else if (action === 7 && parent?.kind === 'table' && part.kind in KINDS) part.required = true;
    else if (action === 8 && parent !== undefined && parent.children.length > 1)
      parent.children = parent.children.filter((one) => one !== part);
    else
      random
        .pick([this.table, ...this.table.children.filter(({ children }) => children.length > 0)])
        .children.push(this.part(random.pick(Object.keys(KINDS))));
  }
}

/** A page that was written for one version of the product. */
class Page extends User {
  draft: Draft | undefined;

  constructor(
    readonly row: string,
    readonly product: Product,
  ) {
    super();
  }

  override async open(url: string, project: string): Promise<this> {
    await super.open(url, project);
    pinContract(this.store, this.product.document);
    return this;
  }

  /** The values of a row as texts, by part. Checks that they have the types that the page was written for. */
  read(row: string): Map<number, string> {
    return new Map(
      leaves(this.product.table, row).map(({ part, path }) => {
        const value = this.store.get(path);
        if (value !== undefined)
          expect(Array.isArray(value) ? 'list' : typeof value, path).toBe(part.kind.replace('integer', 'number'));
        return [part.id, [value ?? []].flat().join()];
      }),
    );
  }

  /** Removes the values that the present contract does not allow from the draft, and returns them. */
  revertInvalid(): string[] {
    const shown = (path: string): string => JSON.stringify(this.store.get(path) ?? null);
    const reverted = this.draft!.errors.map(({ path }) => shown(path!));
    for (const { path } of this.draft!.errors) this.draft!.revert(path);
    return reverted;
  }

  /** Types a value into each property that this page knows. Returns those that cannot be stored. */
  type(typed: Map<string, string>, next: () => string): string[] {
    return leaves(this.product.table, this.row).flatMap(({ part, path }) => {
      const text = part.kind === 'string' ? next() : next().slice(1);
      const value: Tree = part.kind === 'string' ? text : part.kind === 'list' ? [text] : Number(text);
      typed.set(`${this.row} ${part.id}`, text);
      try {
        (this.draft ?? this.store).set(path, value);
        return this.draft?.errors.length ? [text, ...this.revertInvalid()] : [];
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        return [text];
      }
    });
  }
}

function leaves(table: Part, row: string): { part: Part; path: string }[] {
  const at = `${table.names[0]}/${row}`;
  return table.children.flatMap((part) => {
    const path = `${at}/${part.names[0]}`;
    if (part.kind in KINDS) return [{ part, path }];
    return part.children.map((children) => ({
      part: children,
      path: `${path}/${part.kind === 'rows' ? 'item/' : ''}${children.names[0]}`,
    }));
  });
}

const server = new ServerProcess();
beforeAll(() => server.start());
afterAll(() => server.stop());

/** The first versions of the year. The others are random. */
const PLANNED: ((product: Product, parts: Part[]) => unknown)[] = [
  (product, parts) => parts.push(product.part('string')),
  (_, [title]) => title!.names.unshift('title'),
  (_, [, count]) => (count!.kind = 'string'),
  ({ table }) => table.names.unshift('trip'),
  (_, [, , , stops]) => stops!.names.unshift('stops'),
  (_, [title]) => (title!.kind = 'list'),
  (_, [, count]) => Object.assign(count!, { kind: 'number', names: ['price', ...count!.names] }),
  (_, [, , place]) => place!.names.unshift('place'),
  (_, [title]) => (title!.required = true),
  (_, parts) => parts.pop(),
];

it.each(Array.from({ length: SEEDS }, (_, seed) => seed))(
  'no edit is lost in 30 contract versions, seed %s (C11, C12, C13, S17, S18, U6, H6)',
  async (seed) => {
    const random = new Random(seed);
    let product = new Product();
    const name = `product${seed}`;
    const push = async (next: Product, options: string): Promise<Answer['projects'][0]> =>
      ((await server.request('PUT', `/contracts/${name}?${options}`, next.document)) as Answer).projects[0]!;
    await push(product, '');
    const project = await server.create(name, name);
    const version = async (): Promise<number> =>
      ((await server.request('GET', `/projects/${project}`)) as { version: number }).version;
    const open = async (row: string): Promise<Page> => {
      const page = await new Page(row, copyOf(product)).open(server.url, project);
      await page.connect(await version());
      return page;
    };
    const first = await open('');
    const [table, list] = [
      product.table.names[0]!,
      product.table.children.find(({ kind }) => kind === 'rows')!.names[0]!,
    ];
    await first.store.transact((t) => {
      t.insert('owner', { id: 'anna' });
      for (const id of ROWS) t.insert(table, { id, owner: 'anna', [list]: [{ id: 'item' }] });
    }).confirmed;

    let count = 1000;
    const text = (): string => `${random.pick(['w', '0', '1', '2'])}${count++}`;
    /** Each typed value is in its place, or in one of the reports. Returns those that are in their place. */
    const check = async (typed: Map<string, string>, reports: string[]): Promise<Map<string, string>> => {
      const page = await open('');
      const found = new Map<string, string>(
        ROWS.flatMap((row) => [...page.read(row)].map(([id, value]) => [`${row} ${id}`, value] as const)),
      );
      for (const row of ROWS) expect(page.store.get(`${product.table.names[0]}/${row}/owner`)).toBe('anna');
      page.store.close();
      const stored = new Map([...typed].filter(([place, value]) => found.get(place) === value));
      expect(
        [...typed].filter(([place, value]) => !stored.has(place) && !reports.some((report) => report.includes(value))),
      ).toEqual([]);
      expect(stored.size).toBeGreaterThan(0);
      return stored;
    };

    const releases: { version: number; values: Map<string, string> }[] = [];
    for (let number = 0; number < VERSIONS; ) {
      const typed = new Map(releases.at(-1)?.values);
      const pages = await Promise.all(ROWS.map(open));
      const [online, offline, drafting, undoing] = pages as [Page, Page, Page, Page];
      const reports = pages.flatMap((page) => page.type(typed, text));
      const undo = createUndoManager(undoing.store);
      undo.group();
      const undone = new Map<string, string>();
      undoing.type(undone, text);
      drafting.draft = drafting.store.draft();
      await Promise.all(pages.map((page) => page.connect()));
      await offline.disconnect();

      for (const end = number + RELEASE; number < end; ) {
        for (const page of [online, offline, drafting]) if (random.chance(0.7)) reports.push(...page.type(typed, text));
        const next = copyOf(product);
        if (number < PLANNED.length) PLANNED[number]!(next, next.table.children);
        else next.change(random);
        if (JSON.stringify(next.document) === JSON.stringify(product.document)) continue;
        // A required value that arrives after the dry run could prevent the upgrade.
        if (next.table.children.some(({ required }) => required)) await online.connect();
        if (number >= PLANNED.length && (await push(next, 'dry_run=true')).problem !== null) continue;
        product = next;
        const { problem, lost } = await push(product, 'lose_data=true');
        expect(problem).toBe(null);
        reports.push(...lost.map(({ message }) => message));
        for (const page of [first, online]) page.read('online');
        number++;
      }

      await undoing.connect(await version());
      const { skipped } = undo.undo();
      const present = new Map(leaves(product.table, 'undo').map(({ part, path }) => [part.id, path]));
      for (const { part } of leaves(undoing.product.table, 'undo')) {
        const wasLost = reports.some((report) => report.includes(undone.get(`undo ${part.id}`)!));
        const wasSkipped = skipped.some(({ path, reason }) =>
          present.has(part.id)
            ? path === present.get(part.id) && (reason === 'rejected' || wasLost)
            : reason === 'unknown',
        );
        if (wasSkipped) typed.delete(`undo ${part.id}`);
      }
      reports.push(...drafting.revertInvalid());
      drafting.draft.save();
      for (const page of pages) {
        await page.connect();
        reports.push(JSON.stringify(page.store.rejected.list.map(({ changes }) => changes)));
        page.store.close();
      }
      releases.push({ version: await version(), values: await check(typed, reports) });
    }

    const { version: to, values } = random.pick(releases.slice(0, -1));
    const { skipped } = (await server.request('POST', `/projects/${project}/rollback`, { to, partial: true })) as {
      skipped: { message: string; key: string[] }[];
    };
    const incomplete = skipped.filter(({ message }) => message.includes('required')).map(({ key }) => key[0]);
    const restored = new Map([...values].filter(([place]) => !incomplete.includes(place.split(' ')[0])));
    if (restored.size > 0)
      await check(
        restored,
        skipped.map(({ message }) => message),
      );
    first.store.close();
  },
  300_000,
);

const STOPS = { type: 'array', items: { type: 'object', properties: { city: KINDS.string } } };
const BEFORE = {
  price: KINDS.string,
  days: { type: 'integer', default: 7 },
  paid: { type: 'boolean' },
  tag: KINDS.string,
  note: KINDS.string,
  stops: STOPS,
};
const AFTER = {
  cost: { type: 'number', 'x-sql': { renamedFrom: 'price' } },
  days: { type: 'string', default: '7' },
  paid: KINDS.integer,
  tag: KINDS.list,
  stops: {
    ...STOPS,
    items: { type: 'object', properties: { town: { type: 'string', 'x-sql': { renamedFrom: 'city' } } } },
  },
};

function trips(properties: object, name = 'trip', sql = {}): Record<string, unknown> {
  return {
    type: 'object',
    properties: {
      [name]: {
        type: 'array',
        'x-sql': sql,
        items: { type: 'object', properties: { id: KINDS.string, ...properties } },
      },
    },
  };
}

/** A page on a project with one trip, and a function that changes the contract and returns the project's version. */
async function trip(
  name: string,
  row: Record<string, Tree>,
): Promise<{ user: User; store: Store; upgrade: (document?: object) => Promise<number> }> {
  await server.request('PUT', `/contracts/${name}`, trips(BEFORE));
  const user = await new User().open(server.url, await server.create(name, name));
  onTestFinished(() => user.store.close());
  await user.store.upsert('trip/t', row).confirmed;
  const upgrade = async (document: object = trips(AFTER)): Promise<number> => {
    await server.request('PUT', `/contracts/${name}?lose_data=true`, document);
    return ((await server.request('GET', `/projects/name:${name}`)) as { version: number }).version;
  };
  return { user, store: user.store, upgrade };
}

it.each(['before', 'after'])('a page that pins its contract %s a change keeps its types (S18)', async (when) => {
  const { user, store, upgrade } = await trip(when, {
    price: '3.2',
    paid: true,
    tag: 'sun',
    stops: [{ city: 'Rome' }],
  });
  if (when === 'before') pinContract(store, trips(BEFORE));
  await user.connect(await upgrade());
  if (when === 'after') pinContract(store, trips(BEFORE));
  const { price, days, paid, tag, stops } = store.get('trip/t') as Record<string, Tree>;
  expect([price, days, paid, tag, (stops as { city: string }[])[0]!.city]).toEqual(['3.2', 7, true, 'sun', 'Rome']);
  expect((await store.set('trip/t', { price: '4', days: 3, paid: false, tag: 'snow' }).confirmed).kind).toBe(
    'committed',
  );
  expect(await store.query('SELECT cost, days, paid, tag FROM trip')).toEqual([
    { cost: 4, days: '3', paid: 0, tag: '["snow"]' },
  ]);
  expect(
    from(store, 'trip')
      .where((where) => where.eq('price', '4'))
      .select('price')
      .read(),
  ).toEqual([{ price: '4' }]);
  store.transact((t) => t.sql(`UPDATE trip SET days = 'many', tag = '["a","b"]'`));
  expect([store.get('trip/t/days'), store.get('trip/t/tag')]).toEqual([7, undefined]);
});

it('a page keeps its types and its draft if it has to load the project again after a change (S18)', async () => {
  const { user, store, upgrade } = await trip('reloaded', { paid: true });
  pinContract(store, trips(BEFORE));
  store.draft().set('trip/t/tag', 'sun');
  await user.disconnect();
  // This commit is too large for the changefeed.
  await server.request('POST', '/projects/name:reloaded/sql', {
    statements: ['UPDATE trip SET note = hex(zeroblob(4500000))'],
  });
  await user.connect(await upgrade());
  expect(store.get('trip/t')).toMatchObject({ paid: true, tag: 'sun' });
  expect(await store.query('SELECT paid, tag FROM trip')).toEqual([{ paid: 1, tag: '["sun"]' }]);
});

it('an offline edit takes effect if it is the first write to a renamed table (C13)', async () => {
  const { user, store, upgrade } = await trip('renamed', {});
  await user.disconnect();
  const { confirmed } = store.set('trip/t/note', 'typed');
  await user.connect(await upgrade(trips(BEFORE, 'tour', { renamedFrom: 'trip' })));
  expect([(await confirmed).kind, store.get('tour/t/note')]).toEqual(['committed', 'typed']);
});

it.each(['update', 'delete'])(
  'undoing the %s of a row converts what fits, and names what does not (U6)',
  async (action) => {
    const { user, store, upgrade } = await trip(action, {
      price: 'on request',
      days: 3,
      paid: true,
      tag: 'sun',
      note: 'old',
    });
    const undo = createUndoManager(store);
    await store.transact((t) =>
      action === 'delete'
        ? t.delete('trip/t')
        : t.set('trip/t', { price: '5', days: 4, paid: false, tag: 'snow', note: 'new' }),
    ).confirmed;
    await user.connect(await upgrade());
    const { skipped, sent } = undo.undo();
    expect(skipped).toEqual([
      { path: 'trip/t/cost', reason: 'rejected', message: expect.stringContaining('on request') },
      { path: 'trip/t/note', reason: 'unknown' },
    ]);
    expect([(await sent!.confirmed).kind, store.get('trip/t')]).toMatchObject([
      'committed',
      { days: '3', paid: 1, tag: ['sun'] },
    ]);
  },
);

it('lost values return with the earlier contract and a rollback (C10, H6)', async () => {
  const { user, store, upgrade } = await trip('recovered', { price: 'on request', note: 'old' });
  const to = store.status.version;
  await upgrade();
  await upgrade(trips(BEFORE));
  const { version } = (await server.request('POST', '/projects/name:recovered/rollback', { to })) as {
    version: number;
  };
  await user.connect(version);
  expect(store.get('trip/t')).toMatchObject({ price: 'on request', note: 'old' });
});

function copyOf(product: Product): Product {
  return Object.assign(Object.create(Product.prototype) as Product, structuredClone(product));
}
