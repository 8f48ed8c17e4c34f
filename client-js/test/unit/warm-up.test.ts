import { expect, it, vi } from 'vitest';
import { openStoreOn } from '../../src/store/open-store.js';
import { PROJECT } from '../fake/server.js';
import { Setting } from '../fake/windows.js';

it('prepares for the first edit without a trace (S417)', async () => {
  const here = new Setting();
  const idle = vi.fn<(fn: () => void) => void>(), subscriber = vi.fn();
  const store = await openStoreOn({ url: 'http://fake', project: PROJECT }, { ...here.server.platform, idle });
  store.draft().set('annotation/a1/x', 5);
  store.subscribe('annotation', subscriber);
  const rows = await store.query('SELECT * FROM annotation');
  idle.mock.calls[0]![0]();
  await here.rest();
  expect([await store.query('SELECT * FROM annotation'), subscriber.mock.calls, here.server.pushes]).toEqual([rows, [], []]);
});
