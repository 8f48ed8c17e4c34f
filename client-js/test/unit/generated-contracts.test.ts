import { expect, it, onTestFinished, vi } from 'vitest';
import * as z from 'zod';
import type { Store, Tree } from '../../src/api.js';
import { ENGINES } from '../engines.js';
import { FakeServer } from '../fake/server.js';
import { connectStore } from '../fake/store.js';

const Item = z.object({
  id: z.string(),
  size: z.int().nullable().default(5),
  place: z.object({ lon: z.number(), lat: z.number().default(0) }).nullable(),
  wait: z.iso.duration().optional(),
});
const Shape = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('box'), width: z.number() }),
  z.object({ kind: z.literal('sphere'), radius: z.number().positive() }),
]);
const Part = z.discriminatedUnion('type', [
  z.object({ id: z.string(), type: z.literal('marker'), shape: Shape.nullish() }),
  z.object({ id: z.string(), type: z.literal('camera'), zoom: z.number() }),
]);
const CONTRACT = z.toJSONSchema(z.object({ item: z.array(Item), part: z.array(Part) }));

async function open(): Promise<Store> {
  const store = await connectStore(new FakeServer(ENGINES[0]!, CONTRACT));
  onTestFinished(() => store.close());
  return store;
}

it('checks patterns from the first edit on (S4)', async () => {
  const store = await open();
  expect(() => store.upsert('item/a', { wait: 'P' })).toThrow(/does not have the format duration$/);
  store.upsert('item/a', { wait: 'PT1H' });
});

it('tells null from the default of a nullable property', async () => {
  const store = await open();
  store.upsert('item/a', {});
  store.upsert('item/b', { size: null });
  expect([store.get('item/a/size'), store.get('item/b/size')]).toEqual([5, null]);
});

it('reads a nullable object as null until it has a value (C3)', async () => {
  const store = await open();
  store.upsert('item/a', {});
  expect([store.get('item/a/place'), store.get('item/a/place/lat')]).toEqual([null, undefined]);
  store.set('item/a/place/lon', 10);
  expect(store.get('item/a/place')).toEqual({ lon: 10, lat: 0 });
  store.set('item/a/place', null);
  expect(store.get('item/a')).toEqual({ id: 'a', size: 5, place: null });
});

it('tells subscribers when an object becomes null (C3)', async () => {
  const store = await open();
  store.upsert('item/a', { place: { lon: 1 } });
  const seen: unknown[] = [];
  for (const path of ['item', 'item/a', 'item/a/place'])
    store.subscribe(path, (value, { paths }) => seen.push([value, paths]));
  await store.set('item/a/place', null).confirmed;
  const row = { id: 'a', size: 5, place: null };
  expect(seen).toEqual(expect.arrayContaining([[row], row, null].map((value) => [value, ['item/a/place']])));
});

it.each<[Tree, string]>([
  [{ type: 'marker', shape: { kind: 'sphere', radius: -1 } }, '/shape/radius: it must be more than 0'],
  [{ type: 'marker', shape: { kind: 'box' } }, '/shape/width: width is required'],
  [{ type: 'marker', shape: { kind: 'cone' } }, '/shape: it fits'],
  [{ type: 'camera' }, '/zoom: zoom is required'],
  [{ type: 'marker', zoom: 2 }, '/zoom: nothing is allowed here'],
])('reports the errors of the alternative that %j names (M14)', async (row, message) => {
  const store = await open();
  expect(() => store.upsert('part/a', row as Record<string, Tree>)).toThrow(`part ["a"]: ${message}`);
});

it('leaves patterns to the server while their engine is missing (S4)', async () => {
  vi.resetModules();
  const { SchemaValidator } = await import('../../src/validate/validator.js');
  const { Document } = await import('../../src/contract/contract-schema.js');
  const validator = new SchemaValidator(new Document({}));
  expect(validator.holds({ pattern: 'b' }, 'a')).toBe(true);
  expect(validator.holds({ not: { pattern: 'b' } }, 'a')).toBe(true);
  expect(validator.holds({ pattern: 'b', maxLength: 0 }, 'a')).toBe(false);
});
