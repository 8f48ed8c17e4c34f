import { readFileSync } from 'node:fs';
import { afterEach, expect, it, vi } from 'vitest';
import { from, move, newId, shareDraft, showDrafts, createUndoManager } from '../../src/index.js';
import { openStoreOn } from '../../src/store/open-store.js';
import type { OpenOptions } from '../../src/api.js';
import { ENGINES } from '../engines.js';
import { FakeServer } from '../fake/server.js';

const all = { from, move, newId, shareDraft, showDrafts, createUndoManager };

afterEach(() => vi.restoreAllMocks());

const AsyncFunction = Object.getPrototypeOf(async () => undefined).constructor as new (
  ...args: string[]
) => (...values: unknown[]) => Promise<void>;

it('the examples of the README work', async () => {
  const readme = readFileSync(new URL('../../README.md', import.meta.url), 'utf8');
  const samples = [...readme.matchAll(/```js\n([\s\S]*?)```/g)].map(([, text]) => text!.replace(/^import .*$/m, ''));
  const logged: unknown[][] = [];
  vi.spyOn(console, 'log').mockImplementation((...args) => void logged.push(args));
  const contract = JSON.parse(
    readFileSync(new URL('../../../contracts/annotation.schema.json', import.meta.url), 'utf8'),
  ) as Record<string, unknown>;
  const server = new FakeServer(ENGINES[0]!, contract);
  const openStore = (options: OpenOptions): Promise<unknown> => openStoreOn(options, server.platform);
  await new AsyncFunction('openStore', ...Object.keys(all), samples.join('\n'))(openStore, ...Object.values(all));
  const size = 'annotation/a1/text/font/size';
  const lon = 'annotation/a1/position/lon';
  expect(logged).toEqual([
    [20],
    [1],
    [5, 'local', [lon]],
    ['committed'],
    [7, 'draft', [lon]],
    [5, 'draft', [lon]],
    [[`invalid ${size}`]],
    [[size], [], []],
    [true, []],
    [2],
    [['Here'], 'load'],
  ]);
});
