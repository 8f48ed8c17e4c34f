/** Plugins that use only the entry points `sharelite` and `sharelite/plugin`. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { StoreError, type Store } from '../../src/index.js';
import { pluginHost, type Operation } from '../../src/plugin.js';
import { DeviceScenario } from '../fake/windows.js';
import { lastEditors } from '../last-editors.js';

const X = 'annotation/a1/x';
const setX = (x: number): Operation => ['u', 'annotation', ['a1'], { x }];
const read = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8').replaceAll('\r', '');

async function open(): Promise<{ env: DeviceScenario; store: Store }> {
  const env = new DeviceScenario();
  return { env, store: (await env.open({ device: false })).store };
}

it('the plugin of CONTRIBUTING.md follows the commits of other users (G7)', async () => {
  const { env, store } = await open();
  const editors = lastEditors(store);
  env.server.commit([setX(2)]);
  await env.settle();
  expect([...editors]).toEqual([[X, 'anna']]);
  const source = read('../last-editors.ts').replace('../src/index.js', 'sharelite');
  expect(read('../../../CONTRIBUTING.md')).toContain(source.replace('../src/plugin.js', 'sharelite/plugin'));
});

it('a plugin sees a mutation and each commit before subscribers do (G7)', async () => {
  const { env, store } = await open();
  const host = pluginHost(store);
  const events: string[] = [];
  store.subscribe(X, (x) => events.push(`x is ${x}`));
  host.onWritten(({ tag }) => events.push(`written ${tag}`));
  host.onCommits((commits) => events.push(...commits.map((commit) => (host.isOwn(commit) ? 'own' : 'foreign'))));
  host.atVersion(store.status.version + 2, () => events.push('reached'));
  await store.set(X, 1, { tag: 'drag' }).confirmed;
  env.server.commit([setX(2)]);
  await env.settle();
  expect(events).toEqual(['written drag', 'x is 1', 'own', 'foreign', 'x is 2', 'reached']);
});

it('the writes of a plugin are validated and sent like any other (G8)', async () => {
  const { env, store } = await open();
  const write = (x: number) =>
    pluginHost(store).write({ origin: 'local', options: {}, edit: (writer) => writer.apply(setX(x)) });
  expect(await write(3)!.sent.confirmed).toMatchObject({ kind: 'committed' });
  expect(write(3)).toBeUndefined();
  expect(() => write(5000)).toThrow(StoreError);
  expect([store.get(X), env.server.pushes.length]).toEqual([3, 1]);
});

it('a plugin reaches itself in the other windows of the user (B16)', async () => {
  const env = new DeviceScenario();
  const channels = [await env.open(), await env.open()].map(({ store }) => pluginHost(store).channel!);
  const received = channels.map((): unknown[] => []);
  channels.forEach((channel, at) => channel.listen('tool', (data) => received[at]!.push(data)));
  channels[0]!.broadcast('tool', 'pen');
  await env.settle();
  expect(received).toEqual([[], ['pen']]);
});
