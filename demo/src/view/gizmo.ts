/** Moves, rotates and scales the selected rows. Colleagues see the drag, which becomes one commit. */
import type { Unsubscribe } from 'sharelite';
import { Box3, MathUtils, Object3D, Vector2, Vector3 } from 'three';
import { TransformControls } from 'three/addons/controls/TransformControls.js';
import type { Drag } from '../site/editing';
import type { Editor } from '../site/editor';
import { tableOf } from '../site/rows';
import type { Stage } from './stage';
import { all, listen, on } from './subscriptions';
import { degreesOf, type Placed, placedAt, quaternionOf, rounded } from './transforms';
import { DRAG_DISTANCE, type Viewport } from './viewport';

type Mode = ReturnType<Stage['gizmoMode']['get']>;
type Row = Placed & { path: string; locked?: boolean; interaction?: { draggable: boolean } };

const ROTATION_STEP = MathUtils.degToRad(0.5);

/** The selected rows that the user may change in this way. */
export function movableRows({ store, selection, editing }: Editor, mode: Mode): Row[] {
  return selection.get().flatMap((path) => {
    const row = placedAt(store, path) as Row | undefined;
    if (!row || row.locked || row.interaction?.draggable === false) return [];
    const changed = { translate: 'position', rotate: 'rotation', scale: row.size ? 'size' : 'scale' }[mode];
    const isAllowed = changed in row && [changed, 'position'].every((name) => editing.canWrite(`${path}/${name}`));
    return isAllowed ? [{ ...row, path }] : [];
  });
}

/** The chosen mode if the selection allows it. Points and annotations can only be moved. */
export function modeFor(editor: Editor, chosen: Mode): Mode {
  return chosen === 'translate' || movableRows(editor, chosen).length > 0 ? chosen : 'translate';
}

export const showGizmo = (stage: Stage, editor: Editor): Unsubscribe =>
  stage.eachViewport((viewport) => addGizmo(stage, editor, viewport));

function addGizmo(stage: Stage, editor: Editor, viewport: Viewport): Unsubscribe {
  const { element, camera } = viewport;
  const isPlan = 'isOrthographicCamera' in camera;
  const pivot = new Object3D();
  // Without an element: it would capture every press, also those on labels.
  const gizmo = new TransformControls(camera);
  gizmo.setColors('#f2545b', '#58c46b', '#3d8bfd', '#ffd23f');
  Object.assign(gizmo, { rotationSnap: ROTATION_STEP, scaleSnap: 0.01, showE: false, showXYZE: false });
  viewport.helpers.add(pivot, gizmo.getHelper());
  let rows: Row[] = [];
  let gesture: { from: Vector2; start: Object3D; drag?: Drag } | undefined;

  const place = (): void => {
    if (gesture) return;
    const mode = modeFor(editor, stage.gizmoMode.get());
    rows = editor.tool.get() === 'select' ? movableRows(editor, mode) : [];
    const before = [gizmo.object, gizmo.mode, ...pivot.position].join();
    if (rows.length === 0) gizmo.detach();
    else {
      const isFlat = isPlan && mode === 'rotate';
      Object.assign(gizmo, { mode, showX: !isFlat, showY: !isFlat, showZ: !isPlan || isFlat });
      gizmo.size = (isPlan ? 640 : 550) / viewport.size.y;
      gizmo.attach(pivot);
      new Box3().setFromPoints(rows.map((row) => anchorOf(stage, row))).getCenter(pivot.position);
      pivot.quaternion.copy(quaternionOf(mode === 'scale' ? rows[0]!.rotation : undefined));
      pivot.scale.setScalar(1);
    }
    if (before !== [gizmo.object, gizmo.mode, ...pivot.position].join()) viewport.invalidate();
  };

  // The declarations of three.js ask for an event, but it reads only these properties.
  const pointer = (event: PointerEvent, button: number) =>
    ({ ...viewport.pointerOf(event), button }) as unknown as PointerEvent;

  const press = (event: PointerEvent): void => {
    if (gesture) return end('cancel');
    gizmo.pointerHover(pointer(event, 0));
    gizmo.pointerDown(pointer(event, event.button));
    if (!gizmo.dragging) return;
    gesture = { from: new Vector2(event.x, event.y), start: pivot.clone() };
    event.stopPropagation();
    element.setPointerCapture(event.pointerId);
  };

  const move = (event: PointerEvent): void => {
    if (!gesture) return event.buttons === 0 ? gizmo.pointerHover(pointer(event, -1)) : undefined;
    if (!gesture.drag && gesture.from.distanceTo(event) <= DRAG_DISTANCE) return;
    gizmo.pointerMove(pointer(event, -1));
    const { start, from } = gesture;
    if (isPlan && gizmo.mode === 'rotate') {
      // The gizmo turns by the distance to the camera, which means nothing in a plan.
      const center = viewport.project(start.position)!.add(element.getBoundingClientRect());
      const angle = from.clone().sub(center).angle() - new Vector2().subVectors(event, center).angle();
      pivot.rotation.set(0, 0, Math.round(angle / ROTATION_STEP) * ROTATION_STEP);
    }
    const remaining = rows.filter(({ path }) => placedAt(editor.store, path));
    if (remaining.length === 0) return end('cancel');
    gesture.drag ??= editor.editing.startDrag();
    gesture.drag.write((transaction) => {
      for (const row of remaining) transaction.set(row.path, changeOf(row, gizmo.mode, start, pivot) as never);
    });
    viewport.invalidate();
  };

  const end = (how: 'save' | 'cancel'): void => {
    if (!gesture) return;
    const { drag } = gesture;
    gesture = undefined;
    gizmo.pointerUp(null);
    drag?.[how]();
    viewport.invalidate();
  };

  gizmo.addEventListener('axis-changed', () => {
    element.classList.toggle('on-gizmo', gizmo.axis !== null);
    viewport.invalidate();
  });
  if (viewport === stage.viewports.get()[0])
    stage.probes.gizmo = () => (gizmo.object ? { mode: gizmo.mode, position: pivot.position.toArray() } : null);
  return all(
    listen(stage.beforeDraw, place),
    on(element, 'pointerdown', press),
    on(element, 'pointermove', move),
    on(element, 'pointerup', () => end('save')),
    on(element, 'pointercancel', () => end('cancel')),
    on(window, 'keydown', (event) => {
      if (event.key !== 'Escape' || !gesture) return;
      event.stopImmediatePropagation();
      end('cancel');
    }),
    ...[editor.selection, editor.tool, editor.editing.pastVersion, stage.gizmoMode].map((cell) =>
      cell.watch(() => {
        end('cancel');
        stage.requestFrame();
      }),
    ),
    ...['annotation', 'drawing', 'route'].map((rows) => editor.store.subscribe({ rows }, stage.requestFrame)),
    editor.store.on('status', stage.requestFrame),
    () => end('cancel'),
    () => gizmo.getHelper().dispose(),
  );
}

/** The origin of a survey can be kilometres from its points, so such a layer is held by its middle. */
function anchorOf(stage: Stage, { path, position }: Row): Vector3 {
  const origin = new Vector3().copy(position);
  const box = tableOf(path) === 'layer' ? stage.boundsOf([path]) : undefined;
  return box && !box.isEmpty() && box.distanceToPoint(origin) > 1 ? box.getCenter(origin) : origin;
}

/** What changes in a row when the gizmo has gone from `start` to `now`. */
function changeOf(row: Row, mode: Mode, start: Object3D, now: Object3D): Partial<Placed> {
  if (mode === 'translate') {
    const shift = rounded(now.position.clone().sub(start.position), 2);
    return { position: rounded(new Vector3().addVectors(row.position, shift), 3) };
  }
  const arm = new Vector3().subVectors(row.position, start.position);
  const position = (): Placed['position'] => rounded(arm.add(start.position), 3);
  if (mode === 'rotate') {
    const turn = now.quaternion.clone();
    arm.applyQuaternion(turn);
    // Many digits, because a far origin multiplies the error.
    return { position: position(), rotation: rounded(degreesOf(turn.multiply(quaternionOf(row.rotation))), 8) };
  }
  const factors = now.scale.clone().clampScalar(0.01, 100);
  if (row.size) {
    arm.applyQuaternion(start.quaternion.clone().invert()).multiply(factors).applyQuaternion(start.quaternion);
    return { position: position(), size: rounded(factors.multiply(row.size).clampScalar(0.01, 100_000), 3) };
  }
  const factor = [...factors].find((each) => each !== 1) ?? 1;
  const scale = MathUtils.clamp(Number((row.scale! * factor).toPrecision(4)), 0.001, 10_000);
  arm.multiplyScalar(scale / row.scale!);
  return { position: position(), scale };
}
