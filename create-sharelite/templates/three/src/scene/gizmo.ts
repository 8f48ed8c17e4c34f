/** Moves, rotates and scales an object. A drag is a draft: others see it live, and it ends as one commit and undo step. */
import { pathTo, shareDraft, type Draft, type Store } from 'sharelite';
import { PANEL_DRAFT } from 'sharelite/panel';
import * as THREE from 'three';
import { TransformControls } from 'three/addons/controls/TransformControls.js';
import type { SceneObject } from './objects';

const { radToDeg } = THREE.MathUtils;

export function createGizmo(store: Store, camera: THREE.Camera, canvas: HTMLElement, signal: AbortSignal) {
  const gizmo = new TransformControls(camera, canvas);
  const pathOfObject = () => pathTo('object', (gizmo.object as SceneObject).row!.id);
  let draft: Draft | undefined;

  gizmo.addEventListener('mouseDown', () => {
    const path = pathOfObject();
    // Unsaved values in the panel would cover those of the drag. Then the drag joins them, until OK or Cancel.
    const panel = store.drafts.find(
      ({ name, changes }) => name === PANEL_DRAFT && changes.some((changed) => changed.startsWith(`${path}/`)),
    );
    draft = (panel ?? store).draft(path);
    if (!panel) shareDraft(store, draft);
  });
  gizmo.addEventListener('objectChange', () => {
    const { position, rotation, scale } = gizmo.object;
    const changes = {
      translate: { position: rounded(position) },
      rotate: { rotation: rounded({ x: radToDeg(rotation.x), y: radToDeg(rotation.y), z: radToDeg(rotation.z) }) },
      scale: { scale: rounded(scale.clampScalar(0.001, 1e6)) },
    };
    if (store.get(pathOfObject())) draft?.set(pathOfObject(), changes[gizmo.mode]);
  });
  gizmo.addEventListener('mouseUp', () => {
    draft?.save();
    draft = undefined;
  });

  function cancel() {
    if (!draft) return;
    const cancelled = draft;
    draft = undefined;
    gizmo.pointerUp(null);
    cancelled.cancel();
  }
  addEventListener('keydown', ({ key }) => key === 'Escape' && cancel(), { signal });
  addEventListener('pointercancel', cancel, { signal });
  // For example, another user has deleted the object.
  gizmo.addEventListener('object-changed', cancel);
  signal.addEventListener('abort', () => gizmo.detach().dispose());
  return gizmo;
}

function rounded({ x, y, z }: THREE.Vector3Like) {
  const round = (value: number) => Math.round(value * 1000) / 1000 || 0;
  return { x: round(x), y: round(y), z: round(z) };
}
