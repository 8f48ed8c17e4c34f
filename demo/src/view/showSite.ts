/** Fills a stage with everything in the project. */
import type { Unsubscribe } from 'sharelite';
import { Box3, Vector3 } from 'three';
import type { Editor } from '../site/editor';
import { showAnnotations } from '../story/annotations';
import { showLines } from '../story/lines';
import { addStoryTools } from '../story/tools';
import { showBuilding, UNIT_BOX } from './building';
import { showClips } from './clips';
import { showColleagues } from './colleagues';
import { showGizmo } from './gizmo';
import { showLayers } from './layers/layers';
import { showPanoramas } from './layers/panoramas';
import { showLight } from './light';
import { selectByClick, showOutlines } from './selection';
import type { Stage } from './stage';
import { all } from './subscriptions';
import { matrixOf, placedAt } from './transforms';

type Feature = (stage: Stage, editor: Editor) => Unsubscribe;

/** The first gets each click first, before another tool has finished and returned to `select`. */
const TOOLS: Feature[] = [selectByClick, showGizmo, addStoryTools];
const FEATURES: Feature[] = [
  showBuilding,
  showLayers,
  showPanoramas,
  showClips,
  showLight,
  showOutlines,
  showColleagues,
  showLines,
  showAnnotations,
];

export function showSite(stage: Stage, editor: Editor, hasTools: boolean): Unsubscribe {
  stage.bounds.set('site', () => stage.boundsOf(['layer', 'element']));
  stage.bounds.set('*', (path) => {
    const row = placedAt(editor.store, path);
    if (row?.size) return UNIT_BOX.clone().applyMatrix4(matrixOf(row));
    return row && new Box3().expandByPoint(new Vector3().copy(row.position));
  });
  // Browser tests check with this that the view follows the data.
  Object.assign(stage.probes, {
    store: () => editor.store,
    thumbnail: () => stage.thumbnail(),
    isStill: () => stage.isStill,
    frames: () => stage.viewports.get().map(({ frames }) => frames),
    camera: () => stage.viewports.get()[0]?.camera.position.toArray(),
    pick: (clientX: number, clientY: number) => stage.viewports.get()[0]!.pick({ clientX, clientY })?.point.toArray(),
    onPage: (x: number, y: number, z: number, index = 0) => {
      const viewport = stage.viewports.get()[index]!;
      return viewport.project({ x, y, z })?.add(viewport.element.getBoundingClientRect()).toArray();
    },
  });
  Object.assign(window, { __site: stage.probes });
  const features = hasTools ? [...TOOLS, ...FEATURES] : FEATURES;
  return all(...features.map((feature) => feature(stage, editor)), aimCamera(stage, editor));
}

/** Starts at the first shot. Without one, frames the site while its layers open, unless the user takes the camera. */
function aimCamera(stage: Stage, { store }: Editor): Unsubscribe {
  const [main] = stage.viewports.get();
  const [shot] = store.get('shot') ?? [];
  if (!main) return all();
  if (shot) {
    const { position: from, target: to } = shot.camera;
    void main.controls.setLookAt(from.x, from.y, from.z, to.x, to.y, to.z);
    return all();
  }
  const frame = (): void => {
    main.frame(stage.boundsOf(['site']), false);
    if (![...stage.loads.get().values()].some(({ state }) => state === 'opening')) stop();
  };
  const stop = all(stage.loads.watch(frame), () => main.controls.removeEventListener('control', stop));
  main.controls.addEventListener('control', stop);
  frame();
  return stop;
}
