/** Sorts files into layers and GeoJSON. A layer appears at once, and its files upload in the background. */
import { newId } from 'sharelite';
import { Box3, Vector3 } from 'three';
import type { App } from '../app/context';
import { notify, report } from '../app/Toasts';
import { t } from '../language';
import type { RowIn, Vector } from '../site/rows';
import { importGeoJson } from './geojson';

type Files = Map<string, Blob>;

/** `parts`: the paths of the other files that it needs. `bounds`: only for point clouds. */
interface Source {
  kind: RowIn<'layer'>['kind'];
  parts?: string[];
  bounds?: Box3;
}

/** Files that own others come first, so that a texture does not become a panorama, or a tile a mesh. */
const PRIORITIES = [/tileset\.json$/i, /metadata\.json$/i, /\.gltf$/i, /./];
/** In metres. A point cloud that is farther from the origin has the coordinates of a map. */
const MAX_DISTANCE = 10_000;

export async function importFiles(app: App, files: Files, folder: string): Promise<void> {
  const rank = (path: string): number => PRIORITIES.findIndex((pattern) => pattern.test(path));
  const paths = [...files.keys()].filter((path) => !/(^|\/)\./.test(path));
  const waiting = new Set(paths.sort((a, b) => rank(a) - rank(b) || a.length - b.length));
  for (const path of waiting) {
    const name = path.split('/').at(-1)!;
    const dismiss = notify(t('Reading {name}…', { name }));
    try {
      const source = await identify(path, files);
      for (const part of source?.parts ?? []) waiting.delete(part);
      const title = /\.json$/i.test(name) ? (path.split('/').at(-2) ?? folder) : name.split('.')[0]!;
      if (source) await addLayer(app, source, path, files, title || name);
      else await importGeoJson(app, files.get(path)!, name);
    } catch (error) {
      report(error instanceof SyntaxError ? t('{name} is damaged.', { name }) : error);
    } finally {
      dismiss();
    }
  }
}

/** undefined for a file that may be GeoJSON. Throws an explanation for one that cannot be shown. */
async function identify(path: string, files: Files): Promise<Source | undefined> {
  const file = files.get(path)!;
  const name = path.split('/').at(-1)!;
  const folder = path.slice(0, -name.length);
  function required(parts: string[]): string[] {
    const missing = parts.find((part) => !files.has(part));
    if (missing)
      throw new Error(t('{name} needs {missing}. Add them together, or drop their folder.', { name, missing }));
    return parts;
  }
  if (/tileset\.json$/i.test(name))
    return { kind: 'tiles', parts: [...files.keys()].filter((other) => other.startsWith(folder)) };
  if (name === 'metadata.json') {
    const parts = required([`${folder}hierarchy.bin`, `${folder}octree.bin`]);
    const { min = [], max = [] } = JSON.parse(await file.text()).boundingBox ?? {};
    return { kind: 'points', parts, bounds: new Box3(new Vector3(...min), new Vector3(...max)) };
  }
  if (/\.gltf$/i.test(name)) {
    const { buffers = [], images = [] } = JSON.parse(await file.text());
    const urls = [...buffers, ...images].flatMap(({ uri }) =>
      uri ? [new URL(uri, `file:///${encodeURI(folder)}`)] : [],
    );
    const local = urls.filter(({ protocol }) => protocol === 'file:');
    return { kind: 'mesh', parts: required(local.map(({ pathname }) => decodeURIComponent(pathname.slice(1)))) };
  }
  if (/\.glb$/i.test(name)) return { kind: 'mesh' };
  if (/\.la[sz]$/i.test(name)) return { kind: 'points', bounds: await copcBounds(file, name) };
  if (/\.(geo)?json$/i.test(name)) return undefined;
  if (!/\.(jpe?g|png|webp)$/i.test(name))
    throw new Error(t('{name} cannot be shown. Add COPC, Potree 2, 3D Tiles, glTF, panoramas or GeoJSON.', { name }));
  const image = await createImageBitmap(file, { resizeWidth: 200 }).catch(() => Promise.reject(new SyntaxError()));
  if (Math.abs(image.height - 100) <= 2) return { kind: 'panorama' };
  throw new Error(t('{name} is not a panorama, which is twice as wide as high. Add photos to annotations.', { name }));
}

/** The offsets are those of the LAS 1.4 header, which the record `copc` must follow (COPC 1.0). */
async function copcBounds(file: Blob, name: string): Promise<Box3> {
  if ((await file.slice(377, 381).text()) !== 'copc')
    throw new Error(t('{name} cannot be streamed. Convert it first: pdal translate {name} out.copc.laz', { name }));
  const [maxX, minX, maxY, minY, maxZ, minZ] = new Float64Array(await file.slice(179, 227).arrayBuffer());
  return new Box3(new Vector3(minX, minY, minZ), new Vector3(maxX, maxY, maxZ));
}

async function addLayer(app: App, source: Source, path: string, files: Files, title: string): Promise<void> {
  const added = await app.assets.add(new Map([path, ...(source.parts ?? [])].map((part) => [part, files.get(part)!])));
  // The list of uploads shows a failure.
  added.uploaded.catch(() => undefined);
  const name = title.slice(0, 200);
  const { x, y, z } = positionOf(app, source);
  const layer = { id: newId(), name, chineseName: '', kind: source.kind, file: added.ref(path), position: { x, y, z } };
  const isAdded = app.editing.transact((transaction) => transaction.insert('layer', layer));
  if (!isAdded) return app.assets.discard(added.id);
  const row = `layer/${layer.id}`;
  app.selection.set([row]);
  void app.stage!.boundsOfLayer(row).then(() => app.stage!.frameRows([row]));
}

/** Scans of one place get the same offset, so that they stay aligned. Other files go where the user is looking. */
function positionOf({ store, stage }: App, { kind, bounds }: Source): Vector {
  if (!bounds) {
    const { x, y } = stage!.viewports.get()[0]?.controls.getTarget(new Vector3()).round() ?? new Vector3();
    return kind === 'tiles' ? new Vector3() : { x, y, z: kind === 'panorama' ? 1.7 : 0 };
  }
  const base = bounds.getCenter(new Vector3()).setZ(bounds.min.z).round();
  const offsets = store.get('layer')!.flatMap((layer) => (layer.kind === 'points' ? [layer.position] : []));
  const distance = (offset: Vector): number => base.clone().add(offset).length();
  const [nearest] = [new Vector3(), ...offsets].sort((a, b) => distance(a) - distance(b));
  return distance(nearest!) < MAX_DISTANCE ? nearest! : base.negate();
}
