/** The sun, its shadows and the light of the sky. */
import type { Unsubscribe } from 'sharelite';
import { Box3, DirectionalLight, HemisphereLight, MathUtils, Vector3 } from 'three';
import type { Editor } from '../site/editor';
import { theme } from '../theme';
import type { Stage } from './stage';
import { all, listen } from './subscriptions';

const SHADOW_PIXELS = 2048;
/** Beyond this, a stray layer would spread the shadow map too thin. */
const SHADOW_RANGE = new Box3().expandByPoint(new Vector3()).expandByScalar(800);
/** The dark theme is a late afternoon, with a warmer sun and bluer shade. */
const LIGHTS = {
  light: { sun: '#fff3e0', sky: '#dce9ff', ground: '#d6ccbb', ambient: 1.7 },
  dark: { sun: '#ffefd8', sky: '#c0d2f5', ground: '#b3a89e', ambient: 1.35 },
};

export function showLight(stage: Stage, { store }: Editor): Unsubscribe {
  const sun = new DirectionalLight();
  const sky = new HemisphereLight();
  sun.castShadow = true;
  sun.shadow.mapSize.setScalar(SHADOW_PIXELS);
  sun.shadow.radius = 1.6;
  stage.scene.add(sun, sun.target, sky);

  const aim = (): void => {
    const site = store.get('site');
    if (!site || !stage.viewports.get().some(({ renderer }) => renderer.shadowMap.needsUpdate)) return;
    const colors = LIGHTS[theme.get()];
    sky.color.set(colors.sky);
    sky.groundColor.set(colors.ground);
    sky.intensity = colors.ambient;
    sky.position.set(0, 0, 1);
    sun.color.set(colors.sun);
    sun.intensity = 2.6 * site.sun.intensity;
    const azimuth = MathUtils.degToRad(site.sun.azimuth - site.location.heading);
    const elevation = MathUtils.degToRad(site.sun.elevation);
    sun.position.set(Math.sin(azimuth), Math.cos(azimuth), Math.tan(elevation)).normalize();
    const { camera } = sun.shadow;
    camera.position.copy(sun.position);
    camera.lookAt(0, 0, 0);
    for (const object of [sun, sky, camera]) object.updateMatrixWorld();
    const box = stage.boundsOf(['site']).intersect(SHADOW_RANGE);
    const { min, max } = (box.isEmpty() ? SHADOW_RANGE.clone() : box).applyMatrix4(camera.matrixWorldInverse);
    Object.assign(camera, { left: min.x, right: max.x, bottom: min.y, top: max.y, near: -max.z - 5, far: 5 - min.z });
    camera.updateProjectionMatrix();
    const texel = Math.max(max.x - min.x, max.y - min.y) / SHADOW_PIXELS;
    sun.shadow.bias = (-2.5 * texel) / (camera.far - camera.near);
  };

  stage.invalidateShadows();
  return all(
    listen(stage.beforeDraw, aim),
    store.subscribe('site/sun', stage.invalidateShadows),
    store.subscribe('site/location/heading', stage.invalidateShadows),
    theme.watch(stage.invalidateShadows),
    () => {
      stage.scene.remove(sun, sun.target, sky);
      sun.dispose();
    },
  );
}
