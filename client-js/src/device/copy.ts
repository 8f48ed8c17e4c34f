/** What a user has stored on this device, to be saved elsewhere and deleted, for example when they log out. */
import type { DeviceCopy, OpenOptions, UnsentEdit } from '../api.js';
import { StoreError } from '../errors.js';
import { mutationOf } from '../store/rejected.js';
import { Http } from '../sync/http.js';
import { within } from '../sync/timeouts.js';
import { platform as world } from '../sync/platform.js';
import { Servers } from '../sync/servers.js';
import { tokenOf } from '../sync/token.js';
import type { FromDeviceWorker, StoredEdits, ToDeviceWorker } from './device-messages.js';
import type { WindowMessage } from './windows.js';
import type { DevicePlatform } from './device-platform.js';

/** Milliseconds that the worker may take to read or delete all projects. */
const WORKER_TIMEOUT = 60_000;

/**
 * Finds what `openStore` has stored on this device for a user: one project, or without `project` all projects of the
 * server. Pass the same `url`, `token` and `device` as to `openStore`, while the user is still logged in. Rejects if
 * the server must be asked who that is and does not answer.
 */
export async function deviceCopy(
  options: Partial<Pick<OpenOptions, 'url' | 'token' | 'device' | 'project'>>,
  overrides: Partial<DevicePlatform> = {},
): Promise<DeviceCopy> {
  const platform: DevicePlatform = world(overrides);
  // Loaded on demand, like in `openStore`.
  const { channelOf, folderOf, ownWorker, userOf } = await import('./device.js');
  const http = new Http(new Servers(options.url), platform.fetch, tokenOf(options.token, platform.timers));
  const user = folderOf(http.servers.base, await userOf(options.device, http));
  const folder = options.project === undefined ? [user] : [user, options.project];

  const ask = async (message: ToDeviceWorker): Promise<FromDeviceWorker> => {
    const port = (platform.deviceWorker ?? ownWorker)();
    const answer = new Promise<FromDeviceWorker>((resolve) => {
      port.onMessage = resolve;
      port.broken = () => resolve({ type: 'failed', message: 'its worker did not start' });
    });
    port.send(message);
    const reply = await within(WORKER_TIMEOUT, platform.timers, 'the worker for the device', answer).finally(() =>
      port.send({ type: 'close' }),
    );
    if (reply.type === 'failed')
      throw new StoreError('unavailable', `the copy on the device cannot be read: ${reply.message}`);
    return reply;
  };
  const find = async (): Promise<StoredEdits[]> => {
    const reply = await ask({ type: 'find', folder });
    return reply.type === 'found' ? reply.projects : [];
  };

  return {
    unsent: (await find()).flatMap(unsentOf),
    delete: async () => {
      for (const { project } of await find()) {
        const channel = channelOf([user, project], platform);
        channel.postMessage({ type: 'delete copy' } satisfies WindowMessage);
        channel.close();
      }
      const reply = await ask({ type: 'delete', folder });
      if (reply.type !== 'deleted' || !reply.complete)
        throw new StoreError(
          'unavailable',
          'another window still uses the copy on the device; close it, then delete the copy again',
        );
    },
  };
}

function unsentOf({ project, pushes, rejected, drafts }: StoredEdits): UnsentEdit[] {
  return [
    ...pushes.map(({ body }) => ({ project, mutation: mutationOf(body) })),
    ...rejected.map(({ mutation, reason }) => ({ project, mutation, reason })),
    ...drafts.flatMap(({ draft: { changes = [] } }) =>
      changes.length === 0 ? [] : [{ project, mutation: { changes } }],
    ),
  ];
}
