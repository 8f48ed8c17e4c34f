/**
 * The assets that wait on this device for their upload, and the signed URLs of those on the server, in IndexedDB. The
 * browser copies a Blob there without reading it into memory. Keys begin with the name of the copy on the device, which
 * includes its user.
 */
import type { UnsentEdit } from '../api.js';
import { report } from '../errors.js';
import type { WindowChannel } from '../store/plugin-host.js';
import { FORMAT } from './device-messages.js';
import { AssetContent, type FileSizes, type HashedAsset } from '../assets/asset-content.js';
import type { AssetInfo } from '../assets/assets-api.js';

/** Windows tell each other under this topic which assets they have stored or discarded. */
export const ASSETS_TOPIC = 'assets';
const ASSETS = 'assets';
/** Apart from the assets, because replacing a record would copy its bytes again. */
const REJECTIONS = 'rejections';
const URLS = 'urls';
const STORES = [ASSETS, REJECTIONS, URLS];

type Reason = { code: string; message: string };
type Key = [copy: string, project: string, id: string];

interface AssetRecord {
  project: string;
  id: string;
  manifest: string;
  bytes: Blob;
}

export interface StoredAsset extends HashedAsset {
  project: string;
  rejection: Reason | undefined;
}

/** The stored assets of one project in one copy. Changes reject if the browser denies storage, or the device is full. */
export class StoredAssets {
  constructor(
    private readonly copy: string,
    private readonly project: string,
  ) {}

  all(): Promise<StoredAsset[]> {
    return read(this.copy, this.project);
  }

  async find(id: string): Promise<StoredAsset | undefined> {
    return (await read(...this.key(id)))[0];
  }

  put({ id, manifest, content }: HashedAsset): Promise<void> {
    const record: AssetRecord = { project: this.project, id, manifest, bytes: content.bytes };
    return change((assets, rejections) => {
      assets.put(record, this.key(id));
      rejections.delete(this.key(id));
    });
  }

  setRejection(id: string, reason: Reason | undefined): Promise<void> {
    return change((assets, rejections) => {
      rejections.delete(this.key(id));
      // The copy may have been deleted meanwhile.
      const counting = assets.count(this.key(id));
      counting.onsuccess = () => counting.result > 0 && reason && rejections.put(reason, this.key(id));
    });
  }

  delete(id: string): Promise<void> {
    return change((assets, rejections) => {
      assets.delete(this.key(id));
      rejections.delete(this.key(id));
    });
  }

  /** The server's last answers that had a URL, by which the browser's cache finds the files. */
  async findUrls(ids: readonly string[]): Promise<AssetInfo[]> {
    const found: AssetInfo[] = [];
    await ifStored('readonly', (_assets, _rejections, urls) => {
      for (const id of ids) {
        const reading = urls.get(this.key(id));
        reading.onsuccess = () => reading.result && found.push(reading.result as AssetInfo);
      }
    });
    return found;
  }

  /** An answer without a URL deletes the stored one. */
  setUrls(answers: readonly { id: string; info: AssetInfo | undefined }[]): Promise<void> {
    return change((_assets, _rejections, urls) => {
      for (const { id, info } of answers) {
        if (info?.url === undefined) urls.delete(this.key(id));
        else urls.put(info, this.key(id));
      }
    });
  }

  private key(id: string): Key {
    return [this.copy, this.project, id];
  }
}

/** Calls back if an earlier page has stored assets, and each time another window changes them. */
export function followStoredAssets(channel: WindowChannel, project: string, callback: () => void): void {
  channel.listen(ASSETS_TOPIC, callback);
  read(channel.copy, project).then((found) => found.length > 0 && callback(), report);
}

/** The assets in a copy, for `DeviceCopy.unsent`. */
export async function unsentAssets(copy: string): Promise<UnsentEdit[]> {
  return (await read(copy)).map(({ project, id, content, rejection }) => ({
    project,
    mutation: {},
    asset: { id, files: Object.fromEntries(content.paths.map((path) => [path, content.file(path)!])) },
    ...(rejection && { reason: { ...rejection, errors: [] } }),
  }));
}

/** Deletes the files and the URLs. */
export function deleteAssets(copy: string): Promise<void> {
  return ifStored('readwrite', (...stores) => stores.forEach((store) => void store.delete(below([copy]))));
}

export function deleteAssetUrls(copy: string): Promise<void> {
  return ifStored('readwrite', (_assets, _rejections, urls) => urls.delete(below([copy])));
}

async function read(...prefix: string[]): Promise<StoredAsset[]> {
  const found: StoredAsset[] = [];
  await ifStored('readonly', (assets, rejections) => {
    const reading = assets.getAll(below(prefix));
    reading.onsuccess = () => {
      for (const { bytes, ...record } of reading.result as AssetRecord[]) {
        const content = new AssetContent((JSON.parse(record.manifest) as { files: FileSizes }).files, bytes);
        const reason = rejections.get([prefix[0]!, record.project, record.id]);
        reason.onsuccess = () => found.push({ ...record, content, rejection: reason.result as Reason | undefined });
      }
    };
  });
  return found;
}

type Action = (assets: IDBObjectStore, rejections: IDBObjectStore, urls: IDBObjectStore) => void;

/** Does nothing if there is no database, or the browser denies it. */
async function ifStored(mode: IDBTransactionMode, act: Action): Promise<void> {
  const db = await open(false).catch(() => undefined);
  if (db !== undefined) await transact(db, mode, act);
}

async function change(act: Action): Promise<void> {
  return transact(await open(true), 'readwrite', act);
}

/** Also closes the connection, so that none is left broken when the user clears the site's data. */
function transact(db: IDBDatabase, mode: IDBTransactionMode, act: Action): Promise<void> {
  return new Promise<void>((resolve, reject) => {
    const transaction = db.transaction(STORES, mode, { durability: 'strict' });
    // A full device is reported only at the end of the transaction.
    transaction.oncomplete = () => resolve();
    transaction.onabort = () => reject(transaction.error);
    db.onclose = () => reject(new Error('the database was deleted'));
    act(transaction.objectStore(ASSETS), transaction.objectStore(REJECTIONS), transaction.objectStore(URLS));
  }).finally(() => db.close());
}

/** Only a change creates the database, so applications without assets have none. */
function open(mayCreate: boolean): Promise<IDBDatabase> {
  return new Promise((resolve, reject) => {
    const opening = indexedDB.open(`${FORMAT} assets and urls`, 1);
    opening.onupgradeneeded = () => {
      if (mayCreate) for (const name of STORES) opening.result.createObjectStore(name);
      else opening.transaction!.abort();
    };
    opening.onsuccess = () => resolve(opening.result);
    opening.onerror = (event) => {
      // Otherwise Firefox also reports it as an error of the page.
      event.preventDefault();
      reject(opening.error);
    };
  });
}

/** Arrays are greater than all texts. */
function below(prefix: string[]): IDBKeyRange {
  return IDBKeyRange.bound(prefix, [...prefix, []]);
}
