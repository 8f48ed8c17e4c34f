/** The scene: draws the store's data and handles pointer input on the map. */
import type { Store } from 'sharelite';
import type { Selection } from '../app/selection';
import { Cell } from '../cell';
import type { Place } from '../geo';
import { Gestures, type Frame, type PointerHandler } from '../view/gestures';
import type { Ground } from '../view/ground';
import type { Stage } from '../view/stage';
import { AnnotationLayer } from './annotationLayer';
import { AreaLayer } from './areaLayer';
import type { Editing } from './editing';
import { flatten } from './fields';
import { Group, GroupDrag, MAX_SELECTED, roundDegrees, normalizePosition } from './group';
import { LayerTable } from './layerTable';
import { groundStyle } from './styles';
import { Markers, type Mark } from './markers';
import { idIn, pathTo, rowOf, tableOf } from './paths';
import type { People } from './people';
import { RouteLayer } from './routeLayer';
import type { Theme } from './theme';

export interface Hover {
  path: string;
  x: number;
  y: number;
}

/** Below this zoom, the whole globe fits into a normal window. */
const WHOLE_GLOBE_ZOOM = 2.5;

export class World implements PointerHandler {
  readonly selected = new Cell<string | undefined>(undefined);
  readonly group = new Group(this.selected);
  readonly hovered = new Cell<Hover | undefined>(undefined);
  readonly round = new Cell(true);
  readonly layers: LayerTable;
  readonly annotations: AnnotationLayer;
  readonly routes: RouteLayer;
  readonly areas: AreaLayer;
  readonly gestures: Gestures;
  markers: Markers | undefined;
  private grabbed: { path: string; moved: boolean; together?: GroupDrag } | undefined;
  private selectionBox: Frame | undefined;
  private lastPlace: Place | undefined;
  /** An object that the user chose before the objects had loaded. */
  private destination: Parameters<World['goTo']> | undefined;
  private frameRequest = 0;
  private readonly stops: (() => void)[] = [];

  constructor(
    readonly stage: Stage,
    private readonly ground: Ground,
    readonly store: Store,
    readonly editing: Editing,
    readonly people: People,
    readonly theme: Cell<Theme>,
  ) {
    this.layers = new LayerTable(store);
    this.areas = new AreaLayer(store, this.stage, this.layers);
    this.annotations = new AnnotationLayer(store, this.stage, this.layers, theme, () => [
      this.selectedAnnotation(),
      this.hoveredAnnotation(),
    ]);
    this.routes = new RouteLayer(store, this.stage, this.layers, theme, this.selected);
    this.annotations.occupied = () => this.routes.names;
    this.gestures = new Gestures(this.stage, this.stage.overlayCanvas, this);
    this.stops.push(
      store.subscribe('scene', () => this.showGround()),
      theme.watch(() => this.showGround()),
      this.selected.watch((selected) => {
        people.publish({ selected });
        this.annotations.arrange();
      }),
      this.hovered.watch(() => this.stage.invalidate()),
      this.group.rows.watch(() => this.stage.invalidate()),
      editing.session.watch((session) => people.publish({ editing: session !== undefined })),
    );
    editing.spread = (path) => this.group.spread(path);
    this.showGround();
    this.restoreView();
  }

  /** Loads the objects and starts drawing. */
  async open(): Promise<void> {
    this.areas.open();
    this.routes.open();
    await this.annotations.open();
    const markers = new Markers(
      this.stage,
      this.people,
      (path) => this.mark(path),
      () => ({
        selected: this.selected.get(),
        group: this.group.rows.get(),
        hovered: this.hovered.get()?.path,
        frame: this.selectionBox,
        accent: this.theme.get().accent,
      }),
    );
    this.markers = markers;
    this.annotations.occupied = () => [...this.routes.names, ...markers.tags];
    this.stage.open();
    if (this.destination) this.goTo(...this.destination);
  }

  close(): void {
    this.stops.forEach((stop) => stop());
    this.gestures.dispose();
    for (const part of [this.layers, this.annotations, this.routes, this.areas]) part.close();
  }

  get selection(): Selection {
    return { selected: this.selected, group: this.group, goTo: (path, closer) => this.goTo(path, closer) };
  }

  /** Moves the map to an object. */
  goTo(path: string, closer = 5): void {
    this.destination = this.markers ? undefined : [path, closer];
    const place = this.place(path);
    if (place) this.stage.flyTo({ lon: place.lon, lat: place.lat, zoom: Math.max(this.stage.camera.zoom, closer) });
  }

  setRound(round: boolean): void {
    this.round.set(round);
    this.stage.setRoundness(round ? 1 : 0);
  }

  // The hovered object.

  hover(x: number, y: number, place: Place | undefined): void {
    this.people.publish({ at: place });
    if (this.grabbed) return;
    const path = this.pick(x, y, place);
    this.hovered.set(path && tableOf(path) !== 'area' ? { path, x, y } : undefined);
    this.stage.overlayCanvas.style.cursor = this.cursor(path);
  }

  leave(): void {
    this.people.publish({ at: undefined });
    this.hovered.set(undefined);
  }

  click(x: number, y: number, place: Place | undefined, more: boolean): void {
    const path = this.pick(x, y, place);
    if (more && path && tableOf(path) === 'annotation') return this.group.toggle(path);
    if (more) return;
    this.group.rows.set([]);
    this.selected.set(path);
  }

  frame(box: Frame | undefined): void {
    this.selectionBox = box;
    this.stage.invalidate();
  }

  enclose(box: Frame): void {
    const found = this.annotations
      .within(box)
      .filter((id) => this.selectable(id))
      .slice(0, MAX_SELECTED);
    if (found.length > 0) this.group.set(found.map((id) => pathTo('annotation', id)));
  }

  /** Moves the selected objects by pixels, for keyboard users. */
  nudge(right: number, down: number): void {
    const { camera } = this.stage;
    const degrees = 180 / Math.PI / camera.scale;
    this.editing.setAll(
      this.movable(this.group.all()).flatMap((path) => {
        const place = this.place(path);
        if (!place) return [];
        const east = (right * degrees) / Math.max(0.05, Math.cos((place.lat * Math.PI) / 180));
        return [[`${path}/position`, normalizePosition(place.lon + east, place.lat - down * degrees)]];
      }),
      'nudge',
    );
  }

  grab(x: number, y: number): boolean {
    if (this.readOnly) return false;
    const annotation = this.draggable(this.annotations.pick(x, y));
    // Objects of a multiple selection take precedence over their neighbours.
    const path = annotation && this.group.has(annotation) ? annotation : (this.routes.pickPoint(x, y) ?? annotation);
    if (!path) return false;
    const together = this.group.has(path)
      ? { together: new GroupDrag(path, this.movable(this.group.rows.get()), (one) => this.place(one)) }
      : {};
    this.grabbed = { path, moved: false, ...together };
    return true;
  }

  drag(place: Place): void {
    const grabbed = this.grabbed;
    if (!grabbed) return;
    if (!grabbed.moved) {
      grabbed.moved = true;
      this.hovered.set(undefined);
      this.selected.set(grabbed.path);
      this.editing.beginInteraction();
    }
    if (grabbed.together) return this.dragTogether(grabbed.together, place);
    const value = { lon: roundDegrees(place.lon), lat: roundDegrees(place.lat) };
    this.editing.set(tableOf(grabbed.path) === 'route' ? grabbed.path : `${grabbed.path}/position`, value);
  }

  /** Moves hundreds of rows at most once per frame, however often the pointer moves. */
  private dragTogether(together: GroupDrag, place: Place): void {
    this.lastPlace = place;
    this.frameRequest ||= requestAnimationFrame(() => this.flushDrag(together));
  }

  private flushDrag(together: GroupDrag | undefined): void {
    cancelAnimationFrame(this.frameRequest);
    this.frameRequest = 0;
    if (together && this.lastPlace) this.editing.setAll(together.to(this.lastPlace));
    this.lastPlace = undefined;
  }

  drop(cancelled: boolean): void {
    this.flushDrag(cancelled ? undefined : this.grabbed?.together);
    if (this.grabbed?.moved) {
      if (cancelled) this.editing.cancelInteraction();
      else this.editing.endInteraction();
    }
    this.grabbed = undefined;
  }

  private get readOnly(): boolean {
    return this.editing.readOnly;
  }

  private pick(x: number, y: number, place: Place | undefined): string | undefined {
    const id = this.annotations.pick(x, y);
    return (
      this.routes.pickPoint(x, y) ??
      (id !== undefined && this.selectable(id) ? pathTo('annotation', id) : undefined) ??
      this.routes.pickLine(x, y) ??
      (place && this.areas.pick(place))
    );
  }

  private reader(id: string): ReturnType<AnnotationLayer['data']['read']> {
    return this.annotations.data.read(this.annotations.data.index.get(id) ?? -1);
  }

  private selectable(id: string): boolean {
    return this.reader(id)('interaction.selectable') !== false;
  }

  /** Only selected objects can be dragged, so that panning over 25,000 icons moves none of them. */
  private draggable(id: string | undefined): string | undefined {
    if (id === undefined) return undefined;
    const path = pathTo('annotation', id);
    return path === this.selected.get() || this.group.has(path) ? this.movable([path])[0] : undefined;
  }

  private movable(paths: readonly string[]): string[] {
    return paths.filter((path) => {
      if (tableOf(path) !== 'annotation' || !this.editing.canWrite(`${path}/position`)) return false;
      const read = this.reader(idIn(path)!);
      return read('locked') !== true && read('interaction.draggable') !== false;
    });
  }

  private cursor(path: string | undefined): string {
    if (!path || tableOf(path) === 'area') return 'grab';
    if (this.readOnly) return 'pointer';
    if (tableOf(path) === 'route') return path === rowOf(path) ? 'pointer' : 'move';
    return this.selected.get() === path || this.group.has(path)
      ? 'move'
      : String(this.reader(idIn(path)!)('interaction.cursor') ?? 'pointer');
  }

  private selectedAnnotation(): string | undefined {
    return annotationIn(this.selected.get());
  }
  private hoveredAnnotation(): string | undefined {
    return annotationIn(this.hovered.get()?.path);
  }

  private place(path: string): Place | undefined {
    const id = idIn(path);
    if (tableOf(path) === 'annotation') {
      const index = this.annotations.data.index.get(id ?? '');
      return index === undefined ? undefined : { lon: this.annotations.lon(index), lat: this.annotations.lat(index) };
    }
    if (tableOf(path) === 'route')
      return this.routes.point(path) ?? middle(this.routes.routes.find((route) => route.id === id)?.points);
    return middle(this.areas.areas.find((area) => area.id === id)?.corners);
  }

  private mark(path: string): Mark | undefined {
    const table = tableOf(path);
    if (table !== 'annotation' && (table !== 'route' || path === rowOf(path))) return undefined;
    const place = this.place(path);
    if (!place) return undefined;
    const spot = this.stage.camera.project(place.lon, place.lat);
    if (!spot.visible) return undefined;
    const index = this.annotations.data.index.get(idIn(path)!);
    if (table === 'route' || index === undefined) return { x: spot.x, y: spot.y, radius: 8 };
    const box = this.annotations.points.hitbox(index, this.stage.camera.zoom);
    return { x: spot.x + box.x, y: spot.y + box.y, radius: Math.max(4, box.radius) };
  }

  private showGround(): void {
    const scene = flatten(this.store.get('scene'));
    this.ground.show(groundStyle((name) => scene[name], this.theme.get()));
    this.stage.uniforms.shared.uExaggeration.value = Number(scene['exaggeration'] ?? 1);
    this.stage.invalidate();
  }

  /**
   * If the scene starts with the whole globe, makes it fit into small windows too. `width` and `height` are those of
   * the free area.
   */
  fit(width: number, height: number): void {
    const { camera } = this.stage;
    if (camera.zoom < WHOLE_GLOBE_ZOOM)
      camera.set({ zoom: Math.min(camera.zoom, camera.zoomForDiameter(0.94 * Math.min(width, height))) });
  }

  /** Restores the scene's stored view. */
  private restoreView(): void {
    const scene = flatten(this.store.get('scene'));
    const at = (name: string): number => Number(scene[`view.${name}`] ?? 0);
    this.stage.camera.set({
      lon: at('lon'),
      lat: at('lat'),
      zoom: at('zoom'),
      pitch: at('pitch'),
      bearing: at('bearing'),
    });
  }
}

function annotationIn(path: string | undefined): string | undefined {
  return path && tableOf(path) === 'annotation' ? idIn(path) : undefined;
}

function middle(places: Place[] | undefined): Place | undefined {
  if (!places?.length) return undefined;
  const sum = places
    .map(({ lon, lat }) => [Math.cos((lon * Math.PI) / 180), Math.sin((lon * Math.PI) / 180), lat] as const)
    .reduce((a, b) => [a[0] + b[0], a[1] + b[1], a[2] + b[2]] as const, [0, 0, 0] as const);
  return { lon: (Math.atan2(sum[1], sum[0]) * 180) / Math.PI, lat: sum[2] / places.length };
}
