/** Messages between a page and the worker that stores its project on this device. */
import type { RejectedEdit, Status } from '../api.js';
import type { Identity } from '../sync/server-messages.js';
import type { StoredPush } from '../sync/outbox.js';
import type { DraftRecord, SnapshotFile, LogRecord } from './contents.js';

/** Part of all names. Versions of the client with another format do not see each other. */
export const FORMAT = 'sharelite 1';

export type ToDeviceWorker =
  /** The first message. `folder`: the user on their server, and the project. */
  | { type: 'open'; folder: readonly string[] }
  | { type: 'record'; text: string }
  /** The undo steps, which replace the former ones. */
  | { type: 'steps'; steps: StoredSteps }
  | { type: 'snapshot'; snapshot: Omit<SnapshotFile, 'file' | 'crc'>; bytes: Uint8Array<ArrayBuffer> }
  /** Deletes the project, but not the user's edits. */
  | { type: 'drop rows' }
  /** The user has deleted the copy: from now on, this window stores nothing. */
  | { type: 'delete copy' }
  /** Without `open`: asks for the edits in a folder, or in all folders of a user. Answered by `found`. */
  | { type: 'find'; folder: readonly string[] }
  /** Deletes a folder. Answered by `deleted`. */
  | { type: 'delete'; folder: readonly string[] }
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
  | { type: 'found'; projects: StoredEdits[] }
  /** `complete`: false if another window still writes there. */
  | { type: 'deleted'; complete: boolean }
  | { type: 'failed'; message: string };

/** The edits of a project that the server has not accepted, and its open drafts. */
export interface StoredEdits {
  /** Id or name, as the project was opened. */
  project: string;
  pushes: StoredPush[];
  rejected: RejectedEdit[];
  drafts: DraftRecord[];
}

/** The undo steps of a project, encoded by `undo/storage.ts`. */
export interface StoredSteps {
  project: string;
  text: string;
}

/** What an opening page gets. */
export interface StoredProject {
  storage: Status['storage'];
  snapshot?: SnapshotFile & { bytes: Uint8Array<ArrayBuffer> };
  /** Messages of the server with the commits after the snapshot. */
  commits: string[];
  who?: Identity;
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
