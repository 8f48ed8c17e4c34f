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
import { SnapshotReader, type Transport } from '../viewer/snapshot-reader.js';
import { begin, wholeFile, type Ask } from '../viewer/download-rest.js';
import { Meter, type Budget, type Traffic } from '../viewer/traffic.js';
import { FILE_NAME, FILE_SYSTEM, SnapshotFileSystem } from '../viewer/vfs.js';
import { Paths } from '../paths/place.js';
import { readPlace } from '../paths/read-tree.js';
import { query } from '../store/queries.js';
import { ENGINE_WITHIN, within } from '../sync/timeouts.js';
import { timers } from '../sync/platform.js';
import type { Answers, Asked, Letter, OpenedSnapshot, Opening, FromViewerWorker } from './worker-messages.js';

/** What the worker needs from its environment. Tests replace it. */
export interface HostWorld {
  sqlite3(wasmUrl: string | undefined): Promise<Sqlite3>;
  transport: Transport;
  ask: Ask;
  sameOrigin(url: string): boolean;
  /** Whether the page still waits for the answer. */
  awaited(token: string): boolean;
  /** In milliseconds. */
  now(): number;
}

type Answer = Answers[keyof Answers];
interface Shown { reader: SnapshotReader; db: Db; paths: Paths; opened: OpenedSnapshot }

const POSITION = 'SELECT project, version FROM main."_sharelite" WHERE id=1';
const CONTRACT = 'SELECT contract_hash, contract FROM main."_sharelite" WHERE id=2';
/** The reader already caches pages, so SQLite only needs room for those in use (in KiB). */
const OWN_CACHE = 'PRAGMA cache_size = -2048';
/** Milliseconds between checks whether the answer of a running statement is still needed. */
const CANCEL_CHECK_INTERVAL = 50;

export class ViewerWorker {
  private system: SnapshotFileSystem | undefined;
  private shown: Shown | undefined;
  private opening: Opening | undefined;
  private loading: Promise<Sqlite3> | undefined;
  private sqlite3: Sqlite3 | undefined;
  private canSend = false;
  private queue: Promise<void> = Promise.resolve();
  private token: string | undefined;
  private looked = 0;
  private readonly total = new Meter();

  constructor(
    private readonly world: HostWorld,
    private readonly send: (message: FromViewerWorker, transfer: Transferable[]) => void,
  ) {}

  receive({ id, asked }: Letter): void {
    const answer = (): Promise<void> => this.answer(id, asked);
    // Loading the rest of a file may take minutes. Other requests are handled in the meantime.
    if (asked.op === 'file') void answer();
    else this.queue = this.queue.then(answer);
  }

  private async answer(id: number, asked: Asked): Promise<void> {
    const before = this.total.spent;
    const cost = (): { spent: Traffic; total: Traffic } => {
      const total = this.total.spent;
      return { spent: { bytes: total.bytes - before.bytes, requests: total.requests - before.requests }, total };
    };
    try {
      const value = await this.work(id, asked);
      this.send({ id, value, ...cost() }, value instanceof Uint8Array ? [value.buffer as ArrayBuffer] : []);
    } catch (error) {
      this.send({ id, failed: failed(error), ...cost() }, []);
    }
  }

  private work(id: number, asked: Asked): Answer | Promise<Answer> {
    switch (asked.op) {
      case 'start': return this.start(asked.wasmUrl);
      case 'open': return this.open(asked);
      case 'move': return this.move(asked.snapshot, asked.changed);
      case 'address': this.now.reader.url = asked.url; return undefined;
      case 'read': return this.question(asked, ({ db, paths }) => readPlace(db, paths.place(asked.path)));
      case 'query': return this.question(asked, ({ db }) => query(db, asked.sql, asked.params));
      case 'file': return wholeFile(this.now.reader, this.world.ask, (progress) => this.send({ id, progress }, []));
    }
  }

  private get now(): Shown {
    if (this.shown === undefined) throw new StoreError('closed', 'no snapshot is open');
    return this.shown;
  }

  private start(wasmUrl: string | undefined): undefined {
    this.loading = this.world.sqlite3(wasmUrl);
    // The error surfaces when the snapshot is opened.
    this.loading.catch(() => undefined);
  }

  private async open(opening: Opening): Promise<OpenedSnapshot> {
    this.opening = opening;
    // The page's content security policy may forbid such requests.
    this.canSend = this.world.awaited(opening.token);
    const reader = this.reader(opening.snapshot);
    await begin(reader, this.world.ask);
    this.sqlite3 = await within(ENGINE_WITHIN, timers, 'the address of the database engine', this.loading!);
    this.system ??= new SnapshotFileSystem(this.sqlite3);
    this.shown = this.show(reader);
    return this.shown.opened;
  }

  /** If the other snapshot cannot be opened, the current one stays open. */
  private async move(snapshot: Snapshot, changed: number[] | undefined): Promise<OpenedSnapshot> {
    const before = this.now;
    const reader = this.reader(snapshot);
    const differs = new Set(changed);
    if (changed !== undefined) reader.inherit(before.reader, (page) => page === 1 || differs.has(page));
    await begin(reader, this.world.ask);
    before.db.close();
    try {
      this.shown = this.show(reader);
    } catch (error) {
      this.shown = this.show(before.reader);
      throw error;
    }
    return this.shown.opened;
  }

  private reader(snapshot: Snapshot): SnapshotReader {
    const { ours, cacheBytes, wholeBytes } = this.opening!;
    return new SnapshotReader(snapshot, this.world.transport, { ours, cacheBytes, wholeBytes, sameOrigin: this.world.sameOrigin(snapshot.url) }, this.total);
  }

  /** Opens the reader's file and checks that it is the announced version. */
  private show(reader: SnapshotReader): Shown {
    const system = this.system!;
    system.file = reader;
    return this.explained(() => {
      const db = openFile(this.sqlite3!, FILE_NAME, FILE_SYSTEM, () => this.isLeft());
      try {
        db.all(OWN_CACHE);
        checkPosition(db, reader.snapshot);
        const [hash, text] = db.get(CONTRACT) ?? [];
        if (typeof hash !== 'string' || typeof text !== 'string') throw new StoreError('bad_file', 'the database has no contract');
        const document = JSON.parse(text) as Record<string, unknown>;
        return { reader, db, paths: new Paths(readContract(document, hash)), opened: { hash, document } };
      } catch (error) {
        db.close();
        throw error;
      }
    }, 'bad_file');
  }

  private question<T>({ budget, token }: { budget: Budget; token?: string }, fn: (shown: Shown) => T): T {
    const shown = this.now;
    shown.reader.meter = new Meter(budget);
    shown.reader.before = () => this.stopIfLeft();
    this.token = this.canSend ? token : undefined;
    try {
      this.stopIfLeft();
      return this.explained(() => fn(shown), 'failed');
    } finally {
      this.token = undefined;
    }
  }

  /** SQLite only reports that a read failed. This adds the reader's error. */
  private explained<T>(fn: () => T, otherwise: string): T {
    const system = this.system!;
    system.failure = undefined;
    try {
      return fn();
    } catch (error) {
      if (system.failure !== undefined) throw system.failure;
      throw error instanceof StoreError ? error : new StoreError(otherwise, (error as Error).message);
    }
  }

  private stopIfLeft(): void {
    if (this.token !== undefined && !this.world.awaited(this.token)) throw new StoreError('aborted', 'the request was cancelled');
  }

  /** For statements that compute for a long time without reading. */
  private isLeft(): boolean {
    if (this.token === undefined || this.world.now() - this.looked < CANCEL_CHECK_INTERVAL) return false;
    this.looked = this.world.now();
    return !this.world.awaited(this.token);
  }
}

function checkPosition(db: Db, snapshot: Snapshot): void {
  const [project, version] = db.get(POSITION) ?? [];
  if (project !== snapshot.project) throw new StoreError('wrong_project', `the file belongs to project ${String(project)}, not of ${snapshot.project}`);
  const found = version instanceof Uint8Array && version.length === 8 ? Number(new DataView(version.buffer, version.byteOffset).getBigUint64(0)) : undefined;
  if (found !== snapshot.version) throw new StoreError('bad_file', `the file has version ${String(found)}, expected ${snapshot.version}`);
}

function failed(error: unknown): { code: string; message: string; errors: StoreError['errors'] } {
  if (error instanceof StoreError) return { code: error.code, message: error.message, errors: error.errors };
  return { code: 'internal', message: String((error as Error).message ?? error), errors: [] };
}
