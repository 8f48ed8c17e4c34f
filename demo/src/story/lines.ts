/** Shows drawings, measurements and routes, with their lengths and the handles of their points. */
import { pathTo, type Unsubscribe } from 'sharelite';
import { Box3, type Intersection, Vector3 } from 'three';
import { Line2 } from 'three/addons/lines/Line2.js';
import { language, t } from '../language';
import type { Editor } from '../site/editor';
import type { Drawing, Route } from '../site/rows';
import { bindRows, type RowView } from '../view/bindRows';
import type { Stage } from '../view/stage';
import { all, listen } from '../view/subscriptions';
import type { Viewport } from '../view/viewport';
import { type Pin, PinLayer } from './pins';
import { areaVector, curveThrough, Polyline, positionsOf } from './polyline';

/** A label needs a line that is this long on the screen. */
const MIN_PIXELS = { length: 220, selectedLength: 56, total: 50 };
const SAMPLES_PER_POINT = 12;
/** How much wider a line is for the pointer. */
const PICK_PIXELS = 10;

const pointPath = (line: string, id: string): string => pathTo(`${line}/points` as `drawing/${string}/points`, id);

export function showLines(stage: Stage, editor: Editor): Unsubscribe {
  const { store, selection, tool } = editor;
  const shown = new Map<string, { row: Drawing | Route; points: Vector3[]; polyline: Polyline }>();
  const isSelected = (path: string): boolean => selection.get().some((each) => `${each}/`.startsWith(`${path}/`));

  function showCoveredParts(): void {
    for (const [path, { row, polyline }] of shown) {
      const isMeasured = 'measured' in row && row.measured;
      polyline.covered.visible = polyline.line.visible && (isMeasured || isSelected(path));
    }
  }

  function create(path: string): RowView<Drawing | Route> {
    const polyline = new Polyline();
    polyline.line.userData.path = path;
    // For the tools, a line is not a surface.
    polyline.line.raycast = (raycaster, hits) => {
      if (tool.get() !== 'select' || !polyline.line.visible) return;
      const own: Intersection[] = [];
      raycaster.params.Line2 = { threshold: PICK_PIXELS };
      Line2.prototype.raycast.call(polyline.line, raycaster, own);
      // It must win against the surface that it lies on.
      hits.push(...own.map((hit) => ({ ...hit, distance: hit.distance * 0.97 })));
    };
    stage.scene.add(polyline);
    return {
      update(row) {
        const points = positionsOf(row);
        const isCurve = 'speed' in row && points.length > 2;
        const course = isCurve ? curveThrough(points).getPoints(points.length * SAMPLES_PER_POINT) : points;
        polyline.update(course, row.line, 'closed' in row && row.closed ? row.fill : undefined);
        polyline.visible = row.visible;
        shown.set(path, { row, points, polyline });
        stage.invalidate();
      },
      dispose() {
        shown.delete(path);
        polyline.dispose();
        stage.invalidate();
      },
    };
  }

  function* pinsIn(viewport: Viewport): Iterable<Pin> {
    for (const [path, { row, points }] of shown) {
      if (!row.visible) continue;
      if ('measured' in row && row.measured) yield* measurements(viewport, path, row, points, isSelected(path));
      if (!isSelected(path)) continue;
      for (const [at, { id, position }] of row.points.entries()) {
        const key = pointPath(path, id);
        const state = tool.get() !== 'select' ? 'inert' : selection.get().includes(key) ? 'selected' : '';
        const text = t('Point {number}', { number: at + 1 });
        yield { key, path: key, position, className: `pin-handle ${state}`, color: row.line.color, text };
      }
    }
  }

  function boundsOf(path: string): Box3 | undefined {
    const [table, key, ...point] = path.split('/');
    const line = shown.get(`${table}/${key}`);
    const isMeant = (id: string): boolean => point.length === 0 || pointPath(`${table}/${key}`, id) === path;
    return line && new Box3().setFromPoints(line.points.filter((_, at) => isMeant(line.row.points[at]!.id)));
  }

  stage.bounds.set('drawing', boundsOf).set('route', boundsOf);
  stage.probes.lines = () =>
    Object.fromEntries(
      [...shown].map(([path, { points, polyline }]) => {
        const { visible, line, fill } = polyline;
        const { linewidth: width, dashed } = line.material;
        return [path, { points, visible: visible && line.visible, filled: fill.visible, width, dashed }];
      }),
    );
  return all(
    listen(stage.beforeDraw, showCoveredParts),
    bindRows(store, 'drawing', create),
    bindRows(store, 'route', create),
    stage.eachViewport((viewport) => {
      const layer = new PinLayer(viewport, editor);
      return all(
        listen(viewport.onDraw, () => layer.show(pinsIn(viewport))),
        () => layer.dispose(),
      );
    }),
    selection.watch(stage.invalidate),
    tool.watch(stage.invalidate),
    language.watch(stage.invalidate),
  );
}

function* measurements(
  viewport: Viewport,
  path: string,
  row: Drawing,
  points: Vector3[],
  isSelected: boolean,
): Iterable<Pin> {
  if (points.length < 2) return;
  const isArea = row.closed && points.length > 2;
  const sides = points.slice(0, isArea ? undefined : -1).map((start, at) => {
    const end = points[(at + 1) % points.length]!;
    const [from, to] = [viewport.project(start), viewport.project(end)];
    const pixels = from && to ? from.distanceTo(to) : Infinity;
    return { middle: start.clone().lerp(end, 0.5), metres: start.distanceTo(end), pixels };
  });
  const sum = (of: 'metres' | 'pixels'): number => sides.reduce((total, side) => total + side[of], 0);
  if (!isSelected && sum('pixels') < MIN_PIXELS.total) return;

  const { color } = row.line;
  const total = { key: path, color, className: 'pin-total', text: t('{length} m', { length: figure(sum('metres')) }) };
  if (sides.length === 1) return yield { ...total, position: sides[0]!.middle };
  if (isArea) {
    const area = t('{area} m²', { area: figure(areaVector(points).length()) });
    const position = new Box3().setFromPoints(points).getCenter(new Vector3());
    yield { ...total, position, text: isSelected ? `${area} · ${total.text}` : area };
  } else yield { ...total, position: points.at(-1)!, className: 'pin-total above' };
  for (const [at, { middle, metres, pixels }] of sides.entries()) {
    if (pixels < (isSelected ? MIN_PIXELS.selectedLength : MIN_PIXELS.length)) continue;
    const text = t('{length} m', { length: figure(metres) });
    yield { key: `${path} ${at}`, position: middle, className: 'pin-length', color, text };
  }
}

/** Centimetres for short lengths, fewer digits for long ones. `t` formats the number for the page's language. */
const figure = (value: number): number => Number(value.toFixed(value < 100 ? 2 : 1));
