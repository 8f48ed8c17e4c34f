/** Messages between a page and the worker that stores its project on this device. */
import type { RejectedEdit, Status } from '../api.js';
import { StoreError } from '../errors.js';
import type { Identity } from '../sync/server-messages.js';
import type { StoredPush } from '../sync/outbox.js';
import type { DraftRecord, SnapshotFile, LogRecord } from './contents.js';
import type { CopyIdentity } from './copy-identity.js';
import type { SelectionRevision } from './shared-selection.js';

/** Part of all names. Versions of the client with another format do not see each other. */
export const FORMAT = 'sharelite 1';

export type ToDeviceWorker =
  /** Asks for the copies of a user. Answered by `listed`. */
  | { type: 'list'; user: string }
  /** Asks for the edits in a copy. Answered by `found`. */
  | { type: 'find'; user: string; folder: string }
  /** Deletes a copy. Answered by `deleted`. */
  | { type: 'delete'; user: string; folder: string }
  /** Answered by `opened`. The following messages are about this copy. */
  | { type: 'open'; user: string; identity: CopyIdentity }
  | { type: 'record'; text: string }
  /** The undo steps, which replace the former ones. */
  | { type: 'steps'; steps: StoredSteps }
  | { type: 'snapshot'; snapshot: Omit<SnapshotFile, 'file' | 'crc'>; bytes: Uint8Array<ArrayBuffer> }
  /** Deletes the project, but not the user's edits. */
  | { type: 'drop rows' }
  /** The user has lost access: drafts also lose the values that came from the server. */
  | { type: 'denied' }
  /** The user has deleted the copy: from now on, this window stores nothing. */
  | { type: 'delete copy' }
  | { type: 'close' };

/** The message that adds a record to the log. */
export function recordMessage(record: LogRecord): ToDeviceWorker {
  return { type: 'record', text: JSON.stringify(record) };
}

export type FromDeviceWorker =
  | { type: 'opened'; stored: StoredProject }
  | { type: 'storage'; storage: Status['storage'] }
  /** The log has become long: a newer file would make the next opening faster. */
  | { type: 'long' }
  | { type: 'listed'; copies: CopyIdentity[] }
  | { type: 'found'; edits: StoredEdits }
  /** `complete`: false if another window still writes there. */
  | { type: 'deleted'; complete: boolean }
  | { type: 'failed'; message: string };

/** Edits that the server has not accepted, and open drafts. */
export interface StoredEdits {
  pushes: StoredPush[];
  rejected: RejectedEdit[];
  drafts: DraftRecord[];
}

/** The undo steps of a project, encoded by `undo/storage.ts`. */
export interface StoredSteps {
  project: string;
  /** `FileScope.readable` of the rows that the steps have changed. */
  readable: string | undefined;
  text: string;
}

/** What an opening page gets. */
export interface StoredProject {
  storage: Status['storage'];
  snapshot?: SnapshotFile & { bytes: Uint8Array<ArrayBuffer> };
  /** Messages of the server with the commits after the snapshot. */
  commits: string[];
  userIdentity?: Identity;
  selection?: SelectionRevision;
  pushes: StoredPush[];
  /** Unanswered mutations of windows that are open. */
  others: StoredPush[];
  rejected: RejectedEdit[];
  /** The open drafts. */
  drafts: DraftRecord[];
  steps?: StoredSteps;
}

/** The page's connection to the worker. */
export interface DeviceWorkerPort {
  send(message: ToDeviceWorker, transfer?: Transferable[]): void;
  onMessage: (message: FromDeviceWorker) => void;
  /** Called when the worker has failed and will not answer any more. */
  broken: () => void;
}

/** Sends a request that comes before `open`. Rejects with StoreError `unavailable` if the worker fails. */
export function askWorker<T extends FromDeviceWorker['type']>(
  port: DeviceWorkerPort,
  message: ToDeviceWorker,
  answer: T,
): Promise<Extract<FromDeviceWorker, { type: T }>> {
  return new Promise((resolve, reject) => {
    const fail = (why: string): void =>
      reject(new StoreError('unavailable', `the copy on the device cannot be read: ${why}`));
    port.onMessage = (reply) => {
      if (reply.type === 'failed') fail(reply.message);
      if (reply.type === answer) resolve(reply as Extract<FromDeviceWorker, { type: T }>);
    };
    port.broken = () => fail('its worker did not start');
    port.send(message);
  });
}
