// @vitest-environment jsdom
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import type { Store } from '../../src/api.js';
import { showPanel } from '../../src/devtools/panel.js';
import { Recorder } from '../../src/devtools/recorder.js';
import { SimulatedNetwork } from '../../src/devtools/simulated-network.js';
import { openStoreOn } from '../../src/index.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer, PROJECT } from '../fake/server.js';
import { waitForIdle } from '../fake/store.js';

const X = 'annotation/a1/x';

let server: FakeServer;
let network: SimulatedNetwork;
let store: Store;
let hide: () => void;

beforeEach(async () => {
  server = new FakeServer(ENGINES[0]!, SCENE);
  server.commit([['i', 'annotation', ['a1'], { name: 'One', order: 'a0', x: 1 }]]);
  network = new SimulatedNetwork(server.platform);
  store = await openStoreOn({ url: 'http://fake', project: PROJECT, engine: server.engine.name }, network.platform);
  await waitForIdle();
  hide = showPanel(store, new Recorder(store), network);
  click('Sharelite');
});
afterEach(() => {
  hide();
  store.close();
});

function all<T extends HTMLElement>(selector: string): T[] {
  return [...document.querySelector('sharelite-inspector > div')!.shadowRoot!.querySelectorAll<T>(selector)];
}

function click(text: string): void {
  all('button, label')
    .find((control) => control.textContent.startsWith(text))!
    .click();
}

function rows(view: string): string[][] {
  click(view);
  return all<HTMLTableRowElement>('tbody tr').map((row) => [...row.cells].map((cell) => cell.textContent));
}

it('shows the commits of all users as text, the newest first', async () => {
  await store.set(X, 2, { tag: 'drag' }).confirmed;
  server.commit([['u', 'annotation', ['a1'], { name: '<b>Two</b>' }]]);
  await waitForIdle();
  expect(rows('Commits').map((row) => row.slice(3))).toEqual([
    ['edit', 'annotation/a1/name: "One" → "<b>Two</b>"'],
    ['drag', `${X}: 1 → 2`],
  ]);
  click('Clear');
  expect(rows('Commits')).toEqual([]);
});

it('shortens a large commit', async () => {
  await store.transact((t) => Array.from({ length: 20 }, (_, id) => t.insert('todo', { id, title: 'x'.repeat(1000) })))
    .confirmed;
  expect(rows('Commits')[0]![4]).toMatch(/^(\+ todo\/\d+ .{80}…\n){12}… \+8$/);
});

it('shows a rejected edit with its reason', async () => {
  server.rejectionOf = () => 'conflict';
  await store.set(X, 2).confirmed;
  expect(rows('Rejected')[0]!.slice(1)).toEqual(['conflict', expect.stringContaining('annotation/a1 {"x":2}')]);
});

it('shows open subscriptions, the most expensive first', () => {
  const unsubscribe = store.subscribe({ sql: 'SELECT x > 0 FROM annotation' }, () => undefined);
  store.subscribe(X, () => (server.clock.time += 7));
  store.set(X, 2);
  store.set(X, 3);
  expect(rows('Subscriptions')).toEqual([
    ['1', '2', '0.0', '2', '14.0', `path ${X}`],
    ['1', '2', '0.0', '0', '0.0', expect.stringContaining('SELECT x > 0')],
  ]);
  unsubscribe();
  expect(rows('Subscriptions')).toHaveLength(1);
});

it('shows a draft with its changes and errors', () => {
  store.draft('annotation/a1', { name: 'panel' }).set(X, 5000);
  expect(rows('Drafts')).toEqual([['panel', 'annotation/a1', '0', expect.stringContaining(`${X}: 5000\n⚠`)]]);
});

it('keeps mutations pending while offline, and sends them at once afterwards (G6)', async () => {
  click('Simulate offline');
  const { confirmed } = store.set(X, 2, { tag: 'drag' });
  await server.clock.advance(60_000);
  expect([store.status.connection, server.pushes, rows('Pending')]).toEqual([
    'offline',
    [],
    [['1', 'drag', `${X}: 2`]],
  ]);
  await expect(network.platform.fetch!('http://fake')).rejects.toThrow('offline');
  click('Simulate offline');
  expect((await confirmed).kind).toBe('committed');
  expect(rows('Pending')).toEqual([]);
});

it('adds the latency to a round trip (G6)', async () => {
  network.set({ latency: 1000 });
  store.set(X, 2);
  await server.clock.advance(999);
  expect([server.pushes.length, store.status.pending]).toEqual([1, 1]);
  await server.clock.advance(1);
  expect(store.status.pending).toBe(0);
});

it('keeps the order of messages when the latency falls (G6)', async () => {
  for (const latency of [3000, 100, 0]) {
    network.set({ latency });
    store.set('annotation/a1/count', latency);
  }
  await server.clock.advance(3000);
  expect(server.pushes.map(({ id }) => id)).toEqual([1, 2, 3].map((counter) => [store.status.client, counter]));
});

it('shares the conditions with a window that opens later, in both directions (G6)', async () => {
  const other = new SimulatedNetwork();
  network.set({ isOffline: true });
  for (const one of [network, other]) onTestFinished(one.share('windows'));
  await vi.waitUntil(() => other.conditions.isOffline, 30_000);
  const seen: boolean[] = [];
  onTestFinished(network.subscribe(() => seen.push(network.conditions.isOffline)));
  other.set({ isOffline: false });
  await vi.waitUntil(() => store.status.connection === 'online', 30_000);
  expect(seen.at(-1)).toBe(false);
});

it('shows the selection, and a role that hides something', async () => {
  server.welcomeOverrides = { role: 'guest', hides: true };
  await store.select({ annotation: { name: 'One' } });
  click('Sharelite');
  expect(all('.badge')[0]!.textContent).toContain('guest · only {"annotation":{"name":"One"}}');
});
