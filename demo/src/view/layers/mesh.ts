/** glTF models. */
import {
  Box3,
  Group,
  LoadingManager,
  type Material,
  type Mesh,
  MeshLambertMaterial,
  MeshStandardMaterial,
  type Object3D,
  Texture,
} from 'three';
import { MeshoptDecoder } from 'three/addons/libs/meshopt_decoder.module.js';
import { GLTFLoader } from 'three/addons/loaders/GLTFLoader.js';
import { t } from '../../language';
import { extend } from '../shaders';
import type { Stage } from '../stage';
import { missing } from './layerFiles';
import type { Opener } from './layers';

const UNSUPPORTED = ['KHR_draco_mesh_compression', 'KHR_texture_basisu'];

export const openMesh: Opener = async (stage, files, report) => {
  const manager = new LoadingManager();
  const placeholders = new Map<string, string>();
  manager.setURLModifier((url) => {
    const resolved = files.resolve(url);
    placeholders.set(resolved, url);
    return resolved;
  });
  let lacking: Error | undefined;
  manager.onError = (url) => {
    if (placeholders.get(url)?.startsWith('https:') && navigator.onLine) lacking = missing(placeholders.get(url)!);
  };
  const loading = gltfLoader(manager).loadAsync(files.url, ({ loaded, total }) =>
    report({ state: 'opening', progress: total ? loaded / total : 0 }),
  );
  const { scene } = await loading.catch((error) => Promise.reject(lacking ?? error));
  // A model without one of its textures is still of use.
  if (lacking) report({ state: 'failed', error: lacking });
  // In glTF, Y points up.
  const object = new Group().add(scene).rotateX(Math.PI / 2);
  prepareMeshes(stage, object);
  return {
    object,
    bounds: new Box3().setFromObject(object),
    update: ({ opacity }) => setOpacity(object, opacity),
    dispose() {
      for (const mesh of meshesIn(object)) mesh.geometry.dispose();
      for (const material of materialsIn(object)) {
        for (const value of Object.values(material)) if (value instanceof Texture) value.dispose();
        material.dispose();
      }
    },
  };
};

export function gltfLoader(manager: LoadingManager): GLTFLoader {
  return new GLTFLoader(manager).setMeshoptDecoder(MeshoptDecoder).register(({ json }) => {
    const extension = UNSUPPORTED.find((name) => json.extensionsRequired?.includes(name));
    if (extension) throw new Error(t('It uses {extension}. Export it without that compression.', { extension }));
    return { name: 'unsupported' };
  });
}

/** Gives a model the light, shadows and clipping boxes of the stage. */
export function prepareMeshes({ clipping }: Stage, object: Object3D): void {
  // A model's own lamps would light the whole site, and many of them exceed the limits of every shader.
  for (const light of object.getObjectsByProperty('isLight', true)) light.layers.disableAll();
  for (const mesh of meshesIn(object)) {
    const material = extend(simplified(mesh.material as Material), clipping.extension);
    material.userData = { opacity: material.opacity, transparent: material.transparent };
    Object.assign(mesh, {
      material,
      castShadow: true,
      receiveShadow: true,
      customDepthMaterial: clipping.depthMaterial,
    });
  }
}

export function setOpacity(object: Object3D, opacity: number): void {
  for (const material of materialsIn(object)) {
    const transparent = opacity < 1 || material.userData.transparent;
    if (transparent !== material.transparent) material.needsUpdate = true;
    Object.assign(material, { transparent, opacity: opacity * material.userData.opacity });
  }
}

/** Matte materials look the same without their highlights, which are most of the cost of a pixel. */
function simplified(material: Material): Material {
  if (!(material instanceof MeshStandardMaterial)) return material;
  // Bare metal would be black, because there is no environment for it to mirror.
  material.metalness = Math.min(material.metalness, 0.3);
  if (material.roughness < 0.7 || material.roughnessMap) return material;
  return new MeshLambertMaterial().copy(Object.assign(material, { specularMap: null }) as never);
}

function meshesIn(object: Object3D): Mesh[] {
  return object.getObjectsByProperty('isMesh', true) as Mesh[];
}

function materialsIn(object: Object3D): Set<Material> {
  return new Set(meshesIn(object).flatMap(({ material }) => material));
}
