/**
 * HTTP requests: find or create the project, load its file, and send mutations that are too large for the websocket.
 */
import type { OpenOptions, RowSelection } from '../api.js';
import { skippedOf, unrevertedOf } from '../capture/wire.js';
import type { Contract } from '../contract/model.js';
import { defined } from '../defined.js';
import { StoreError } from '../errors.js';
import { explainForLink } from './link-token.js';
import { readIdentity, readRejection, type Accepted, type Identity } from './server-messages.js';
import type { Fetch, Platform } from './platform.js';
import { Servers } from './servers.js';
import { textOf } from './text.js';
import { tokenOf } from './token.js';

export type Token = () => Promise<string | undefined>;

type Json = Record<string, unknown>;

/** Milliseconds after which another cluster node is tried, if there is one. */
const FAILOVER_TIMEOUT_MS = 10_000;

/** SQLite's limit for a database in memory (SQLITE_MEMDB_DEFAULT_MAXSIZE). */
const MAX_FILE_BYTES = 2 ** 30;

/** The server's limit. A proxy may refuse a much longer URL first, with a response that other origins cannot read. */
const MAX_SELECTION_BYTES = 8 * 1024;

/** The workspace of names and requests that do not give one. */
export const DEFAULT_WORKSPACE = 'default';

/** Which part of a project a file holds. Plain JSON, so that it can be stored with the file. */
export interface FileScope {
  /** The selection with which it was requested. */
  only?: RowSelection | undefined;
  /** The header `Sharelite-Loaded`, which `hello` repeats. Missing if the file is the whole project. */
  signature?: string | undefined;
  /** `Status.scope` and `Status.readable` at the time of the download. The status may be ahead of the rows. */
  digest?: string | undefined;
  readable?: string | undefined;
}

/** A project's database, and the user who has downloaded it. */
export interface ProjectFile {
  project: string;
  bytes: Uint8Array<ArrayBuffer>;
  identity: Identity;
  scope: FileScope;
}

export class Http {
  readonly servers: Servers;
  readonly token: Token;
  /** Whether the user can log in again while the page is open: with a token function, or with a cookie. */
  readonly canRenewToken: boolean;
  private readonly fetch: Fetch;

  constructor(
    { url, token }: { url?: OpenOptions['url']; token?: OpenOptions['token'] },
    { fetch, timers }: Pick<Platform, 'fetch' | 'timers'>,
  ) {
    this.servers = new Servers(url);
    this.token = tokenOf(token, timers);
    this.canRenewToken = typeof token !== 'string';
    this.fetch = fetch;
  }

  /** The id of the project that the options refer to. */
  async project({ project, contract }: Pick<OpenOptions, 'project' | 'contract'>): Promise<string> {
    if (!project.startsWith('name:')) return project;
    const name = project.slice('name:'.length);
    const found = await this.byName(name);
    if (found !== undefined) return found;
    if (contract === undefined) throw unknownName(name, 'pass `contract` to create it');
    return this.create(name, contract);
  }

  /** The hash of the project's contract, the changes that led to it, and the identity of the project's log. */
  contract(project: string): Promise<Pick<Contract, 'hash' | 'changes'> & { epoch: string }> {
    return this.json('GET', `/projects/${encodeURIComponent(project)}/contract`);
  }

  /** Loads the database with the user's scope. The file contains its version; the header only repeats it. */
  async file(project: string, selection?: RowSelection): Promise<ProjectFile> {
    const text = selection === undefined ? undefined : textOf(selection);
    if (new TextEncoder().encode(text).length > MAX_SELECTION_BYTES) {
      const advice = 'select by a property that groups rows';
      throw new StoreError('bad_request', `only: has more than ${MAX_SELECTION_BYTES} bytes; ${advice}`);
    }
    // A copy, because the application may change its object.
    const only = text === undefined ? undefined : (JSON.parse(text) as RowSelection);
    return this.request(
      'GET',
      withQuery(`/projects/${encodeURIComponent(project)}/db`, { only: text }),
      async (response) => {
        const rights = JSON.parse(response.headers.get('sharelite-rights') ?? '{}') as Json;
        const bytes = await readFile(response, only !== undefined);
        const identity = readIdentity(rights);
        const signature = response.headers.get('sharelite-loaded') ?? undefined;
        const scope = defined({ only, signature, digest: identity.scope, readable: identity.readable });
        return { project, bytes, identity, scope };
      },
    );
  }

  /**
   * Sends an encoded mutation unchanged, in a request of its own. Rejects with StoreError if the server rejects it.
   */
  async mutate(project: string, push: string): Promise<Omit<Accepted, 'id'>> {
    const result = await this.request('POST', `/projects/${encodeURIComponent(project)}/mutations`, json, push);
    const kind = result.changed === false ? 'no_op' : 'committed';
    return {
      kind,
      version: Number(result.version),
      skipped: skippedOf(result.skipped ?? []),
      unreverted: unrevertedOf(result.unreverted),
    };
  }

  private async byName(fullName: string): Promise<string | undefined> {
    const { path, name } = splitName(fullName);
    try {
      return (await this.json<{ projects: { id: string }[] }>('GET', withQuery(path, { name }))).projects[0]?.id;
    } catch (error) {
      if (!(error instanceof StoreError) || !['unauthenticated', 'forbidden'].includes(error.code)) throw error;
      throw new StoreError(error.code, `${error.message} (looking up the name ${fullName}). ${USE_ID}`);
    }
  }

  private async create(fullName: string, contract: NonNullable<OpenOptions['contract']>): Promise<string> {
    const { path, name } = splitName(fullName);
    try {
      return (await this.json<{ id: string }>('POST', path, { name, contract })).id;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      // Another client may have created the project in the meantime.
      const created = error.code === 'already_exists' ? await this.byName(fullName) : undefined;
      if (created !== undefined) return created;
      if (error.code === 'already_exists')
        throw unknownName(fullName, 'the name is taken, so ask its owner for access');
      throw error.code === 'forbidden' ? unknownName(fullName, 'you cannot create projects in its workspace') : error;
    }
  }

  /** Sends and receives JSON. A response without content gives undefined. */
  json<T>(method: string, path: string, body?: unknown): Promise<T> {
    const read = async (response: Response): Promise<T> =>
      (response.status === 204 ? undefined : await response.json()) as T;
    return this.request(method, path, read, body === undefined ? null : JSON.stringify(body));
  }

  /** The connection may also break while the response is read. */
  async request<T>(
    method: string,
    path: string,
    read: (response: Response) => Promise<T>,
    body: string | null = null,
    accept?: string,
  ): Promise<T> {
    const token = await this.token();
    const headers: Record<string, string> = {
      ...(token === undefined ? {} : { Authorization: `Bearer ${token}` }),
      ...(body === null ? {} : { 'Content-Type': 'application/json' }),
      ...(accept === undefined ? {} : { Accept: accept }),
    };
    for (let remaining = this.servers.count; ; remaining--) {
      const url = `${this.servers.base}/v1${path}`;
      try {
        const response = await this.fetch(
          url,
          { method, headers, body },
          remaining > 1 && body === null ? FAILOVER_TIMEOUT_MS : undefined,
        );
        if (response.ok) return await read(response);
        throw explainForLink(await readError(response, `${method} ${url}`), token);
      } catch (error) {
        const failure =
          error instanceof StoreError
            ? error
            : new StoreError('unreachable', `${method} ${url}: ${(error as Error).message}`);
        if (remaining === 1 || !FAILOVER_CODES.has(failure.code)) throw failure;
        this.servers.next();
      }
    }
  }
}

/** Rejects with StoreError `project_too_large`, before the download if the server says how large the file is. */
async function readFile(response: Response, hasSelection: boolean): Promise<Uint8Array<ArrayBuffer>> {
  let size = Number(response.headers.get('sharelite-size') ?? response.headers.get('content-length'));
  if (size > MAX_FILE_BYTES) await response.body?.cancel();
  else {
    const bytes = new Uint8Array(await response.arrayBuffer());
    size = bytes.length;
    if (size <= MAX_FILE_BYTES) return bytes;
  }
  const [what, advice] = hasSelection
    ? ['selection', 'select fewer rows with `only`']
    : ['project', 'open a part of it with the option `only`'];
  const sizes = `it has ${Math.ceil(size / 2 ** 20)} MiB, and a store holds at most ${MAX_FILE_BYTES / 2 ** 20} MiB`;
  throw new StoreError('project_too_large', `the ${what} is too large to load whole: ${sizes}; ${advice}`);
}

/** For `acme/Plan`: the path of the projects in `acme`, and `Plan`. */
function splitName(fullName: string): { path: string; name: string } {
  const slash = fullName.indexOf('/');
  const workspace = slash < 0 ? DEFAULT_WORKSPACE : fullName.slice(0, slash);
  return { path: `/workspaces/${pathSegment(workspace)}/projects`, name: fullName.slice(slash + 1) };
}

const USE_ID = 'Open a public project, or the project of a link, by its id.';

function unknownName(name: string, advice: string): StoreError {
  return new StoreError('not_found', `there is no project ${name} among yours; ${advice}. ${USE_ID}`);
}

/** Throws StoreError for texts that would change the meaning of a path: `members/..` is the project itself. */
export function pathSegment(text: string): string {
  if (/^\.{0,2}$/.test(text)) throw new StoreError('invalid', `"${text}" is not a valid id or name`);
  return encodeURIComponent(text);
}

/** Omits parameters that are undefined. */
export function withQuery(path: string, query: Record<string, string | number | undefined>): string {
  const entries = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [[name, `${value}`]]));
  return entries.length ? `${path}?${new URLSearchParams(entries).toString()}` : path;
}

/** Caches the result of a request that is sent when it is first needed. After a failure, the next call tries again. */
export function once<T>(load: () => Promise<T>): () => Promise<T> {
  let cached: Promise<T> | undefined;
  return () =>
    (cached ??= load().catch((error: unknown) => {
      cached = undefined;
      throw error;
    }));
}

/** Errors after which another node may succeed. */
const FAILOVER_CODES = new Set(['unreachable', 'unavailable']);

const json = (response: Response): Promise<Json> => response.json() as Promise<Json>;

export async function readError(response: Response, what: string): Promise<StoreError> {
  try {
    const { error, version } = (await response.json()) as { error: Json; version?: number };
    const { code, message, errors } = readRejection(error);
    return new StoreError(code, message, errors, version);
  } catch {
    if (response.status === 414 || response.status === 431)
      return new StoreError('too_large', 'a proxy refused the long URL or headers; raise its limit to 32 KiB');
    return new StoreError('unreachable', `${what}: the server answered ${response.status}`);
  }
}
