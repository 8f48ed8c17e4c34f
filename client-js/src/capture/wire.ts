/**
 * Encodes and decodes values, changes and commits for the network (docs/protocol.md).
 *
 * Input comes from other programs, so its format is always checked, and decoded rows have no prototype.
 */
import type { Key, MutationId, Value } from '../api.js';
import type { Change, ColumnType, ServerCommit, Move, Operation, Row, Unreverted } from '../core/core-types.js';
import { type Cell, Real } from '../engine/types.js';
import type { Json, WireChange } from '../values.js';
import { fromBase64, toBase64 } from './base64.js';

export type { Json, WireChange } from '../values.js';

/** A message of the server does not have the expected format. */
export class WireError extends Error {
  override readonly name = 'WireError';
}

/** Creates a row: values by column, without a prototype, so that `__proto__` is a normal column. */
export function row(cells: Iterable<readonly [string, Cell]> = []): Row {
  const made = Object.create(null) as Row;
  for (const [column, cell] of cells) made[column] = cell;
  return made;
}

/** Encodes a value as JSON for the server. `type` distinguishes 3 from 3.0. Only ANY columns can hold both. */
export function encodeValue(cell: Cell, type: ColumnType = 'ANY'): Json {
  if (cell === null || typeof cell === 'string' || typeof cell === 'boolean') return cell;
  if (cell instanceof Real) return type === 'REAL' ? cell.value : { $r: cell.value };
  if (typeof cell === 'bigint') return encodeInteger(cell);
  if (typeof cell === 'number') return encodeNumber(cell, type);
  return { $b: toBase64(cell) };
}

/** Decodes a value from the server's JSON. Throws if it is malformed. */
export function decodeValue(json: unknown): Cell {
  if (json === null || typeof json === 'string') return json;
  if (typeof json === 'boolean') return json ? 1 : 0;
  if (typeof json === 'number') return decodeNumber(json);
  const [tag, inner, ...more] = isObject(json) ? Object.entries(json).flat() : [];
  if (more.length > 0) throw new WireError(`a value must have exactly one tag, not ${JSON.stringify(json)}`);
  if (tag === '$i' && typeof inner === 'string') return decodeInteger(inner);
  if (tag === '$r' && typeof inner === 'number') return real(decodeNumber(inner));
  if (tag === '$b' && typeof inner === 'string') return bytesOf(inner);
  throw new WireError(
    `a value must be null, a string, a number, {"$i"}, {"$r"} or {"$b"}, not ${JSON.stringify(json)}`,
  );
}

/** The key as JSON, exactly as the server writes it. Equal keys have equal text, so it is also used as a Map key. */
export function keyText(key: Key): string {
  return JSON.stringify(encodeKey(key));
}

export function parseKeyText(text: string): Key {
  return decodeKey(JSON.parse(text));
}

export function encodeKey(key: Key): Json[] {
  return key.map((part) => encodeValue(part));
}

export function decodeKey(json: unknown): Key {
  if (!Array.isArray(json)) throw new WireError(`a key must be a list of values, not ${JSON.stringify(json)}`);
  return json.map(decodeKeyPart);
}

/** Encodes a change of a mutation or commit. `types`: the column types of its table. */
export function encodeChange(change: Operation, types: ReadonlyMap<string, ColumnType>): WireChange {
  const [op, table, key, ...rows] = change;
  return [op, table, encodeKey(key), ...rows.map((cells) => (cells ? encodeRow(cells, types) : null))];
}

export function decodeChange(json: unknown): Change {
  if (!Array.isArray(json)) throw new WireError('a change must be a list');
  const [op, table, key, next, old] = json as unknown[];
  if (typeof table !== 'string') throw new WireError('a change must name its table');
  const place = [table, decodeKey(key)] as const;
  if (op === 'i') return ['i', ...place, decodeRow(next)];
  if (op === 'u') return ['u', ...place, decodeRow(next), decodeRow(old)];
  if (op === 'd') return ['d', ...place, null, decodeRow(old)];
  throw new WireError(`a change must be i, u or d, not ${JSON.stringify(op)}`);
}

export function decodeMove([, table, key, now]: WireChange): Move {
  return ['m', table, decodeKey(key), decodeRow(now)];
}

const KINDS: readonly string[] = ['edit', 'sql', 'call', 'schema', 'rollback', 'merge', 'import'];

export function decodeCommit(json: unknown): ServerCommit {
  if (!isObject(json)) throw new WireError('a commit must be an object');
  const { v, kind, changes, id, steps, skipped } = json;
  if (!Number.isSafeInteger(v)) throw new WireError('a commit must have a version');
  if (typeof kind !== 'string' || !KINDS.includes(kind))
    throw new WireError(`unknown commit kind ${JSON.stringify(kind)}`);
  if (!Array.isArray(changes)) throw new WireError('a commit must have changes');
  if (steps !== undefined && !isStrings(steps)) throw new WireError('`steps` must be a list of SQL texts');
  if (id !== undefined && id !== null && !isMutationId(id))
    throw new WireError('a mutation id must be a client and a counter');
  const commit: ServerCommit = { ...(json as unknown as ServerCommit), changes: changes.map(decodeChange) };
  if (id === null) delete commit.id;
  if (skipped !== undefined) commit.skipped = skippedOf(skipped);
  if (json.unreverted !== undefined) commit.unreverted = unrevertedOf(json.unreverted);
  return commit;
}

export function unrevertedOf(json: unknown = []): Unreverted[] {
  if (!Array.isArray(json) || !json.every(isObject)) throw new WireError('`unreverted` must be a list of objects');
  return json.map(({ reason, table, key, columns = [] }) => {
    if (typeof reason !== 'string' || !isStrings(columns)) throw new WireError('`unreverted` has an invalid item');
    return { reason, ...(typeof table === 'string' && { row: [table, decodeKey(key), columns] }) } as Unreverted;
  });
}

export function skippedOf(json: unknown): number[] {
  if (!Array.isArray(json) || !json.every(Number.isSafeInteger))
    throw new WireError('`skipped` must be a list of indexes');
  return json;
}

function encodeRow(cells: Row, types: ReadonlyMap<string, ColumnType>): Json {
  const encoded = Object.create(null) as { [column: string]: Json };
  for (const column of Object.keys(cells)) encoded[column] = encodeValue(cells[column] ?? null, types.get(column));
  return encoded;
}

export function decodeRow(json: unknown): Row {
  if (!isObject(json)) throw new WireError('a row must be an object');
  return row(Object.entries(json).map(([column, value]) => [column, decodeValue(value)] as const));
}

function decodeKeyPart(json: unknown): Value {
  const cell = decodeValue(json);
  return cell instanceof Real ? cell.value : cell;
}

function encodeInteger(value: bigint): Json {
  const plain = Number(value);
  return Number.isSafeInteger(plain) ? plain : { $i: String(value) };
}

function encodeNumber(value: number, type: ColumnType): Json {
  if (!Number.isFinite(value)) throw new RangeError(`${value} cannot be stored; write null or a finite number`);
  if (Object.is(value, -0)) return 0;
  if (!Number.isInteger(value) || Number.isSafeInteger(value)) return value;
  // JSON.stringify writes 1e20 as an integer, and the server rejects integers beyond 64 bits.
  return type === 'INTEGER' ? { $i: String(BigInt(value)) } : { $r: value };
}

function decodeNumber(value: number): number {
  if (!Number.isFinite(value)) throw new WireError('a number is too large');
  return Object.is(value, -0) ? 0 : value;
}

const INTEGER_TEXT = /^-?\d{1,19}$/;

function decodeInteger(text: string): number | bigint {
  const value = INTEGER_TEXT.test(text) ? BigInt(text) : undefined;
  if (value === undefined || BigInt.asIntN(64, value) !== value) throw new WireError(`${text} is not a 64-bit integer`);
  const plain = Number(value);
  return Number.isSafeInteger(plain) ? plain : value;
}

/** Needed only if a plain number would mean an integer. */
export function real(value: number): number | Real {
  return Number.isSafeInteger(value) ? new Real(value) : value;
}

function bytesOf(text: string): Uint8Array {
  const bytes = fromBase64(text);
  if (bytes === undefined) throw new WireError('{"$b"} must be base64 with padding');
  return bytes;
}

export function isObject(json: unknown): json is { [property: string]: unknown } {
  return typeof json === 'object' && json !== null && !Array.isArray(json);
}

function isStrings(json: unknown): json is string[] {
  return Array.isArray(json) && json.every((item) => typeof item === 'string');
}

export function isMutationId(json: unknown): json is MutationId {
  return Array.isArray(json) && json.length === 2 && typeof json[0] === 'string' && Number.isSafeInteger(json[1]);
}

export function isSameId(a: MutationId | undefined, b: MutationId): boolean {
  return a?.[0] === b[0] && a[1] === b[1];
}

/** A change with only what its writer has entered. */
export function withoutOldValues([op, table, key, now = null]: WireChange): WireChange {
  return [op, table, key, now, {}];
}
