/** Draws rings around hovered and selected objects, the selections of other users, and their cursors with names. */
import { wordsCell } from '../app/words';
import { wrapDegrees } from '../geo';
import type { Frame } from '../view/gestures';
import type { Area } from '../view/labelDrawing';
import type { Stage } from '../view/stage';
import type { People, Person } from './people';

/** Position and size of a selected object on the screen. */
export interface Mark {
  x: number;
  y: number;
  radius: number;
}
export type FindMark = (path: string) => Mark | undefined;

/** This user's own markers. */
export interface OwnMarkers {
  selected?: string | undefined;
  group: readonly string[];
  hovered?: string | undefined;
  frame?: Frame | undefined;
  accent: string;
}

/** With more selected objects than this, the rings are drawn closer, so that the map stays visible. */
const MANY_SELECTED = 50;

interface Drift {
  lon: number;
  lat: number;
}

export class Markers {
  /** The areas of user names in the last frame. Place names avoid them. */
  tags: readonly Area[] = [];
  private readonly drifts = new Map<string, Drift>();

  constructor(
    private readonly stage: Stage,
    private readonly people: People,
    private readonly find: FindMark,
    private readonly mine: () => OwnMarkers,
  ) {
    stage.overlay((context) => this.draw(context));
    people.others.watch(() => stage.invalidate());
  }

  private draw(context: CanvasRenderingContext2D): boolean {
    const { selected, group, hovered, frame, accent } = this.mine();
    if (hovered && hovered !== selected) this.drawRing(context, hovered, accent, 1, 0.7);
    let moving = this.drawTags(context);
    const many = group.length > MANY_SELECTED;
    for (const path of group)
      if (path !== selected) this.drawRing(context, path, accent, many ? 1 : 1.5, many ? 0.75 : 0.9, many ? 1.5 : 4);
    if (selected) this.drawRing(context, selected, accent, 2, 1);
    if (frame) drawFrame(context, frame, accent);
    for (const person of this.people.others.get()) moving = this.drawCursor(context, person) || moving;
    return moving;
  }

  private drawRing(
    context: CanvasRenderingContext2D,
    path: string,
    color: string,
    width: number,
    alpha: number,
    gap = 4,
  ): Mark | undefined {
    const mark = this.find(path);
    if (!mark) return undefined;
    context.globalAlpha = alpha;
    context.strokeStyle = color;
    context.lineWidth = width;
    context.beginPath();
    context.arc(mark.x, mark.y, mark.radius + gap, 0, Math.PI * 2);
    context.stroke();
    context.globalAlpha = 1;
    return mark;
  }

  /** Draws the names of users below the objects that they have selected. Returns whether any of them has moved. */
  private drawTags(context: CanvasRenderingContext2D): boolean {
    const before = this.tags;
    const tags: Area[] = [];
    const ends = new Map<string, number>();
    for (const person of this.people.others.get()) {
      const path = person.selected;
      const mark = path && this.drawRing(context, path, person.color, 2, 1);
      if (!mark || person.at) continue;
      const tag = drawNameTag(context, person, mark.x, (ends.get(path) ?? mark.y + mark.radius + 7) + 3, true);
      ends.set(path, tag.y + tag.height);
      tags.push(tag);
    }
    this.tags = tags;
    return tags.length !== before.length || tags.some((tag, at) => tag.x !== before[at]!.x || tag.y !== before[at]!.y);
  }

  /** Moves cursors smoothly to their latest position. */
  private drawCursor(context: CanvasRenderingContext2D, person: Person): boolean {
    if (!person.at) {
      this.drifts.delete(person.client);
      return false;
    }
    const drift = this.drifts.get(person.client) ?? { ...person.at };
    const east = wrapDegrees(person.at.lon - drift.lon);
    const north = person.at.lat - drift.lat;
    drift.lon += east * 0.35;
    drift.lat += north * 0.35;
    this.drifts.set(person.client, drift);
    const spot = this.stage.camera.project(drift.lon, drift.lat);
    if (spot.visible) {
      drawArrow(context, person.color, spot.x, spot.y);
      drawNameTag(context, person, spot.x + 12, spot.y + 16);
    }
    return Math.hypot(east, north) * this.stage.camera.scale > 10;
  }
}

function drawFrame(context: CanvasRenderingContext2D, { left, top, right, bottom }: Frame, color: string): void {
  context.strokeStyle = context.fillStyle = color;
  context.lineWidth = 1;
  context.globalAlpha = 0.12;
  context.fillRect(left, top, right - left, bottom - top);
  context.globalAlpha = 1;
  context.strokeRect(left + 0.5, top + 0.5, right - left, bottom - top);
}

function drawArrow(context: CanvasRenderingContext2D, color: string, x: number, y: number): void {
  context.beginPath();
  context.moveTo(x, y);
  context.lineTo(x + 4.5, y + 15);
  context.lineTo(x + 7.6, y + 8.6);
  context.lineTo(x + 14.4, y + 6.4);
  context.closePath();
  context.fillStyle = color;
  context.fill();
  context.strokeStyle = 'rgba(0, 0, 0, 0.45)';
  context.lineWidth = 1;
  context.stroke();
}

function drawNameTag(
  context: CanvasRenderingContext2D,
  { name, color, editing }: Person,
  at: number,
  y: number,
  centred = false,
): Area {
  const text = editing ? wordsCell.get().isEditing(name) : name;
  context.font = "600 11px 'Inter Variable', system-ui, sans-serif";
  context.letterSpacing = '0px';
  const width = context.measureText(text).width + 14;
  const height = 19;
  const x = centred ? at - width / 2 : at;
  context.fillStyle = color;
  context.beginPath();
  context.roundRect(x, y, width, height, height / 2);
  context.fill();
  context.fillStyle = '#10161f';
  context.textAlign = 'left';
  context.textBaseline = 'middle';
  context.fillText(text, x + 7, y + 10);
  return { x, y, width, height };
}
