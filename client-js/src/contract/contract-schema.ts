/** Interprets the schemas of a contract: which parts become columns, tables or JSON values. */
import type { Tree } from '../api.js';
import { isObject } from '../capture/wire.js';
import { memo } from '../memo.js';
import type { ColumnType, Form, Leaf } from './model.js';
import { freeze } from './rows-to-trees.js';

export type Schema = Record<string, unknown>;

/** A schema after following its references, and the pointer of the last one. */
export interface ResolvedSchema {
  schema: Schema;
  pointer: string;
}

/** Keywords whose value is a schema, a list of schemas, or schemas by name. */
export const SCHEMA_KEYWORDS = new Set([
  'items',
  'additionalProperties',
  'unevaluatedItems',
  'unevaluatedProperties',
  'contains',
  'propertyNames',
  'not',
  'if',
  'then',
  'else',
]);
export const SCHEMA_LIST_KEYWORDS = new Set(['allOf', 'anyOf', 'oneOf', 'prefixItems']);
export const SCHEMA_MAP_KEYWORDS = new Set(['$defs', 'properties', 'patternProperties', 'dependentSchemas']);

/** A contract document. The server has verified that all references are local, valid and free of cycles. */
export class Document {
  private readonly contained = new Map<string, boolean>();

  constructor(readonly value: Schema) {}

  at(pointer: string): unknown {
    return stepsOf(pointer).reduce<unknown>((value, step) => (value as Schema | undefined)?.[step], this.value);
  }

  follow(schema: Schema | boolean, pointer: string): ResolvedSchema {
    let siblings: Schema = {};
    while (isObject(schema) && typeof schema.$ref === 'string') {
      const { $ref, ...own } = schema;
      siblings = mergeSchemas(own, siblings);
      pointer = pointerOfRef($ref as string);
      schema = this.at(pointer) as Schema | boolean;
    }
    // `true` allows everything, `false` nothing.
    const found: Schema = isObject(schema) ? schema : schema === false ? { not: {} } : {};
    return { schema: Object.keys(siblings).length > 0 ? mergeSchemas(found, siblings) : found, pointer };
  }

  /** Whether the schema at the pointer contains itself. */
  recursive(pointer: string): boolean {
    return memo(this.contained, pointer, () => this.reaches(pointer, pointer, new Set()));
  }

  private reaches(from: string, goal: string, seen: Set<string>): boolean {
    const schema = this.at(from);
    if (typeof schema !== 'object' || schema === null || seen.has(from)) return false;
    seen.add(from);
    return subschemaPointers(schema as Schema, from).some(
      (pointer) => pointer === goal || this.reaches(pointer, goal, seen),
    );
  }
}

/** Whether the schema describes an object, or null, and lists all its properties. */
export function isClosedObject(schema: Schema): boolean {
  const isClosed = (schema.additionalProperties ?? false) === false && schema.patternProperties === undefined;
  const types = typesOf(schema).filter((type) => type !== 'null');
  return types.join() === 'object' && schema.properties !== undefined && isClosed;
}

export function typesOf(schema: Schema): string[] {
  return [schema.type ?? []].flat() as string[];
}

/** Pointers of the subschemas, except `$defs`, which only count where they are referenced. */
function subschemaPointers(schema: Schema, pointer: string): string[] {
  const found = typeof schema.$ref === 'string' ? [pointerOfRef(schema.$ref)] : [];
  for (const [name, value] of Object.entries(schema)) {
    if (SCHEMA_KEYWORDS.has(name)) found.push(`${pointer}/${name}`);
    else if (SCHEMA_LIST_KEYWORDS.has(name))
      found.push(...(value as unknown[]).map((_, at) => `${pointer}/${name}/${at}`));
    else if (SCHEMA_MAP_KEYWORDS.has(name) && name !== '$defs')
      found.push(...Object.keys(value as object).map((key) => join(`${pointer}/${name}`, key)));
  }
  return found;
}

export function pointerOfRef(ref: string): string {
  return decodeURIComponent(ref.slice(1));
}

/** The names in a JSON pointer. */
export function stepsOf(pointer: string): string[] {
  return pointer
    .split('/')
    .slice(1)
    .map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~'));
}

export function join(pointer: string, step: string): string {
  return `${pointer}/${step.replaceAll('~', '~0').replaceAll('/', '~1')}`;
}

const ANNOTATIONS = new Set([
  'title',
  'description',
  'default',
  'examples',
  'deprecated',
  'readOnly',
  'writeOnly',
  '$comment',
  'format',
  'x-sql',
]);

export function isAnnotation(keyword: string): boolean {
  return ANNOTATIONS.has(keyword) || keyword.startsWith('x-');
}

/** Combines two schemas that must both hold. Annotations of the outer one take precedence. */
export function mergeSchemas(inner: Schema, outer: Schema): Schema {
  const merged: Schema = { ...inner };
  const conflicting: Schema = {};
  for (const [name, value] of Object.entries(outer)) {
    if (name === 'x-sql' && name in inner) merged[name] = { ...(inner[name] as Schema), ...(value as Schema) };
    else if (name === 'required')
      merged[name] = [...new Set([...((inner[name] ?? []) as string[]), ...(value as string[])])];
    else if (!(name in inner) || isAnnotation(name)) merged[name] = value;
    else conflicting[name] = value;
  }
  if (Object.keys(conflicting).length > 0) merged.allOf = [...((merged.allOf ?? []) as Schema[]), conflicting];
  return merged;
}

export function sqlOf(schema: Schema): Record<string, unknown> {
  return (schema['x-sql'] ?? {}) as Record<string, unknown>;
}

export function propertiesOf(schema: Schema): [string, Schema][] {
  return Object.entries((schema.properties ?? {}) as Record<string, Schema>);
}

const SCALARS = new Set(['string', 'integer', 'number', 'boolean']);

export function leafOf(name: string, column: string, schema: Schema, required: boolean): Leaf {
  const types = new Set(typesOf(schema));
  const nullable = types.delete('null') || (required && acceptsEverything(schema));
  // SQLite cannot tell true from 1.
  const isAmbiguous = types.has('boolean') && (types.has('integer') || types.has('number'));
  const isScalar = [...types].every((kind) => SCALARS.has(kind)) && !isAmbiguous;
  const kinds = sqlOf(schema).any ? ANY_KINDS : isScalar ? types : new Set<string>();
  const [type, form] = typeOf(kinds, schema);
  const value = freeze((schema.default ?? null) as Tree) ?? undefined;
  return {
    kind: 'leaf',
    name,
    column,
    type,
    form,
    kinds,
    schema,
    required: required || (nullable && value !== undefined),
    nullable,
    default: nullable ? undefined : value,
    storedDefault: nullable ? value : undefined,
    index: -1,
    retyped: false,
  };
}

/** Whether the schema is that of Python's `Any` or Zod's `unknown`. */
function acceptsEverything(schema: Schema): boolean {
  const hasNoRules = Object.keys(schema).every(isAnnotation);
  return hasNoRules && (schema.default ?? null) === null && !sqlOf(schema).any;
}

/** The types that `x-sql.any` allows in a column. */
const ANY_KINDS = new Set(['string', 'integer', 'number', 'bytes']);
const TYPES: Record<string, ColumnType> = { string: 'TEXT', integer: 'INTEGER', number: 'REAL', boolean: 'INTEGER' };

/** `kinds`: the allowed scalar JSON types; empty: any JSON value. */
function typeOf(kinds: Set<string>, schema: Schema): [ColumnType, Form] {
  if (kinds.size === 0) return ['TEXT', 'json'];
  const [kind] = kinds;
  if (kinds.size === 1 && kind === 'string' && schema.contentEncoding === 'base64') return ['BLOB', 'base64'];
  if (kinds.size === 2 && kinds.has('integer') && kinds.has('number')) return ['REAL', 'plain'];
  return [kinds.size > 1 ? 'ANY' : TYPES[kind!]!, kinds.has('boolean') ? 'boolean' : 'plain'];
}
