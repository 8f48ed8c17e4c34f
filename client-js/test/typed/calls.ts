/** Valid and invalid calls of a store with the types of a contract. `tsc` checks them against the built package. */
import {
  bindField,
  from,
  move,
  newId,
  openStore,
  shareDraft,
  storeLite,
  createUndoManager,
  type Store,
} from 'sharelite';
import type { Annotation, AnnotationPoints, Project } from './scene.js';

const store = await openStore<Project>({ project: 'p' });
const id = newId();
const city = { id, name: 'Oslo', position: { lon: 10, lat: 60 } };

const isA = <T>(_: T): void => undefined;

// Reading: each segment is checked, and the value has the type of the property.
isA<number | undefined>(store.get(`annotation/${id}/text/font/size`));
isA<'city' | 'river' | undefined>(store.get('annotation/a1/kind'));
isA<Annotation[] | undefined>(store.get('annotation'));
isA<AnnotationPoints | undefined>(store.get(`annotation/${id}/points/p1`));
isA<string | undefined>(store.get('scene/title'));
store.subscribe(`annotation/${id}/position`, (position) =>
  isA<{ lon: number; lat: number; alt: number } | undefined>(position),
);
store.subscribe({ rows: `annotation/${id}/points` }, (_, { paths }) => paths.map((path) => store.get(path)));
// @ts-expect-error There is no such table.
store.get(`anotation/${id}`);
// @ts-expect-error There is no such property.
store.get(`annotation/${id}/nme`);
// @ts-expect-error There is no such object in the row.
store.get(`annotation/${id}/txt/font/size`);
// @ts-expect-error A string has no nested properties.
store.get(`annotation/${id}/name/length`);
// @ts-expect-error The value may be missing.
store.get('scene/title').length;
// @ts-expect-error The value is a number.
store.subscribe(`annotation/${id}/text/font/size`, (size) => size?.toUpperCase());
// @ts-expect-error There is no such list.
store.subscribe({ rows: `annotation/${id}/pionts` }, () => undefined);

// Writing: objects may be partial, and null resets to the default.
store.set(`annotation/${id}/text/font/size`, 14);
store.set(`annotation/${id}`, { position: { lon: 5 }, locked: true, layer: null });
store.set(`annotation/${id}/points`, [{ id: 'p1', x: 1 }]);
store.set(`annotation/${id}/locked`, null);
store.set(`annotation/${id}/points`, store.get('annotation/a2/points') ?? []);
// @ts-expect-error A boolean is not a string.
store.set(`annotation/${id}/locked`, 'yes');
// @ts-expect-error The value is not in the enum.
store.set(`annotation/${id}/kind`, 'lake');
// @ts-expect-error A required property has no default to return to.
store.set(`annotation/${id}/name`, null);
// @ts-expect-error The same, inside an object.
store.set(`annotation/${id}`, { position: { lon: null } });
// @ts-expect-error There is no such property in the object.
store.set(`annotation/${id}`, { colour: 'red' });
store.upsert(`annotation/${id}`, { position: { lon: 5 } });
// @ts-expect-error: only rows can be upserted
store.upsert(`annotation/${id}/locked`, true);
// @ts-expect-error An item needs all of its required properties.
store.set(`annotation/${id}/points`, [{ id: 'p1' }]);
store.transact((t) => {
  isA<string>(t.insert('annotation', city));
  t.insert(`annotation/${id}/points`, { id: 'p2', x: t.get(`annotation/${id}/position/lon`) ?? 0 });
  // @ts-expect-error The name is missing.
  t.insert('annotation', { id, position: { lon: 10, lat: 60 } });
  // @ts-expect-error Rows go into lists.
  t.insert('scene', { title: 'Mine' });
  // @ts-expect-error There is no such table.
  t.delete(`anotation/${id}`);
  move(store, t, `annotation/${id}`, { before: 'annotation/a1' });
  // @ts-expect-error There is no such table.
  move(store, t, `annotation/${id}`, { before: 'anotation/a1' });
});

// Drafts.
const draft = store.draft([`annotation/${id}`, 'scene']);
draft.set(`annotation/${id}/text/color`, 'red');
draft.revert(`annotation/${id}/text`);
shareDraft(store, draft);
// @ts-expect-error There is no such property.
draft.set(`annotation/${id}/text/colour`, 'red');
// @ts-expect-error There is no such table.
store.draft(`anotation/${id}`);

// Queries.
const large = from(store, 'annotation')
  .where((w) => w.eq('locked', false).moreThan('text.font.size', 12))
  .orderBy('name');
isA<string | undefined>(large.read()[0]?.name);
isA<{ x: number }[]>(from(store, 'annotation.points').select('x').read());
// @ts-expect-error There is no such table.
from(store, 'anotation');
// @ts-expect-error There is no such column.
from(store, 'annotation').where((w) => w.eq('text.size', 12));
// @ts-expect-error The column has another type.
from(store, 'annotation').where((w) => w.eq('text.font.size', 'large'));
// @ts-expect-error There is no such column.
from(store, 'annotation').orderBy('nme');
// @ts-expect-error Queries do not read nested lists.
large.read()[0]?.points.length;

// Selections.
await openStore<Project>({ project: 'p', only: { annotation: { kind: 'city', 'position.lon': { min: 0 } } } });
await store.select({ annotation: [{ layer: ['a', 'b'] }, { locked: true }], 'annotation.points': false });
// @ts-expect-error There is no such table.
await openStore<Project>({ project: 'p', only: { anotation: true } });
// @ts-expect-error There is no such property.
await store.select({ annotation: { lyer: 'a' } });

// Fields and other tools.
isA<number | string | undefined>(bindField(store, `annotation/${id}/text/font/size`).get().value);
// @ts-expect-error There is no such property.
bindField(store, `annotation/${id}/text/font/weight`);
createUndoManager(store).undo();
storeLite<Project>(store).setListById('annotation', { id, name: 'Bergen' });
// @ts-expect-error The value has another type.
storeLite<Project>(store).setDictionary('scene', 'title', 5);

// Paths that are only known at run time are not checked, and neither is a store without a type.
const path: string = `annotation/${id}`;
store.set(path, { anything: [1, 'a'] });
// biome-ignore lint/suspicious/noExplicitAny: `Store<any>` is the type under test.
const untyped: Store<any> = store;
untyped.set('any/place', untyped.get('other/place') ?? null);
from<{ x: number }>(untyped, 'any').where((w) => w.eq('x', 1));
