import { expect, it, vi } from 'vitest';
import { openStoreOn } from '../../src/store/open-store.js';
import { PROJECT } from '../fake/server.js';
import { DeviceScenario } from '../fake/windows.js';

it('prepares for the first edit without side effects (S417)', async () => {
  const env = new DeviceScenario();
  const idle = vi.fn<(fn: () => void) => void>();
  const subscriber = vi.fn();
  const store = await openStoreOn({ url: 'http://fake', project: PROJECT }, { ...env.server.platform, idle });
  store.draft().set('annotation/a1/x', 5);
  store.subscribe('annotation', subscriber);
  const rows = await store.query('SELECT * FROM annotation');
  idle.mock.calls[0]![0]();
  await env.settle();
  expect([await store.query('SELECT * FROM annotation'), subscriber.mock.calls, env.server.pushes]).toEqual([
    rows,
    [],
    [],
  ]);
});
