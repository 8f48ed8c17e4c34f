/**
 * Reads `anyOf` and `oneOf`, with which Pydantic and Zod write optional values, literals and unions of models. The
 * results must equal those of server/schema/tables/unions.py.
 */
import { isObject } from '../capture/wire.js';
import { memo } from '../memo.js';
import { canonical } from './canonical.js';
import {
  type Document,
  isAnnotation,
  isClosedObject,
  join,
  mergeSchemas,
  propertiesOf,
  type ResolvedSchema,
  type Schema,
  sqlOf,
  typesOf,
} from './contract-schema.js';

const UNION_KEYWORDS = ['anyOf', 'oneOf'];
/** Keywords that apply other schemas to the same value. They might reject null. */
const CONDITIONS = ['allOf', 'anyOf', 'oneOf', 'not', 'if'];
const LAYOUT_KEYWORDS = [
  'type',
  'properties',
  'additionalProperties',
  'patternProperties',
  'items',
  'prefixItems',
  'contentEncoding',
];

/** The JSON types and the values that a schema accepts at most. Missing: any. */
interface Accepted {
  types?: string[];
  values?: unknown[] | undefined;
}

/** Brings schemas into the form that determines the table layout. */
export class SchemaResolver {
  private readonly accepted = new Map<unknown, Accepted>();

  constructor(private readonly document: Document) {}

  /** Follows references, turns "X or null" into X with the type null, and adds a `type` that is implied. */
  resolve(schema: Schema | boolean, pointer: string): ResolvedSchema {
    const followed = this.document.follow(schema, pointer);
    const found = this.unwrap(followed) ?? followed;
    if ('type' in found.schema) return found;
    const { types = [], values = [] } = this.acceptedBy(schema);
    const implied: Schema = types.length > 0 ? { type: types.length === 1 ? types[0] : types } : {};
    if (values.length > 0 && listedValues(found.schema) === undefined) implied.enum = values;
    return { ...found, schema: { ...found.schema, ...implied } };
  }

  /** Like `resolve`, but a union of objects becomes one object with the properties of all of them. */
  resolveRows(schema: Schema | boolean, pointer: string): ResolvedSchema {
    const found = this.resolve(schema, pointer);
    const keyword = unionKeyword(found.schema);
    if (keyword === undefined || 'properties' in found.schema) return found;
    const variants = this.variants(found.schema);
    if (!variants.every((variant) => isClosedObject(variant) && variant.type === 'object')) return found;
    const { [keyword]: _, ...rest } = found.schema;
    return { ...found, schema: { ...rest, ...this.merge(found.schema, variants) } };
  }

  /** The inner schema, if this one only wraps it, perhaps together with null. */
  private unwrap({ schema, pointer }: ResolvedSchema): ResolvedSchema | undefined {
    const [keyword = '', other] = [...CONDITIONS, ...LAYOUT_KEYWORDS, 'enum', 'const'].filter((name) => name in schema);
    if (other !== undefined || !keyword.endsWith('Of')) return undefined;
    const { [keyword]: list, ...outer } = schema;
    const alternatives = list as Schema[];
    const [only, second] = alternatives.filter((one) => keyword === 'allOf' || canonical(one) !== '{"type":"null"}');
    if (only === undefined || second !== undefined) return undefined;
    const inner = this.resolve(only, `${join(pointer, keyword)}/${alternatives.indexOf(only)}`);
    if (alternatives.length === 1) return { ...inner, schema: mergeSchemas(inner.schema, outer) };
    if (!('type' in inner.schema) || CONDITIONS.some((name) => name in inner.schema)) {
      const annotations = Object.entries(inner.schema).filter(([name]) => isAnnotation(name));
      return { pointer, schema: { ...Object.fromEntries(annotations), ...schema } };
    }
    return { ...inner, schema: mergeSchemas(withNull(inner.schema), outer) };
  }

  private variants(schema: Schema): Schema[] {
    const keyword = unionKeyword(schema);
    if (keyword === undefined || 'properties' in schema) return [schema];
    return (schema[keyword] as Schema[]).flatMap((inner) => this.variants(this.resolve(inner, '').schema));
  }

  /** Properties that differ between the variants accept the values of each, and a condition ties them together. */
  private merge(union: Schema, variants: Schema[]): Schema {
    const members = variants.map((variant) => new Map<string, Schema>(propertiesOf(variant)));
    const isRequired = (variant: Schema, name: string): boolean =>
      ((variant.required ?? []) as string[]).includes(name);
    const needs = (at: number, name: string): boolean => {
      if (name === discriminatorOf(union)) return true;
      if (!members[at]!.has(name) || !isRequired(variants[at]!, name)) return false;
      const { schema } = this.resolve(members[at]!.get(name)!, '');
      return !('default' in schema) && !typesOf(schema).includes('null');
    };
    const properties: Schema = {};
    const required: string[] = [];
    const differing: string[] = [];
    for (const name of new Set(members.flatMap((member) => [...member.keys()]))) {
      const schemas = members.map((member) => member.get(name)).filter((inner) => inner !== undefined);
      const alternatives = distinct(schemas);
      const isShared = alternatives.length === 1 && schemas.length === variants.length;
      const isNeeded = variants.every((_, at) => needs(at, name));
      if (isNeeded || (isShared && variants.every((variant) => isRequired(variant, name)))) required.push(name);
      if (isShared) {
        properties[name] = alternatives[0];
        continue;
      }
      differing.push(name);
      const options = Object.assign({}, ...schemas.map((inner) => sqlOf(this.resolve(inner, '').schema)));
      const anyOf = isNeeded ? alternatives : [...alternatives, { type: 'null' }];
      properties[name] = { anyOf, default: null, 'x-sql': options };
    }
    const conditions = variants.map((variant, at) => ({
      ...Object.fromEntries(Object.entries(variant).filter(([name]) => CONDITIONS.includes(name))),
      properties: Object.fromEntries(differing.map((name) => [name, members[at]!.get(name) ?? false])),
      required: differing.filter((name) => needs(at, name)),
    }));
    return { properties, required, anyOf: conditions };
  }

  private acceptedBy(schema: unknown): Accepted {
    return memo(this.accepted, schema, () => this.findAccepted(this.document.follow(schema as Schema, '').schema));
  }

  private findAccepted(schema: Schema): Accepted {
    const values = schema.type === 'null' ? [null] : listedValues(schema);
    if ('type' in schema) return { types: typesOf(schema), values };
    if (values !== undefined) return { types: distinct(values.map(typeOfValue)).sort(), values };
    const keyword = unionKeyword(schema);
    const inner = ((schema[keyword ?? 'allOf'] ?? []) as unknown[]).map((one) => this.acceptedBy(one));
    if (keyword === undefined) return inner.find(({ types }) => types?.length) ?? {};
    if (!inner.every(({ types }) => types?.length)) return {};
    return {
      types: distinct(inner.flatMap((one) => one.types!)).sort(),
      values: inner.every((one) => one.values) ? distinct(inner.flatMap((one) => one.values!)) : undefined,
    };
  }
}

/** The property that `discriminator` names. An object must have it. */
export function discriminatorOf({ discriminator }: Schema): string | undefined {
  const name = isObject(discriminator) ? discriminator.propertyName : undefined;
  return typeof name === 'string' ? name : undefined;
}

/** The values of `const` or `enum`. */
export function listedValues(schema: Schema): unknown[] | undefined {
  return 'const' in schema ? [schema.const] : (schema.enum as unknown[] | undefined);
}

export function unionKeyword(schema: Schema): string | undefined {
  return UNION_KEYWORDS.find((keyword) => keyword in schema);
}

function withNull(schema: Schema): Schema {
  const { const: _, ...rest } = schema;
  const values = listedValues(schema);
  return {
    ...rest,
    type: distinct([...typesOf(schema), 'null']),
    ...(values && { enum: distinct([...values, null]) }),
  };
}

function distinct<T>(values: T[]): T[] {
  return [...new Map(values.map((value) => [canonical(value), value])).values()];
}

function typeOfValue(value: unknown): string {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'array';
  return Number.isInteger(value) ? 'integer' : typeof value;
}
