/** Keys in paths: percent-encoded, with the parts of a composite key joined by commas. */
import type { Key, Value } from '../api.js';
import type { Table } from '../contract/model.js';
import { invalid } from '../errors.js';

export function keySegment(own: readonly Value[]): string {
  return own.map((part) => encodeURIComponent(String(part))).join(',');
}

/** Parses a row's own key from a path segment and converts it to the column types. */
export function parseKey(table: Table, segment: string, path: string): Key {
  const parts = segment.split(',').map((part) => decodeSegment(part, path));
  if (parts.length !== table.own.length)
    throw invalid(
      `${path}: the key of ${table.name} has ${table.own.length} parts (${table.own.join(', ')}), not ${parts.length}`,
    );
  return parts.map((part, at) => keyPart(table, table.own[at]!, part, path));
}

function decodeSegment(text: string, path: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalid(`${path}: ${text} is not percent-encoded text`);
  }
}

/** If a key column allows text and integers, text that looks like an integer becomes one. */
function keyPart(table: Table, column: string, text: string, path: string): Value {
  const type = table.types.get(column);
  const integral = /^(0|-?[1-9]\d{0,18})$/.test(text);
  if (type === 'TEXT' || (type === 'ANY' && !integral)) return text;
  if (!integral) throw invalid(`${path}: ${text} is not an integer, as ${table.name}.${column} requires`);
  const value = Number(text);
  return Number.isSafeInteger(value) ? value : BigInt(text);
}
