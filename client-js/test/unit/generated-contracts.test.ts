import { expect, it, onTestFinished, vi } from 'vitest';
import * as z from 'zod';
import type { Store } from '../../src/api.js';
import { ENGINES } from '../engines.js';
import { FakeServer } from '../fake/server.js';
import { connectStore } from '../fake/store.js';

const Item = z.object({
  id: z.string(),
  size: z.int().nullable().default(5),
  place: z.object({ lon: z.number(), lat: z.number().default(0) }).nullable(),
  wait: z.iso.duration().optional(),
});
const CONTRACT = z.toJSONSchema(z.object({ item: z.array(Item) }));

async function open(): Promise<Store> {
  const store = await connectStore(new FakeServer(ENGINES[0]!, CONTRACT));
  onTestFinished(() => store.close());
  return store;
}

it('checks patterns from the first edit on (C690)', async () => {
  const store = await open();
  expect(() => store.set('item/a', { wait: 'P' })).toThrow(/does not match the pattern/);
  store.set('item/a', { wait: 'PT1H' });
});

it('tells null from the default of a nullable property (C684)', async () => {
  const store = await open();
  store.set('item/a', {});
  store.set('item/b', { size: null });
  expect([store.get('item/a/size'), store.get('item/b/size')]).toEqual([5, null]);
});

it('reads a nullable object as null until it has a value (C685)', async () => {
  const store = await open();
  store.set('item/a', {});
  expect([store.get('item/a/place'), store.get('item/a/place/lat')]).toEqual([null, undefined]);
  store.set('item/a/place/lon', 10);
  expect(store.get('item/a/place')).toEqual({ lon: 10, lat: 0 });
  store.set('item/a/place', null);
  expect(store.get('item/a')).toEqual({ id: 'a', size: 5, place: null });
});

it('leaves patterns to the server while their engine is missing (C690)', async () => {
  vi.resetModules();
  const { SchemaValidator } = await import('../../src/validate/validator.js');
  const { Document } = await import('../../src/contract/contract-schema.js');
  const validator = new SchemaValidator(new Document({}));
  expect(validator.holds({ pattern: 'b' }, 'a')).toBe(true);
  expect(validator.holds({ not: { pattern: 'b' } }, 'a')).toBe(true);
  expect(validator.holds({ pattern: 'b', maxLength: 0 }, 'a')).toBe(false);
});
