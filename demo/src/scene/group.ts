/** Multiple selection: hundreds of annotations that are edited, dragged and removed together. */
import type { Place } from '../geo';
import { wrapDegrees } from '../geo';
import { Cell } from '../cell';
import { rowOf, tableOf } from './paths';

export const MAX_SELECTED = 1000;

export class Group {
  /** The selected rows, including the one that the panel shows; empty if at most one object is selected. */
  readonly rows = new Cell<readonly string[]>([]);

  constructor(private readonly selected: Cell<string | undefined>) {
    selected.watch((path) => {
      if (!path || !this.has(path)) this.rows.set([]);
    });
  }

  has(path: string): boolean {
    return this.rows.get().includes(path);
  }

  /** All selected objects. */
  all(): readonly string[] {
    const rows = this.rows.get();
    const one = this.selected.get();
    return rows.length > 0 ? rows : one ? [one] : [];
  }

  set(paths: readonly string[]): void {
    const rows = paths.slice(0, MAX_SELECTED);
    this.rows.set(rows.length > 1 ? rows : []);
    if (!rows.includes(this.selected.get() ?? '')) this.selected.set(rows.at(-1));
  }

  /** Adds an object to the selection or removes it. Only annotations can be selected together. */
  toggle(path: string): void {
    const before = this.all().filter((row) => tableOf(row) === 'annotation');
    this.set(before.includes(path) ? before.filter((row) => row !== path) : [...before, path]);
  }

  /** The same property of all objects selected together with this row. */
  spread(path: string): string[] {
    const row = rowOf(path);
    return this.has(row) ? this.rows.get().map((other) => other + path.slice(row.length)) : [path];
  }
}

/** Dragging several objects keeps their relative positions. */
export class GroupDrag {
  private readonly places: readonly { path: string; place: Place }[];
  private readonly from: Place;

  constructor(grabbed: string, paths: readonly string[], placeOf: (path: string) => Place | undefined) {
    this.places = paths.flatMap((path) => {
      const place = placeOf(path);
      return place ? [{ path, place: { ...place } }] : [];
    });
    this.from = this.places.find(({ path }) => path === grabbed)!.place;
  }

  to(place: Place): [path: string, value: { lon: number; lat: number }][] {
    const east = wrapDegrees(place.lon - this.from.lon);
    const north = place.lat - this.from.lat;
    return this.places.map(({ path, place: { lon, lat } }) => [
      `${path}/position`,
      normalizePosition(lon + east, lat + north),
    ]);
  }
}

export function normalizePosition(lon: number, lat: number): { lon: number; lat: number } {
  return { lon: roundDegrees(wrapDegrees(lon)), lat: roundDegrees(Math.max(-89, Math.min(89, lat))) };
}

/** Rounds to about a metre. */
export const roundDegrees = (degrees: number): number => Math.round(degrees * 1e5) / 1e5;
