/**
 * The files of one asset, for loaders that expect URLs. They get a placeholder, which is resolved for each request.
 * That works before the asset is uploaded, follows renewed URLs, and keeps a hostile file from requesting others.
 */
import { type Assets, parseAssetRef } from 'sharelite/assets';
import { t } from '../../language';

const FOLDER = 'https://asset.invalid/files/';

export class LayerFiles {
  /** The placeholder for the main file. */
  readonly url: string;
  private readonly id: string;
  private readonly closing = new AbortController();
  readonly signal = this.closing.signal;

  constructor(
    private readonly assets: Assets,
    ref: string,
  ) {
    const { id = '', path = '' } = parseAssetRef(ref) ?? {};
    this.id = id;
    this.url = FOLDER + path.split('/').map(encodeURIComponent).join('/');
  }

  readonly resolve = (url: string): string => {
    if (url.startsWith('blob:')) return url;
    if (url.startsWith('data:')) return this.blobUrlOf(url);
    const resolved = url.startsWith(FOLDER) && this.assets.url(`asset:${this.id}/${pathOf(url)}`);
    if (!resolved) throw missing(url);
    return resolved;
  };

  /** Like the global `fetch`, but rejects unless the answer has what was asked for. */
  async fetch(url: string, options: RequestInit = {}): Promise<Response> {
    const signal = AbortSignal.any([this.signal, options.signal ?? this.signal]);
    const response = await fetch(this.resolve(url), { ...options, signal });
    if (response.status === (new Headers(options.headers).has('Range') ? 206 : 200)) return response;
    await response.body?.cancel();
    if (response.status === 404) throw missing(url);
    throw new Error(t('The server answered with status {status}.', { status: response.status }));
  }

  /** `end` is exclusive. */
  readonly range = async (begin: number, end: number): Promise<Uint8Array> => {
    if (end <= begin) return new Uint8Array();
    const response = await this.fetch(this.url, { headers: { Range: `bytes=${begin}-${end - 1}` } });
    return new Uint8Array(await response.arrayBuffer());
  };

  close(): void {
    this.closing.abort();
  }

  /** The page's security policy does not allow fetching the `data:` URLs that glTF files embed. */
  private blobUrlOf(dataUrl: string): string {
    const bytes = Uint8Array.from(atob(dataUrl.slice(dataUrl.indexOf(',') + 1)), (letter) => letter.charCodeAt(0));
    const url = URL.createObjectURL(new Blob([bytes]));
    this.signal.addEventListener('abort', () => URL.revokeObjectURL(url));
    return url;
  }
}

const pathOf = (url: string): string => decodeURIComponent(new URL(url).pathname.replace('/files/', ''));

export const missing = (url: string): Error =>
  new Error(t('The file {name} is missing. Add the whole folder.', { name: pathOf(url).split('/').pop()! }));
