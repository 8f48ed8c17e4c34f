/**
 * The manifest of an asset: its files, and the hashes of their bytes (SPEC J14).
 *
 * The files are sorted by path and joined, and the result is cut into pieces of 4 MiB. The manifest is compact JSON, and
 * its SHA-256 is the id of the asset. `server/storage/assets/asset_manifest.py` must produce the same bytes.
 */
import { sha256 } from '@noble/hashes/sha2.js';
import { toHex } from '../capture/base64.js';
import { invalid, StoreError } from '../errors.js';
import { AssetContent, PIECE_BYTES, type HashedAsset } from './asset-content.js';
import { isValidPath } from './asset-ref.js';

const MAX_FILES = 200_000;
const MAX_PATH_BYTES = 1024;
/** As in `server/transfer/assets/portable_paths.py`. */
const MAX_NAME_BYTES = 255;
const INVALID_ON_WINDOWS = /[<>:"|?*]|[. ]$|^(con|prn|aux|nul|conin\$|conout\$|(com|lpt)[0-9¹²³]) *(\.|$)/i;

export type NamedBlob = readonly [path: string, content: Blob];

/** Throws StoreError for paths that the server would reject, before any time is spent on hashing. */
export function joinFiles(files: readonly NamedBlob[]): AssetContent {
  // By UTF-16 code units, not by locale.
  const sorted = [...files].sort(([one], [other]) => (one < other ? -1 : 1));
  const paths = sorted.map(([path]) => path);
  checkPaths(paths);
  const problem = portabilityProblem(paths);
  if (problem) console.warn(`sharelite: ${problem}, so \`sharelite export\` and \`publish\` can refuse this asset`);
  return new AssetContent(
    sorted.map(([path, { size }]) => [path, size]),
    new Blob(sorted.map(([, blob]) => blob)),
  );
}

/** Reads one piece at a time. `onProgress` may throw to stop it. */
export async function hashAsset(content: AssetContent, onProgress: (bytes: number) => void): Promise<HashedAsset> {
  const pieces: string[] = [];
  for (let bytes = 0; bytes < content.size; bytes += PIECE_BYTES) {
    onProgress(bytes);
    pieces.push(await hash(await content.piece(pieces.length)));
  }
  const manifest = JSON.stringify({ files: content.files, pieces });
  const id = await hash(new TextEncoder().encode(manifest));
  onProgress(content.size);
  return { id, manifest, content };
}

/** Pages without HTTPS have no `crypto.subtle`, which is seven times as fast. */
async function hash(bytes: Uint8Array<ArrayBuffer>): Promise<string> {
  return toHex(crypto.subtle ? new Uint8Array(await crypto.subtle.digest('SHA-256', bytes)) : sha256(bytes));
}

function checkPaths(paths: readonly string[]): void {
  if (paths.length === 0) throw invalid('an asset needs at least one file');
  if (paths.length > MAX_FILES)
    throw new StoreError('too_large', `an asset can have ${MAX_FILES} files; add its subfolders separately`);
  const earlier = new Set<string>();
  for (const path of paths) {
    if (!isValidPath(path))
      throw invalid(`the path ${path} must be relative, without backslashes, control characters, \`.\` or \`..\``);
    if (new TextEncoder().encode(path).length > MAX_PATH_BYTES)
      throw invalid(`the path ${path} is longer than ${MAX_PATH_BYTES} bytes; rename the file`);
    // A folder sorts after a file of the same name.
    for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1))
      if (earlier.has(path.slice(0, end))) throw invalid(`the path ${path.slice(0, end)} is used twice; rename one`);
    earlier.add(path);
  }
}

/** Why these paths cannot become files on every system, if that is so. */
function portabilityProblem(paths: readonly string[]): string | undefined {
  const spellings = new Map<string, string>();
  for (const path of paths) {
    let prefix = '';
    for (const name of path.split('/')) {
      prefix += `/${name}`;
      const folded = prefix.normalize().toLowerCase();
      if (spellings.get(folded) === prefix) continue;
      if (spellings.has(folded)) return `the path ${path} collides with another one on Windows or macOS`;
      if (INVALID_ON_WINDOWS.test(name)) return `the path ${path} is not valid on Windows`;
      if (new TextEncoder().encode(name).length > MAX_NAME_BYTES) return `the path ${path} has a very long name`;
      spellings.set(folded, prefix);
    }
  }
  return undefined;
}
