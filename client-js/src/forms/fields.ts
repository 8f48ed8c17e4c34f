/**
 * Describes the fields of a form from the contract: title, type, limits, choices and `x-` keywords. All `x-` keywords
 * except `x-sql` and `x-i18n` are passed on unchanged for UI libraries.
 */
import type { Tree } from '../api.js';
import { isObject } from '../capture/wire.js';
import type { Contract, Leaf, Node, Table } from '../contract/model.js';
import { readContract } from '../contract/read-contract.js';
import { sqlOf, typesOf, type Schema } from '../contract/contract-schema.js';
import { listedValues, unionKeyword } from '../contract/unions.js';
import { parsePath } from '../paths/place.js';
import { memo } from '../memo.js';

/** A value that a property may have, and what to call it. */
export interface FieldChoice {
  value: Tree;
  /** The `title` beside its `const`, or else the value as text. */
  title: string;
}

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
  choices?: FieldChoice[];
  /** The table that this property refers to. */
  references?: string;
  /** `asset` for a reference to a file; see `AssetField`. */
  format?: string;
  /** The regular expression that a text must match. */
  pattern?: string;
  /** Set for a shared text. Connect its input with `sharelite/text`. */
  sharedText?: 'plain' | 'rich';
  /** The `x-` keywords of the contract, except `x-sql` and `x-i18n`. */
  extra: Record<string, unknown>;
  /** For an object, its properties. For a list, the properties of an item. */
  fields: FieldNode[];
  /** For a list: the key properties, whose values identify an item in a path. */
  key?: readonly string[];
  /** For a list: what one item is called, such as "Point" in the list "Points". */
  itemTitle?: string;
  /** For a list whose items can be moved: the property that stores their order. */
  order?: string;
  /** For an array of always 2, 3 or 4 numbers: its length. */
  dimensions?: number;
}

/**
 * The fields at a path: of a row, or of the rows of a list. With a `language` such as `zh` or `zh-CN`, titles and
 * descriptions come from `x-i18n` where it has them. Throws StoreError if the contract has no such place.
 */
export function fieldsAt(document: Record<string, unknown>, path: string, language = ''): FieldNode {
  const place = parsePath(contractOf(document), path);
  if (place.kind === 'list') return listNode(place.table.name, place.table, language);
  if (place.kind === 'leaf') return leafNode(place.node, language);
  return objectNode(place.node.name, place.node.schema, place.node.properties, true, language);
}

/** Like `fieldsAt` for the rows of a table, also if no path leads to it, as with a slash in its name. */
export function tableFields(table: Table, language = ''): FieldNode {
  const { name, root, parent } = table;
  if (table.singleton) return objectNode(name, root.schema, root.properties, true, language);
  return listNode(parent ? name.slice(name.lastIndexOf('.') + 1) : name, table, language);
}

const LABEL_PROPERTIES = ['name', 'title', 'label'];

/**
 * What to call a row: the first text among the properties that `x-label` lists, by default `name`, `title` and `label`.
 * `node`: the fields of the row or of its list. undefined if all of them are empty.
 */
export function rowLabel(node: FieldNode, row: unknown): string | undefined {
  if (!isObject(row)) return undefined;
  const values = labelProperties(node).map((name) => row[name]);
  return values.map((value) => (/^(number|bigint)$/.test(typeof value) ? String(value) : text(value))).find(Boolean);
}

/** The names of the properties that `rowLabel` tries. */
export function labelProperties(node: FieldNode): string[] {
  return [node.extra['x-label'] ?? LABEL_PROPERTIES].flat().filter((name) => typeof name === 'string');
}

/**
 * Normalizes a path to one segment per name, as in changes, conflicts and validation errors. Throws like `fieldsAt`.
 */
export function plainPath(document: Record<string, unknown>, path: string): string {
  return parsePath(contractOf(document), path).path;
}

const contractCache = new WeakMap<object, Contract>();

/** The tables of a contract document. */
export function contractOf(document: Record<string, unknown>): Contract {
  return memo(contractCache, document, () => readContract(document, ''));
}

type Properties = ReadonlyMap<string, Node>;

function nodeOf(node: Node, language: string): FieldNode {
  if (node.kind === 'leaf') return leafNode(node, language);
  if (node.kind === 'list') return listNode(node.name, node.table, language);
  return objectNode(node.name, node.schema, node.properties, !node.sparse, language);
}

function objectNode(
  name: string,
  schema: Schema,
  properties: Properties,
  required: boolean,
  language: string,
): FieldNode {
  const fields = [...properties.values()].map((node) => nodeOf(node, language));
  return { ...labelsOf(name, schema, language), kind: 'object', required, fields };
}

function listNode(name: string, { schema, root, own, order }: Table, language: string): FieldNode {
  const item = objectNode(name, root.schema, root.properties, false, language);
  const { title, description } = translate(schema, language);
  const labels = omitUndefined({ title: text(title), description: text(description) });
  return { ...item, ...labels, kind: 'list', key: own, itemTitle: item.title, ...omitUndefined({ order }) };
}

const KINDS: Record<string, FieldNode['kind']> = {
  string: 'string',
  integer: 'integer',
  number: 'number',
  boolean: 'boolean',
};

function leafNode(leaf: Leaf, language: string): FieldNode {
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
    ...labelsOf(leaf.name, schema, language),
    kind: form === 'base64' ? 'bytes' : (KINDS[kind ?? ''] ?? 'json'),
    ...omitUndefined({
      default: leaf.default,
      minimum: number('minimum') ?? number('exclusiveMinimum'),
      maximum: number('maximum') ?? number('exclusiveMaximum'),
      step: number('multipleOf') ?? (kind === 'integer' ? 1 : undefined),
      maxLength: number('maxLength'),
      dimensions: dimensionsOf(schema),
      references: text(sqlOf(schema).references),
      choices: choicesOf(schema, language),
      format: text(schema.format),
      pattern: text(schema.pattern),
      sharedText: sqlOf(schema).sharedText as FieldNode['sharedText'],
    }),
    required: leaf.required && !leaf.nullable,
    fields: [],
  };
}

function dimensionsOf({ prefixItems, items, minItems, maxItems }: Schema): number | undefined {
  const isTuple = Array.isArray(prefixItems);
  const length = isTuple && items === false ? prefixItems.length : minItems === maxItems ? Number(maxItems) : 0;
  const schemas = isTuple && prefixItems.length === length ? prefixItems : [items];
  const isNumeric = schemas.every((schema) => isObject(schema) && /^(number|integer)$/.test(typesOf(schema).join()));
  return isNumeric && length >= 2 && length <= 4 ? length : undefined;
}

function choicesOf(schema: Schema, language: string): FieldChoice[] | undefined {
  const alternatives = ((schema[unionKeyword(schema) ?? ''] ?? []) as unknown[]).filter(isObject);
  const titles = new Map(alternatives.map((one) => [one.const, text(translate(one, language).title)]));
  const values =
    listedValues(schema) ?? (alternatives.length > 0 && !titles.has(undefined) ? [...titles.keys()] : undefined);
  return values
    ?.filter((value) => value !== null)
    .map((value) => ({ value: value as Tree, title: titles.get(value) ?? text(value) ?? JSON.stringify(value) }));
}

/** The schema with the annotations that `x-i18n` has for a language, or else for its primary subtag. */
function translate(schema: Schema, language: string): Schema {
  const { 'x-i18n': translations, ...rest } = schema;
  const found = isObject(translations) && (translations[language] ?? translations[language.split('-')[0]!]);
  return isObject(found) ? { ...rest, ...found } : rest;
}

function labelsOf(
  name: string,
  schema: Schema,
  language: string,
): Pick<FieldNode, 'name' | 'title' | 'description' | 'readOnly' | 'extra'> {
  const translated = translate(schema, language);
  const { title, description } = translated;
  const extra = Object.fromEntries(
    Object.entries(translated).filter(([keyword]) => keyword.startsWith('x-') && keyword !== 'x-sql'),
  );
  return {
    name,
    title: typeof title === 'string' ? title : humanize(name),
    ...(typeof description === 'string' ? { description } : {}),
    readOnly: schema.readOnly === true,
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
