/** The URLs of a server or of cluster nodes. If one does not answer, the next is tried. */
import { StoreError } from '../errors.js';

export class Servers {
  readonly bases: readonly string[];
  private at = 0;

  constructor(urls: string | readonly string[] | undefined) {
    const bases = typeof urls === 'string' || urls === undefined ? [urls ?? serverOfPage()] : urls;
    this.bases = bases.map((base) => absolute(base).replace(/\/+$/, ''));
    if (!bases.length || this.bases.includes(''))
      throw new StoreError('invalid', 'url is required outside a browser page');
  }

  get base(): string {
    return this.bases[this.at]!;
  }

  get count(): number {
    return this.bases.length;
  }

  next(): void {
    this.at = (this.at + 1) % this.count;
  }
}

/** WebSockets need an absolute URL. Spellings that mean the same, such as a default port, give the same result. */
function absolute(base: string): string {
  const page = globalThis.location?.href;
  return base !== '' && URL.canParse(base, page) ? new URL(base, page).href : base;
}

/** The server from which this script was loaded, possibly below a path of a proxy; otherwise the page's origin. */
function serverOfPage(): string {
  const origin = globalThis.location?.origin ?? '';
  const [, server] = /^(.+)\/client\/(?:sharelite|viewer)\.js\b/.exec(import.meta.url) ?? [];
  return server !== undefined && new URL(server).origin === origin ? server : origin;
}
