/** Valid and invalid calls of hooks, whose types come from `Register`. */
import { openStore, pathTo, createUndoManager, type Draft, type Store } from 'sharelite';
import { useField } from 'sharelite/forms/react';
import { useDraft, useList, useRow, useValue } from 'sharelite/react';
import { list, value } from 'sharelite/svelte';
import { openText } from 'sharelite/text';
import { useList as useVueList, useValue as useVueValue } from 'sharelite/vue';
import type { Annotation, AnnotationPoints, Project } from './scene.js';

declare module 'sharelite' {
  interface Register {
    project: Project;
    tag: 'panel' | `drag ${string}`;
  }
}

const isA = <T>(_: T): void => undefined;

export function usePanel(id: string): void {
  const [name, setName, errors] = useValue(`annotation/${id}/name`);
  isA<string | undefined>(name);
  setName('Oslo', { tag: 'panel' });
  isA<string | undefined>(errors[0]?.message);
  const [size, setSize] = useValue(`annotation/${id}/text/font/size`);
  isA<number | string | undefined>(size);
  setSize('12.');
  isA<Annotation | undefined>(useRow(`annotation/${id}`));
  isA<boolean | undefined>(useRow(`annotation/${id}/locked`));
  isA<readonly AnnotationPoints[]>(useList(`annotation/${id}/points`));
  isA<number | string | undefined>(useField(`annotation/${id}/text/font/size`)[0].value);
  useDraft([`annotation/${id}`, 'scene'])
    .begin()
    .set(`annotation/${id}/locked`, true);
  // @ts-expect-error There is no such property.
  useValue(`annotation/${id}/nme`);
  // @ts-expect-error The value is a string, and may be missing.
  name.toFixed();
  // @ts-expect-error While the user types, a number is a string.
  size?.toFixed();
  // @ts-expect-error A boolean is not a string.
  setName(true);
  // @ts-expect-error There is no such property.
  useRow(`annotation/${id}`)?.nme;
  // @ts-expect-error There is no such property.
  useList('annotation').map((row) => row.nme);
  // @ts-expect-error There is no such table.
  useList('anotation');
  // @ts-expect-error There is no such property.
  useField(`annotation/${id}/text/font/weight`);
  // @ts-expect-error There is no such table.
  useDraft(`anotation/${id}`);
}

export function useVuePanel(id: { value: string }): void {
  const size = useVueValue(() => `annotation/${id.value}/text/font/size`);
  isA<number | string | undefined>(size.value);
  size.value = 12;
  isA<string | undefined>(useVueList('annotation').value[0]?.name);
  // @ts-expect-error A boolean is not a number.
  size.value = true;
  // @ts-expect-error There is no such property.
  useVueValue(() => `annotation/${id.value}/nme`);
  // @ts-expect-error There is no such table.
  useVueList('anotation');
}

// Without type arguments, stores have the registered type, too.
export async function panel(store: Store, draft: Draft): Promise<void> {
  value(store, 'annotation/a1/name', draft).set('Oslo');
  isA<string>(openText(store, 'annotation/a1/name', { draft, tag: 'panel' }).value);
  // @ts-expect-error There is no such property.
  openText(store, 'annotation/a1/nme');
  // @ts-expect-error A boolean is not a string.
  openText(store, 'annotation/a1/locked');
  list(store, 'annotation').subscribe((rows) => isA<readonly Annotation[]>(rows));
  // @ts-expect-error There is no such property.
  value(store, 'annotation/a1/nme');
  // @ts-expect-error There is no such table.
  (await openStore({ project: 'p' })).get('anotation');
  isA<number | undefined>(store.get(pathTo('annotation', 'a/1', 'text/font/size')));
  isA<AnnotationPoints | undefined>(store.get(pathTo(pathTo('annotation', 'a/1', 'points'), 'p1')));
  // @ts-expect-error There is no such table.
  pathTo('anotation', 'a1');
  // @ts-expect-error There is no such property.
  pathTo('annotation', 'a1', 'text/size');
  store.set('annotation/a1/locked', true, { tag: `drag ${store.project}` });
  isA<'panel' | `drag ${string}` | undefined>(createUndoManager(store).undoTag);
  // @ts-expect-error There is no such tag.
  store.set('annotation/a1/locked', true, { tag: 'pannel' });
}
