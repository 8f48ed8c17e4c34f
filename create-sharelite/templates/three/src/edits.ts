/** What users can do to a scene. Every write is visible at once and is sent in the background. */
import { fieldsAt, newId, type ItemAt, type Store, type ValueAt } from 'sharelite';
import { createAssets, type AssetInput } from 'sharelite/assets';
import { matchingPaths } from 'sharelite/forms';
import type { Project } from './contracts/scene';
import { texts } from './texts';

// From here on, TypeScript checks and completes every path and value.
declare module 'sharelite' {
  interface Register {
    project: Project;
  }
}

export type Row = ValueAt<Project, 'object'>[number];

/** Returns the id of the new object. */
export function addObject(store: Store, values: Omit<ItemAt<Project, 'object'>, 'id'>) {
  const id = newId();
  store.transact((t) => t.insert('object', { id, ...values }));
  return id;
}

/** Adds a glTF file, or a folder with one. The model shows at once, while its files upload. */
export async function addModel(store: Store, files: AssetInput) {
  const assets = createAssets(store);
  const added = await assets.add(files);
  const { pattern } = fieldsAt(store.contract.document, 'object').fields.find(({ name }) => name === 'model')!;
  const [path] = matchingPaths(added.paths, pattern);
  if (!path) {
    await assets.discard(added.id);
    throw new Error(texts.noModel);
  }
  const id = addObject(store, { name: path.replace(/^.*\/|\.\w+$/g, '').slice(0, 200), model: added.ref(path) });
  return { id, uploaded: added.uploaded };
}

/** Gives a new project something to look at. */
export function addSample(store: Store) {
  const xyz = (x: number, y: number, z: number) => ({ x, y, z });
  store.transact((t) => {
    const add = (id: keyof typeof texts.sample, values: Partial<Row>) =>
      t.insert('object', { id, name: texts.sample[id], ...values });
    const inHouse = { parent: 'house', shape: 'box' } as const;
    add('ground', { shape: 'cylinder', color: '#b5c49a', position: xyz(0, -0.1, 0), scale: xyz(10, 0.2, 10) });
    add('house', { position: xyz(2.4, 1.6, -1) });
    add('walls', { ...inHouse, color: '#f0e9dc', position: xyz(0, -0.7, 0), scale: xyz(2.83, 1.8, 3) });
    add('roof', {
      ...inHouse,
      color: '#cf5b43',
      position: xyz(0, 0.2, 0),
      rotation: xyz(0, 0, 45),
      scale: xyz(2, 2, 2.9),
    });
    add('tree', { shape: 'cone', color: '#3f9468', position: xyz(-2.8, 1.8, 0), scale: xyz(1.8, 3.6, 1.8) });
  });
}

export function warnOfUnsentEdits(store: Store) {
  addEventListener('beforeunload', (event) => {
    const hasDraft = store.drafts.some(({ changes }) => changes.length > 0);
    if (hasDraft || store.status.pending > 0 || createAssets(store).uploads.length > 0) event.preventDefault();
  });
}
