/** Keeps one three.js object for each row. The store is the only source of truth. */
import type { Store } from 'sharelite';
import * as THREE from 'three';
import type { Row } from '../edits';
import { showModel, type ModelEvents } from './models';

const { degToRad } = THREE.MathUtils;
const GEOMETRIES = {
  none: new THREE.BufferGeometry(),
  box: new THREE.BoxGeometry(),
  sphere: new THREE.SphereGeometry(0.5, 48, 24),
  cylinder: new THREE.CylinderGeometry(0.5, 0.5, 1, 64),
  cone: new THREE.ConeGeometry(0.5, 1, 48),
};

export class SceneObject extends THREE.Mesh<THREE.BufferGeometry, THREE.MeshStandardMaterial> {
  override castShadow = true;
  override receiveShadow = true;
  row: Row | undefined;
  private removeModel: (() => void) | undefined;

  constructor(
    private readonly store: Store,
    private readonly events: ModelEvents,
  ) {
    super(GEOMETRIES.none, new THREE.MeshStandardMaterial({ roughness: 0.8 }));
  }

  update(row: Row) {
    // Unchanged rows are the same objects as before.
    if (row === this.row) return;
    this.position.copy(row.position);
    this.rotation.set(degToRad(row.rotation.x), degToRad(row.rotation.y), degToRad(row.rotation.z));
    this.scale.copy(row.scale);
    this.visible = row.visible;
    this.geometry = GEOMETRIES[row.shape] ?? GEOMETRIES.none;
    this.material.color.set(row.color);
    if (row.model !== this.row?.model) {
      this.removeModel?.();
      this.removeModel = row.model ? showModel(this.store, row.model, this, this.events) : undefined;
    }
    this.row = row;
  }

  destroy() {
    this.removeFromParent();
    this.removeModel?.();
    this.material.dispose();
  }
}

export function bindObjects(store: Store, events: ModelEvents & { onChange(): void }) {
  const root = new THREE.Group();
  const objects = new Map<string, SceneObject>();

  function show(rows: readonly Row[] = []) {
    const children = new Map<string | undefined, Row[]>();
    for (const row of rows) {
      if (!children.has(row.parent)) children.set(row.parent, []);
      children.get(row.parent)!.push(row);
    }
    const unused = new Map(objects);
    // From the top down, because a draft can contain a cycle, which three.js would follow forever.
    function place(parent: THREE.Object3D, id?: string) {
      for (const row of children.get(id) ?? []) {
        const object = objects.get(row.id) ?? new SceneObject(store, events);
        objects.set(row.id, object);
        unused.delete(row.id);
        object.update(row);
        if (object.parent !== parent) parent.add(object);
        place(object, row.id);
      }
    }
    place(root);
    for (const [id, object] of unused) {
      object.destroy();
      objects.delete(id);
    }
  }

  show(store.get('object'));
  const unsubscribe = store.subscribe('object', (rows) => {
    show(rows);
    events.onChange();
  });
  function dispose() {
    unsubscribe();
    show([]);
  }
  return { root, objects, dispose };
}
