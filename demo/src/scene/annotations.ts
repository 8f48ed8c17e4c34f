/**
 * The annotations in memory: coordinates in flat arrays, common properties for all rows, and complete rows only for
 * those that differ in others.
 *
 * Loaded in two steps, so that icons do not wait for labels: reading a column of 25,000 rows takes some milliseconds,
 * and there are 110 columns. The common properties are read as one text, which is three times faster than value by
 * value.
 */
import type { Store, Tree, Value } from 'sharelite';
import { fieldsAt, type FieldNode } from 'sharelite/forms';
import { flatten, leavesOf } from './fields';
import type { Read } from './styles';

const COMMON = [
  'name',
  'country',
  'population',
  'layer',
  'position.lon',
  'position.lat',
  'icon.size',
  'icon.scale.enabled',
  'icon.outline.visible',
] as const;
const COLUMN_INDEX = Object.fromEntries(['id', ...COMMON].map((name, at) => [name, at])) as Record<
  'id' | (typeof COMMON)[number],
  number
>;
/** Properties that affect icons, besides the common ones. */
const ICON_PROPERTIES = /^(icon|visibility|position)\.(?!badge\.)/;
const quoted = (columns: readonly string[]): string => columns.map((column) => `"${column}"`).join(', ');

type Cells = Record<string, Tree | undefined>;

export class Annotations {
  readonly index = new Map<string, number>();
  ids: string[] = [];
  lon: number[] = [];
  lat: number[] = [];
  /** Indexes, most important first. */
  order: number[] = [];
  private readonly fields: Map<string, FieldNode>;
  private readonly booleans: Set<string>;
  /** By index: the values of the `COLUMN_INDEX` columns. */
  private readonly common: Value[][] = [];
  private readonly fullRows = new Map<number, Cells>();
  /** Rows in `fullRows` that were read again since the icons were loaded. */
  private readonly reloaded = new Set<number>();
  private readonly weights: number[] = [];
  private readonly free: number[] = [];
  private sorted = false;

  constructor(private readonly store: Store) {
    this.fields = new Map(leavesOf(fieldsAt(store.contract.document, 'annotation')));
    this.booleans = new Set([...this.fields].filter(([, { kind }]) => kind === 'boolean').map(([name]) => name));
  }

  get count(): number {
    return this.ids.length;
  }

  /** Loads what icons need. Returns the indexes of rows that no longer exist. Call `loadLabels` next. */
  async loadIcons(): Promise<number[]> {
    const before = new Map(this.index);
    const [found] = await this.store.query(
      `SELECT json_group_array(json_array(id, ${quoted(COMMON)}, coalesce(${quoted(this.uncommonColumns(true))}) IS NOT NULL)) AS rows FROM annotation`,
    );
    const rows = JSON.parse(found!.rows as string) as Value[][];
    const special: string[] = [];
    this.reloaded.clear();
    for (const cells of rows) {
      const id = cells[COLUMN_INDEX.id] as string;
      if (cells.pop() === 1) special.push(id);
      before.delete(id);
      this.common[
        this.allocate(
          id,
          cells[COLUMN_INDEX['position.lon']],
          cells[COLUMN_INDEX['position.lat']],
          weight(cells[COLUMN_INDEX.population]),
        )
      ] = cells;
    }
    if (special.length > 0)
      this.putRows(
        await this.store.query('SELECT * FROM annotation WHERE id IN (SELECT value FROM json_each(?))', [
          JSON.stringify(special),
        ]),
      );
    for (const [id, index] of before) this.remove(id, index);
    return [...before.values()];
  }

  /** Loads all other values that differ from the defaults: labels, lines, badges and interaction. */
  async loadLabels(): Promise<void> {
    this.putRows(
      await this.store.query(
        `SELECT * FROM annotation WHERE coalesce(${quoted(this.uncommonColumns(false))}) IS NOT NULL`,
      ),
    );
    for (const index of this.fullRows.keys()) if (!this.reloaded.has(index)) this.fullRows.delete(index);
  }

  /** Reads a row again. Returns undefined if it does not exist; its index is then free. */
  refresh(id: string): { index: number; gone: boolean } | undefined {
    const tree = this.store.get(`annotation/${encodeURIComponent(id)}`);
    const index = this.index.get(id);
    if (tree === undefined || tree === null) {
      if (index === undefined) return undefined;
      this.remove(id, index);
      return { index, gone: true };
    }
    return { index: this.put(id, flatten(tree)), gone: false };
  }

  read(index: number): Read {
    const fullRow = this.fullRows.get(index);
    if (fullRow) return (name) => fullRow[name] ?? this.fields.get(name)?.default;
    const cells = this.common[index] ?? [];
    return (name) => {
      const value = cells[COLUMN_INDEX[name as keyof typeof COLUMN_INDEX]] ?? undefined;
      return value === undefined ? this.fields.get(name)?.default : this.convert(name, value);
    };
  }

  /** Reads the layer directly instead of with `read`, because it is needed for all rows at once. */
  layer(index: number): Tree | undefined {
    return this.fullRows.get(index)?.layer ?? this.common[index]?.[COLUMN_INDEX.layer];
  }

  /** Icons with the same key differ only in their positions; undefined if the icon is unique. */
  kind(index: number): string | undefined {
    const cells = this.common[index];
    if (!cells || this.fullRows.has(index)) return undefined;
    return `${cells[COLUMN_INDEX['icon.size']]} ${cells[COLUMN_INDEX['icon.scale.enabled']]} ${cells[COLUMN_INDEX['icon.outline.visible']]} ${cells[COLUMN_INDEX.layer]}`;
  }

  importance(): number[] {
    if (!this.sorted) this.sort();
    return this.order;
  }

  /** The columns that are not common: those of icons, or all others. */
  private uncommonColumns(forIcons: boolean): string[] {
    return [...this.fields.keys()].filter((name) => !(name in COLUMN_INDEX) && ICON_PROPERTIES.test(name) === forIcons);
  }

  /** Converts stored rows to properties: omits NULL, and converts 0 and 1 to booleans. */
  private putRows(rows: readonly Record<string, Value>[]): void {
    for (const row of rows) {
      const cells: Cells = {};
      for (const [name, value] of Object.entries(row)) if (value !== null) cells[name] = this.convert(name, value);
      this.put(row.id as string, cells);
    }
  }

  private convert(name: string, value: Value): Tree {
    return this.booleans.has(name) ? value === 1 : value;
  }

  private put(id: string, cells: Cells): number {
    const index = this.allocate(
      id,
      cells['position.lon'],
      cells['position.lat'],
      weight(cells.population, cells['visibility.priority']),
    );
    this.fullRows.set(index, cells);
    this.reloaded.add(index);
    return index;
  }

  private allocate(id: string, lon: Tree | undefined, lat: Tree | undefined, weight: number): number {
    let index = this.index.get(id);
    if (index === undefined) {
      index = this.free.pop() ?? this.ids.length;
      this.index.set(id, index);
      this.sorted = false;
    }
    if (this.weights[index] !== weight) this.sorted = false;
    this.ids[index] = id;
    this.lon[index] = Number(lon ?? 0);
    this.lat[index] = Number(lat ?? 0);
    this.weights[index] = weight;
    return index;
  }

  private remove(id: string, index: number): void {
    this.index.delete(id);
    this.fullRows.delete(index);
    this.common[index] = [];
    this.ids[index] = '';
    this.free.push(index);
    this.sorted = false;
  }

  private sort(): void {
    this.order = [...this.index.values()].sort((a, b) => this.weights[b]! - this.weights[a]!);
    this.sorted = true;
  }
}

const weight = (population: Tree | undefined, priority: Tree | undefined = 0): number =>
  (Number(priority ?? 0) + 100) * 1e9 + Number(population ?? 0);
