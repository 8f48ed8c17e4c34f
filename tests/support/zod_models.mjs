// Writes the samples of generated_models.py for Zod, as JSON to stdout.
import assert from 'node:assert';
import * as z from 'zod';

const Point = z.object({ x: z.number(), y: z.number().default(0) });
const POINT = { x: 1.5, y: 2 };
const Tree = z.object({
  name: z.string(),
  get children() {
    return z.array(Tree);
  },
});
const Sum = z.lazy(() =>
  z.discriminatedUnion('op', [
    z.object({ op: z.literal('add'), terms: z.tuple([Sum, Sum]) }),
    z.object({ op: z.literal('subtract'), terms: z.tuple([Sum, Sum]) }),
    z.object({ op: z.literal('one') }),
  ]),
);
const ONE = { op: 'one' };
const sum = (depth, last) => (depth === 0 ? last : { terms: [ONE, sum(depth - 1, last)], op: 'subtract' });
const text = (schema, good, ...bad) => [schema, 'v TEXT', 'string', [good], bad];
const json = (schema, good, ...bad) => [schema, 'v TEXT', 'json', good, bad];

/** Schema, columns, kind of field, valid values and invalid values. */
const FIELDS = {
  uuid: text(z.uuid(), '3f2b8c1e-7d4a-4e0b-9a55-0c6d1e2f3a4b', '3f2b'),
  email: text(z.email().nullable(), 'a.b@example.com', 'a..b@example.com'),
  'email of RFC 5322': text(z.email({ pattern: z.regexes.rfc5322Email }), 'a@[10.0.0.1]', 'a@b'),
  date: text(z.iso.date(), '2024-02-29', '2026-02-29'),
  time: text(z.iso.time(), '23:59:01.5', '24:00'),
  datetime: text(z.iso.datetime({ offset: true }), '2026-01-01T10:00:00+08:00', '2026-01-01'),
  duration: text(z.iso.duration(), 'P1Y2DT3.5S', 'P', 'P1DT', 'P1W2D'),
  ipv4: text(z.ipv4(), '10.0.0.1', '10.0.0.256'),
  ipv6: text(z.ipv6(), '2001:db8::1', '2001:::1'),
  cidr: text(z.cidrv6(), '2001:db8::/32', '2001:db8::/129'),
  hostname: text(z.hostname(), 'a.example.com', `${'a.'.repeat(127)}a`, '-a'),
  emoji: text(z.emoji(), '🇳🇴👨‍👩‍👧', '1', 'a😀'),
  telephone: text(z.e164(), '+4712345678', '12345678'),
  ulid: text(z.ulid(), '01ARZ3NDEKTSV4RRFFQ69G5FAV', '01'),
  url: text(z.url(), 'https://example.com/', 1),
  affixes: text(z.string().startsWith('a-').endsWith('.c').nullable(), 'a-b.c', 'a-b'),
  template: text(z.templateLiteral([z.number(), 'px']), '1.5px', 'px'),
  literals: text(z.union([z.literal('a'), z.literal('b')]), 'b', 'c'),
  base64: [z.base64().nullable(), 'v BLOB', 'bytes', ['AAE=', null], ['A']],
  integer: [z.int().nullish(), 'v INTEGER', 'integer', [1, null, undefined], [1.5]],
  float: [z.float64(), 'v REAL', 'number', [0.1], ['a']],
  'nullable with default': [z.string().nullable().default('a'), 'v TEXT', 'string', ['b', null, undefined], [1]],
  'nullable enum': [z.enum(['a', 'b']).nullable(), 'v TEXT', 'string', ['a', null], ['c']],
  'nullable object': [Point.nullable(), 'v.x REAL, v.y REAL', 'object', [POINT, { x: 1 }, null], [{ y: 1 }]],
  'object as default': [Point.default(POINT), 'v.x REAL, v.y REAL', 'object', [{ x: 0, y: 0 }, undefined], [1]],
  'named object': [Point.meta({ id: 'Point' }), 'v.x REAL, v.y REAL', 'object', [POINT], [{}]],
  intersection: [Point.and(z.object({ z: z.int() })), 'v.x REAL, v.y REAL, v.z INTEGER', 'object', [], [POINT]],
  'optional object with a list': json(
    z.object({ n: z.int(), all: z.array(Point) }).optional(),
    [{ n: 1, all: [] }],
    {},
  ),
  'boolean or number': json(z.union([z.boolean(), z.number()]), [true, 1], 'a'),
  tuple: json(z.tuple([z.number()], z.string()), [[1, 'a', 'b']], ['a']),
  record: json(z.record(z.uuid(), z.number()), [{ '00000000-0000-0000-0000-000000000000': 1 }], { a: 1 }),
  'record by enum': json(z.record(z.enum(['a', 'b']), z.number()), [{ a: 1, b: 2 }], { a: 1 }),
  unknown: json(z.unknown(), [[1], null]),
  json: json(z.json(), [{ a: [1, { b: null }] }, null]),
  recursive: json(Tree, [{ name: 'a', children: [{ name: 'b', children: [] }] }], { name: 'a', children: [{}] }),
  'recursive union': json(Sum, [sum(25, ONE)], sum(25, { op: 'two' })),
};

function sample(row, columns, field, ...values) {
  const [good, bad] = values.map((rows) => rows.map((rest) => ({ id: 'a', ...rest })));
  for (const each of bad) assert(!row.safeParse(each).success, JSON.stringify(each));
  const contract = z.toJSONSchema(z.object({ t: z.array(row) }));
  return { contract, columns, field, good: good.map((each) => [each, row.parse(each)]), bad };
}

const samples = Object.entries(FIELDS).map(([name, [v, columns, field, ...values]]) => [
  name,
  sample(z.object({ id: z.string(), v }), columns, field, ...values.map((list) => list.map((value) => ({ v: value })))),
]);
const Shape = z.discriminatedUnion('v', [
  z.object({ id: z.string(), v: z.literal('circle'), radius: z.number(), label: z.string().nullable() }),
  z.object({ id: z.string(), v: z.literal('line'), points: z.array(Point) }),
]);
const shapes = [
  { v: 'circle', radius: 1, label: null },
  { v: 'line', points: [POINT] },
];
const wrongShapes = [{ v: 'circle' }, { v: 'line', radius: 1 }];
samples.push([
  'rows of a union',
  sample(Shape, 'v TEXT, radius REAL, label TEXT, points TEXT', 'string', shapes, wrongShapes),
]);
process.stdout.write(JSON.stringify(Object.fromEntries(samples)));
