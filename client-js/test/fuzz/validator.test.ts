/** Random schemas and values: the client's validation agrees with an independent JSON Schema validator. */
import { Validator, type Schema as CfSchema } from '@cfworker/json-schema';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Tree } from '../../src/api.js';
import { Document } from '../../src/contract/contract-schema.js';
import { SchemaValidator } from '../../src/validate/validator.js';
import { loadPatternEngine } from '../../src/validate/patterns.js';

await loadPatternEngine({ pattern: '' });

const RUNS = Number(process.env['FUZZ_RUNS'] ?? 60) * 20;

const name = fc.constantFrom('a', 'b', 'c', '__proto__', 'a/b');
const small = fc.integer({ min: 0, max: 3 });
const scalar = fc.oneof(
  fc.constantFrom<unknown>(null, true, false, '', 'a', 'ab', 'é🌍', 0, 1, 2, 1.5, 0.3, -1, 1e21, 1e-7),
  fc.integer({ min: -4, max: 9 }),
);
const { value } = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 2 },
    scalar,
    fc.array(tie('value'), { maxLength: 3 }),
    fc.dictionary(name, tie('value'), { maxKeys: 3 }),
  ),
}));
const { schema } = fc.letrec<{ schema: unknown; object: unknown }>((tie) => {
  const inner = tie('schema');
  const named = fc.dictionary(fc.constantFrom('a', 'b', 'c'), inner, { maxKeys: 2 });
  const some = fc.array(inner, { minLength: 1, maxLength: 2 });
  return {
    schema: fc.oneof(
      { maxDepth: 3 },
      { weight: 1, arbitrary: fc.boolean() },
      { weight: 1, arbitrary: fc.constant({ $ref: '#/$defs/shared' }) },
      { weight: 12, arbitrary: tie('object') },
    ),
    object: fc
      .record(
        {
          type: fc.oneof(
            fc.constantFrom('string', 'integer', 'number', 'boolean', 'null', 'array', 'object'),
            fc.constant(['string', 'null']),
            fc.constant(['integer', 'object']),
          ),
          enum: fc.array(value, { minLength: 1, maxLength: 3 }),
          const: value,
          minimum: small,
          maximum: small,
          exclusiveMinimum: small,
          exclusiveMaximum: small,
          multipleOf: fc.constantFrom(1, 2, 0.1, 0.5, 3),
          minLength: small,
          maxLength: small,
          minItems: small,
          maxItems: small,
          minProperties: small,
          maxProperties: small,
          pattern: fc.constantFrom('^a', 'b$', '^.$', '\\p{L}'),
          required: fc.uniqueArray(name, { maxLength: 2 }),
          dependentRequired: fc.dictionary(fc.constantFrom('a', 'b'), fc.uniqueArray(name, { maxLength: 2 }), {
            maxKeys: 1,
          }),
          dependentSchemas: named,
          properties: named,
          patternProperties: fc.dictionary(fc.constantFrom('^a', 'b'), inner, { maxKeys: 1 }),
          additionalProperties: inner,
          propertyNames: inner,
          items: inner,
          prefixItems: some,
          allOf: some,
          anyOf: some,
          oneOf: some,
          not: inner,
          if: inner,
          // biome-ignore lint/suspicious/noThenProperty: `then` is a JSON Schema keyword.
          then: inner,
          else: inner,
        },
        { requiredKeys: [] },
      )
      .map((keywords) =>
        Object.fromEntries(Object.entries(keywords).filter((_, at, all) => all.length < 4 || at % 3 === 0)),
      ),
  };
});

it(`validates ${RUNS} random values by random schemas like another validator (C5)`, () => {
  let invalid = 0;
  fc.assert(
    fc.property(schema, fc.oneof(scalar, value), (generated, instance) => {
      const document = { $defs: { shared: { type: ['string', 'object'], maxLength: 2 } }, allOf: [generated] };
      const valid = new Validator(document as CfSchema, '2020-12', true).validate(instance).valid;
      const validator = new SchemaValidator(new Document(document as Record<string, unknown>));
      expect(validator.errors(document as never, instance as Tree, '/x').length === 0).toBe(valid);
      expect(validator.holds(document, instance)).toBe(valid);
      if (!valid) invalid++;
    }),
    { numRuns: RUNS },
  );
  expect(Math.min(invalid, RUNS - invalid)).toBeGreaterThan(RUNS / 20);
});
