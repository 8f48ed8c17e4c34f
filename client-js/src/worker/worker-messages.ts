/** The messages between the page and the viewer's worker. */
import type { ValidationError, Tree, Value } from '../api.js';
import type { Snapshot } from '../viewer/snapshot.js';
import type { Budget, Traffic } from '../viewer/traffic.js';

export interface OpenRequest {
  op: 'open';
  snapshot: Snapshot;
  etagIsHash: boolean;
  cacheBytes: number;
  maxDownloadBytes: number;
  /** A URL that resolves, to test whether the worker can check such URLs. */
  token: string;
}

interface QueryLimits {
  budget: Budget;
  /** A URL that stops resolving when the answer is no longer needed. */
  token?: string;
}

export type ViewerRequest =
  /** Loads the engine while the page still looks up the snapshot. */
  | { op: 'start'; wasmUrl?: string }
  | OpenRequest
  | ({ op: 'read'; path: string } & QueryLimits)
  | ({ op: 'query'; sql: string; params: Value[] } & QueryLimits)
  /** Switches to another snapshot. `changed`: the pages that may differ from the current one; missing if unknown. */
  | { op: 'move'; snapshot: Snapshot; changed?: number[] }
  /** Sets another URL for the same snapshot. */
  | { op: 'address'; url: string }
  /** Returns the whole file. */
  | { op: 'file' };

export interface OpenedSnapshot {
  hash: string;
  document: Record<string, unknown>;
}

/** The answer to each `op`. */
export interface ViewerResults {
  start: undefined;
  open: OpenedSnapshot;
  move: OpenedSnapshot;
  read: Tree | undefined;
  query: Record<string, Value>[];
  address: undefined;
  file: Uint8Array<ArrayBuffer>;
}

export interface SerializedError {
  code: string;
  message: string;
  errors: ValidationError[];
}

export type FromViewerWorker =
  /** `spent`: traffic of this request; `total`: all traffic so far. */
  | { id: number; value: ViewerResults[keyof ViewerResults]; spent: Traffic; total: Traffic }
  | { id: number; failed: SerializedError; spent: Traffic; total: Traffic }
  | { id: number; progress: number };

export interface ToViewerWorker {
  id: number;
  request: ViewerRequest;
}
