/** Canonical JSON (RFC 8785): equal values have the same text on every server and in every browser. */
import { isWellFormed } from '../engine/sql-error.js';

export function canonical(value: unknown): string {
  if (value === null || typeof value === 'boolean') return String(value);
  if (typeof value === 'string') return encodeString(value);
  if (typeof value === 'number') {
    if (!Number.isFinite(value)) throw new TypeError(`${value} is not a JSON number`);
    return JSON.stringify(value === 0 ? 0 : value);
  }
  if (Array.isArray(value)) return `[${[...value].map(canonical).join(',')}]`;
  if (isPlain(value)) return encodeObject(value);
  const other = value as Date | undefined;
  // Like JSON.stringify, which writes a Date as ISO text. Excludes Node's Buffer, whose toJSON would give a list of
  // numbers.
  if (typeof other?.toJSON === 'function' && !ArrayBuffer.isView(other)) return canonical(other.toJSON());
  throw new TypeError(`${other?.constructor.name} cannot be in a JSON value`);
}

/** Whether the value is a JSON object, also if it comes from another window. */
export function isPlain(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

function encodeObject(value: Record<string, unknown>): string {
  const names = Object.keys(value)
    .filter((name) => value[name] !== undefined)
    .sort();
  return `{${names.map((name) => `${encodeString(name)}:${canonical(value[name])}`).join(',')}}`;
}

function encodeString(text: string): string {
  if (!isWellFormed(text)) throw new TypeError('text with a lone surrogate cannot be stored; repair the text');
  return JSON.stringify(text);
}
