/** Draws annotations: icons and leader lines in WebGL, with labels above. Follows the store row by row. */
import type { ChangeInfo, Store } from 'sharelite';
import type { Cell } from '../cell';
import type { Area } from '../view/labelDrawing';
import type { LabelStyle } from '../view/labelStyle';
import { Labels, type LabelSource } from '../view/labels';
import type { Frame } from '../view/gestures';
import { PointCloud } from '../view/points';
import { Ribbons } from '../view/ribbons';
import type { Stage } from '../view/stage';
import { Annotations } from './annotations';
import type { LayerTable } from './layerTable';
import { labelStyle, pointStyle } from './styles';
import { idIn } from './paths';
import type { Theme } from './theme';

const LAYER_ORDER = { leaders: 5, points: 6 };

export class AnnotationLayer implements LabelSource {
  readonly data: Annotations;
  readonly points: PointCloud;
  readonly labels: Labels;
  /** Whether the labels have loaded. */
  hasLabels = false;
  /** The areas of other labels. Set by the code that draws them. */
  occupied: () => readonly Area[] = () => [];
  private readonly leaders: Ribbons;
  private readonly styles = new Map<number, LabelStyle>();
  private readonly stops: (() => void)[] = [];

  constructor(
    private readonly store: Store,
    private readonly stage: Stage,
    private readonly layers: LayerTable,
    private readonly theme: Cell<Theme>,
    private readonly pinnedIds: () => readonly (string | undefined)[],
  ) {
    this.data = new Annotations(store);
    this.points = new PointCloud(stage.uniforms, 0);
    this.leaders = new Ribbons(stage.uniforms);
    this.labels = new Labels(this);
    this.points.mesh.renderOrder = LAYER_ORDER.points;
    this.leaders.mesh.renderOrder = LAYER_ORDER.leaders;
  }

  async open(): Promise<void> {
    this.stops.push(this.store.subscribe({ rows: 'annotation' }, (_, info) => this.follow(info)));
    await this.data.loadIcons();
    this.redraw();
    this.stage.add(this.leaders.mesh, this.points.mesh);
    this.stage.animate(() => this.points.animated);
    this.stops.push(
      this.layers.watch(() => this.redraw()),
      this.theme.watch(() => this.redraw()),
    );
  }

  /** Loads the labels after the icons, which appear first. */
  async openLabels(): Promise<void> {
    await this.data.loadLabels();
    this.stage.overlay((context) => {
      const moving = this.labels.draw(context, this.stage.camera);
      this.leaders.show(this.labels.leaders);
      return moving;
    });
    this.styles.clear();
    this.hasLabels = true;
    this.stage.invalidate();
  }

  /** Sorts by layer, then by importance. Selected annotations are on top. */
  arrange(): void {
    const levels: number[][] = [[], ...this.layers.rows.map(() => [])];
    for (const index of this.data.importance()) levels[this.layers.rank(this.data.layer(index)) + 1]!.push(index);
    const [none, ...layers] = levels;
    const selected = this.pinned().slice(0, 1);
    const order = new Uint32Array(this.data.index.size + selected.length);
    let at = 0;
    for (const level of [none!, ...layers.reverse(), selected])
      for (let k = level.length - 1; k >= 0; k--) order[at++] = level[k]!;
    this.points.arrange(order);
    this.stage.invalidate();
  }

  close(): void {
    this.stops.forEach((stop) => stop());
  }

  order(): readonly number[] {
    return this.data.importance();
  }
  lon(index: number): number {
    return this.data.lon[index]!;
  }
  lat(index: number): number {
    return this.data.lat[index]!;
  }
  pinned(): readonly number[] {
    return this.pinnedIds()
      .map((id) => this.data.index.get(id ?? '') ?? -1)
      .filter((index) => index >= 0);
  }

  style(index: number): LabelStyle {
    let style = this.styles.get(index);
    if (!style) {
      const read = this.data.read(index);
      style = labelStyle(read, this.layers.style(read('layer')), this.theme.get());
      this.styles.set(index, style);
    }
    return style;
  }

  /** Ids of the annotations whose icons are inside a rectangle on the screen, most important first. */
  within({ left, top, right, bottom }: Frame): string[] {
    const { camera } = this.stage;
    return this.data
      .importance()
      .filter((index) => {
        const drawn = this.points.hitbox(index, camera.zoom);
        if (drawn.radius <= 0) return false;
        const spot = camera.project(this.lon(index), this.lat(index));
        const x = spot.x + drawn.x;
        const y = spot.y + drawn.y;
        return spot.visible && x >= left && x <= right && y >= top && y <= bottom;
      })
      .map((index) => this.data.ids[index]!);
  }

  /** The annotation whose icon is nearest to a pixel, within a finger's width. */
  pick(x: number, y: number): string | undefined {
    const { camera } = this.stage;
    const place = camera.unproject(x, y);
    if (!place) return undefined;
    const degrees = (70 / camera.scale) * (180 / Math.PI);
    const narrow = degrees / Math.max(0.05, Math.cos((place.lat * Math.PI) / 180));
    let best: number | undefined;
    let nearest = Infinity;
    for (const [id, index] of this.data.index) {
      if (Math.abs(this.lat(index) - place.lat) > degrees) continue;
      const across = Math.abs(this.lon(index) - place.lon);
      if (Math.min(across, 360 - across) > narrow || id === '') continue;
      const off = this.offset(index, x, y);
      if (off < nearest) [best, nearest] = [index, off];
    }
    return best === undefined ? undefined : this.data.ids[best];
  }

  /** Distance in pixels between a position and an icon; Infinity if it is out of reach or hidden. */
  private offset(index: number, x: number, y: number): number {
    const drawn = this.points.hitbox(index, this.stage.camera.zoom);
    const spot = this.stage.camera.project(this.lon(index), this.lat(index));
    const off = Math.hypot(spot.x + drawn.x - x, spot.y + drawn.y - y);
    return spot.visible && drawn.radius > 0 && off <= Math.max(7, drawn.radius + 3) ? off : Infinity;
  }

  /** Of 25,000 rows, only changed ones are read again and sent to the GPU. */
  private follow(info: ChangeInfo): void {
    const ids = new Set(info.paths.map(idIn));
    if (ids.has(undefined)) return void this.reload();
    const count = this.data.index.size;
    for (const id of ids) this.refresh(id!);
    if (this.data.index.size !== count) this.arrange();
    this.stage.invalidate();
  }

  private async reload(): Promise<void> {
    const removed = await this.data.loadIcons();
    await this.data.loadLabels();
    removed.forEach((index) => this.points.hide(index));
    this.redraw();
  }

  private refresh(id: string): void {
    const row = this.data.refresh(id);
    if (!row) return;
    this.styles.delete(row.index);
    this.points.reserve(this.data.count);
    if (row.gone) this.points.hide(row.index);
    else this.points.update(row.index, this.pointStyleAt(row.index));
  }

  private redraw(): void {
    this.styles.clear();
    this.points.reserve(this.data.count);
    const first = new Map<string, number>();
    for (const index of this.data.index.values()) {
      const kind = this.data.kind(index);
      const sameKind = kind === undefined ? undefined : first.get(kind);
      if (sameKind !== undefined) {
        this.points.repeat(sameKind, index, this.lon(index), this.lat(index));
        continue;
      }
      this.points.write(index, this.pointStyleAt(index));
      if (kind !== undefined) first.set(kind, index);
    }
    this.points.uploadAll();
    this.arrange();
  }

  private pointStyleAt(index: number): ReturnType<typeof pointStyle> {
    const read = this.data.read(index);
    return pointStyle(read, this.layers.style(read('layer')), this.theme.get());
  }
}
