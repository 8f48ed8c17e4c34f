/** Streams 3D Tiles, Potree 2 and COPC. Only the detail that the cameras can see is loaded. */
// @ts-expect-error The declarations of version 0.5.3 omit this export.
import { PotreePlugin } from '3d-tiles-renderer/plugins';
import { TilesRenderer } from '3d-tiles-renderer/three';
import { Box3, Matrix4, type Object3D, type Points, Vector3 } from 'three';
import { t } from '../../language';
import { all, listen } from '../subscriptions';
import { CopcPlugin } from './copc';
import type { LayerFiles } from './layerFiles';
import type { Layer } from '../../site/rows';
import type { Opener } from './layers';
import { gltfLoader, prepareMeshes, setOpacity } from './mesh';
import { PointStyle } from './points';

/** Finer points are loaded when the gaps are wider than this share of the viewport's height. */
const POINT_GAP = 1 / 250;
/** The resolution that the level of detail is chosen for, so that a large screen reads no more than a small one. */
const HEIGHT = 800;

export const openTiles: Opener = async (stage, files, report) => {
  const tiles = new TilesRenderer(files.url);
  const style = new PointStyle(stage);
  let layer: Layer | undefined;
  tiles.manager.setURLModifier(files.resolve).addHandler(/\.(gltf|glb)$/i, gltfLoader(tiles.manager));
  tiles.registerPlugin({
    fetchData: (url: string, options: RequestInit) => files.fetch(url, options),
    processTileModel: (scene: Object3D) => prepareMeshes(stage, scene),
  });
  // Tiles outside the view still cast shadows into it, and each viewport sees other ones.
  tiles.autoDisableRendererCulling = false;
  const bounds = await openRoot(tiles, files).catch((error) => {
    tiles.dispose();
    throw error;
  });

  let failure: unknown;
  // Later than `processTileModel`, so that a tile does not own the shared materials, and dispose of them.
  tiles.addEventListener('load-model', ({ scene }) => {
    for (const points of scene.getObjectsByProperty('isPoints', true)) style.apply(points as Points);
    setOpacity(scene, layer?.opacity ?? 1);
  });
  tiles.addEventListener('needs-update', stage.requestFrame);
  tiles.addEventListener('tile-visibility-change', () => stage.invalidateLoaded());
  tiles.addEventListener('load-error', ({ error }) => {
    failure = error;
    stage.requestFrame();
  });

  let lastProgress: number | undefined;
  const stream = (): void => {
    if (!layer) return;
    if (tiles.group.parent?.visible) {
      for (const { camera, size } of stage.viewports.get())
        tiles.setResolution(camera, (HEIGHT * size.x) / size.y, HEIGHT);
      tiles.update();
      const errors = [...tiles.visibleTiles].map(({ geometricError }) => geometricError);
      style.spacing = errors.length > 0 ? Math.min(...errors) * layer.scale : 0;
    }
    const progress = failure ? -1 : tiles.loadProgress;
    if (progress === lastProgress) return;
    lastProgress = progress;
    if (failure) report({ state: 'failed', error: failure });
    else report(progress < 1 ? { state: 'streaming', progress } : undefined);
  };
  const retry = (): void => {
    failure = undefined;
    tiles.resetFailedTiles();
    stage.requestFrame();
  };
  addEventListener('online', retry, { signal: files.signal });

  return {
    isStreamed: true,
    object: tiles.group,
    bounds,
    update(row) {
      layer = row;
      const { min, max } = bounds.clone().applyMatrix4(tiles.group.parent!.matrix);
      style.update(row, min.z, max.z);
      tiles.forEachLoadedModel((scene) => setOpacity(scene, row.opacity));
    },
    dispose: all(
      listen(stage.beforeDraw, stream),
      stage.eachViewport(({ camera }) => {
        tiles.setCamera(camera);
        return () => tiles.deleteCamera(camera);
      }),
      () => tiles.dispose(),
      () => style.dispose(),
    ),
  };
};

/** Returns the bounds. Those of an octree's root are a cube, so point clouds get them from their header. */
async function openRoot(tiles: TilesRenderer, files: LayerFiles): Promise<Box3> {
  let bounds: Box3 | undefined;
  if (/\.laz$/i.test(files.url)) {
    const plugin = await CopcPlugin.open(files);
    tiles.registerPlugin(plugin);
    bounds = plugin.bounds;
  } else if (files.url.endsWith('/metadata.json')) {
    const { encoding, attributes } = await (await files.fetch(files.url)).json();
    if (encoding === 'BROTLI')
      throw new Error(t('It uses {extension}. Export it without that compression.', { extension: 'Brotli' }));
    const { min, max } = attributes.find(({ name }: { name: string }) => name === 'position');
    if (min && max) bounds = new Box3().setFromArray([...min, ...max]);
    tiles.registerPlugin(new PotreePlugin());
  }
  if (bounds) tiles.errorTarget = POINT_GAP * HEIGHT;
  await new Promise((resolve, reject) => {
    tiles.addEventListener('load-root-tileset', resolve);
    tiles.addEventListener('load-error', ({ error }) => reject(error));
    tiles.update();
  });
  return bounds ?? standUpright(tiles);
}

/** A tileset in earth-centred coordinates is moved to the origin of its layer. Returns the bounds. */
function standUpright(tiles: TilesRenderer): Box3 {
  const [box, toTileset] = [new Box3(), new Matrix4()];
  tiles.getOrientedBoundingBox(box, toTileset);
  const center = box.getCenter(new Vector3()).applyMatrix4(toTileset);
  if (Math.abs(tiles.ellipsoid.getPositionElevation(center)) < 10_000) {
    const { lat, lon, height } = tiles.ellipsoid.getPositionToCartographic(center, { lat: 0, lon: 0, height: 0 });
    tiles.group.applyMatrix4(tiles.ellipsoid.getEastNorthUpFrame(lat, lon, height, new Matrix4()).invert());
  }
  return box.applyMatrix4(toTileset.premultiply(tiles.group.matrix));
}
