/** Finds snapshots: on a server, or in a folder on any file host. */
import { StoreError } from '../errors.js';
import { explainForLink } from '../sync/link-token.js';
import { readRejection } from '../sync/server-messages.js';
import type { Fetch } from '../sync/platform.js';
import type { Token } from '../sync/http.js';
import { readSnapshot, type Snapshot } from './snapshot.js';

export interface SnapshotSource {
  /** Whether the snapshots' entity tags are their hashes. */
  readonly etagIsHash: boolean;
  /** `current`: get the current version, which the server publishes first if necessary. Rejects with StoreError. */
  newest(current: boolean): Promise<Snapshot>;
  /** A URL for this snapshot that has not expired. Rejects with StoreError; `retired` if it is no longer served. */
  renewUrl(snapshot: Snapshot): Promise<string>;
  /** The numbers of pages that may differ; undefined if unknown. */
  changedPages(from: Snapshot, to: Snapshot): Promise<number[] | undefined>;
}

export class ServerSource implements SnapshotSource {
  readonly etagIsHash = true;

  constructor(
    readonly base: string,
    readonly project: string,
    readonly fetch: Fetch,
    readonly token: Token,
  ) {}

  async newest(current: boolean): Promise<Snapshot> {
    if (current) await this.publish();
    const { url, body } = await this.getJson('/snapshot');
    if (body === null) throw new StoreError('no_snapshot', 'no snapshot of this project has been published yet');
    return readSnapshot(this.withBaseUrl(body as object), url, this.project);
  }

  async renewUrl({ version, hash }: Snapshot): Promise<string> {
    try {
      const { url, body } = await this.getJson(`/snapshot?version=${version}&hash=${hash}`);
      return readSnapshot(this.withBaseUrl(body as object), url, this.project).url;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      // For a query, `not_found` would mean that its row does not exist.
      if (error.code === 'not_found')
        throw new StoreError('forbidden', 'you no longer have access to this project, or it was deleted');
      throw error.code === 'gone' ? retiredError(version) : error;
    }
  }

  /** The server returns a path from its own root. A proxy may serve it below another path. */
  private withBaseUrl(snapshot: object): object {
    const path =
      'url' in snapshot && typeof snapshot.url === 'string' ? /\/v1\/snapshots\/.+/.exec(snapshot.url)?.[0] : undefined;
    return path === undefined ? snapshot : { ...snapshot, url: this.base + path };
  }

  /** Without this list, everything is read again, so errors are ignored. */
  async changedPages(from: Snapshot, to: Snapshot): Promise<number[] | undefined> {
    try {
      const { body } = await this.getJson(`/pages?from=${from.version}-${from.hash}&to=${to.version}-${to.hash}`);
      const { pages } = (body ?? {}) as { pages?: unknown };
      return Array.isArray(pages) && pages.every(Number.isSafeInteger) ? (pages as number[]) : undefined;
    } catch (error) {
      if (error instanceof StoreError) return undefined;
      throw error;
    }
  }

  /**
   * The user and their rights, which a store normally gets with the file. Rejects with StoreError, also if no Sharelite
   * server answers.
   */
  async rights(): Promise<string> {
    const { url, init, fail } = await this.prepareRequest('/db');
    const range = { headers: { ...init.headers, Range: 'bytes=0-0' } };
    const { body, headers } = await checkedFetch(this.fetch, url, range).catch(fail);
    // A proxy that ignores Range would send the whole file.
    await body?.cancel();
    const rights = headers.get('sharelite-rights');
    if (rights === null)
      throw new StoreError('unreachable', `${url} is not a Sharelite server; set \`url\` to its address`);
    return rights;
  }

  /**
   * Errors are ignored here: an older snapshot is good enough, and problems with the project or server show when the
   * snapshot is requested.
   */
  private async publish(): Promise<void> {
    const { url, init } = await this.prepareRequest('/db');
    await this.fetch(url, { ...init, method: 'HEAD' }).catch(() => undefined);
  }

  private async getJson(path: string): Promise<{ url: string; body: unknown }> {
    const { url, init, fail } = await this.prepareRequest(path);
    return { url, body: await json(this.fetch, url, init).catch(fail) };
  }

  private async prepareRequest(
    path: string,
  ): Promise<{ url: string; init: { headers?: Record<string, string> }; fail(error: StoreError): never }> {
    const token = await this.token();
    const url = `${this.base}/v1/projects/${encodeURIComponent(this.project)}${path}`;
    return {
      url,
      init: token === undefined ? {} : { headers: { Authorization: `Bearer ${token}` } },
      fail(error) {
        throw explainForLink(error, token);
      },
    };
  }
}

export class FolderSource implements SnapshotSource {
  readonly etagIsHash = false;
  /** Of `latest.json`. */
  readonly url: string;

  constructor(
    base: string,
    private readonly fetch: Fetch,
  ) {
    this.url = new URL('latest.json', base.endsWith('/') ? base : `${base}/`).href;
  }

  async newest(): Promise<Snapshot> {
    return readSnapshot(await json(this.fetch, this.url, { cache: 'no-cache' }), this.url);
  }

  async renewUrl({ url, hash }: Snapshot): Promise<string> {
    const newest = await this.newest();
    return newest.hash === hash ? newest.url : url;
  }

  async changedPages(): Promise<undefined> {
    return undefined;
  }
}

async function json(fetch: Fetch, url: string, init: RequestInit): Promise<unknown> {
  const response = await checkedFetch(fetch, url, init);
  return response.json().catch((error: Error) => Promise.reject(unreachable(url, error)));
}

async function checkedFetch(fetch: Fetch, url: string, init: RequestInit): Promise<Response> {
  const response = await fetch(url, init).catch((error: Error) => Promise.reject(unreachable(url, error)));
  if (response.ok) return response;
  throw await readError(response, url);
}

function retiredError(version: number): StoreError {
  return new StoreError('retired', `version ${version} is no longer served; call refresh() for a newer one`);
}

function unreachable(url: string, { message }: Error): StoreError {
  return new StoreError('unreachable', `${url}: ${message}`);
}

/** File hosts have their own error formats. */
async function readError(response: Response, url: string): Promise<StoreError> {
  try {
    const { code, message, errors } = readRejection(
      ((await response.json()) as { error: Record<string, unknown> }).error,
    );
    return new StoreError(code, message, errors);
  } catch {
    const code = response.status === 404 ? 'not_found' : response.status >= 500 ? 'unavailable' : 'unreachable';
    return new StoreError(code, `${url}: the server answered ${response.status}`);
  }
}
