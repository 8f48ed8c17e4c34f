/**
 * URLs for files that are only on this device.
 *
 * A `blob:` URL has the page's origin, so it never gets a type that can run scripts. An SVG needs its type to be shown,
 * and gets a `data:` URL, which has no origin. Each `blob:` URL ends with the file's reference as a fragment. Browsers
 * ignore that, and a relative path that a loader appends can be traced back to its asset.
 */
import { toBase64 } from '../capture/base64.js';
import type { AssetContent } from './asset-content.js';
import { assetRef, encodePath } from './asset-ref.js';

/** Bytes of an asset's SVG files that are kept in memory. Further ones are shown once they are uploaded. */
const MAX_SVG_BYTES = 8 * 2 ** 20;
const MEDIA_TYPES = new Map([
  ...['avif', 'bmp', 'gif', 'heic', 'jpeg', 'png', 'webp'].map(
    (extension) => [extension, `image/${extension}`] as const,
  ),
  ['jpg', 'image/jpeg'],
  ['json', 'application/json'],
  ['m4a', 'audio/mp4'],
  ['mov', 'video/quicktime'],
  ['mp3', 'audio/mpeg'],
  ['mp4', 'video/mp4'],
  ['pdf', 'application/pdf'],
  ['txt', 'text/plain;charset=utf-8'],
  ['wav', 'audio/wav'],
  ['webm', 'video/webm'],
]);

export class LocalUrls {
  private readonly urls = new Map<string, string>();
  private readonly objectUrls: string[] = [];

  private constructor(
    private readonly id: string,
    private readonly content: AssetContent,
  ) {}

  /** Reads the SVG files in advance, so that `get` need not wait. */
  static async create(id: string, content: AssetContent): Promise<LocalUrls> {
    const created = new LocalUrls(id, content);
    let room = MAX_SVG_BYTES;
    for (const [path, size] of content.files) {
      if (extensionOf(path) !== 'svg' || size > room) continue;
      room -= size;
      // The upload reports a file that cannot be read.
      const bytes = await content
        .file(path)!
        .arrayBuffer()
        .catch(() => undefined);
      if (bytes) created.urls.set(path, `data:image/svg+xml;base64,${toBase64(new Uint8Array(bytes))}`);
    }
    return created;
  }

  get(path: string): string | undefined {
    if (this.urls.has(path)) return this.urls.get(path);
    const file = this.content.file(path, MEDIA_TYPES.get(extensionOf(path)) ?? 'application/octet-stream');
    if (file === undefined) return undefined;
    const objectUrl = URL.createObjectURL(file);
    this.objectUrls.push(objectUrl);
    this.urls.set(path, `${objectUrl}#${assetRef(this.id, encodePath(path))}`);
    return this.urls.get(path);
  }

  revoke(): void {
    for (const url of this.objectUrls.splice(0)) URL.revokeObjectURL(url);
    this.urls.clear();
  }
}

/** The reference that is meant by a local URL, or by its folder part followed by a relative path. */
export function refOfLocalUrl(url: string): string | undefined {
  const [, id, relative] = /^blob:[^#]*#asset:([0-9a-f]{64})\/(.*)$/s.exec(url) ?? [];
  if (id === undefined) return undefined;
  const path = new URL(`http://asset/${relative}`).pathname.slice(1);
  try {
    return assetRef(id, decodeURIComponent(path));
  } catch {
    // Some exporters do not encode a percent sign.
    return assetRef(id, relative!);
  }
}

function extensionOf(path: string): string {
  return /\.(\w+)$/.exec(path)?.[1]?.toLowerCase() ?? '';
}
