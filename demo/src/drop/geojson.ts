/** Imports GeoJSON (RFC 7946): points become annotations, lines and the rings of polygons become drawings. */
import { WGS84_ELLIPSOID } from '3d-tiles-renderer/three';
import { newId } from 'sharelite';
import { MathUtils, Matrix4, Vector3 } from 'three';
import type { App } from '../app/context';
import { notify } from '../app/Toasts';
import { t } from '../language';
import type { Project, Vector } from '../site/rows';

/** An import is one commit and one undo step, so it is limited. */
const MAX_BYTES = 20e6;
const MAX_POSITIONS = 10_000;
/** In metres. Farther away, the ground is far below the site's plane, and the file is likely of another place. */
const MAX_DISTANCE = 50_000;

type Position = [longitude: number, latitude: number, height?: number];
interface Shape {
  kind: 'point' | 'line' | 'ring';
  name: string;
  positions: Position[];
}

export async function importGeoJson({ store, editing, stage }: App, file: Blob, name: string): Promise<void> {
  const tooLarge = new Error(
    t('{name} is too large. Split it into files of at most {count} points.', { name, count: MAX_POSITIONS }),
  );
  if (file.size > MAX_BYTES) throw tooLarge;
  const found = shapesOf(JSON.parse(await file.text()), name.replace(/\.\w+$/, '') || name);
  const valid = found.filter(
    ({ kind, positions }) => positions.length > (kind === 'point' ? 0 : 1) && positions.every(isPosition),
  );
  if (valid.length === 0) throw new Error(t('{name} has no GeoJSON with longitudes and latitudes.', { name }));
  if (valid.reduce((count, { positions }) => count + positions.length, 0) > MAX_POSITIONS) throw tooLarge;

  const current = store.get('site')!.location;
  const [longitude, latitude, height = current.height] = valid[0]!.positions[0]!;
  const isLocated = current.longitude !== 0 || current.latitude !== 0;
  const location = isLocated ? current : { ...current, longitude, latitude, height };
  const toSite = tangentPlane(location);
  const shapes = valid
    .map((shape) => ({ ...shape, id: newId(), points: shape.positions.map(toSite) }))
    .filter(({ points }) => points.every(({ x, y, z }) => Math.hypot(x, y, z) < MAX_DISTANCE));
  if (shapes.length === 0) throw new Error(t('{name} is more than 50 km from this site.', { name }));

  const paths: string[] = [];
  const isAdded = editing.transact((transaction) => {
    if (!isLocated) transaction.set('site/location', location);
    for (const { kind, id, name, points } of shapes)
      paths.push(
        kind === 'point'
          ? transaction.insert('annotation', { id, name, position: points[0]! })
          : transaction.insert('drawing', {
              id,
              name,
              closed: kind === 'ring',
              points: points.map((position) => ({ id: newId(), position })),
            }),
      );
  });
  if (!isAdded) return;
  notify(
    t('{name}: {added} added, {skipped} skipped', {
      name,
      added: shapes.length,
      skipped: found.length - shapes.length,
    }),
  );
  stage!.frameRows(paths);
}

/** From WGS 84 to the site's metres. A position without a height has that of the origin. */
function tangentPlane({
  longitude,
  latitude,
  height,
  heading,
}: Project['site']['location']): (position: Position) => Vector {
  const { degToRad } = MathUtils;
  const frame = WGS84_ELLIPSOID.getEastNorthUpFrame(degToRad(latitude), degToRad(longitude), height, new Matrix4());
  // The heading turns clockwise.
  const toSite = frame.multiply(new Matrix4().makeRotationZ(-degToRad(heading))).invert();
  return ([lon, lat, above = height]) => {
    const point = WGS84_ELLIPSOID.getCartographicToPosition(degToRad(lat), degToRad(lon), above, new Vector3());
    const { x, y, z } = point.applyMatrix4(toSite).multiplyScalar(1000).round();
    return { x: x / 1000, y: y / 1000, z: z / 1000 };
  };
}

const listOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);

const isPosition = (value: unknown): boolean =>
  Array.isArray(value) && value.every(Number.isFinite) && Math.abs(value[0]) <= 180 && Math.abs(value[1]) <= 90;

/** The positions are not checked yet. */
function shapesOf(object: unknown, name: string): Shape[] {
  const { type, features, geometries, geometry, properties, coordinates } = Object(object);
  const shape = (kind: Shape['kind'], positions: unknown): Shape => ({
    kind,
    name,
    positions: listOf(positions) as Position[],
  });
  if (type === 'Point') return [shape('point', [coordinates])];
  if (type === 'LineString') return [shape('line', coordinates)];
  // The last position of a ring repeats the first.
  if (type === 'Polygon') return listOf(coordinates).map((ring) => shape('ring', listOf(ring).slice(0, -1)));
  if (/^Multi(Point|LineString|Polygon)$/.test(type))
    return listOf(coordinates).flatMap((part) =>
      shapesOf({ type: type.slice('Multi'.length), coordinates: part }, name),
    );
  if (type !== 'Feature') return listOf(features ?? geometries).flatMap((part) => shapesOf(part, name));
  const own = properties?.name ?? properties?.Name ?? properties?.NAME ?? properties?.title ?? '';
  return shapesOf(geometry, String(own).trim().slice(0, 200) || name);
}
