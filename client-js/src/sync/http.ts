/**
 * HTTP requests: find or create the project, load its file, and send mutations that are too large for the websocket.
 */
import type { OpenOptions } from '../api.js';
import { skippedOf } from '../capture/wire.js';
import { StoreError } from '../errors.js';
import { readIdentity, readRejection, type Accepted, type Identity } from './server-messages.js';
import type { Fetch, Platform } from './platform.js';
import { Servers } from './servers.js';
import { tokenOf } from './token.js';

export type Token = () => Promise<string | undefined>;

type Json = Record<string, unknown>;

/** Milliseconds after which another cluster node is tried, if there is one. */
const FAILOVER_TIMEOUT_MS = 10_000;

/** A project's whole database, and the user who has downloaded it. */
export interface ProjectFile {
  project: string;
  bytes: Uint8Array<ArrayBuffer>;
  identity: Identity;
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
    if (contract === undefined)
      throw new StoreError('not_found', `there is no project ${name}; pass \`contract\` to create it`);
    return this.create(name, contract);
  }

  /** The identity of a project's log. */
  async epoch(project: string): Promise<string> {
    return (await this.request('GET', `/projects/${encodeURIComponent(project)}/snapshot`, json)).epoch as string;
  }

  async contractHash(project: string): Promise<string> {
    return (await this.request('GET', `/projects/${encodeURIComponent(project)}/tables`, json)).contract as string;
  }

  /** Loads the whole database. The file contains its version; the header only repeats it. */
  async file(project: string): Promise<ProjectFile> {
    return this.request('GET', `/projects/${encodeURIComponent(project)}/db`, async (response) => {
      const rights = JSON.parse(response.headers.get('sharelite-rights') ?? '{}') as Json;
      const bytes = new Uint8Array(await response.arrayBuffer());
      return { project, bytes, identity: readIdentity(rights) };
    });
  }

  /**
   * Sends an encoded mutation unchanged, in a request of its own. Rejects with StoreError if the server rejects it.
   */
  async mutate(project: string, push: string): Promise<Omit<Accepted, 'id'>> {
    const result = await this.request('POST', `/projects/${encodeURIComponent(project)}/mutations`, json, push);
    const kind = result.changed === false ? 'no_op' : 'committed';
    return { kind, version: Number(result.version), skipped: skippedOf(result.skipped ?? []) };
  }

  private async byName(name: string): Promise<string | undefined> {
    const { projects } = (await this.request('GET', `/projects?name=${encodeURIComponent(name)}`, json)) as {
      projects: { id: string }[];
    };
    return projects[0]?.id;
  }

  private async create(name: string, contract: NonNullable<OpenOptions['contract']>): Promise<string> {
    try {
      return (await this.request('POST', '/projects', json, JSON.stringify({ name, contract }))).id as string;
    } catch (error) {
      // Another client may have created the project in the meantime.
      const created =
        error instanceof StoreError && error.code === 'already_exists' ? await this.byName(name) : undefined;
      if (created !== undefined) return created;
      if (error instanceof StoreError && error.code === 'forbidden')
        throw new StoreError(
          'not_found',
          `project ${name} does not exist or you cannot read it, and you cannot create projects`,
        );
      throw error;
    }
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
        throw await readError(response, `${method} ${url}`);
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

async function readError(response: Response, what: string): Promise<StoreError> {
  try {
    const { error, version } = (await response.json()) as { error: Json; version?: number };
    const { code, message, errors } = readRejection(error);
    return new StoreError(code, message, errors, version);
  } catch {
    return new StoreError('unreachable', `${what}: the server answered ${response.status}`);
  }
}
