/** The few properties of all annotations that their dots need. Reading whole rows would take seconds for 25,000. */
import { fieldsAt, pathTo, type Store, type Unsubscribe } from 'sharelite';
import { Vector3 } from 'three';

export interface Entry {
  position: Vector3;
  color: string;
  element: string | null;
  visible: boolean;
  priority: number;
  minDistance: number;
  maxDistance: number;
}

const COLUMNS = [
  'position.x',
  'position.y',
  'position.z',
  'icon.color',
  'element',
  'visibility.visible',
  'visibility.priority',
  'visibility.minDistance',
  'visibility.maxDistance',
];
type Cells = [number, number, number, string, string | null, number | boolean, number, number, number];
/** If more rows than this change at once, one query is faster than reading each. */
const MAX_SINGLE_READS = 100;

function entryOf([x, y, z, color, element, visible, priority, minDistance, maxDistance]: Cells): Entry {
  const position = new Vector3(x, y, z);
  return { position, color, element, visible: Boolean(visible), priority, minDistance, maxDistance };
}

/** Keeps `entries` up to date, by path. `onChange` gets the path of an entry that changed, or nothing if all may have. */
export function indexAnnotations(
  store: Store,
  entries: Map<string, Entry>,
  onChange: (path?: string) => void,
  report: (error: unknown) => void,
): Unsubscribe {
  let loading: object | undefined;

  async function load(): Promise<void> {
    const attempt = {};
    loading = attempt;
    // A column is NULL while its property has the default value.
    const defaults = COLUMNS.map((column) => fieldsAt(store.contract.document, `annotation/a/${column}`).default);
    // One JSON text leaves SQLite much faster than 250,000 values.
    const [found] = await store.query(
      `SELECT json_group_array(json_array(id, "${COLUMNS.join('", "')}")) AS json FROM annotation`,
    );
    if (loading !== attempt) return;
    loading = undefined;
    entries.clear();
    for (const [id, ...cells] of JSON.parse(found!.json as string) as [string, ...Cells][])
      entries.set(pathTo('annotation', id), entryOf(cells.map((cell, at) => cell ?? defaults[at] ?? null) as Cells));
    onChange();
  }

  function read(path: string): void {
    const row = store.get(path as `annotation/${string}`);
    const before = JSON.stringify(entries.get(path));
    if (row) {
      const { position, icon, element = null, visibility } = row;
      const { visible, priority, minDistance, maxDistance } = visibility;
      const { x, y, z } = position;
      entries.set(path, entryOf([x, y, z, icon.color, element, visible, priority, minDistance, maxDistance]));
    } else entries.delete(path);
    if (JSON.stringify(entries.get(path)) !== before) onChange(path);
  }

  load().catch(report);
  const unsubscribe = store.subscribe({ rows: 'annotation' }, (_, { paths }) => {
    if (loading || paths.length > MAX_SINGLE_READS || paths.includes('annotation')) load().catch(report);
    else paths.forEach(read);
  });
  return () => {
    loading = undefined;
    unsubscribe();
  };
}
