/**
 * The worker's side of a viewer: runs SQLite on a snapshot that is fetched as it is read. Handles one request at a
 * time.
 *
 * It does not retry. It reports errors, and the page decides whether to try again.
 */
import { readContract } from '../contract/read-contract.js';
import { openFile, type Sqlite3 } from '../engine/sqlite-wasm.js';
import type { Db } from '../engine/types.js';
import { StoreError } from '../errors.js';
import type { Snapshot } from '../viewer/snapshot.js';
import { SnapshotReader, type SyncTransport } from '../viewer/snapshot-reader.js';
import { fetchFirstSpan, downloadFile, type AsyncTransport } from '../viewer/download-rest.js';
import { Meter, type Budget, type Traffic } from '../viewer/traffic.js';
import { FILE_NAME, FILE_SYSTEM, SnapshotFileSystem } from '../viewer/vfs.js';
import { Paths } from '../paths/place.js';
import { readPlace } from '../paths/read-tree.js';
import { query } from '../reactive/queries.js';
import { ENGINE_WITHIN, within } from '../sync/timeouts.js';
import { timers } from '../sync/platform.js';
import type {
  ViewerResults,
  ViewerRequest,
  ToViewerWorker,
  OpenedSnapshot,
  OpenRequest,
  FromViewerWorker,
} from './worker-messages.js';

/** What the worker needs from its environment. Tests replace it. */
export interface WorkerEnvironment {
  sqlite3(wasmUrl: string | undefined): Promise<Sqlite3>;
  transport: SyncTransport;
  asyncTransport: AsyncTransport;
  sameOrigin(url: string): boolean;
  /** Whether the page still waits for the answer. */
  isAwaited(token: string): boolean;
  /** In milliseconds. */
  now(): number;
}

type Answer = ViewerResults[keyof ViewerResults];
interface OpenDatabase {
  reader: SnapshotReader;
  db: Db;
  paths: Paths;
  opened: OpenedSnapshot;
}

const POSITION = 'SELECT project, version FROM main."_sharelite" WHERE id=1';
const CONTRACT = 'SELECT contract_hash, contract FROM main."_sharelite" WHERE id=2';
/** The reader already caches pages, so SQLite only needs room for those in use (in KiB). */
const OWN_CACHE = 'PRAGMA cache_size = -2048';
/** Milliseconds between checks whether the answer of a running statement is still needed. */
const CANCEL_CHECK_INTERVAL = 50;

export class ViewerWorker {
  private system: SnapshotFileSystem | undefined;
  private database: OpenDatabase | undefined;
  private opening: OpenRequest | undefined;
  private loading: Promise<Sqlite3> | undefined;
  private sqlite3: Sqlite3 | undefined;
  private canCancel = false;
  private queue: Promise<void> = Promise.resolve();
  private token: string | undefined;
  private lastCancelCheck = 0;
  private readonly total = new Meter();

  constructor(
    private readonly env: WorkerEnvironment,
    private readonly send: (message: FromViewerWorker, transfer: Transferable[]) => void,
  ) {}

  receive({ id, request }: ToViewerWorker): void {
    const answer = (): Promise<void> => this.respond(id, request);
    // Loading the rest of a file may take minutes. Other requests are handled in the meantime.
    if (request.op === 'file') void answer();
    else this.queue = this.queue.then(answer);
  }

  private async respond(id: number, request: ViewerRequest): Promise<void> {
    const before = this.total.spent;
    const cost = (): { spent: Traffic; total: Traffic } => {
      const total = this.total.spent;
      return { spent: { bytes: total.bytes - before.bytes, requests: total.requests - before.requests }, total };
    };
    try {
      const value = await this.execute(id, request);
      this.send({ id, value, ...cost() }, value instanceof Uint8Array ? [value.buffer as ArrayBuffer] : []);
    } catch (error) {
      this.send({ id, failed: serializeError(error), ...cost() }, []);
    }
  }

  private execute(id: number, request: ViewerRequest): Answer | Promise<Answer> {
    switch (request.op) {
      case 'start':
        return this.start(request.wasmUrl);
      case 'open':
        return this.open(request);
      case 'move':
        return this.switchTo(request.snapshot, request.changed);
      case 'address':
        this.current.reader.url = request.url;
        return undefined;
      case 'read':
        return this.runQuery(request, ({ db, paths }) => readPlace(db, paths.place(request.path)));
      case 'query':
        return this.runQuery(request, ({ db }) => query(db, request.sql, request.params));
      case 'file':
        return downloadFile(this.current.reader, this.env.asyncTransport, (progress) =>
          this.send({ id, progress }, []),
        );
    }
  }

  private get current(): OpenDatabase {
    if (this.database === undefined) throw new StoreError('closed', 'no snapshot is open');
    return this.database;
  }

  private start(wasmUrl: string | undefined): undefined {
    this.loading = this.env.sqlite3(wasmUrl);
    // The error surfaces when the snapshot is opened.
    this.loading.catch(() => undefined);
  }

  private async open(opening: OpenRequest): Promise<OpenedSnapshot> {
    this.opening = opening;
    // The page's content security policy may forbid such requests.
    this.canCancel = this.env.isAwaited(opening.token);
    const reader = this.createReader(opening.snapshot);
    await fetchFirstSpan(reader, this.env.asyncTransport);
    this.sqlite3 = await within(ENGINE_WITHIN, timers, 'the URL of the database engine', this.loading!);
    this.system ??= new SnapshotFileSystem(this.sqlite3);
    this.database = this.openDatabase(reader);
    return this.database.opened;
  }

  /** If the other snapshot cannot be opened, the current one stays open. */
  private async switchTo(snapshot: Snapshot, changed: number[] | undefined): Promise<OpenedSnapshot> {
    const before = this.current;
    const reader = this.createReader(snapshot);
    const differs = new Set(changed);
    if (changed !== undefined) reader.inherit(before.reader, (page) => page === 1 || differs.has(page));
    await fetchFirstSpan(reader, this.env.asyncTransport);
    before.db.close();
    try {
      this.database = this.openDatabase(reader);
    } catch (error) {
      this.database = this.openDatabase(before.reader);
      throw error;
    }
    return this.database.opened;
  }

  private createReader(snapshot: Snapshot): SnapshotReader {
    const { etagIsHash, cacheBytes, maxDownloadBytes } = this.opening!;
    return new SnapshotReader(
      snapshot,
      this.env.transport,
      { etagIsHash, cacheBytes, maxDownloadBytes, sameOrigin: this.env.sameOrigin(snapshot.url) },
      this.total,
    );
  }

  /** Opens the reader's file and checks that it is the announced version. */
  private openDatabase(reader: SnapshotReader): OpenDatabase {
    const system = this.system!;
    system.file = reader;
    return this.withReadError(() => {
      const db = openFile(this.sqlite3!, FILE_NAME, FILE_SYSTEM, () => this.isCancelled());
      try {
        db.all(OWN_CACHE);
        checkPosition(db, reader.snapshot);
        const [hash, text] = db.get(CONTRACT) ?? [];
        if (typeof hash !== 'string' || typeof text !== 'string')
          throw new StoreError('bad_file', 'the database has no contract');
        const document = JSON.parse(text) as Record<string, unknown>;
        return { reader, db, paths: new Paths(readContract(document, hash)), opened: { hash, document } };
      } catch (error) {
        db.close();
        throw error;
      }
    }, 'bad_file');
  }

  private runQuery<T>({ budget, token }: { budget: Budget; token?: string }, fn: (database: OpenDatabase) => T): T {
    const database = this.current;
    database.reader.meter = new Meter(budget);
    database.reader.beforeRequest = () => this.throwIfCancelled();
    this.token = this.canCancel ? token : undefined;
    try {
      this.throwIfCancelled();
      return this.withReadError(() => fn(database), 'failed');
    } finally {
      this.token = undefined;
    }
  }

  /** SQLite only reports that a read failed. This adds the reader's error. */
  private withReadError<T>(fn: () => T, fallbackCode: string): T {
    const system = this.system!;
    system.failure = undefined;
    try {
      return fn();
    } catch (error) {
      if (system.failure !== undefined) throw system.failure;
      throw error instanceof StoreError ? error : new StoreError(fallbackCode, (error as Error).message);
    }
  }

  private throwIfCancelled(): void {
    if (this.token !== undefined && !this.env.isAwaited(this.token))
      throw new StoreError('aborted', 'the request was cancelled');
  }

  /** For statements that compute for a long time without reading. */
  private isCancelled(): boolean {
    if (this.token === undefined || this.env.now() - this.lastCancelCheck < CANCEL_CHECK_INTERVAL) return false;
    this.lastCancelCheck = this.env.now();
    return !this.env.isAwaited(this.token);
  }
}

function checkPosition(db: Db, snapshot: Snapshot): void {
  const [project, version] = db.get(POSITION) ?? [];
  if (project !== snapshot.project)
    throw new StoreError('wrong_project', `the file belongs to project ${String(project)}, not to ${snapshot.project}`);
  const found =
    version instanceof Uint8Array && version.length === 8
      ? Number(new DataView(version.buffer, version.byteOffset).getBigUint64(0))
      : undefined;
  if (found !== snapshot.version)
    throw new StoreError('bad_file', `the file has version ${String(found)}, expected ${snapshot.version}`);
}

function serializeError(error: unknown): { code: string; message: string; errors: StoreError['errors'] } {
  if (error instanceof StoreError) return { code: error.code, message: error.message, errors: error.errors };
  return { code: 'internal', message: String((error as Error).message ?? error), errors: [] };
}
