/** Converts between the values of properties and the text in cells and inputs. */
import type { Tree } from 'sharelite';
import type { FieldChoice } from 'sharelite/forms';
import { columnSegments, numberOf, type Leaf, type Table } from 'sharelite/tables';
import { formatBytes, t } from '../app/text';

export const propertyPath = (row: string, leaf: Leaf): string => [row, ...columnSegments(leaf.column)].join('/');
export const isNumeric = ({ kinds }: Leaf): boolean => kinds.has('number') || kinds.has('integer');
export const isAsset = ({ schema }: Leaf): boolean => schema.format === 'asset';
export const isBoolean = ({ form, kinds }: Leaf): boolean => form === 'boolean' && kinds.size === 1;

/** The key first, then the others by their depth, required ones first. */
export function inDisplayOrder(table: Table, leaves: Leaf[]): Leaf[] {
  const rank = ({ column, required }: Leaf) =>
    table.key.includes(column) ? 0 : column.split('.').length * 2 - Number(required);
  return leaves.toSorted((a, b) => rank(a) - rank(b));
}

export function typeName(leaf: Leaf): string {
  if (isAsset(leaf)) return 'asset';
  return leaf.form === 'base64'
    ? 'bytes'
    : leaf.form === 'json'
      ? 'json'
      : leaf.kinds.size > 2
        ? 'any'
        : [...leaf.kinds].join(' | ');
}

export function toText(value: Tree | undefined, leaf?: Leaf): string {
  if (value === undefined || value === null) return '';
  if (value instanceof Uint8Array) return formatBytes(value.length);
  return typeof value === 'object' || leaf?.form === 'json' ? JSON.stringify(value) : String(value);
}

/** Null resets the property. Throws if JSON is malformed; the store validates everything else. */
export function fromText(text: string, leaf: Leaf, choices?: FieldChoice[]): Tree {
  const choice = choices?.find(({ value }) => toText(value, leaf) === text);
  if (choice) return choice.value;
  if (text === '')
    return leaf.type === 'TEXT' &&
      leaf.form === 'plain' &&
      !choices &&
      !isAsset(leaf) &&
      ((leaf.required && !leaf.nullable) || leaf.default !== undefined)
      ? ''
      : null;
  if (leaf.form === 'json') return parseJson(text);
  if (leaf.form === 'boolean' && (text === 'true' || text === 'false')) return text === 'true';
  const number = isNumeric(leaf) ? (numberOf(text) ?? null) : text;
  // Where both are allowed, "007" stays text.
  return leaf.kinds.has('string') && String(number) !== text ? text : number;
}

function parseJson(text: string): Tree {
  try {
    return JSON.parse(text) as Tree;
  } catch (error) {
    throw new Error(t('This is not valid JSON: {reason}', { reason: (error as Error).message }));
  }
}

export function parseObject(text: string): Record<string, unknown> {
  const value = parseJson(text);
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw new Error(t('Enter a JSON object.'));
  return value as Record<string, unknown>;
}
