import { expect, it, onTestFinished } from 'vitest';
import type { Store, Tree } from '../../src/api.js';
import { Document, type Schema } from '../../src/contract/contract-schema.js';
import type { StoreError } from '../../src/errors.js';
import { SchemaValidator } from '../../src/validate/validator.js';
import { errorMessage } from '../../src/zh.js';
import { ENGINES } from '../engines.js';
import { FakeServer } from '../fake/server.js';
import { connectStore } from '../fake/store.js';
import { loadPatternEngine } from '../../src/validate/patterns.js';

await loadPatternEngine({ pattern: '' });

it.each<[Schema, Tree, string]>([
  [{ type: ['string', 'null'] }, 1, '必须是文本或空值'],
  [{ enum: ['a', 'b'] }, 'c', '必须是 ["a","b"] 之一'],
  [{ const: 'text' }, 'c', '必须是 "text"'],
  [{ minimum: 8 }, 1, '不能小于 8'],
  [{ maximum: -0.5 }, 1, '不能大于 -0.5'],
  [{ exclusiveMinimum: 1 }, 1, '必须大于 1'],
  [{ exclusiveMaximum: 1 }, 1, '必须小于 1'],
  [{ multipleOf: 2 }, 1, '必须是 2 的倍数'],
  [{ minLength: 1 }, '', '至少需要 1 个字符'],
  [{ maxLength: 2 }, '上海市', '不能超过 2 个字符'],
  [{ minItems: 1 }, [], '至少需要 1 项'],
  [{ maxItems: 1 }, [1, 2], '不能超过 1 项'],
  [{ minProperties: 1 }, {}, '至少需要 1 项'],
  [{ maxProperties: 1 }, { a: 1, b: 2 }, '不能超过 1 项'],
  [{ pattern: '^#.+$' }, 'red', '格式不正确，应匹配 ^#.+$'],
  [{ pattern: '(?=a).{997}' }, 'a'.repeat(1001), '不能超过 1000 个字符'],
  [{ pattern: 'a'.repeat(41), format: 'email' }, 'red', '格式不正确，应为 email 格式'],
  [{ uniqueItems: true }, [1, 1], '不能包含重复的项'],
  [{ required: ['a'] }, {}, '此项必填'],
  [{ dependentRequired: { a: ['b'] } }, { a: 1 }, '填写 a 后，此项必填'],
  [{ additionalProperties: false }, { a: 1 }, '不存在属性 a'],
  [{ propertyNames: { maxLength: 1 } }, { ab: 1 }, 'ab 不能用作属性名'],
  [{ anyOf: [{ minimum: 2 }] }, 1, '不符合任何一种允许的格式'],
  [{ oneOf: [{}, {}] }, 1, '必须恰好符合一种允许的格式'],
  [{ not: {} }, 1, '不允许使用该值'],
  [{ items: false }, [1], '不允许使用该值'],
])('a violation of %j has a Chinese message', (schema, value, expected) => {
  expect(new SchemaValidator(new Document(schema)).errors(schema, value, '').map(errorMessage)).toEqual([expected]);
});

const properties = { id: { type: 'string' }, size: { type: 'integer', maximum: 48 }, done: { type: 'boolean' } };
const CONTRACT = {
  type: 'object',
  properties: { note: { type: 'array', maxItems: 1, items: { type: 'object', required: ['id'], properties } } },
};

async function storeWithNote(): Promise<Store> {
  const store = await connectStore(new FakeServer(ENGINES[0]!, CONTRACT));
  onTestFinished(() => store.close());
  await store.upsert('note/a', {}).confirmed;
  return store;
}

it.each<[string, (store: Store) => unknown]>([
  ['note/a/size：不能大于 48', (store) => store.set('note/a/size', 49)],
  ['note/a/size：必须是整数', (store) => store.set('note/a/size', 'large')],
  ['note/a/done：必须是布尔值', (store) => store.set('note/a/done', 'yes')],
  ['不存在属性 colour', (store) => store.set('note/a', { colour: 'red' })],
  ['不能超过 1 项', (store) => store.upsert('note/b', {})],
  ['该对象已存在', (store) => store.transact((t) => t.insert('note', { id: 'a' }))],
])('a failed write is explained as %s', async (expected, write) => {
  const message = await storeWithNote()
    .then(write)
    .catch((error: StoreError) => errorMessage(error));
  expect(message).toContain(expected);
});

it('the errors of a draft have no path, because forms show them at their field', async () => {
  const draft = (await storeWithNote()).draft('note/a');
  draft.set('note/a/size', 49);
  expect(draft.errors.map(errorMessage)).toEqual(['不能大于 48']);
});

it('messages without a translation are kept', () => {
  expect(errorMessage({ code: 'failed', message: 'approval is required' })).toBe('操作失败：approval is required');
  expect(errorMessage(new TypeError('x is not a function'))).toBe('x is not a function');
});
