/**
 * Parses and validates messages of the server. Throws WireError if a message does not have the expected format; the
 * store then reloads the project instead of showing rows that it cannot trust.
 */
import type { ValidationError, MutationId, Outcome, Rejection, Sender, Status, Tree } from '../api.js';
import { decodeCommit, isMutationId, isObject, skippedOf, unrevertedOf, WireError } from '../capture/wire.js';
import type { Unreverted, ServerCommit } from '../core/core-types.js';
import { defined } from '../defined.js';

type Json = Record<string, unknown>;

export interface Welcome {
  type: 'welcome';
  project: string;
  epoch: string;
  version: number;
  limits: Limits;
  identity: Identity;
}

/** The authenticated user and their rights. */
export type Identity = Pick<Status, 'user' | 'name' | 'role' | 'rules' | 'scope' | 'hides' | 'readable'>;

/** Without rules, the built-in role decides. The header of a file omits long rules; then the server decides. */
export function canEdit({ role, rules }: Identity): boolean {
  return rules === undefined ? role !== 'reader' : Object.keys(rules).length > 0;
}

/** Commits in order, and the digest of the server's log after them. */
export interface CommitBatch {
  commits: ServerCommit[];
  digest: string;
  /** Only in the feed of a scope, which leaves out commits: the client's version before and after the batch. */
  span?: VersionSpan | undefined;
}
export interface VersionSpan {
  from: number;
  to: number;
}

/** The server's limits that the client must respect, in bytes and counts. */
export interface Limits {
  frame: number;
  in_flight: number;
  presence: number;
  signal: number;
}
export const DEFAULT_LIMITS: Limits = { frame: 2 ** 18, in_flight: 256, presence: 4096, signal: 2 ** 18 };

/** A part of the JSON text of a large commit. */
export interface Part {
  type: 'part';
  version: number;
  part: number;
  of: number;
  data: string;
  digest: string;
  span?: VersionSpan | undefined;
}

/** A mutation was committed or changed nothing. `skipped`: the indexes of the operations that missed their row. */
export interface Accepted {
  kind: 'committed' | 'no_op';
  id: MutationId;
  version: number;
  skipped: number[];
  unreverted: Unreverted[];
}

/** The server's answer to a mutation. */
export type Answer = Accepted | Extract<Outcome, { kind: 'rejected' }>;

export type FromServer =
  | Welcome
  | { type: 'rights'; identity: Identity }
  | Part
  | ({ type: 'commits' } & CommitBatch)
  | { type: 'rejected'; id: MutationId; version: number; rejection: Rejection; retryAfter: number }
  | { type: 'accepted'; answer: Accepted }
  | { type: 'reset'; reason: string }
  | { type: 'presence'; peers: Record<string, Tree>; users: Record<string, Sender> }
  | { type: 'signal'; from: string; by: Sender; topic: string; data: unknown }
  | { type: 'goodbye'; code: string; message: string; retryAfter: number }
  | { type: 'pong' }
  | { type: 'unknown' };

/** In characters. Messages of the server have at most 1 MiB. */
const MAX_MESSAGE_LENGTH = 2 ** 24;

export function readMessage(data: unknown): FromServer {
  if (typeof data !== 'string') throw new WireError('a message must be text');
  if (data.length > MAX_MESSAGE_LENGTH) throw new WireError(`a message of ${data.length} characters is too long`);
  const json = parseObject(data);
  const read = typeof json.type === 'string' && Object.hasOwn(READERS, json.type) ? READERS[json.type] : undefined;
  // Newer servers may send messages that this client does not know.
  return read === undefined ? { type: 'unknown' } : read(json);
}

/** Reads a message with commits of any length. */
export function readCommits(text: string): CommitBatch {
  return commitsOf(parseObject(text));
}

const READERS: Record<string, (json: Json) => FromServer> = {
  welcome: (json) => {
    if (json.protocol !== 1) throw new WireError(`the server speaks protocol ${String(json.protocol)}, this client 1`);
    return {
      type: 'welcome',
      project: text(json, 'project'),
      epoch: text(json, 'epoch'),
      version: integer(json, 'version'),
      limits: limits(json.limits),
      identity: readIdentity(json),
    };
  },
  rights: (json) => ({ type: 'rights', identity: readIdentity(json) }),
  commits: (json) => {
    if (json.part !== undefined) return part(json);
    return { type: 'commits', ...commitsOf(json) };
  },
  rejected: (json) => ({
    type: 'rejected',
    id: mutationId(json),
    version: integer(json, 'version'),
    rejection: readRejection(json),
    retryAfter: retryAfter(json),
  }),
  committed: (json) => accepted('committed', json),
  no_op: (json) => accepted('no_op', json),
  reset: (json) => ({ type: 'reset', reason: String(json.reason ?? 'no reason given') }),
  presence: (json) => ({
    type: 'presence',
    peers: field(json, 'peers', isObject, 'an object'),
    users: senders(json.users),
  }),
  signal: (json) => ({
    type: 'signal',
    from: text(json, 'from'),
    by: { ...sender(json.by), ...(isObject(json.writes) && { writes: json.writes as NonNullable<Sender['writes']> }) },
    topic: text(json, 'topic'),
    data: json.data,
  }),
  goodbye: (json) => ({
    type: 'goodbye',
    code: text(json, 'code'),
    message: String(json.message ?? ''),
    retryAfter: retryAfter(json),
  }),
  pong: () => ({ type: 'pong' }),
};

function accepted(kind: Accepted['kind'], json: Json): FromServer {
  const skipped = skippedOf(json.skipped ?? []);
  const unreverted = unrevertedOf(json.unreverted);
  return {
    type: 'accepted',
    answer: { kind, id: mutationId(json), version: integer(json, 'version'), skipped, unreverted },
  };
}

function commitsOf(json: Json): CommitBatch {
  return {
    digest: text(json, 'digest'),
    commits: field<unknown[]>(json, 'commits', Array.isArray, 'a list').map(decodeCommit),
    span: spanOf(json),
  };
}

function spanOf(json: Json): VersionSpan | undefined {
  return json.to === undefined ? undefined : { from: integer(json, 'from'), to: integer(json, 'to') };
}

function part(json: Json): Part {
  const read: Part = {
    type: 'part',
    version: integer(json, 'version'),
    part: integer(json, 'part'),
    of: integer(json, 'of'),
    data: text(json, 'data'),
    digest: text(json, 'digest'),
    span: spanOf(json),
  };
  if (read.part < 1 || read.part > read.of) throw new WireError(`there is no part ${read.part} of ${read.of}`);
  return read;
}

export function readRejection(json: Json): Rejection {
  return {
    code: text(json, 'code'),
    message: String(json.message ?? ''),
    errors: Array.isArray(json.errors) ? (json.errors as ValidationError[]) : [],
  };
}

export function readIdentity(json: Json): Identity {
  return {
    ...(typeof json.user === 'string' ? { user: json.user } : {}),
    ...(typeof json.name === 'string' ? { name: json.name } : {}),
    ...(typeof json.role === 'string' ? { role: json.role } : {}),
    ...(isObject(json.rules) ? { rules: json.rules as NonNullable<Status['rules']> } : {}),
    ...(typeof json.scope === 'string' ? { scope: json.scope } : {}),
    ...(json.hides === true ? { hides: true } : {}),
    ...(typeof json.readable === 'string' ? { readable: json.readable } : {}),
  };
}

function senders(json: unknown): Record<string, Sender> {
  return Object.fromEntries(Object.entries(isObject(json) ? json : {}).map(([client, by]) => [client, sender(by)]));
}

function sender(json: unknown): Sender {
  const by = isObject(json) ? json : {};
  return { ...senderOf(readIdentity(by)), canEdit: by.can_edit === true };
}

/** A user as other clients see them. Without a role, they count as a reader. */
export function senderOf(identity: Identity): Sender {
  const { user, name, role = 'reader' } = identity;
  return { ...defined({ user, name }), role, canEdit: canEdit({ ...identity, role }) };
}

function limits(json: unknown): Limits {
  const announced = isObject(json)
    ? Object.entries(json).filter(([, limit]) => typeof limit === 'number' && limit > 0)
    : [];
  return { ...DEFAULT_LIMITS, ...Object.fromEntries(announced) };
}

function parseObject(data: string): Json {
  let json: unknown;
  try {
    json = JSON.parse(data);
  } catch {
    throw new WireError(`the message is not JSON: ${data.slice(0, 80)}`);
  }
  if (!isObject(json)) throw new WireError('a message must be an object');
  return json;
}

function field<T>(json: Json, name: string, isValid: (value: unknown) => boolean, what: string): T {
  if (!isValid(json[name])) throw new WireError(`\`${name}\` of ${String(json.type)} is not ${what}`);
  return json[name] as T;
}

function text(json: Json, name: string): string {
  return field(json, name, (value) => typeof value === 'string', 'a string');
}

function integer(json: Json, name: string): number {
  return field(json, name, (value) => Number.isSafeInteger(value) && (value as number) >= 0, 'an integer');
}

function mutationId(json: Json): MutationId {
  return field(json, 'id', isMutationId, 'a client and a counter');
}

/** Converts from seconds to milliseconds. */
function retryAfter(json: Json): number {
  return typeof json.retry_after === 'number' && json.retry_after >= 0 ? json.retry_after * 1000 : 0;
}
