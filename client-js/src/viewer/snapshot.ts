/** Snapshots: the database file of one version, at an immutable URL. */
import { StoreError } from '../errors.js';

/** A published version of a project, as a file. */
export interface Snapshot {
  project: string;
  version: number;
  /** Absolute URL. */
  url: string;
  /** Size in bytes. */
  size: number;
  pageSize: number;
  /** SHA-256, in hexadecimal, over the SHA-256 hashes of the file's 64 KiB chunks in order. */
  hash: string;
  /** Set if the file was published for a role, and so may have only a part of the project. */
  role?: string;
}

const HASH = /^[0-9a-f]{64}$/;
const MIN_PAGE_SIZE = 512;
const MAX_PAGE_SIZE = 65_536;

/**
 * Parses the response of `GET /v1/projects/{p}/snapshot` or a `latest.json`. Throws StoreError `bad_snapshot` with the
 * reason if it is invalid.
 */
export function readSnapshot(json: unknown, from: string, project?: string): Snapshot {
  const fields = (typeof json === 'object' && json !== null ? json : {}) as Record<string, unknown>;
  const bad = (what: string): StoreError => new StoreError('bad_snapshot', `${from} does not name a snapshot: ${what}`);
  const { version, size, page_size: pageSize, hash, url, role, format = 1 } = fields;
  if (format !== 1) throw bad(`unknown format ${String(format)}`);
  if (!isCount(version)) throw bad('version');
  if (!isCount(pageSize) || pageSize < MIN_PAGE_SIZE || pageSize > MAX_PAGE_SIZE || (pageSize & (pageSize - 1)) !== 0)
    throw bad('page_size');
  if (!isCount(size) || size % pageSize !== 0) throw bad('size');
  if (typeof hash !== 'string' || !HASH.test(hash)) throw bad('hash');
  const id = project ?? fields.project;
  if (typeof id !== 'string') throw bad('project');
  const snapshot = { project: id, version, url: addressOf(url, from) ?? fail(bad('url')), size, pageSize, hash };
  return typeof role === 'string' ? { ...snapshot, role } : snapshot;
}

function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value > 0;
}

function addressOf(url: unknown, from: string): string | undefined {
  if (typeof url !== 'string' || url === '' || !URL.canParse(url, from)) return undefined;
  const { protocol, href } = new URL(url, from);
  return protocol === 'http:' || protocol === 'https:' ? href : undefined;
}

function fail(error: Error): never {
  throw error;
}
