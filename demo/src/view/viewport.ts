/** One camera on the scene, with its canvas and its controls. */
import CameraControls from 'camera-controls';
import {
  Box3,
  type Intersection,
  MathUtils,
  Matrix4,
  NeutralToneMapping,
  type Object3D,
  OrthographicCamera,
  PerspectiveCamera,
  Quaternion,
  Raycaster,
  Scene,
  Sphere,
  Spherical,
  Vector2,
  Vector3,
  Vector4,
  WebGLRenderer,
} from 'three';
import { Cell } from '../cell';
import type { Vector } from '../site/rows';
import type { Stage } from './stage';
import { cornersOf } from './transforms';

CameraControls.install({
  THREE: { Box3, Matrix4, Quaternion, Raycaster, Sphere, Spherical, Vector2, Vector3, Vector4 },
});

/** What is under the pointer. `path`: the row, unless it cannot be selected there. */
export interface Hit {
  point: Vector3;
  path: string | undefined;
}

/** `plan`: orthographic, from above. */
export type Projection = 'perspective' | 'plan';

/** A pointer that moves further than this many pixels drags, and does not click. */
export const DRAG_DISTANCE = 4;
const FIELD_OF_VIEW = 40;
const { ACTION } = CameraControls;
const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)');

export class Viewport {
  readonly renderer = new WebGLRenderer({ antialias: true, alpha: true });
  readonly camera: PerspectiveCamera | OrthographicCamera;
  readonly controls: CameraControls;
  /** Drawn on top of the scene, in this viewport only. */
  readonly helpers = new Scene();
  /** Covers the canvas, for labels. */
  readonly overlay = document.createElement('div');
  /** Called with each frame that is drawn. Labels that move here stay at their objects. */
  readonly onDraw = new Set<() => void>();
  /** Called for a click or tap that did not move the camera. */
  readonly onClick = new Set<(event: PointerEvent) => void>();
  /** In CSS pixels. */
  readonly size = new Vector2();
  readonly isContextLost = new Cell(false);
  /** Whether the next frame must draw it. */
  isStale = true;
  /** The number of frames that were drawn. */
  frames = 0;
  private readonly resizing = new ResizeObserver(() => this.resize());
  private readonly listening = new AbortController();

  constructor(
    readonly element: HTMLElement,
    private readonly stage: Stage,
    projection: Projection,
  ) {
    const { renderer } = this;
    renderer.toneMapping = NeutralToneMapping;
    renderer.toneMappingExposure = 1.25;
    Object.assign(renderer.shadowMap, { enabled: true, autoUpdate: false, needsUpdate: true });
    this.overlay.className = 'overlay';
    element.append(renderer.domElement, this.overlay);

    this.camera = projection === 'plan' ? new OrthographicCamera(-1, 1, 1, -1, 1, 10_000) : new PerspectiveCamera();
    this.camera.up.set(0, 0, 1);
    const controls = new CameraControls(this.camera, element);
    this.controls = Object.assign(controls, { dollyToCursor: true, draggingSmoothTime: 0.06, maxDistance: 1e6 });
    if (projection === 'plan') {
      Object.assign(controls.touches, { one: ACTION.TOUCH_TRUCK });
      void controls.setLookAt(0, -0.001, 3000, 0, 0, 0);
    } else {
      Object.assign(controls, { infinityDolly: true, minDistance: 2, maxPolarAngle: Math.PI * 0.55 });
      void controls.setLookAt(60, -100, 70, 0, 0, 0);
    }
    for (const event of ['control', 'transitionstart'] as const) controls.addEventListener(event, stage.requestFrame);
    this.listen(projection);
    this.resize();
    this.resizing.observe(element);
  }

  /** Asks for a frame in this viewport only. */
  readonly invalidate = (): void => {
    this.isStale = true;
    this.stage.requestFrame();
  };

  /** CSS pixels from the top left corner; undefined if the point is behind the camera. */
  project({ x, y, z }: Vector): Vector2 | undefined {
    const point = new Vector3(x, y, z).project(this.camera);
    if (!(Math.abs(point.z) <= 1)) return undefined;
    return new Vector2((1 + point.x) / 2, (1 - point.y) / 2).multiply(this.size);
  }

  /** Moves an element of the overlay to a point, or hides it. */
  pin(label: HTMLElement, point: Vector | undefined): void {
    const at = point && this.project(point);
    label.hidden = !at;
    if (at) label.style.translate = `${at.x.toFixed(1)}px ${at.y.toFixed(1)}px`;
  }

  /** The place of the pointer, from -1 to 1. */
  pointerOf({ clientX, clientY }: Pick<MouseEvent, 'clientX' | 'clientY'>): Vector2 {
    const { left, top, width, height } = this.element.getBoundingClientRect();
    return new Vector2(((clientX - left) / width) * 2 - 1, 1 - ((clientY - top) / height) * 2);
  }

  /**
   * The nearest visible surface under the pointer. An object or one of its ancestors names its row in `userData.path`,
   * and an instanced one its rows in `userData.paths`.
   */
  pick(event: Pick<MouseEvent, 'clientX' | 'clientY'>): Hit | undefined {
    const raycaster = new Raycaster();
    raycaster.setFromCamera(this.pointerOf(event), this.camera);
    const depth = this.camera instanceof PerspectiveCamera ? this.controls.distance : 1;
    const metresPerPixel = (2 * depth) / this.camera.projectionMatrix.elements[5] / this.size.y;
    raycaster.params.Points.threshold = raycaster.params.Line.threshold = 3 * metresPerPixel;
    const hit = raycaster
      .intersectObjects(this.stage.scene.children.filter(({ visible }) => visible))
      .find(
        ({ object, point }) => lineage(object).every(({ visible }) => visible) && !this.stage.clipping.hides(point),
      );
    return hit && { point: hit.point, path: pathOf(hit) };
  }

  /** Fills the view with a box, from the present direction. */
  frame(box: Box3, isAnimated = !reducedMotion.matches): void {
    const { camera, controls } = this;
    const center = box.getCenter(new Vector3());
    // Single precision, as on the graphics card, ends long before this.
    if (box.isEmpty() || !(box.min.length() + box.max.length() < 1e12)) return;
    this.moveCamera(0);
    const toView = camera.quaternion.clone().invert();
    const padded = box.clone().expandByScalar(Math.max(0, 8 - box.min.distanceTo(box.max) / 3));
    const corners = cornersOf(padded).map((corner) => corner.sub(center).applyQuaternion(toView));
    const { 0: perX, 5: perY } = camera.projectionMatrix.elements;
    const reach = ({ x, y }: Vector3): number => 1.12 * Math.max(Math.abs(x) * perX, Math.abs(y) * perY);
    void controls.moveTo(center.x, center.y, center.z, isAnimated);
    if (camera instanceof PerspectiveCamera)
      void controls.dollyTo(Math.max(...corners.map((corner) => corner.z + reach(corner))), isAnimated);
    else void controls.zoomTo(camera.zoom / Math.max(...corners.map(reach)), isAnimated);
    this.invalidate();
  }

  /** Returns whether the camera has moved. */
  moveCamera(seconds: number): boolean {
    const { camera, controls } = this;
    const hasMoved = controls.update(reducedMotion.matches && seconds > 0 ? 10 : seconds);
    if (camera instanceof PerspectiveCamera) {
      // The depth buffer must serve both a walk through a room and a view of a valley.
      camera.near = Math.max(0.2, controls.distance / 60);
      camera.far = camera.near * 20_000;
      camera.updateProjectionMatrix();
    }
    camera.updateMatrixWorld();
    this.isStale ||= hasMoved;
    return hasMoved;
  }

  draw(): void {
    this.isStale = false;
    this.frames++;
    this.renderer.autoClear = true;
    this.renderer.render(this.stage.scene, this.camera);
    this.renderer.autoClear = false;
    this.renderer.render(this.helpers, this.camera);
    for (const listener of this.onDraw) listener();
  }

  dispose(): void {
    this.resizing.disconnect();
    this.listening.abort();
    this.controls.dispose();
    this.renderer.dispose();
    // Browsers allow only a few contexts, and would otherwise take one that is in use.
    this.renderer.forceContextLoss();
    this.renderer.domElement.remove();
    this.overlay.remove();
  }

  private listen(projection: Projection): void {
    const { element, controls, renderer } = this;
    const options = { capture: true, signal: this.listening.signal };
    let pressed: Vector2 | undefined;
    const onDown = (event: PointerEvent): void => {
      pressed = event.isPrimary && event.button === 0 ? new Vector2(event.x, event.y) : undefined;
      controls.mouseButtons.left = event.shiftKey || projection === 'plan' ? ACTION.TRUCK : ACTION.ROTATE;
    };
    const onMove = (event: PointerEvent): void => {
      if (pressed && pressed.distanceTo(event) > DRAG_DISTANCE) pressed = undefined;
    };
    const onUp = (event: PointerEvent): void => {
      if (pressed && !(event.target as Element).closest('button:not([data-path]), a'))
        for (const listener of [...this.onClick]) listener(event);
      pressed = undefined;
    };
    // A pinch on a trackpad arrives as a wheel with Ctrl, for which the controls would change the lens.
    const onWheel = (event: WheelEvent): void => {
      if (!event.ctrlKey) return;
      event.preventDefault();
      event.stopImmediatePropagation();
      const { clientX, clientY, deltaY } = event;
      element.dispatchEvent(
        new WheelEvent('wheel', { clientX, clientY, deltaY: MathUtils.clamp(deltaY * 6, -120, 120) }),
      );
    };
    const onRestored = (): void => {
      this.isContextLost.set(false);
      renderer.shadowMap.needsUpdate = true;
      this.invalidate();
    };
    element.addEventListener('pointerdown', onDown, options);
    element.addEventListener('pointermove', onMove, options);
    element.addEventListener('pointerup', onUp, options);
    element.addEventListener('wheel', onWheel, { ...options, passive: false });
    const { signal } = options;
    renderer.domElement.addEventListener('webglcontextlost', () => this.isContextLost.set(true), { signal });
    renderer.domElement.addEventListener('webglcontextrestored', onRestored, { signal });
  }

  private resize(): void {
    const { camera, element, size } = this;
    const [width, height] = [element.clientWidth || 1, element.clientHeight || 1];
    if (size.x === width && size.y === height) return;
    size.set(width, height);
    this.renderer.setDrawingBufferSize(width, height, Math.min(devicePixelRatio, 2));
    if (camera instanceof PerspectiveCamera) {
      camera.aspect = width / height;
      // A narrow view still shows the width that a shot was composed for.
      camera.fov = MathUtils.clamp(FIELD_OF_VIEW / camera.aspect ** 0.8, FIELD_OF_VIEW, 70);
    } else Object.assign(camera, { left: -width / 2, right: width / 2, top: height / 2, bottom: -height / 2 });
    camera.updateProjectionMatrix();
    // Resizing has cleared the canvas, and the next frame would be too late to hide that.
    if (this.frames > 0) this.draw();
    this.stage.requestFrame();
  }
}

const lineage = (object: Object3D): Object3D[] => [object, ...(object.parent ? lineage(object.parent) : [])];

/** The outermost name counts, because a file can put anything into the `userData` of its own objects. */
function pathOf({ object, instanceId }: Intersection): string | undefined {
  const named = lineage(object).findLast(({ userData }) => 'path' in userData || 'paths' in userData);
  return named?.userData.paths?.[instanceId ?? 0] ?? named?.userData.path;
}
