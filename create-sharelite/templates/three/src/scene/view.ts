/** The 3D view: renderer, camera, lights and selection. It draws only when something has changed. */
import type { Store } from 'sharelite';
import * as THREE from 'three';
import { OrbitControls } from 'three/addons/controls/OrbitControls.js';
import type { TransformControlsMode } from 'three/addons/controls/TransformControls.js';
import { RoomEnvironment } from 'three/addons/environments/RoomEnvironment.js';
import { createGizmo } from './gizmo';
import { bindObjects, SceneObject } from './objects';

export type View = ReturnType<typeof createView>;

export function createView(
  store: Store,
  host: HTMLElement,
  onSelect: (id: string | undefined) => void,
  onError: (error: Error) => void,
) {
  const renderer = new THREE.WebGLRenderer({ antialias: true, alpha: true });
  renderer.shadowMap.enabled = true;
  renderer.toneMapping = THREE.NeutralToneMapping;
  const canvas = host.appendChild(renderer.domElement);
  const scene = createStage(renderer);
  const camera = new THREE.PerspectiveCamera(40, host.clientWidth / host.clientHeight);
  camera.position.set(4, 3.5, 8);

  let frame: number | undefined;
  function draw() {
    frame ??= requestAnimationFrame(() => {
      frame = undefined;
      renderer.render(scene, camera);
    });
  }

  const lifetime = new AbortController();
  const gizmo = createGizmo(store, camera, canvas, lifetime.signal);
  const orbit = new OrbitControls(camera, canvas);
  const outline = new THREE.Box3Helper(new THREE.Box3(), '#4f46e5');
  // The selected object can be inside another one.
  Object.assign(outline.material, { depthTest: false, transparent: true });
  const { root, objects, dispose: unbind } = bindObjects(store, { onChange: showSelection, onLoad, onError });
  scene.add(root, outline, gizmo.getHelper());
  let selection: { id?: string; mode?: TransformControlsMode } = {};
  let hasOrbited = false;
  const selected = () => (selection.id === undefined ? undefined : objects.get(selection.id));

  function showSelection() {
    const object = selected();
    root.updateMatrixWorld();
    outline.visible = object !== undefined && !outline.box.setFromObject(object).isEmpty();
    if (object && selection.mode) gizmo.attach(object).setMode(selection.mode);
    else gizmo.detach();
    draw();
  }

  function onLoad(object: THREE.Object3D) {
    showSelection();
    if (object === selected()) zoomTo(object);
    else if (!hasOrbited) zoomTo(root);
  }

  function zoomTo(object: THREE.Object3D) {
    const { center, radius } = new THREE.Box3().setFromObject(object).getBoundingSphere(new THREE.Sphere());
    const direction = camera.position.clone().sub(orbit.target);
    camera.position
      .copy(center)
      .add(direction.setLength((radius > 0 ? 2.6 * radius : 10) / Math.min(1, camera.aspect)));
    orbit.target.copy(center);
    orbit.update();
  }

  orbit.addEventListener('start', () => {
    hasOrbited = true;
  });
  orbit.addEventListener('change', () => {
    // Models come in millimetres as well as in kilometres.
    camera.near = orbit.getDistance() / 100;
    camera.far = orbit.getDistance() * 1000;
    camera.updateProjectionMatrix();
    draw();
  });
  gizmo.addEventListener('change', draw);
  gizmo.addEventListener('dragging-changed', () => {
    orbit.enabled = !gizmo.dragging;
  });

  // A click selects. The end of a drag, or a click on the gizmo, does not.
  let pressed: PointerEvent | undefined;
  canvas.onpointerdown = (event) => {
    pressed = gizmo.dragging ? undefined : event;
  };
  canvas.onclick = ({ x, y, offsetX, offsetY }) => {
    if (!pressed || Math.hypot(x - pressed.x, y - pressed.y) > 4) return;
    const point = new THREE.Vector2((2 * offsetX) / canvas.clientWidth - 1, 1 - (2 * offsetY) / canvas.clientHeight);
    onSelect(pick(root, camera, point)?.row?.id);
  };

  const resizing = new ResizeObserver(() => {
    renderer.setPixelRatio(Math.min(devicePixelRatio, 2));
    renderer.setSize(host.clientWidth, host.clientHeight, false);
    camera.aspect = host.clientWidth / host.clientHeight;
    camera.updateProjectionMatrix();
    draw();
  });
  resizing.observe(host);
  zoomTo(root);

  return {
    /** Without a mode, the object gets no gizmo. */
    select(id: string | undefined, mode: TransformControlsMode | undefined) {
      selection = { id, mode };
      showSelection();
    },
    zoomToSelection: () => zoomTo(selected() ?? root),
    dispose() {
      lifetime.abort();
      unbind();
      resizing.disconnect();
      orbit.dispose();
      if (frame !== undefined) cancelAnimationFrame(frame);
      renderer.dispose();
      renderer.forceContextLoss();
      canvas.remove();
    },
  };
}

function createStage(renderer: THREE.WebGLRenderer) {
  const scene = new THREE.Scene();
  // Without surroundings to reflect, metal is black.
  scene.environment = new THREE.PMREMGenerator(renderer).fromScene(new RoomEnvironment(), 0, 0.1, 100, {
    size: 64,
  }).texture;
  scene.environmentIntensity = 0.5;
  const sun = new THREE.DirectionalLight('#fff6e8', 2);
  sun.position.set(-12, 24, 16);
  sun.castShadow = true;
  sun.shadow.normalBias = 0.05;
  sun.shadow.mapSize.set(1024, 1024);
  Object.assign(sun.shadow.camera, { left: -12, right: 12, top: 12, bottom: -12 });
  const grid = new THREE.GridHelper(40, 40, '#888', '#888');
  grid.position.y = -0.2;
  Object.assign(grid.material, { transparent: true, opacity: 0.2 });
  return scene.add(sun, grid);
}

/** The nearest visible object at a point of the screen. A hit on a part of a model counts for its row. */
function pick(root: THREE.Object3D, camera: THREE.Camera, point: THREE.Vector2) {
  const raycaster = new THREE.Raycaster();
  raycaster.setFromCamera(point, camera);
  const visible: THREE.Object3D[] = [];
  root.traverseVisible((object) => visible.push(object));
  let hit: THREE.Object3D | null | undefined = raycaster.intersectObjects(visible, false)[0]?.object;
  while (hit && !(hit instanceof SceneObject)) hit = hit.parent;
  return hit as SceneObject | undefined;
}
