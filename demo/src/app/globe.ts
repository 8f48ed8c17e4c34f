/** The empty globe, which can be prepared before the project has loaded. */
import type { Object3D } from 'three';
import type { Place } from '../geo';
import { Fill } from '../view/fills';
import { Ground } from '../view/ground';
import { PLAIN_POINT, PointCloud } from '../view/points';
import { Ribbons, strokeOf } from '../view/ribbons';
import type { CameraUniforms } from '../view/shaders';
import { Stage } from '../view/stage';
import { groundStyle } from '../scene/styles';
import type { Theme } from '../scene/theme';
import { readBorders } from '../world/borders';
import bordersUrl from '../world/borders.bin?url';
import landUrl from '../world/land.png';

export interface Assets {
  land: ImageBitmap;
  borders: Place[][];
}
export interface Globe {
  stage: Stage;
  ground: Ground;
}

const DEFAULT_SCENE: Record<string, number | boolean> = {
  'grid.visible': false,
  'light.azimuth': 315,
  'light.elevation': 45,
  'light.intensity': 1,
  'light.ambient': 0.4,
};

export async function loadAssets(): Promise<Assets> {
  const [land, borders] = await Promise.all([
    // In Chromium, `blob()` can fail while a preloaded file is still arriving.
    fetchAsset(landUrl)
      .then(async (response) => new Blob([await response.arrayBuffer()]))
      .then((blob) => createImageBitmap(blob, { premultiplyAlpha: 'none', colorSpaceConversion: 'none' })),
    fetchAsset(bordersUrl)
      .then((response) => response.arrayBuffer())
      .then(readBorders),
  ]);
  return { land, borders };
}

export function createGlobe(host: HTMLElement, theme: Theme): Globe {
  const stage = new Stage(host);
  const ground = new Ground(stage.uniforms);
  ground.show(groundStyle((name) => DEFAULT_SCENE[name], theme));
  stage.onBeforeFrame(() => ground.follow(stage.camera.eye.position.toArray()));
  return { stage, ground };
}

/** Resolves when the globe can be drawn. */
export async function prepare({ stage, ground }: Globe, assets: Promise<Assets>): Promise<void> {
  const objects = [...ground.parts, ...sampleObjects(stage.uniforms)];
  await stage.compile(...objects);
  const { land, borders } = await assets;
  ground.fill(land, borders);
  stage.warmUp(...objects);
  stage.add(...ground.parts);
}

/** One object of each type that is added later, so that its shader program is compiled now. */
function sampleObjects(camera: CameraUniforms): Object3D[] {
  const points = new PointCloud(camera, 2);
  const line = new Ribbons(camera);
  const fill = new Fill(camera);
  points.write(0, PLAIN_POINT);
  points.write(1, { ...PLAIN_POINT, shape: 'star' });
  points.uploadAll();
  const [from, to] = [
    { lon: 0, lat: 0, along: 0 },
    { lon: 1, lat: 1, along: 0 },
  ];
  line.show([{ from, to, stroke: strokeOf('#ffffff', 1, 1, 'solid', 'butt') }]);
  fill.show({ corners: [from, to, { lon: 1, lat: 0 }], color: '#ffffff', opacity: 1, pattern: 'plain' });
  return [points.mesh, line.mesh, fill.mesh];
}

const ASSET_TIMEOUT_MS = 120_000;

async function fetchAsset(url: string): Promise<Response> {
  const response = await fetch(url, { signal: AbortSignal.timeout(ASSET_TIMEOUT_MS) });
  if (!response.ok) throw new Error(`${url} could not be loaded (${response.status})`);
  return response;
}
