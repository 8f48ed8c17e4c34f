/** Draws routes: great circles through their points, with handles and chevrons for the direction. */
import type { Store } from 'sharelite';
import type { Cell } from '../cell';
import { arc, greatCircle, type Place } from '../geo';
import type { ScreenPoint } from '../view/camera';
import { overlaps, type Area } from '../view/labelDrawing';
import { PLAIN_POINT, PointCloud, type PointStyle } from '../view/points';
import { Ribbons, strokeOf, type Piece } from '../view/ribbons';
import type { Stage } from '../view/stage';
import type { LayerTable } from './layerTable';
import { pathTo, rowOf } from './paths';
import type { Theme } from './theme';

export interface RoutePoint extends Place {
  id: string;
  name: string;
  stop: boolean;
  alt: number;
}
export interface Route {
  id: string;
  title: string;
  visible: boolean;
  closed: boolean;
  layer?: string | null;
  line: { color: string; opacity: number; width: number; dash: string; cap: string; arrows: boolean };
  points: RoutePoint[];
}

interface Handle {
  path: string;
  route: string;
  point: RoutePoint;
}
const LAYER_ORDER = { lines: 4, handles: 7 };
const STEP_DEGREES = 1.5;

export class RouteLayer {
  routes: Route[] = [];
  readonly handles: PointCloud;
  /** The areas of stop names in this frame. */
  readonly names: Area[] = [];
  private handleAt: Handle[] = [];
  private readonly ribbons = new Map<string, { ribbons: Ribbons; route: Route }>();
  private readonly stops: (() => void)[] = [];

  constructor(
    private readonly store: Store,
    private readonly stage: Stage,
    private readonly layers: LayerTable,
    private readonly theme: Cell<Theme>,
    private readonly selected: Cell<string | undefined>,
  ) {
    this.handles = new PointCloud(stage.uniforms, 0);
    this.handles.mesh.renderOrder = LAYER_ORDER.handles;
    stage.add(this.handles.mesh);
    stage.overlay((context) => this.drawNames(context));
    this.stops.push(
      store.subscribe('route', () => this.read()),
      layers.watch(() => this.redraw()),
      theme.watch(() => this.redraw()),
      selected.watch(() => this.showHandles()),
    );
  }

  open(): void {
    this.read();
  }

  close(): void {
    this.stops.forEach((stop) => stop());
  }

  /** The path of the route point at a pixel. */
  pickPoint(x: number, y: number): string | undefined {
    return this.nearest(x, y, (handle) => handle.path);
  }

  /** The path of the route whose line is at a pixel. */
  pickLine(x: number, y: number): string | undefined {
    const hit = this.routes.find(
      (route) =>
        this.isVisible(route) &&
        this.legs(route).some((leg) =>
          near(
            leg.map((place) => this.stage.camera.project(place.lon, place.lat)),
            x,
            y,
            Math.max(5, route.line.width),
          ),
        ),
    );
    return hit && pathTo('route', hit.id);
  }

  point(path: string): RoutePoint | undefined {
    return this.handleAt.find((handle) => handle.path === path)?.point;
  }

  private nearest(x: number, y: number, select: (handle: Handle) => string): string | undefined {
    let best: Handle | undefined;
    let minDistance = 11;
    for (const handle of this.handleAt) {
      const spot = this.stage.camera.project(handle.point.lon, handle.point.lat);
      const off = Math.hypot(spot.x - x, spot.y - y);
      if (spot.visible && off < minDistance) [best, minDistance] = [handle, off];
    }
    return best && select(best);
  }

  private isVisible(route: Route): boolean {
    return route.visible && this.layers.style(route.layer ?? undefined).visible;
  }

  /** Unchanged rows are the same objects as before, so only the others are built again. */
  private read(): void {
    this.routes = this.store.get('route') ?? [];
    const ids = new Set(this.routes.map((route) => route.id));
    for (const [id, { ribbons }] of [...this.ribbons]) {
      if (ids.has(id)) continue;
      this.stage.remove(ribbons.mesh);
      ribbons.dispose();
      this.ribbons.delete(id);
    }
    for (const route of this.routes) if (this.ribbons.get(route.id)?.route !== route) this.build(route);
    this.showHandles();
  }

  private redraw(): void {
    this.routes.forEach((route) => this.build(route));
    this.showHandles();
  }

  private build(route: Route): void {
    let built = this.ribbons.get(route.id);
    if (!built) {
      built = { ribbons: new Ribbons(this.stage.uniforms), route };
      built.ribbons.mesh.renderOrder = LAYER_ORDER.lines;
      this.ribbons.set(route.id, built);
      this.stage.add(built.ribbons.mesh);
    }
    built.route = route;
    built.ribbons.show(this.pieces(route));
    this.stage.invalidate();
  }

  private legs(route: Route): Place[][] {
    const ends = route.closed && route.points.length > 2 ? [...route.points, route.points[0]!] : route.points;
    return ends.slice(1).map((to, k) => greatCircle(ends[k]!, to, STEP_DEGREES));
  }

  private pieces(route: Route): Piece[] {
    if (!this.isVisible(route)) return [];
    const { line } = route;
    const stroke = strokeOf(
      line.color,
      line.opacity * this.layers.style(route.layer ?? undefined).opacity,
      line.width,
      line.dash,
      line.cap,
    );
    let along = 0;
    return this.legs(route).flatMap((leg) =>
      leg.slice(1).map((to, k) => {
        const from = leg[k]!;
        const start = along;
        along += arc(from, to);
        return { from: { ...from, along: start }, to: { ...to, along }, stroke };
      }),
    );
  }

  private showHandles(): void {
    const selected = this.selected.get();
    this.handleAt = this.routes
      .filter((route) => this.isVisible(route))
      .flatMap((route) =>
        route.points.map((point) => ({ path: pathTo('route', route.id, 'points', point.id), route: route.id, point })),
      );
    this.handles.reserve(this.handleAt.length);
    this.handleAt.forEach((handle, index) => this.handles.write(index, this.handleStyle(handle, selected)));
    this.handles.uploadAll();
    this.stage.invalidate();
  }

  private handleStyle({ path, route, point }: Handle, selected: string | undefined): PointStyle {
    const { line } = this.routes.find((other) => other.id === route)!;
    const theme = this.theme.get();
    const inSelected = selected !== undefined && rowOf(selected) === pathTo('route', route);
    const size = path === selected ? 13 : inSelected ? 10 : point.stop ? 8 : 6;
    return {
      ...PLAIN_POINT,
      lon: point.lon,
      lat: point.lat,
      alt: point.alt,
      size,
      color: inSelected ? theme.paper : line.color,
      opacity: 1,
      outline: {
        color: inSelected ? line.color : theme.paper,
        opacity: 1,
        width: inSelected ? 2.5 : 1.5,
        dash: 'solid',
      },
    };
  }

  private drawNames(context: CanvasRenderingContext2D): boolean {
    const selected = this.selected.get();
    context.textAlign = 'center';
    this.names.length = 0;
    for (const route of this.routes) {
      if (!this.isVisible(route)) continue;
      if (route.line.arrows) this.drawChevrons(context, route);
      if (selected && rowOf(selected) === pathTo('route', route.id)) this.drawStops(context, route);
    }
    return false;
  }

  private drawStops(context: CanvasRenderingContext2D, route: Route): void {
    const theme = this.theme.get();
    context.font = "600 11px 'Inter Variable', system-ui, sans-serif";
    context.textBaseline = 'top';
    context.lineWidth = 3;
    context.lineJoin = 'round';
    context.letterSpacing = '0px';
    route.points.forEach((point, k) => {
      const spot = this.stage.camera.project(point.lon, point.lat);
      if (!spot.visible) return;
      // The full name if there is room, otherwise the number, otherwise nothing.
      const name = [...(point.name ? [`${k + 1} · ${point.name}`] : []), String(k + 1)].find((text) =>
        this.reserveArea(context, text, spot),
      );
      if (name === undefined) return;
      context.strokeStyle = theme.paper;
      context.strokeText(name, spot.x, spot.y + 10);
      context.fillStyle = theme.ink;
      context.fillText(name, spot.x, spot.y + 10);
    });
  }

  private reserveArea(context: CanvasRenderingContext2D, text: string, { x, y }: ScreenPoint): boolean {
    const width = context.measureText(text).width + 6;
    const area = { x: x - width / 2, y: y + 8, width, height: 15 };
    if (this.names.some((other) => overlaps(area, other))) return false;
    this.names.push(area);
    return true;
  }

  private drawChevrons(context: CanvasRenderingContext2D, route: Route): void {
    context.strokeStyle = route.line.color;
    context.lineWidth = Math.max(1.5, route.line.width * 0.7);
    context.lineCap = 'round';
    const { camera } = this.stage;
    for (const leg of this.legs(route)) {
      const k = Math.floor(leg.length / 2);
      const a = camera.project(leg[k - 1]!.lon, leg[k - 1]!.lat);
      const b = camera.project(leg[k]!.lon, leg[k]!.lat);
      if (!a.visible || !b.visible) continue;
      const turn = Math.atan2(b.y - a.y, b.x - a.x);
      const size = 4 + route.line.width;
      const x = leg.length === 2 ? (a.x + b.x) / 2 : b.x;
      const y = leg.length === 2 ? (a.y + b.y) / 2 : b.y;
      context.beginPath();
      context.moveTo(x - size * Math.cos(turn - 0.6), y - size * Math.sin(turn - 0.6));
      context.lineTo(x, y);
      context.lineTo(x - size * Math.cos(turn + 0.6), y - size * Math.sin(turn + 0.6));
      context.stroke();
    }
  }
}

/** Whether a pixel is within `reach` of a line on the screen. */
function near(spots: ScreenPoint[], x: number, y: number, reach: number): boolean {
  return spots.slice(1).some((b, k) => {
    const a = spots[k]!;
    if (!a.visible || !b.visible) return false;
    const dx = b.x - a.x;
    const dy = b.y - a.y;
    const t = Math.min(1, Math.max(0, ((x - a.x) * dx + (y - a.y) * dy) / (dx * dx + dy * dy || 1)));
    return Math.hypot(a.x + dx * t - x, a.y + dy * t - y) <= reach;
  });
}
