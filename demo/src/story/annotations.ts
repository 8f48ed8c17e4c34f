/** Shows the annotations: the most important ones in view as markers in the DOM, and all others as dots. */
import { pathTo, type Unsubscribe } from 'sharelite';
import { Vector2 } from 'three';
import { language } from '../language';
import type { Editor } from '../site/editor';
import type { Stage } from '../view/stage';
import { all, listen, on } from '../view/subscriptions';
import { type Entry, indexAnnotations } from './annotationIndex';
import { Dots } from './dots';
import { UNLIMITED } from './marker';
import { MarkerLayer } from './markerLayer';

/** Up to this many annotations all have markers. Of more, each viewport chooses this many, at most one in each cell. */
const MAX_MARKERS = 40;
const CELL = { width: 170, height: 110 };
/** Choosing looks at all annotations, so it does not happen in each frame. */
const CHOOSE_EVERY_MS = 250;
const HOVER_PIXELS = 7;

export function showAnnotations(stage: Stage, editor: Editor): Unsubscribe {
  const { store, selection } = editor;
  const entries = new Map<string, Entry>();
  const layers = new Set<MarkerLayer>();
  /** The annotations that have markers, and the subscriptions to their rows. */
  const marked = new Map<string, Unsubscribe>();
  const dots = new Dots();
  let elements: Record<string, unknown>[] = [];
  let hiddenElements = new Set<unknown>();
  let chosen: string[] = [];
  let hovered: string | undefined;
  let areDotsStale = false;
  let timer: ReturnType<typeof setTimeout> | undefined;

  const isShown = ({ visible, element }: Entry): boolean => visible && !hiddenElements.has(element);
  const rowAt = (path: string) => store.get(path as `annotation/${string}`);
  const showRow = (path: string): void => {
    for (const layer of layers) layer.show(path, marked.has(path) ? rowAt(path) : undefined);
  };

  function drawDots(): void {
    if (!areDotsStale) return;
    areDotsStale = false;
    const unmarked: Entry[] = [];
    for (const [path, entry] of entries) if (isShown(entry) && !marked.has(path)) unmarked.push(entry);
    dots.show(unmarked);
  }

  function invalidateDots(): void {
    if (entries.size <= MAX_MARKERS && !dots.visible) return;
    areDotsStale = true;
    stage.invalidate();
  }

  function updateMarkers(): void {
    const candidates = entries.size <= MAX_MARKERS ? entries.keys() : chosen;
    const paths = [...candidates, ...selection.get().slice(0, MAX_MARKERS), hovered ?? ''];
    const wanted = new Set(paths.filter((path) => entries.has(path) && isShown(entries.get(path)!)));
    for (const path of new Set([...marked.keys(), ...wanted])) {
      if (wanted.has(path) === marked.has(path)) continue;
      marked.get(path)?.();
      const show = (): void => showRow(path);
      if (!marked.delete(path)) marked.set(path, store.subscribe(path, show));
      show();
      invalidateDots();
    }
    for (const layer of layers) layer.invalidate();
  }

  function eachInView(layer: MarkerLayer, visit: (path: string, entry: Entry, point: Vector2) => void): void {
    const { size } = layer.viewport;
    for (const [path, entry] of entries) {
      const point = isShown(entry) ? layer.viewport.project(entry.position) : undefined;
      if (!point || point.x < 0 || point.y < 0 || point.x > size.x || point.y > size.y) continue;
      const { minDistance, maxDistance, position } = entry;
      const distance = layer.distanceTo(position) ?? minDistance;
      if (distance >= minDistance && (distance <= maxDistance || maxDistance >= UNLIMITED)) visit(path, entry, point);
    }
  }

  function mostImportant(layer: MarkerLayer): string[] {
    const best = new Map<number, { path: string; rank: number }>();
    eachInView(layer, (path, { priority }, { x, y }) => {
      const cell = Math.floor(x / CELL.width) * 1000 + Math.floor(y / CELL.height);
      // Among equals, a marker stays, so that they do not flicker while the camera moves.
      const rank = priority + (marked.has(path) ? 0.5 : 0);
      if (rank > (best.get(cell)?.rank ?? -Infinity)) best.set(cell, { path, rank });
    });
    const ranked = [...best.values()].sort((a, b) => b.rank - a.rank);
    return ranked.slice(0, MAX_MARKERS).map(({ path }) => path);
  }

  function choose(): void {
    clearTimeout(timer);
    timer = undefined;
    chosen = entries.size > MAX_MARKERS ? [...layers].flatMap(mostImportant) : [...entries.keys()];
    updateMarkers();
  }

  function chooseSoon(): void {
    if (entries.size > MAX_MARKERS) timer ??= setTimeout(choose, CHOOSE_EVERY_MS);
  }

  /** Gives the dot under the pointer a marker. A finger cannot hover, so its first tap does this. */
  function hover(layer: MarkerLayer, event: PointerEvent): void {
    if (!dots.visible || event.buttons !== 0 || !(event.target instanceof HTMLCanvasElement)) return;
    const pointer = new Vector2(event.offsetX, event.offsetY);
    let nearest = HOVER_PIXELS * (event.pointerType === 'touch' ? 2 : 1);
    hovered = undefined;
    eachInView(layer, (path, _, point) => {
      const distance = point.distanceTo(pointer);
      if (distance < nearest) [nearest, hovered] = [distance, path];
    });
    updateMarkers();
  }

  /** An annotation of an element disappears with the element's storey. */
  function hideWithStoreys(): void {
    const hidden = elements.filter(
      (row) => !stage.shows(pathTo('storey', String(row.storey)), { visible: row.visible !== 0 }),
    );
    hiddenElements = new Set(hidden.map(({ id }) => id));
    invalidateDots();
    choose();
  }

  function onIndexChanged(path?: string): void {
    if (path === undefined || !marked.has(path)) invalidateDots();
    if (path === undefined) return choose();
    updateMarkers();
    chooseSoon();
  }

  stage.scene.add(dots);
  Object.assign(stage.probes, {
    annotationCount: () => dots.dotCount + ([...layers][0]?.markers.size ?? 0),
    /** The row as its marker shows it, and the marker's place in the viewport. Undefined while it is only a dot. */
    annotation(id: string, viewport = 0) {
      const marker = [...layers][viewport]?.markers.get(pathTo('annotation', id));
      if (!marker) return undefined;
      const [x, y] = marker.element.style.translate.split(' ').map(Number.parseFloat);
      const hasLabel = marker.label.checkVisibility({ visibilityProperty: true });
      return { ...marker.row, x, y, iconSize: marker.icon.offsetWidth, label: hasLabel && marker.label.textContent };
    },
  });
  return all(
    listen(stage.beforeDraw, drawDots),
    stage.eachViewport((viewport) => {
      const layer = new MarkerLayer(viewport, editor);
      layers.add(layer);
      for (const path of marked.keys()) layer.show(path, rowAt(path));
      return all(
        listen(viewport.onDraw, chooseSoon),
        on(viewport.element, 'pointermove', (event) => hover(layer, event)),
        on(viewport.element, 'pointerup', (event) => hover(layer, event)),
        () => layers.delete(layer),
        () => layer.dispose(),
      );
    }),
    indexAnnotations(store, entries, onIndexChanged, editor.report),
    store.subscribe(
      { sql: 'SELECT element.id, storey, storey.visible FROM element JOIN storey ON storey.id = element.storey' },
      (rows) => {
        elements = rows;
        hideWithStoreys();
      },
    ),
    stage.staging.watch(hideWithStoreys),
    selection.watch(updateMarkers),
    language.watch(() => [...marked.keys()].forEach(showRow)),
    () => all(...marked.values())(),
    () => clearTimeout(timer),
    () => dots.dispose(),
  );
}
