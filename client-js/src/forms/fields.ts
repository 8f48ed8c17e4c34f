/**
 * Describes the fields of a form from the contract: title, type, limits, choices and `x-` keywords. All `x-` keywords
 * except `x-sql` are passed on unchanged for UI libraries.
 */
import type { Tree } from '../api.js';
import type { Contract, Leaf, Node, Table } from '../contract/model.js';
import { readContract } from '../contract/read-contract.js';
import { sqlOf } from '../contract/contract-schema.js';
import { listedValues } from '../contract/unions.js';
import { parsePath } from '../paths/place.js';
import { memo } from '../memo.js';

/** A property, object or list of the contract. */
export interface FieldNode {
  kind: 'object' | 'list' | 'string' | 'integer' | 'number' | 'boolean' | 'bytes' | 'json';
  name: string;
  title: string;
  description?: string;
  /** undefined: no default. */
  default?: Tree;
  required: boolean;
  readOnly: boolean;
  minimum?: number;
  maximum?: number;
  step?: number;
  /** Maximum length of a text. */
  maxLength?: number;
  choices?: Tree[];
  /** The table that this property refers to. */
  references?: string;
  /** `asset` for a reference to a file; see `AssetField`. */
  format?: string;
  /** The regular expression that a text must match. */
  pattern?: string;
  /** Set for a shared text. Connect its input with `sharelite/text`. */
  sharedText?: 'plain' | 'rich';
  /** The `x-` keywords of the contract, except `x-sql`. */
  extra: Record<string, unknown>;
  /** For an object, its properties. For a list, the properties of an item. */
  fields: FieldNode[];
  /** For a list: the key properties, whose values identify an item in a path. */
  key?: readonly string[];
}

/** The fields at a path: of a row, or of the rows of a list. Throws StoreError if the contract has no such place. */
export function fieldsAt(document: Record<string, unknown>, path: string): FieldNode {
  const place = parsePath(contractOf(document), path);
  if (place.kind === 'list') return listNode(place.table.name, place.table);
  if (place.kind === 'leaf') return leafNode(place.node);
  return objectNode(place.node.name, place.node.schema, place.node.properties, true);
}

/**
 * Normalizes a path to one segment per name, as in changes, conflicts and validation errors. Throws like `fieldsAt`.
 */
export function plainPath(document: Record<string, unknown>, path: string): string {
  return parsePath(contractOf(document), path).path;
}

const contractCache = new WeakMap<object, Contract>();

function contractOf(document: Record<string, unknown>): Contract {
  return memo(contractCache, document, () => readContract(document, ''));
}

type Properties = ReadonlyMap<string, Node>;

function nodeOf(node: Node): FieldNode {
  if (node.kind === 'leaf') return leafNode(node);
  if (node.kind === 'list') return listNode(node.name, node.table);
  return objectNode(node.name, node.schema, node.properties, !node.sparse);
}

function objectNode(
  name: string,
  schema: Record<string, unknown>,
  properties: Properties,
  required: boolean,
): FieldNode {
  return { ...labelsOf(name, schema), kind: 'object', required, fields: [...properties.values()].map(nodeOf) };
}

function listNode(name: string, { root, own }: Table): FieldNode {
  return {
    ...labelsOf(name, root.schema),
    kind: 'list',
    required: false,
    fields: [...root.properties.values()].map(nodeOf),
    key: own,
  };
}

const KINDS: Record<string, FieldNode['kind']> = {
  string: 'string',
  integer: 'integer',
  number: 'number',
  boolean: 'boolean',
};

function leafNode(leaf: Leaf): FieldNode {
  const { schema, form, kinds } = leaf;
  // A text holds every decimal exactly, and Pydantic accepts decimals as numbers or texts.
  const isDecimal = 'anyOf' in schema && kinds.size === 2 && kinds.has('string') && kinds.has('number');
  const kind = isDecimal ? 'string' : kinds.size === 1 ? [...kinds][0] : leaf.type === 'REAL' ? 'number' : undefined;
  // Zod writes the range of its number types as limits.
  const number = (keyword: string): number | undefined =>
    typeof schema[keyword] === 'number' && Math.abs(schema[keyword]) < Number.MAX_SAFE_INTEGER
      ? schema[keyword]
      : undefined;
  return {
    ...labelsOf(leaf.name, schema),
    kind: form === 'base64' ? 'bytes' : (KINDS[kind ?? ''] ?? 'json'),
    ...omitUndefined({
      default: leaf.default,
      minimum: number('minimum') ?? number('exclusiveMinimum'),
      maximum: number('maximum') ?? number('exclusiveMaximum'),
      step: number('multipleOf') ?? (kind === 'integer' ? 1 : undefined),
      maxLength: number('maxLength'),
      references: text(sqlOf(schema).references),
      choices: listedValues(schema)?.filter((value) => value !== null) as Tree[] | undefined,
      format: text(schema.format),
      pattern: text(schema.pattern),
      sharedText: sqlOf(schema).sharedText as FieldNode['sharedText'],
    }),
    required: leaf.required && !leaf.nullable,
    fields: [],
  };
}

function labelsOf(
  name: string,
  schema: Record<string, unknown>,
): Pick<FieldNode, 'name' | 'title' | 'description' | 'readOnly' | 'extra'> {
  const { title, description, readOnly } = schema;
  const extra = Object.fromEntries(
    Object.entries(schema).filter(([keyword]) => keyword.startsWith('x-') && keyword !== 'x-sql'),
  );
  return {
    name,
    title: typeof title === 'string' ? title : humanize(name),
    ...(typeof description === 'string' ? { description } : {}),
    readOnly: readOnly === true,
    extra,
  };
}

function text(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined;
}

/** Turns `fontSize` and `font_size` into "Font size". */
function humanize(name: string): string {
  const words = name
    .replace(/([\p{Ll}\d])(\p{Lu})/gu, '$1 $2')
    .replace(/[_-]+/g, ' ')
    .toLowerCase();
  return words.charAt(0).toUpperCase() + words.slice(1);
}

function omitUndefined<T extends object>(values: T): Partial<{ [K in keyof T]: NonNullable<T[K]> }> {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined)) as never;
}
