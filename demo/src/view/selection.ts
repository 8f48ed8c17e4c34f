/** Selects by click, frames by double click, and outlines what this user and their colleagues have selected. */
import type { Unsubscribe } from 'sharelite';
import { BoxGeometry, EdgesGeometry, Group, type Matrix4, Vector3 } from 'three';
import { LineMaterial } from 'three/addons/lines/LineMaterial.js';
import { LineSegments2 } from 'three/addons/lines/LineSegments2.js';
import { LineSegmentsGeometry } from 'three/addons/lines/LineSegmentsGeometry.js';
import type { Editor } from '../site/editor';
import { tableOf } from '../site/rows';
import { SELECTED_COLOR } from './building';
import type { Stage } from './stage';
import { all, listen, on } from './subscriptions';
import { matrixOf, placedAt } from './transforms';
import type { Viewport } from './viewport';

/** Further selected elements show by their colour alone. */
const MAX_OUTLINES = 100;

export function selectByClick(stage: Stage, { selection, tool }: Editor): Unsubscribe {
  const pathAt = (viewport: Viewport, event: MouseEvent): string | undefined => {
    // The target of the event is the viewport while that has captured the pointer.
    const label = document.elementFromPoint(event.x, event.y)?.closest<HTMLElement>('[data-path]');
    return label?.dataset.path ?? viewport.pick(event)?.path;
  };
  /** The list that a row is in: `route/r1/points` for a point of that route. */
  const listOf = (path: string): string => path.slice(0, path.lastIndexOf('/'));
  /** A double click that ends a drawing is not meant for the camera. */
  let selectingClicks = 0;
  return stage.eachViewport((viewport) =>
    all(
      tool.watch(() => {
        selectingClicks = -1;
      }),
      listen(viewport.onClick, (event) => {
        if (tool.get() !== 'select') return;
        selectingClicks++;
        const path = pathAt(viewport, event);
        if (!(event.shiftKey || event.ctrlKey || event.metaKey)) return selection.set(path ? [path] : []);
        if (!path) return;
        const siblings = selection.get().filter((each) => listOf(each) === listOf(path));
        selection.set(siblings.includes(path) ? siblings.filter((each) => each !== path) : [...siblings, path]);
      }),
      on(viewport.element, 'dblclick', (event) => {
        if (tool.get() !== 'select' || selectingClicks < 1) return;
        const path = pathAt(viewport, event);
        if (path) return viewport.frame(stage.boundsOf([path]));
        const point = viewport.pick(event)?.point;
        if (point) void viewport.controls.moveTo(point.x, point.y, point.z, true);
        else viewport.frame(stage.boundsOf(['site']));
      }),
    ),
  );
}

export function showOutlines(stage: Stage, { store, selection, people }: Editor): Unsubscribe {
  const geometry = new LineSegmentsGeometry().fromEdgesGeometry(new EdgesGeometry(new BoxGeometry()));
  const materials = new Map<string, LineMaterial>();
  const group = new Group();
  const outlined = (): { path: string; color: string }[] => [
    ...people.others.get().flatMap(({ selected, color }) => (selected ? [{ path: selected, color }] : [])),
    ...selection
      .get()
      .slice(0, MAX_OUTLINES)
      .map((path) => ({ path, color: SELECTED_COLOR })),
  ];

  const boxOf = (path: string): Matrix4 | undefined => {
    const row = placedAt(store, path);
    if (row?.size) return matrixOf(row);
    const box = ['layer', 'storey'].includes(tableOf(path)) ? stage.bounds.get(tableOf(path))?.(path) : undefined;
    if (!box || box.isEmpty()) return undefined;
    return matrixOf({ position: box.getCenter(new Vector3()), size: box.getSize(new Vector3()) });
  };

  const update = (): void => {
    group.clear();
    for (const { path, color } of outlined()) {
      const matrix = boxOf(path);
      if (!matrix) continue;
      const look = { color, linewidth: 2, depthTest: false, transparent: true, toneMapped: false };
      if (!materials.has(color)) materials.set(color, new LineMaterial(look));
      const lines = new LineSegments2(geometry, materials.get(color));
      group.add(Object.assign(lines, { name: path, matrix, matrixAutoUpdate: false, renderOrder: 5, raycast() {} }));
    }
    group.updateMatrixWorld(true);
  };

  // Colleagues move their pointers all the time, which needs no frame.
  let last = '';
  const changed = (): void => {
    const now = JSON.stringify(outlined());
    if (now !== last) stage.invalidate();
    last = now;
  };
  stage.probes.outlines = () =>
    group.children.map((lines) => [lines.name, `#${(lines as LineSegments2).material.color.getHexString()}`]);
  stage.scene.add(group);
  return all(listen(stage.beforeDraw, update), selection.watch(changed), people.others.watch(changed), () => {
    group.removeFromParent();
    for (const each of [geometry, ...materials.values()]) each.dispose();
  });
}
