/** What a user has stored on this device, to be saved elsewhere and deleted, for example when they log out. */
import type { DeviceCopy, OpenOptions, UnsentEdit } from '../api.js';
import { StoreError } from '../errors.js';
import { mutationOf } from '../store/rejected.js';
import { Http } from '../sync/http.js';
import { within } from '../sync/timeouts.js';
import { createPlatform } from '../sync/platform.js';
import { chooseCopy, sharesUrl, type CopyIdentity } from './copy-identity.js';
import { askWorker, type FromDeviceWorker, type StoredEdits, type ToDeviceWorker } from './device-messages.js';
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
  const platform: DevicePlatform = createPlatform(overrides);
  // Loaded on demand, like in `openStore`.
  const { channelOf, copyName, forgetUser, ownWorker, userOf } = await import('./device.js');
  const { deleteAssets, unsentAssets } = await import('./stored-assets.js');
  const http = new Http(options, platform);
  const user = await userOf(options.device, http);

  const ask = <T extends FromDeviceWorker['type']>(message: ToDeviceWorker, answer: T) => {
    const port = (platform.deviceWorker ?? ownWorker)();
    return within(
      WORKER_TIMEOUT,
      platform.timers,
      'the worker for the device',
      askWorker(port, message, answer),
    ).finally(() => port.send({ type: 'close' }));
  };
  const find = async (): Promise<CopyIdentity[]> => {
    const { copies } = await ask({ type: 'list', user }, 'listed');
    const chosen = await Promise.all(copies.map((copy) => isChosen(copy, options.project, http)));
    return copies.filter((_, at) => chosen[at]);
  };

  const unsent: UnsentEdit[] = [];
  for (const { folder, project } of await find()) {
    unsent.push(...unsentOf(project, (await ask({ type: 'find', user, folder }, 'found')).edits));
    unsent.push(...(await unsentAssets(copyName(user, folder))));
  }
  return {
    unsent,
    delete: async () => {
      let isComplete = true;
      for (const { folder } of await find()) {
        const channel = channelOf(copyName(user, folder), platform);
        channel.postMessage({ type: 'delete copy' } satisfies WindowMessage);
        channel.close();
        // First, because only the copy leads to them.
        await deleteAssets(copyName(user, folder));
        if (!(await ask({ type: 'delete', user, folder }, 'deleted')).complete) isComplete = false;
      }
      if (!isComplete)
        throw new StoreError(
          'unavailable',
          'another window still uses the copy on the device; close it, then delete the copy again',
        );
      if ((await ask({ type: 'list', user }, 'listed')).copies.length === 0) forgetUser(user);
    },
  };
}

/** Whether `openStore` would open this copy for `project`, or without one, for any project of the server. */
async function isChosen(copy: CopyIdentity, project: string | undefined, http: Http): Promise<boolean> {
  if (sharesUrl(copy, http) && (project ?? copy.project) === copy.project) return true;
  try {
    return (await chooseCopy([copy], { project: project ?? copy.project }, http)).identity.folder === copy.folder;
  } catch {
    // The server does not have the project, or cannot confirm it. The copy may be that of another server.
    return false;
  }
}

function unsentOf(project: string, { pushes, rejected, drafts }: StoredEdits): UnsentEdit[] {
  return [
    ...pushes.map(({ body, typed }) => ({ project, mutation: mutationOf(body), typed })),
    ...rejected.map(({ mutation, reason, typed }) => ({ project, mutation, reason, typed })),
    ...drafts.flatMap(({ draft: { changes = [], typed } }) =>
      changes.length === 0 ? [] : [{ project, mutation: { changes }, typed }],
    ),
  ];
}
