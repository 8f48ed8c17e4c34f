/** A store that is connected to a fake server. */
import { openStoreOn } from '../../src/store/open-store.js';
import type { OpenOptions, Store } from '../../src/api.js';
import { PROJECT, type FakeServer } from './server.js';
import { nextTask } from './platform.js';

export async function connectStore(server: FakeServer, options: Partial<OpenOptions> = {}): Promise<Store> {
  const engine = server.engine.name;
  const store = await openStoreOn({ url: 'http://fake', project: PROJECT, engine, ...options }, server.platform);
  await waitForIdle();
  return store;
}

/** Resolves when all messages in flight have arrived. */
export async function waitForIdle(): Promise<void> {
  for (let i = 0; i < 6; i++) await nextTask();
}
