/**
 * The public API of assets. An asset is an immutable set of files; one file is a set of one. A row refers to a file by a
 * reference, `asset:<id>/<path>`, in a property with `"format": "asset"`.
 */
import type { Status, Unsubscribe } from '../api.js';

/**
 * What `add` accepts: a file, the files of an `<input>`, the `dataTransfer` of a drop, a folder from
 * `showDirectoryPicker`, or paths with their contents. The name of a chosen or dropped folder is not part of the paths.
 */
export type AssetInput =
  | Blob
  | FileList
  | readonly File[]
  | DataTransfer
  | FileSystemDirectoryHandle
  | ReadonlyMap<string, Blob>
  | Readonly<Record<string, Blob>>;

/** How far `add` is. The files are first hashed, then uploaded; each phase counts from 0 to `total` bytes. */
export interface AddProgress {
  phase: 'hashing' | 'uploading';
  bytes: number;
  total: number;
}

/** Options of `add`. */
export interface AddOptions {
  /** The path of a single file. Required for a Blob that is not a File. */
  name?: string;
  /** Also called after `add` has resolved, until the upload ends. */
  onProgress?: (progress: AddProgress) => void;
  /** Cancels hashing. Later it cancels the upload and discards the files, unless they were also added by another call. */
  signal?: AbortSignal;
}

/** Files that can be referred to and shown. They upload in the background. */
export interface AddedAsset {
  id: string;
  /** Sorted. */
  paths: readonly string[];
  /** Bytes of all files. */
  size: number;
  /**
   * Where the files are kept until they are uploaded. `memory` without `device`, or if they do not fit on it: then the
   * page must stay open until `uploaded` resolves.
   */
  storage: Status['storage'];
  /** The reference to a file. The path is optional if there is only one. Throws StoreError if there is no such file. */
  ref(path?: string): string;
  /**
   * Resolves when the server has all bytes, and waits while the store is offline. Rejects with StoreError if the upload
   * is rejected or cancelled (`aborted`), or the store is closed (`closed`).
   */
  uploaded: Promise<void>;
}

/**
 * `local`: the file is on this device and not yet available from the server. `missing`: it is neither here nor complete
 * on the server. `ready`: the server has it. `rejected`: it is here, and its upload has failed; see `Assets.retry`.
 */
export type AssetState = 'local' | 'missing' | 'ready' | 'rejected';

/** What is known about the file of a reference. */
export interface AssetStatus {
  /** See `Assets.url`. */
  url: string | undefined;
  state: AssetState;
  /** The share of the asset's bytes that the server has, from 0 to 1, also while another user uploads it. */
  progress: number;
  /** Why the upload was rejected or must wait, or why the server could not be asked. */
  error: { code: string; message: string } | undefined;
  /** True while the state is `missing` only because the server has not answered yet. */
  loading: boolean;
}

/** An asset on this device that the server does not have yet. */
export interface AssetUpload
  extends Pick<AddedAsset, 'id' | 'paths' | 'size' | 'storage'>,
    Pick<AssetStatus, 'progress' | 'error'> {
  state: 'local' | 'rejected';
}

/** An asset on the server. */
export interface AssetInfo {
  id: string;
  state: 'missing' | 'ready';
  /** Bytes of all files. */
  size: number;
  /** Bytes that have arrived. */
  received: number;
  fileCount: number;
  /** The path of the first file. */
  path: string;
  /** Milliseconds since 1970. */
  added: number;
  /** Only if it is ready: the absolute URL of its folder. Append a path with percent-encoded segments. */
  url?: string;
  /** When `url` expires, in milliseconds since 1970. The URLs of a public project do not. */
  expires?: number;
}

/** An asset on the server with its files. */
export interface AssetDetails extends AssetInfo {
  files: [path: string, size: number][];
}

/** One page of the assets of a project, in the order of their ids. */
export interface AssetPage {
  assets: AssetInfo[];
  /** Pass it as `after` for the next page; undefined on the last one. */
  next: string | undefined;
}

/** Which assets `prune` keeps besides those of the current rows and of named versions. */
export interface PruneOptions {
  /** A version or its name. Assets that only earlier versions refer to are removed. Default: all versions keep theirs. */
  before?: number | string;
  /** Assets that were added within this many days are kept. Default 30. */
  keepDays?: number;
  /** Only reports what would be removed. */
  dryRun?: boolean;
}

/** What `prune` has removed. */
export interface PruneResult {
  removed: { id: string; size: number }[];
  bytes: number;
}

/** The assets of a project (`createAssets`). Methods that ask the server reject with StoreError. */
export interface Assets {
  /**
   * Adds a file or a folder. Resolves when it is hashed and, with `device`, stored there; this needs no network. Call it
   * before the first `await` of a drop handler, because the browser then empties the `dataTransfer`.
   *
   * Rejects with StoreError: `invalid` (a path), `unreadable_file`, `forbidden`, `aborted` or `closed`.
   */
  add(files: AssetInput, options?: AddOptions): Promise<AddedAsset>;
  /**
   * The URL of a file: a `blob:` URL while it is only on this device (`data:` for SVG), then the server's. Undefined until
   * the server has answered, and while the asset is missing; use `subscribe` to wait for it. The server's URL changes
   * only shortly before it expires, with the user's rights, or if its cluster node fails.
   */
  url(ref: string | null | undefined): string | undefined;
  /** The same object until something in it changes. A text that is not a reference is `missing`. */
  status(ref: string | null | undefined): AssetStatus;
  /** Calls back when the status of a file changes. Meanwhile a missing asset is polled, and its URL is renewed. */
  subscribe(ref: string | null | undefined, callback: (status: AssetStatus) => void): Unsubscribe;
  /**
   * Makes relative paths work while a folder is only on this device. Loaders append such a path to the folder part of a
   * `blob:` URL; this returns the URL of the file that is meant. All other URLs are returned unchanged.
   *
   * ```ts
   * const manager = new THREE.LoadingManager().setURLModifier(assets.resolve);
   * new GLTFLoader(manager).load(assets.url(ref), show);
   * ```
   */
  resolve: (url: string) => string;
  /** This user's waiting, running and rejected uploads. With `device`, those of other windows and earlier pages too. */
  readonly uploads: readonly AssetUpload[];
  /** Calls back when `uploads` changes. */
  onUploads(callback: (uploads: readonly AssetUpload[]) => void): Unsubscribe;
  /** Starts a rejected upload again, for example after a quota was raised. Settles like `AddedAsset.uploaded`. */
  retry(id: string): Promise<void>;
  /** Cancels an upload and deletes its files from this device. Rows that refer to them stay. */
  discard(id: string): Promise<void>;
  /** Lists the assets on the server. Requires the role editor. */
  list(options?: { after?: string | undefined; limit?: number }): Promise<AssetPage>;
  /** An asset on the server with its files. */
  get(id: string): Promise<AssetDetails>;
  /** Removes an asset from all versions of the project. Rows that refer to it stay. Requires the role owner. */
  remove(id: string): Promise<void>;
  /** Removes the assets that no kept version refers to. Requires the role owner. */
  prune(options?: PruneOptions): Promise<PruneResult>;
}
