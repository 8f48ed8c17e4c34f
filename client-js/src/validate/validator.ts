/**
 * A JSON Schema validator that reports errors like the server: at the property, missing properties at their own place,
 * and alternatives (`anyOf`, `oneOf`, `not`) as one error, unless a tag selects one. It does not use eval, which pages
 * may forbid.
 *
 * It supports the keywords that contracts may use (SPEC C1) and ignores the descriptive ones.
 */
import type { Tree } from '../api.js';
import { isObject } from '../capture/wire.js';
import { canonical } from '../contract/canonical.js';
import { join, type Document, type Schema } from '../contract/contract-schema.js';
import { discriminatorOf, listedValues } from '../contract/unions.js';
import type { PatternCheck } from './pattern-engine.js';
import { patternCheckOf } from './patterns.js';

export interface SchemaError {
  message: string;
  pointer: string;
}

/** Maximum number of errors reported for a value. */
const MAX_ERRORS = 20;
/** Longer patterns, such as that of Zod for an e-mail address, tell a user less than the name of their format. */
const MAX_SHOWN_PATTERN = 40;

/** The page cannot check a pattern. It then accepts the whole value, and the server decides. */
class UncheckedPattern extends Error {}

export class SchemaValidator {
  private readonly patterns = new Map<string, PatternCheck>();

  constructor(private readonly document: Document) {}

  /** `pointer` is the place of the value. The pointers of its errors begin with it. */
  errors(schema: Schema, value: Tree, pointer: string): SchemaError[] {
    const found: SchemaError[] = [];
    try {
      this.validate(schema, plain(value), pointer, found);
    } catch (error) {
      if (!(error instanceof UncheckedPattern)) throw error;
    }
    return found.slice(0, MAX_ERRORS);
  }

  holds(schema: unknown, value: unknown): boolean {
    return this.errors(schema as Schema, value as Tree, '').length === 0;
  }

  private fits(schema: unknown, value: unknown): boolean {
    const found: SchemaError[] = [];
    this.validate(schema, plain(value), '', found);
    return found.length === 0;
  }

  private validate(schema: unknown, value: unknown, at: string, found: SchemaError[]): void {
    if (schema === false) return void found.push({ message: 'nothing is allowed here', pointer: at });
    if (typeof schema !== 'object' || schema === null) return;
    for (const [keyword, expected] of Object.entries(schema)) {
      const message = Object.hasOwn(VALUE_KEYWORDS, keyword)
        ? VALUE_KEYWORDS[keyword]!(value, expected as never)
        : undefined;
      if (message !== undefined) found.push({ message, pointer: at });
      // With a wrong type, other errors would be meaningless.
      if (message !== undefined && keyword === 'type') return;
    }
    const tag = discriminatorOf(schema as Schema);
    if (tag !== undefined && isObject(value) && !Object.hasOwn(value, tag))
      return void found.push({ message: `${tag} is required`, pointer: join(at, tag) });
    this.combined(schema as Schema, value, at, found);
    if (typeof value === 'string') this.text(schema as Schema, value, at, found);
    else if (Array.isArray(value)) this.items(schema as Schema, value, at, found);
    else if (isObject(value)) this.object(schema as Schema, value, at, found);
  }

  private combined(
    { $ref, allOf, anyOf, oneOf, not, if: when, then, else: otherwise }: Schema,
    value: unknown,
    at: string,
    found: SchemaError[],
  ): void {
    const report = (message: string): void => void found.push({ message, pointer: at });
    const fits = (schemas: unknown): number => {
      const candidates = (schemas as unknown[]).filter((schema) => !this.hasOtherTag(schema, value));
      if (candidates.length !== 1 || !isObject(value))
        return candidates.filter((schema) => !this.lacksRequired(schema, value) && this.fits(schema, value)).length;
      // The errors of the only candidate say more than one about the union (SPEC M14).
      this.validate(candidates[0], value, at, found);
      return 1;
    };
    if ($ref !== undefined)
      this.validate(this.document.at(decodeURIComponent(($ref as string).slice(1))), value, at, found);
    for (const schema of (allOf ?? []) as unknown[]) this.validate(schema, value, at, found);
    const reportUnion = (alternatives: unknown, otherwise: string): void => {
      // Labelled choices get the error of an `enum`, which the schema may have as well.
      const choices = (alternatives as Schema[]).map((alternative) => alternative.const);
      const message = (!choices.includes(undefined) && VALUE_KEYWORDS.enum!(value, choices as never)) || otherwise;
      if (found.at(-1)?.message !== message || found.at(-1)?.pointer !== at) report(message);
    };
    if (anyOf !== undefined && fits(anyOf) === 0) reportUnion(anyOf, 'it fits none of the alternatives');
    const count = oneOf === undefined ? 1 : fits(oneOf);
    if (count !== 1) reportUnion(oneOf, `it fits ${count} of the alternatives, not one`);
    if (not !== undefined && this.fits(not, value)) report('this value is not allowed');
    if (when !== undefined) this.validate(this.fits(when, value) ? then : otherwise, value, at, found);
  }

  /** Rules out an alternative without looking deeper. Without this, recursive unions take exponential time. */
  private hasOtherTag(alternative: unknown, value: unknown): boolean {
    const { type, properties = {} } = this.document.follow(alternative as Schema, '').schema;
    if (!isObject(value)) return type === 'object';
    if (type !== undefined && ![type].flat().includes('object')) return true;
    return Object.entries(properties as Record<string, Schema>).some(([name, inner]) => {
      const tags = Object.hasOwn(value, name) ? listedValues(this.document.follow(inner, '').schema) : undefined;
      return tags !== undefined && !tags.some((tag) => same(tag, value[name]));
    });
  }

  private lacksRequired(alternative: unknown, value: unknown): boolean {
    const { required = [] } = this.document.follow(alternative as Schema, '').schema;
    return isObject(value) && (required as string[]).some((name) => !Object.hasOwn(value, name));
  }

  private text({ pattern, format }: Schema, value: string, at: string, found: SchemaError[]): void {
    let message = pattern === undefined ? undefined : this.mismatch(pattern as string, value);
    if (format !== undefined && message?.endsWith(pattern as string) && (pattern as string).length > MAX_SHOWN_PATTERN)
      message = `does not have the format ${format as string}`;
    if (message !== undefined) found.push({ message, pointer: at });
  }

  private items({ prefixItems = [], items }: Schema, value: unknown[], at: string, found: SchemaError[]): void {
    const first = prefixItems as unknown[];
    for (const [n, item] of value.entries())
      this.validate(n < first.length ? first[n] : items, item, `${at}/${n}`, found);
  }

  private object(schema: Schema, value: Schema, at: string, found: SchemaError[]): void {
    const { required = [], dependentRequired = {}, dependentSchemas = {}, propertyNames } = schema;
    const names = Object.keys(value);
    const checkRequired = (keys: unknown, message: (name: string) => string): void => {
      for (const name of keys as string[])
        if (!Object.hasOwn(value, name)) found.push({ message: message(name), pointer: join(at, name) });
    };
    checkRequired(required, (name) => `${name} is required`);
    for (const name of names) {
      if (Object.hasOwn(dependentRequired as object, name))
        checkRequired((dependentRequired as Schema)[name], (other) => `${other} is required with ${name}`);
      if (Object.hasOwn(dependentSchemas as object, name))
        this.validate((dependentSchemas as Schema)[name], value, at, found);
    }
    const invalidName = propertyNames === undefined ? undefined : names.find((name) => !this.fits(propertyNames, name));
    if (invalidName !== undefined)
      found.push({ message: `${invalidName} is not allowed as a property name`, pointer: at });
    this.properties(schema, value, at, found);
  }

  private properties(
    { properties = {}, patternProperties = {}, additionalProperties }: Schema,
    value: Schema,
    at: string,
    found: SchemaError[],
  ): void {
    for (const [name, inner] of Object.entries(value)) {
      const schemas = Object.entries(patternProperties as Schema).flatMap(([pattern, schema]) =>
        this.mismatch(pattern, name) === undefined ? [schema] : [],
      );
      if (Object.hasOwn(properties as object, name)) schemas.push((properties as Schema)[name]);
      if (schemas.length === 0 && additionalProperties === false)
        found.push({ message: `there is no property ${name} here`, pointer: at });
      else
        for (const schema of schemas.length > 0 ? schemas : [additionalProperties])
          this.validate(schema, inner, join(at, name), found);
    }
  }

  private mismatch(pattern: string, text: string): string | undefined {
    const check = this.patterns.get(pattern) ?? patternCheckOf(pattern);
    if (check === undefined) throw new UncheckedPattern();
    this.patterns.set(pattern, check);
    return check(text);
  }
}

type Rule = (value: unknown, expected: never) => string | undefined;

const number =
  (holds: (value: number, expected: number) => boolean, comparison: string): Rule =>
  (value, expected) =>
    typeof value !== 'number' || holds(value, expected) ? undefined : `it must be ${comparison} ${expected}`;
const sized =
  (size: (value: unknown) => number | undefined, isMax: boolean, what: string): Rule =>
  (value, expected) => {
    const actual = size(value);
    return actual === undefined || (isMax ? actual <= expected : actual >= expected)
      ? undefined
      : `it has ${actual} ${what}, ${isMax ? 'at most' : 'at least'} ${expected as number} are allowed`;
  };
/** In code points. */
const codePoints = (value: unknown): number | undefined => (typeof value === 'string' ? [...value].length : undefined);
const length = (value: unknown): number | undefined => (Array.isArray(value) ? value.length : undefined);
const count = (value: unknown): number | undefined => (isObject(value) ? Object.keys(value).length : undefined);

/** Keywords that only look at the value itself. */
const VALUE_KEYWORDS: Record<string, Rule> = {
  type: (value, expected: string | string[]) =>
    [expected].flat().some((type) => isType(value, type)) ? undefined : `it must be ${[expected].flat().join(' or ')}`,
  enum: (value, expected: unknown[]) =>
    expected.some((one) => same(one, value))
      ? undefined
      : `it must be one of ${JSON.stringify(expected).slice(0, 200)}`,
  const: (value, expected: unknown) =>
    same(expected, value) ? undefined : `it must be ${JSON.stringify(expected).slice(0, 200)}`,
  minimum: number((value, expected) => value >= expected, 'at least'),
  maximum: number((value, expected) => value <= expected, 'at most'),
  exclusiveMinimum: number((value, expected) => value > expected, 'more than'),
  exclusiveMaximum: number((value, expected) => value < expected, 'less than'),
  multipleOf: number(isMultiple, 'a multiple of'),
  minLength: sized(codePoints, false, 'characters'),
  maxLength: sized(codePoints, true, 'characters'),
  minItems: sized(length, false, 'items'),
  maxItems: sized(length, true, 'items'),
  uniqueItems: (value, expected: boolean) =>
    expected && Array.isArray(value) && new Set(value.map((item) => canonical(item))).size < value.length
      ? 'it has the same item twice'
      : undefined,
  minProperties: sized(count, false, 'properties'),
  maxProperties: sized(count, true, 'properties'),
};

function isType(value: unknown, type: string): boolean {
  if (type === 'integer') return Number.isInteger(value);
  if (type === 'null') return value === null;
  if (type === 'array') return Array.isArray(value);
  return type === 'object' ? isObject(value) : typeof value === type;
}

function same(a: unknown, b: unknown): boolean {
  return a === b || (typeof a === 'object' && typeof b === 'object' && canonical(a) === canonical(b));
}

/** Compares decimal digits, so that 0.3 is a multiple of 0.1. */
function isMultiple(value: number, step: number): boolean {
  const [a, b] = [value, step].map((operand) => {
    const [digits, exponent = '0'] = Math.abs(operand).toString().split('e') as [string, string?];
    const point = digits.indexOf('.');
    return {
      digits: BigInt(digits.replace('.', '')),
      exponent: Number(exponent) - (point < 0 ? 0 : digits.length - point - 1),
    };
  }) as [Decimal, Decimal];
  const shift = BigInt(Math.abs(a.exponent - b.exponent));
  return (a.exponent > b.exponent ? (a.digits * 10n ** shift) % b.digits : a.digits % (b.digits * 10n ** shift)) === 0n;
}

interface Decimal {
  digits: bigint;
  exponent: number;
}

/** Numbers beyond the precision of a double are validated as the nearest double. */
function plain(value: unknown): unknown {
  return typeof value === 'bigint' ? Number(value) : value;
}
