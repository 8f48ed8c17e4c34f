/** The files in a folder on this device: in the browser's private file system, or in IndexedDB. */

export interface Files {
  /** Includes the names of folders in this one. */
  names(): Promise<string[]>;
  /** Also reads files that another window is writing. Rejects if there is no such file. */
  read(name: string): Promise<Uint8Array<ArrayBuffer>>;
  /** Creates a file that only this window writes. */
  create(name: string): Promise<Output>;
  /** Removes a file, or a folder with its contents. Files that another window is writing may remain. */
  remove(name: string): Promise<void>;
}

export interface Output {
  /** Appends. The bytes survive the end of the process, but a power failure only after `flush`. */
  write(bytes: Uint8Array<ArrayBuffer>): void | Promise<void>;
  flush(): void;
  close(): void;
}

/** TypeScript's DOM library declares these only for workers. */
interface SyncHandle {
  read(into: Uint8Array, options: { at: number }): number;
  write(bytes: Uint8Array, options: { at: number }): number;
  getSize(): number;
  truncate(size: number): void;
  flush(): void;
  close(): void;
}
type SyncFile = FileSystemFileHandle & { createSyncAccessHandle(options: typeof SHARED): Promise<SyncHandle> };
type Folder = FileSystemDirectoryHandle & { keys(): AsyncIterable<string> };

/** Lets other windows open the file too. Only Chromium has this mode; other browsers ignore it. */
const SHARED = { mode: 'readwrite-unsafe' };
const READ_TRIES = 50;

/** Only workers may write here. Rejects in private windows of some browsers, and on pages without HTTPS. */
export async function privateFiles(path: readonly string[]): Promise<Files> {
  let folder = (await navigator.storage.getDirectory()) as Folder;
  for (const name of path) folder = (await folder.getDirectoryHandle(name, { create: true })) as Folder;
  return {
    async names() {
      const names: string[] = [];
      for await (const name of folder.keys()) names.push(name);
      return names;
    },
    read: async (name) => readFile((await folder.getFileHandle(name)) as SyncFile),
    async create(name) {
      const file = await ((await folder.getFileHandle(name, { create: true })) as SyncFile).createSyncAccessHandle(
        SHARED,
      );
      let at = 0;
      return {
        write: (bytes) => {
          // If the device is full, Chromium does not throw, but returns a wrong number and fills the file with zeros.
          if (file.write(bytes, { at }) !== bytes.length) {
            file.truncate(at);
            throw new DOMException('the device is full', 'QuotaExceededError');
          }
          at += bytes.length;
        },
        flush: () => file.flush(),
        close: () => file.close(),
      };
    },
    remove: (name) => folder.removeEntry(name, { recursive: true }).catch(() => undefined),
  };
}

/** A `File` becomes unreadable as soon as another window writes to it, which it does all the time while users edit. */
async function readFile(file: SyncFile): Promise<Uint8Array<ArrayBuffer>> {
  for (let tries = 1; ; tries++) {
    try {
      return new Uint8Array(await (await file.getFile()).arrayBuffer());
    } catch (error) {
      if (tries === READ_TRIES) throw error;
    }
    const handle = await file.createSyncAccessHandle(SHARED).catch(() => undefined);
    if (handle === undefined) continue;
    try {
      const bytes = new Uint8Array(handle.getSize());
      return bytes.subarray(0, handle.read(bytes, { at: 0 }));
    } finally {
      handle.close();
    }
  }
}

const PARTS = 'parts';

/** Each write is a part of its own, with the key [...folders, file, number]. */
export async function databaseFiles(path: readonly string[]): Promise<Files> {
  const [name, ...folders] = path;
  const opening = indexedDB.open(name!, 1);
  opening.onupgradeneeded = () => opening.result.createObjectStore(PARTS);
  const db = await resultOf(opening);
  const parts = (): IDBObjectStore => db.transaction(PARTS).objectStore(PARTS);
  // If the user clears the site's data, transactions may never end.
  let fail = (_: Error): void => undefined;
  db.onclose = () => fail(new Error('the database was deleted'));
  // A full device is reported only at the end of the transaction, after the request has succeeded.
  const change = (act: (parts: IDBObjectStore) => void): Promise<void> =>
    new Promise((resolve, reject) => {
      const transaction = db.transaction(PARTS, 'readwrite');
      fail = reject;
      transaction.oncomplete = () => resolve();
      transaction.onabort = () => reject(transaction.error);
      act(transaction.objectStore(PARTS));
      // Otherwise the browser waits for the worker before it stores anything, which fails if the page is being closed.
      transaction.commit();
    });
  // Arrays are greater than all texts and numbers.
  const all = (...key: string[]): IDBKeyRange => IDBKeyRange.bound([...folders, ...key], [...folders, ...key, []]);
  return {
    async names() {
      const keys = (await resultOf(parts().getAllKeys(all()))) as string[][];
      return [...new Set(keys.map((key) => key[folders.length]!))];
    },
    async read(file) {
      const found = (await resultOf(parts().getAll(all(file)))) as Uint8Array<ArrayBuffer>[];
      if (found.length === 0) throw new Error(`there is no file ${file}`);
      return new Uint8Array(await new Blob(found).arrayBuffer());
    },
    async create(file) {
      let number = 0;
      const write = (bytes: Uint8Array<ArrayBuffer>): Promise<void> =>
        change((parts) => parts.put(bytes, [...folders, file, number++]));
      await write(new Uint8Array());
      return { write, flush: () => undefined, close: () => undefined };
    },
    remove: (file) => change((parts) => parts.delete(all(file))),
  };
}

function resultOf<T>(request: IDBRequest<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}
