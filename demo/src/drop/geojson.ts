/** Converts GeoJSON (RFC 7946) to rows of the scene: points to places, lines to routes and polygons to areas. */
import type { Tree } from 'sharelite';
import { wordsCell } from '../app/words';

export interface ImportedRow {
  list: 'annotation' | 'route' | 'area';
  value: { [property: string]: Tree };
}
export interface ImportResult {
  rows: ImportedRow[];
  skipped: number;
}

type Position = [lon: number, lat: number];
interface FeatureInfo {
  name: string;
  note?: string;
  population?: number;
  country?: string;
}

/** Throws if the text is not GeoJSON. Counts geometries that cannot be shown on the globe. */
export function readGeoJson(text: string, fileName: string, newId: () => string): ImportResult {
  const document = JSON.parse(text) as unknown;
  const features = featuresOf(document);
  if (features === undefined) throw new Error(wordsCell.get().files.notGeoJson(fileName));
  const result: ImportResult = { rows: [], skipped: 0 };
  for (const feature of features) {
    const { properties, geometry } = fields(feature);
    const before = result.rows.length;
    addGeometry(result, fields(geometry), featureInfo(fields(properties), fileName), newId);
    if (result.rows.length === before) result.skipped++;
  }
  return result;
}

function featuresOf(document: unknown): unknown[] | undefined {
  const { type, features, coordinates, geometries } = fields(document);
  if (type === 'FeatureCollection') return Array.isArray(features) ? features : undefined;
  if (type === 'Feature') return [document];
  return Array.isArray(coordinates) || Array.isArray(geometries) ? [{ properties: {}, geometry: document }] : undefined;
}

function addGeometry(
  result: ImportResult,
  { type, coordinates, geometries }: Record<string, unknown>,
  info: FeatureInfo,
  newId: () => string,
): void {
  const all = Array.isArray(coordinates) ? coordinates : [];
  const each = (kind: string): void => {
    for (const part of all) addGeometry(result, { type: kind, coordinates: part }, info, newId);
  };
  if (type === 'Point') addPoint(result, all, info, newId);
  else if (type === 'LineString') addPath(result, 'route', all, 2, info, newId);
  else if (type === 'Polygon') addPath(result, 'area', openRing(Array.isArray(all[0]) ? all[0] : []), 3, info, newId);
  else if (type === 'MultiPoint') each('Point');
  else if (type === 'MultiLineString') each('LineString');
  else if (type === 'MultiPolygon') each('Polygon');
  else if (Array.isArray(geometries)) for (const part of geometries) addGeometry(result, fields(part), info, newId);
}

function addPoint(
  result: ImportResult,
  coordinates: unknown[],
  { name, ...info }: FeatureInfo,
  newId: () => string,
): void {
  const at = position(coordinates);
  if (at !== undefined)
    result.rows.push({
      list: 'annotation',
      value: { id: newId(), name, ...info, position: { lon: at[0], lat: at[1] } },
    });
}

function addPath(
  result: ImportResult,
  list: 'route' | 'area',
  coordinates: unknown[],
  minPoints: number,
  info: FeatureInfo,
  newId: () => string,
): void {
  const points = coordinates.map(position).filter((at) => at !== undefined);
  if (points.length < minPoints || points.length < coordinates.length || points.length > MAX_POINTS) return;
  const value = { id: newId(), title: info.name };
  if (list === 'route')
    result.rows.push({ list, value: { ...value, points: points.map(([lon, lat]) => ({ id: newId(), lon, lat })) } });
  else result.rows.push({ list, value: { ...value, corners: points.map(([lon, lat]) => ({ lon, lat })) } });
}

const MAX_POINTS = 10_000;

/** Removes the last position of a ring, which repeats the first. */
function openRing(ring: unknown[]): unknown[] {
  return JSON.stringify(ring[0]) === JSON.stringify(ring.at(-1)) ? ring.slice(0, -1) : ring;
}

function position(coordinates: unknown): Position | undefined {
  const [lon, lat] = Array.isArray(coordinates) ? (coordinates as unknown[]) : [];
  if (typeof lon !== 'number' || typeof lat !== 'number') return undefined;
  return Math.abs(lon) <= 180 && Math.abs(lat) <= 90 ? [lon, lat] : undefined;
}

function featureInfo(properties: Record<string, unknown>, fileName: string): FeatureInfo {
  const lower = Object.fromEntries(Object.entries(properties).map(([name, value]) => [name.toLowerCase(), value]));
  const { population, country } = lower;
  const info: FeatureInfo = { name: text(lower.name ?? lower.title ?? lower.id, 200) || fileName.slice(0, 200) };
  const note = text(lower.note ?? lower.description, 4000);
  if (note) info.note = note;
  if (typeof population === 'number' && Number.isSafeInteger(population) && population >= 0)
    info.population = population;
  if (typeof country === 'string' && country.length <= 2) info.country = country;
  return info;
}

function text(value: unknown, maxLength: number): string {
  return typeof value === 'string' || typeof value === 'number' ? String(value).trim().slice(0, maxLength) : '';
}

function fields(value: unknown): Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Record<string, unknown>) : {};
}
