/** One camera on the scene, with its canvas and its controls. */
import CameraControls from 'camera-controls';
import * as THREE from 'three';
import type { Vector } from '../site/rows';

CameraControls.install({ THREE });

/** What is under the pointer. `path`: the row, unless it cannot be selected there. */
export interface Hit {
  point: THREE.Vector3;
  path: string | undefined;
}

export class Viewport {
  readonly renderer = new THREE.WebGLRenderer({ antialias: true, alpha: true });
  readonly camera: THREE.PerspectiveCamera | THREE.OrthographicCamera = new THREE.PerspectiveCamera(40, 1, 0.5, 5000);
  readonly controls: CameraControls;
  /** Covers the canvas, for labels. */
  readonly overlay = document.createElement('div');
  /** Called with each frame that is drawn. Labels that move here stay at their objects. */
  readonly onDraw = new Set<() => void>();
  /** Called for a click or tap that did not move the camera. */
  readonly onClick = new Set<(event: PointerEvent) => void>();
  /** In CSS pixels. */
  readonly size = new THREE.Vector2(1, 1);
  private readonly resizing: ResizeObserver;

  constructor(
    readonly element: HTMLElement,
    private readonly scene: THREE.Scene,
    invalidate: () => void,
  ) {
    this.overlay.className = 'overlay';
    element.append(this.renderer.domElement, this.overlay);
    this.camera.up.set(0, 0, 1);
    this.controls = new CameraControls(this.camera, element);
    void this.controls.setLookAt(62, -98, 58, 4, 4, 10);
    for (const event of ['control', 'transitionstart'] as const) this.controls.addEventListener(event, invalidate);
    const down = new THREE.Vector2();
    element.addEventListener('pointerdown', ({ x, y }) => down.set(x, y));
    element.addEventListener('pointerup', (event) => {
      if (event.button === 0 && down.distanceTo(event) < 4) for (const listener of this.onClick) listener(event);
    });
    this.resizing = new ResizeObserver(() => {
      this.size.set(element.clientWidth, element.clientHeight);
      this.renderer.setSize(this.size.x, this.size.y);
      if (this.camera instanceof THREE.PerspectiveCamera) this.camera.aspect = this.size.x / this.size.y;
      this.camera.updateProjectionMatrix();
      invalidate();
    });
    this.resizing.observe(element);
  }

  /** CSS pixels from the top left corner; undefined if the point is behind the camera. */
  project({ x, y, z }: Vector): THREE.Vector2 | undefined {
    const point = new THREE.Vector3(x, y, z).project(this.camera);
    if (Math.abs(point.z) > 1) return undefined;
    return new THREE.Vector2((1 + point.x) / 2, (1 - point.y) / 2).multiply(this.size);
  }

  /** The nearest visible surface under the pointer. Objects name their row in `userData.path`. */
  pick({ clientX, clientY }: MouseEvent): Hit | undefined {
    const { left, top } = this.element.getBoundingClientRect();
    const pointer = new THREE.Vector2(
      ((clientX - left) / this.size.x) * 2 - 1,
      1 - ((clientY - top) / this.size.y) * 2,
    );
    const raycaster = new THREE.Raycaster();
    raycaster.setFromCamera(pointer, this.camera);
    const [hit] = raycaster.intersectObject(this.scene);
    return hit && { point: hit.point, path: hit.object.userData.path };
  }

  draw(): void {
    this.renderer.render(this.scene, this.camera);
    for (const listener of this.onDraw) listener();
  }

  dispose(): void {
    this.resizing.disconnect();
    this.controls.dispose();
    this.renderer.dispose();
    this.element.replaceChildren();
  }
}
