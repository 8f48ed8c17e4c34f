/** Lists the files of everything that `add` accepts. The name of a single folder is left out of the paths. */
import { invalid } from '../errors.js';
import { unreadableFile } from './asset-content.js';
import type { AssetInput } from './assets-api.js';
import type { NamedBlob } from './manifest.js';

/** TypeScript's DOM library does not declare that a folder can be listed. */
type FolderHandle = FileSystemDirectoryHandle & { values(): AsyncIterable<FolderHandle | FileSystemFileHandle> };

/** Names that operating systems and Git put into folders. `server/transfer/assets/local_asset.py` has both patterns too. */
const CLUTTER =
  /^(\.(DS_Store|Spotlight-V100|Trashes|fseventsd|git|_.*)|__MACOSX|Icon\r|Thumbs\.db|desktop\.ini|.*:Zone\.Identifier)$/i;
/** Exporters gzip these under their plain names, for web servers that are configured to send `Content-Encoding`. */
const MAY_BE_GZIPPED = /\.(b3dm|cmpt|geojson|glb|gltf|i3dm|json|mvt|pbf|pnts|subtree|terrain)$/i;
/** RFC 1952 section 2.3.1. */
const GZIP_MAGIC = [0x1f, 0x8b, 0x08];
/** Each read of a file waits for another process of the browser. */
const CONCURRENT_READS = 32;

/**
 * The paths and contents that `Assets.add` would find, for example to sort a drop into several assets. Call it before
 * the first `await` of a drop handler. Rejects with StoreError.
 */
export async function filesOf(input: AssetInput, name?: string): Promise<NamedBlob[]> {
  const files = await allFiles(input, name);
  return files.length === 1 ? files : files.filter(([path]) => !path.split('/').some((part) => CLUTTER.test(part)));
}

/** Replaces gzipped tiles by their content (SPEC J35). `mustContinue` may throw to stop it. Rejects with StoreError. */
export async function unpackTiles(files: readonly NamedBlob[], mustContinue: () => void): Promise<NamedBlob[]> {
  const unpacked: NamedBlob[] = [];
  for (let start = 0; start < files.length; start += CONCURRENT_READS) {
    mustContinue();
    unpacked.push(...(await Promise.all(files.slice(start, start + CONCURRENT_READS).map(unpackTile))));
  }
  return unpacked;
}

async function unpackTile([path, blob]: NamedBlob): Promise<NamedBlob> {
  if (!MAY_BE_GZIPPED.test(path)) return [path, blob];
  try {
    const first = new Uint8Array(await blob.slice(0, GZIP_MAGIC.length).arrayBuffer());
    if (GZIP_MAGIC.some((byte, at) => byte !== first[at])) return [path, blob];
    return [path, await new Response(blob.stream().pipeThrough(new DecompressionStream('gzip'))).blob()];
  } catch {
    throw unreadableFile(path);
  }
}

async function allFiles(input: AssetInput, name?: string): Promise<NamedBlob[]> {
  if (typeof input !== 'object' || input === null) throw invalid(`expected a file or a folder, got ${String(input)}`);
  // Not `instanceof`, because files may come from another frame. In a map of paths, each of these would be a Blob.
  const { size, slice, kind, dropEffect, length } = input as Record<string, unknown>;
  if (typeof size === 'number' && typeof slice === 'function') {
    const path = name ?? (input as Partial<File>).name;
    if (path === undefined) throw invalid('a Blob has no name; pass the option `name`');
    return [[path, input as Blob]];
  }
  if (kind === 'directory') return filesOfHandle(input as FolderHandle, '');
  if (typeof dropEffect === 'string') return droppedFiles(input as DataTransfer);
  if (typeof length === 'number') return listedFiles(Array.from(input as FileList));
  return Symbol.iterator in input ? [...(input as Map<string, Blob>)] : Object.entries(input as Record<string, Blob>);
}

function listedFiles(files: readonly File[]): NamedBlob[] {
  const named = files.map((file): NamedBlob => [file.webkitRelativePath || file.name, file]);
  const folder = `${named[0]?.[0].split('/')[0]}/`;
  if (!named.every(([path]) => path.startsWith(folder))) return named;
  return named.map(([path, file]) => [path.slice(folder.length), file]);
}

async function droppedFiles({ items }: DataTransfer): Promise<NamedBlob[]> {
  // The items are gone after the first `await`. Pasted images have no entry.
  const dropped = Array.from(items)
    .filter(({ kind }) => kind === 'file')
    .map((item) => ({ entry: item.webkitGetAsEntry(), file: item.getAsFile() }));
  const files: NamedBlob[] = [];
  for (const { entry, file } of dropped) {
    if (entry?.isDirectory) await addFolder(files, entry, dropped.length === 1 ? '' : `${entry.name}/`);
    else if (file !== null) files.push([file.name, file]);
  }
  return files;
}

async function addFolder(files: NamedBlob[], folder: FileSystemEntry, prefix: string): Promise<void> {
  const reader = (folder as FileSystemDirectoryEntry).createReader();
  // Chromium returns at most 100 entries at a time.
  for (;;) {
    const entries = await new Promise<FileSystemEntry[]>((resolve, reject) =>
      reader.readEntries(resolve, () => reject(unreadableFile(prefix || folder.name))),
    );
    if (entries.length === 0) return;
    for (const entry of entries) {
      const path = prefix + entry.name;
      if (entry.isDirectory) await addFolder(files, entry, `${path}/`);
      else files.push([path, await fileOfEntry(entry as FileSystemFileEntry, path)]);
    }
  }
}

function fileOfEntry(entry: FileSystemFileEntry, path: string): Promise<File> {
  return new Promise((resolve, reject) => entry.file(resolve, () => reject(unreadableFile(path))));
}

async function filesOfHandle(folder: FolderHandle, prefix: string, files: NamedBlob[] = []): Promise<NamedBlob[]> {
  for await (const handle of folder.values()) {
    const path = prefix + handle.name;
    if (handle.kind === 'directory') await filesOfHandle(handle, `${path}/`, files);
    else files.push([path, await handle.getFile().catch(() => Promise.reject(unreadableFile(path)))]);
  }
  return files;
}
