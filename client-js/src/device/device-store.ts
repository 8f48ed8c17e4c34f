/**
 * Stores a project on this device for one window. Runs in a worker.
 *
 * Every window writes a log of its own, so no file ever has two writers. A window that begins a new log combines all
 * others into it and deletes those of closed windows. Locks only tell which windows are open. If they are wrong, mutations are
 * sent twice, which their ids make harmless.
 */
import { sha256 } from '@noble/hashes/sha2.js';
import type { Status } from '../api.js';
import { report } from '../errors.js';
import { Contents, type SnapshotFile, type LogRecord } from './contents.js';
import { withAddressesOf, type CopyIdentity } from './copy-identity.js';
import type { Files, Output } from './device-files.js';
import {
  FORMAT,
  type FromDeviceWorker,
  type StoredProject,
  type StoredEdits,
  type StoredSteps,
  type ToDeviceWorker,
} from './device-messages.js';
import { crc32, decodeRecords, encodeRecords } from './records.js';
import type { Timers } from '../sync/timers.js';
import { toHex } from '../capture/base64.js';

/** What the store needs from its worker. */
export interface DeviceStoreHost {
  /** Places for files, the best one first. `storage` tells how long they stay. */
  backends: readonly { storage: Status['storage']; open(path: readonly string[]): Promise<Files> }[];
  /** Missing on pages without HTTPS. */
  locks: Pick<LockManager, 'request'> | undefined;
  timers: Timers;
  randomHex(digits: number): string;
}

/** Milliseconds after a write until it is protected against power failures. */
const FLUSH_AFTER = 500;
/** Bytes of a log that are never too many. Beyond them, it may have half the size of the snapshot. */
const MIN_LOG_LIMIT = 1_048_576;
/** Milliseconds after which a device that was full is tried again. */
const RETRY_AFTER = 10_000;
const DELETE_TRIES = 20;
const DELETE_AGAIN_AFTER = 100;
/** A name is the kind, an ascending number and the window. */
const LOG = 'log';
const SNAPSHOT = 'snapshot';
const STEPS = 'steps';
const IDENTITY = 'identity';

export class DeviceStore {
  private readonly window: string;
  private files: Files | undefined;
  private identity: CopyIdentity | undefined;
  private storage: Status['storage'] = 'memory';
  /** Undefined while nothing can be written. Existing files can still be read. */
  private log: Output | undefined;
  private logName = '';
  private logSize = 0;
  /** The size of the log when a newer file was last asked for. */
  private longSize = 0;
  private snapshotSize = 0;
  private term = 0;
  private readonly contents = new Contents();
  private waiting: string[] = [];
  private work: Promise<void> = Promise.resolve();
  /** Logs of closed windows. Their contents are in this window's log. */
  private readonly combined = new Set<string>();
  /** The other windows that were open when their logs were last read. */
  private openWindows: string[] = [];
  private flushing: (() => void) | undefined;
  private retrying: (() => void) | undefined;
  private readonly release: (() => void)[] = [];

  constructor(
    private readonly host: DeviceStoreHost,
    private readonly send: (message: FromDeviceWorker, transfer?: Transferable[]) => void,
  ) {
    this.window = host.randomHex(16);
  }

  receive(message: ToDeviceWorker): void {
    if (message.type === 'record') return this.append(message.text);
    this.queue(() => this.handle(message));
  }

  /** Resolves when everything heard so far is stored. */
  get idle(): Promise<void> {
    return this.work;
  }

  private async handle(message: Exclude<ToDeviceWorker, { type: 'record' }>): Promise<void> {
    switch (message.type) {
      case 'open':
        return this.open(message.user, message.identity);
      case 'snapshot':
        return this.storeSnapshot(message.snapshot, message.bytes);
      case 'steps':
        return this.storeSteps(message.steps);
      case 'denied':
        this.contents.dropOldValues();
        return this.makeRoom();
      case 'drop rows':
        return this.makeRoom();
      case 'delete copy':
        return this.deleteOwnFiles();
      case 'list':
        return this.answer(async () => ({ type: 'listed', copies: await this.list(message.user) }));
      case 'find':
        return this.answer(async () => ({ type: 'found', edits: await this.find(message.user, message.folder) }));
      case 'delete':
        return this.answer(async () => ({
          type: 'deleted',
          complete: await this.delete(message.user, message.folder),
        }));
      case 'close':
        return this.close();
    }
  }

  private async open(user: string, identity: CopyIdentity): Promise<void> {
    this.identity = identity;
    await this.holdLock();
    const storage = await this.openFiles(pathOf(user, identity.folder));
    const stored = await this.stored(storage);
    this.send({ type: 'opened', stored }, stored.snapshot === undefined ? [] : [stored.snapshot.bytes.buffer]);
  }

  /**
   * Tries the places by writing, because some browsers offer files that they then refuse. A place that is full or in use
   * is not replaced by another one, where later pages would not look.
   */
  private async openFiles(path: readonly string[]): Promise<Status['storage']> {
    for (const { storage, open } of this.host.backends) {
      let isUsed = false;
      try {
        this.files = await open(path);
        this.storage = storage;
        isUsed = (await this.files.names()).length > 0;
        await this.compact();
        return storage;
      } catch (error) {
        if (isUsed || (error as Error).name === 'QuotaExceededError') {
          this.stop();
          return 'memory';
        }
        this.files = undefined;
      }
    }
    return 'memory';
  }

  /** Combines the logs of all other windows. */
  private async readAll(files: Files): Promise<void> {
    const names = (await files.names()).filter((name) => windowOf(name) !== this.window);
    const isOpen = new Map<string, boolean>();
    for (const window of new Set(names.filter(isLog).map(windowOf))) isOpen.set(window, await this.isLocked(window));
    this.openWindows = [...isOpen.keys()].filter((window) => isOpen.get(window));
    try {
      const logs = await Promise.all(
        names
          .filter(isLog)
          .sort()
          .map(async (name) => ({ name, texts: decodeRecords(await files.read(name)) })),
      );
      for (const { name, texts } of logs) {
        this.contents.addLog(texts, isOpen.get(windowOf(name))!, new Set(names));
        if (!isOpen.get(windowOf(name))) this.combined.add(name);
      }
    } catch (error) {
      const remaining = await files.names();
      if (names.every((name) => remaining.includes(name))) throw error;
      // Another window has combined a log and deleted it.
      return this.readAll(files);
    }
  }

  private async stored(storage: Status['storage']): Promise<StoredProject> {
    const { snapshot, userIdentity, selection, pushes, others, rejected, openDrafts, commitMessages } = this.contents;
    const steps = this.files && (await this.readableSteps(this.files));
    const edits = {
      storage,
      pushes: [...pushes.values()],
      others: [...others.values()],
      rejected: [...rejected.values()],
      drafts: openDrafts,
      ...(userIdentity === undefined ? {} : { userIdentity }),
      ...(selection === undefined || selection.id !== this.identity?.project ? {} : { selection }),
      ...(steps === undefined ? {} : { steps }),
    };
    // Another window may have stored the project that has the same name now.
    if (snapshot?.project !== this.identity?.project) return { ...edits, commits: [] };
    const bytes = snapshot && (await this.files?.read(snapshot.file).catch(() => undefined));
    if (snapshot === undefined || bytes === undefined || crc32(bytes) !== snapshot.crc)
      return { ...edits, commits: [] };
    this.snapshotSize = bytes.length;
    return { ...edits, snapshot: { ...snapshot, bytes }, commits: commitMessages };
  }

  /** Writes each record at once, together with all others that are waiting. */
  private append(text: string): void {
    this.waiting.push(text);
    if (this.waiting.length === 1) this.queue(() => this.write());
  }

  private async write(): Promise<void> {
    const texts = this.waiting;
    this.waiting = [];
    const records = texts.map((text) => JSON.parse(text) as LogRecord);
    const { readable } = this.contents;
    records.forEach((record, at) => this.contents.add(record, texts[at]!));
    if (this.contents.readable !== readable) return this.removeUnreadable();
    // The page shows its former rows until it has loaded those of the new rights.
    if (records.some((record) => record.type === 'draft' && record.readable !== readable)) return this.replaceLogs();
    if (this.log === undefined) {
      if (records.some(({ type }) => type === 'push' || type === 'rejected')) await this.replaceLogs();
      return;
    }
    try {
      const bytes = encodeRecords(texts);
      await this.log.write(bytes);
      this.flushing ??= this.host.timers.after(FLUSH_AFTER, () => this.queue(() => this.flushAndCheck()));
      this.logSize += bytes.length;
      const limit = Math.max(MIN_LOG_LIMIT, this.snapshotSize / 2);
      if (this.logSize <= Math.max(limit, 2 * this.longSize)) return;
      // Most of it may be former states of drafts.
      await this.compact();
      // If the download of a newer file fails, this asks again when the log has twice the size.
      this.longSize = this.logSize;
      if (this.logSize > limit) this.send({ type: 'long' });
    } catch {
      await this.makeRoom();
    }
  }

  /** The user's rights have changed (SPEC B18). */
  private async removeUnreadable(): Promise<void> {
    if (this.files === undefined) return;
    await this.readableSteps(this.files);
    await this.replaceLogs();
    // Open windows replace their logs themselves, unless they end before they learn of the change.
    for (const window of this.openWindows)
      void this.host.locks?.request(this.lockName(window), { mode: 'shared' }, () =>
        this.queue(() => this.replaceLogs()),
      );
  }

  private replaceLogs(): Promise<void> {
    return this.compact().catch(() => this.makeRoom());
  }

  /** Deletes the undo steps if they were made with other rights. */
  private async readableSteps(files: Files): Promise<StoredSteps | undefined> {
    const steps = await readNewest<StoredSteps>(files, STEPS);
    if (steps === undefined || steps.readable === this.contents.readable) return steps;
    for (const name of await files.names()) if (kindOf(name) === STEPS) await files.remove(name);
    return undefined;
  }

  private async flushAndCheck(): Promise<void> {
    this.flush();
    // If the user has cleared the site's data, the open file can still be written, but is deleted when it is closed.
    if (this.log !== undefined && !(await this.files!.names().catch((): string[] => [])).includes(this.logName))
      this.stop();
  }

  private flush(): void {
    this.flushing?.();
    this.flushing = undefined;
    this.log?.flush();
  }

  private async storeSnapshot(
    metadata: Omit<SnapshotFile, 'file' | 'crc'>,
    bytes: Uint8Array<ArrayBuffer>,
  ): Promise<void> {
    if (this.files === undefined) return;
    this.identity &&= { ...this.identity, project: metadata.project, epoch: metadata.epoch };
    try {
      const file = await this.newName(this.files, SNAPSHOT);
      (await this.create(this.files, file, bytes)).close();
      const snapshot = { ...metadata, file, crc: crc32(bytes) };
      this.contents.add({ type: 'snapshot', snapshot }, '');
      this.snapshotSize = bytes.length;
      await this.compact();
    } catch {
      await this.makeRoom();
    }
  }

  /** All windows have the same undo steps, so the newest file replaces all others. Edits matter more if there is no room. */
  private async storeSteps(steps: StoredSteps): Promise<void> {
    const { files } = this;
    if (files === undefined || steps.readable !== this.contents.readable) return;
    try {
      await this.replaceFile(files, STEPS, steps);
    } catch {
      // The next change tries again.
    }
  }

  /** In a file of its own, so that a page finds its copy without reading the logs of all projects. */
  private async storeIdentity(files: Files): Promise<void> {
    const stored = await readNewest<CopyIdentity>(files, IDENTITY);
    const identity = this.identity && withAddressesOf(this.identity, stored);
    if (JSON.stringify(identity) !== JSON.stringify(stored)) await this.replaceFile(files, IDENTITY, identity);
  }

  /** Stores a value for `readNewest`. */
  private async replaceFile(files: Files, kind: string, value: unknown): Promise<void> {
    const newest = await this.newName(files, kind);
    (await this.create(files, newest, encodeRecords([JSON.stringify(value)]))).close();
    for (const name of await files.names()) if (kindOf(name) === kind && name < newest) await files.remove(name);
  }

  /** Begins a new log with the contents of all logs, then deletes the files that it replaces. */
  private async compact(): Promise<void> {
    if (this.files === undefined) return;
    const { userIdentity } = this.contents;
    await this.readAll(this.files);
    // The other windows may have been frozen when the rights changed.
    this.contents.userIdentity = userIdentity ?? this.contents.userIdentity;
    await this.storeIdentity(this.files);
    const name = await this.newName(this.files, LOG);
    const bytes = encodeRecords(this.contents.compact());
    const log = await this.create(this.files, name, bytes);
    this.log?.close();
    [this.log, this.logName, this.logSize, this.longSize] = [log, name, bytes.length, 0];
    this.send({ type: 'storage', storage: this.storage });
    await this.clean(this.files);
  }

  private async create(files: Files, name: string, bytes: Uint8Array<ArrayBuffer>): Promise<Output> {
    let output: Output | undefined;
    try {
      output = await files.create(name);
      await output.write(bytes);
      output.flush();
      return output;
    } catch (error) {
      // Open files cannot be removed.
      output?.close();
      await files.remove(name);
      throw error;
    }
  }

  /** Oldest logs first: answers to a mutation are in the same log or a newer one. */
  private async clean(files: Files): Promise<void> {
    const { snapshot } = this.contents;
    const isReplaced = (name: string): boolean =>
      isLog(name)
        ? this.combined.has(name) || (windowOf(name) === this.window && name !== this.logName)
        : kindOf(name) === SNAPSHOT && (snapshot === undefined || name < snapshot.file);
    for (const name of (await files.names()).filter(isReplaced).sort()) await files.remove(name);
  }

  /** The device is full, or the user has deleted the files. The edits matter most. */
  private async makeRoom(): Promise<void> {
    const { files } = this;
    if (files === undefined) return;
    this.contents.dropRows();
    try {
      for (const name of await files.names()) if (!isLog(name) && kindOf(name) !== IDENTITY) await files.remove(name);
      await this.compact();
    } catch {
      this.stop();
    }
  }

  /** Until there is room again. The next edit does not wait for the timer. */
  private stop(): void {
    const { log } = this;
    this.log = undefined;
    this.send({ type: 'storage', storage: 'memory' });
    this.retrying ??= this.host.timers.after(RETRY_AFTER, () => {
      this.retrying = undefined;
      if (this.log === undefined) this.queue(() => this.compact().catch(() => this.stop()));
    });
    // Chromium never returns from this if the user has cleared the site's data.
    log?.close();
  }

  private async close(): Promise<void> {
    this.flush();
    this.log?.close();
    this.log = this.files = undefined;
    for (const release of this.release) release();
  }

  /** Also removes this window's files, because others cannot remove them while they are open. */
  private async deleteOwnFiles(): Promise<void> {
    const { files } = this;
    this.flush();
    this.log?.close();
    this.log = this.files = undefined;
    this.send({ type: 'storage', storage: 'memory' });
    try {
      for (const name of (await files?.names()) ?? []) if (windowOf(name) === this.window) await files!.remove(name);
    } catch {
      // The folder may be deleted already. If not, the window that deletes it reports the error.
    }
  }

  private async answer(act: () => Promise<FromDeviceWorker>): Promise<void> {
    this.send(await act().catch((error: unknown) => ({ type: 'failed', message: String(error) })));
  }

  private async list(user: string): Promise<CopyIdentity[]> {
    const copies = new Map<string, CopyIdentity>();
    for (const { open } of this.host.backends) {
      const read = async (name: string): Promise<void> => {
        const identity = await readNewest<CopyIdentity>(await open([...pathOf(user), name]), IDENTITY);
        if (identity !== undefined && !copies.has(name)) copies.set(name, identity);
      };
      await Promise.all((await foldersOf(open, user)).map(read));
    }
    return [...copies.values()];
  }

  private async find(user: string, folder: string): Promise<StoredEdits> {
    const reader = new DeviceStore(this.host, () => undefined);
    for (const { open } of this.host.backends)
      if ((await foldersOf(open, user)).includes(nameOf(folder)))
        await reader.readAll(await open(pathOf(user, folder)));
    const { pushes, others, rejected, openDrafts } = reader.contents;
    return { pushes: [...pushes.values(), ...others.values()], rejected: [...rejected.values()], drafts: openDrafts };
  }

  /** Open windows need a moment to close their files. Returns false if they do not. */
  private async delete(user: string, folder: string): Promise<boolean> {
    for (let tries = 0; tries < DELETE_TRIES; tries++) {
      if (tries > 0) await new Promise<void>((resolve) => this.host.timers.after(DELETE_AGAIN_AFTER, resolve));
      let complete = true;
      for (const { open } of this.host.backends) {
        if (!(await foldersOf(open, user)).includes(nameOf(folder))) continue;
        // A folder cannot be removed while one of its files is open. What remains needs its identity to be found again.
        const files = await open(pathOf(user, folder));
        const contents = async (): Promise<string[]> =>
          (await files.names()).filter((name) => kindOf(name) !== IDENTITY);
        for (const file of await contents()) await files.remove(file);
        if ((await contents()).length === 0) await (await open(pathOf(user))).remove(nameOf(folder));
        complete &&= !(await foldersOf(open, user)).includes(nameOf(folder));
      }
      if (complete) return true;
    }
    return false;
  }

  /** Held until the worker ends, however it ends. */
  private async holdLock(): Promise<void> {
    const { locks } = this.host;
    if (locks === undefined) return;
    await new Promise<void>((granted) => {
      void locks.request(this.lockName(this.window), () => {
        granted();
        return new Promise<void>((release) => this.release.push(release));
      });
    });
  }

  private async isLocked(window: string): Promise<boolean> {
    return (
      (await this.host.locks?.request(this.lockName(window), { ifAvailable: true }, (lock) => lock === null)) ?? false
    );
  }

  private lockName(window: string): string {
    return `${FORMAT} ${window}`;
  }

  private async newName(files: Files, kind: string): Promise<string> {
    this.term = Math.max(this.term, ...(await files.names()).map((name) => Number(name.split('-')[1]))) + 1;
    return `${kind}-${String(this.term).padStart(10, '0')}-${this.window}`;
  }

  private queue(action: () => Promise<void>): void {
    this.work = this.work.then(action).catch((error: unknown) => {
      report(error);
      this.send({ type: 'storage', storage: 'memory' });
    });
  }
}

/** The names of the folders of a user's copies. None if the browser denies this place. */
async function foldersOf(open: DeviceStoreHost['backends'][number]['open'], user: string): Promise<string[]> {
  return (await (await open(pathOf(user)).catch(() => undefined))?.names()) ?? [];
}

/** The value that `replaceFile` has stored last. */
async function readNewest<T>(files: Files, kind: string): Promise<T | undefined> {
  const list = async (): Promise<string[]> => (await files.names()).filter((name) => kindOf(name) === kind).sort();
  const names = await list();
  for (const name of [...names].reverse()) {
    // The newest file is incomplete if its page ended meanwhile.
    const [text] = decodeRecords((await files.read(name).catch(() => undefined)) ?? new Uint8Array());
    if (text !== undefined) return JSON.parse(text) as T;
  }
  // Another window may just have replaced the files.
  return names.length === 0 || String(await list()) === String(names) ? undefined : readNewest(files, kind);
}

const pathOf = (...folders: string[]): string[] => [FORMAT, ...folders.map(nameOf)];
const kindOf = (name: string): string => name.split('-')[0]!;
const isLog = (name: string): boolean => kindOf(name) === LOG;
const windowOf = (name: string): string => name.split('-')[2]!;

/** File names may not contain every character, and not many. */
function nameOf(text: string): string {
  return toHex(sha256(new TextEncoder().encode(text)));
}
