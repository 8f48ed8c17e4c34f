/**
 * Draws labels on a canvas above the WebGL one, most important first and without overlaps. Passes the leader lines of
 * visible labels to WebGL.
 */
import { clamp, wrapDegrees } from '../geo';
import type { Camera, ScreenPoint } from './camera';
import { boxOf, drawLabel, overlaps, type Area, type Box } from './labelDrawing';
import type { LabelStyle } from './labelStyle';
import { leaderPieces } from './leaders';
import type { Piece } from './ribbons';

/** The labels to draw. `order`: indexes, most important first. */
export interface LabelSource {
  order(): readonly number[];
  lon(index: number): number;
  lat(index: number): number;
  style(index: number): LabelStyle;
  /** Labels that are always shown (selected or hovered), even over others. */
  pinned(): readonly number[];
  /** Areas that are already occupied. */
  occupied(): readonly Area[];
}

interface PlacedLabel {
  index: number;
  style: LabelStyle;
  box: Box;
  spot: ScreenPoint;
}

const NOWHERE: Box = { x: -1e6, y: -1e6, width: 0, height: 0, lines: [] };
const MAX_CANDIDATES = 2500;
const PIXELS_PER_LABEL = 19_000;
const FADE_MS = 220;
const MAX_FRAME_MS = 110;

export class Labels {
  /** The labels of the last frame, for `probe.ts`. */
  placed: PlacedLabel[] = [];
  leaders: Piece[] = [];
  private readonly alphas = new Map<number, number>();
  private drawnAt = 0;

  constructor(private readonly source: LabelSource) {}

  /** Draws one frame. Returns whether labels are still fading. */
  draw(context: CanvasRenderingContext2D, camera: Camera): boolean {
    this.place(context, camera);
    const now = new Set(this.placed.map((label) => label.index));
    const step = this.step();
    let moving = this.fade(now, step);
    this.leaders = [];
    for (const label of [...this.placed].reverse()) {
      const alpha = this.alphas.get(label.index) ?? 1;
      drawLabel(context, label.style, label.box, label.spot, alpha);
      const { index, style } = label;
      if (style.leader)
        this.leaders.push(...leaderPieces(style.leader, this.source.lon(index), this.source.lat(index), alpha));
    }
    for (const index of [...this.alphas.keys()])
      if (!now.has(index)) moving = this.drawLeaving(context, camera, index, step) || moving;
    return moving;
  }

  private place(context: CanvasRenderingContext2D, camera: Camera): void {
    const budget = clamp(Math.round((camera.width * camera.height) / PIXELS_PER_LABEL), 12, 110);
    const pinned = this.source.pinned();
    this.placed = [];
    for (const index of pinned) this.tryPlace(context, camera, index, true);
    const near = reach(camera);
    let tested = 0;
    for (const index of this.source.order()) {
      if (this.placed.length >= budget || tested > MAX_CANDIDATES) break;
      if (
        Math.abs(this.source.lat(index) - camera.lat) > near.lat ||
        Math.abs(wrapDegrees(this.source.lon(index) - camera.lon)) > near.lon
      )
        continue;
      tested++;
      if (!pinned.includes(index)) this.tryPlace(context, camera, index, false);
    }
  }

  private tryPlace(context: CanvasRenderingContext2D, camera: Camera, index: number, isPinned: boolean): void {
    const spot = camera.project(this.source.lon(index), this.source.lat(index));
    if (!spot.visible || spot.x < -60 || spot.y < -30 || spot.x > camera.width + 60 || spot.y > camera.height + 30)
      return;
    const style = this.source.style(index);
    if (!style.shown || camera.zoom < style.from || camera.zoom > style.to + 0.01) return;
    if (!style.text && !style.leader && !style.badge) return;
    const box = boxOf(context, style, spot);
    const covered =
      !isPinned &&
      style.collide &&
      (this.placed.some((other) => overlaps(box, other.box)) ||
        this.source.occupied().some((area) => overlaps(box, area)));
    if (!covered) this.placed.push({ index, style, box, spot });
    else if (style.badge) this.placed.push({ index, style, box: NOWHERE, spot }); // a badge belongs to the icon
  }

  /** How far labels fade in this frame. After a pause, they still fade in gradually. */
  private step(): number {
    const now = performance.now();
    const since = now - this.drawnAt;
    this.drawnAt = now;
    return Math.min(since, MAX_FRAME_MS) / FADE_MS;
  }

  private fade(now: Set<number>, step: number): boolean {
    let moving = false;
    for (const index of now) {
      const alpha = Math.min(1, (this.alphas.get(index) ?? 0) + step);
      if (alpha < 1) moving = true;
      this.alphas.set(index, alpha);
    }
    return moving;
  }

  private drawLeaving(context: CanvasRenderingContext2D, camera: Camera, index: number, step: number): boolean {
    const alpha = (this.alphas.get(index) ?? 0) - step * 1.5;
    const spot = camera.project(this.source.lon(index), this.source.lat(index));
    const style = this.source.style(index);
    if (alpha <= 0 || !spot.visible || !style.shown) {
      this.alphas.delete(index);
      return false;
    }
    this.alphas.set(index, alpha);
    drawLabel(context, style, boxOf(context, style, spot), spot, alpha);
    return true;
  }
}

/** The maximum distance in degrees from the middle that may be visible. */
function reach(camera: Camera): { lon: number; lat: number } {
  const pixels = Math.hypot(camera.width, camera.height) * (0.55 + camera.pitch / 40);
  const degrees = (pixels / camera.scale) * (180 / Math.PI);
  const narrow = Math.max(0.08, Math.cos(((Math.abs(camera.lat) + Math.min(degrees, 60)) * Math.PI) / 180));
  return { lat: Math.min(180, degrees), lon: Math.min(180, degrees / narrow) };
}
