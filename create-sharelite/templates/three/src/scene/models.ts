/** Loads the glTF files that rows refer to. */
import type { Store } from 'sharelite';
import { createAssets, parseAssetRef, type Assets, type AssetStatus } from 'sharelite/assets';
import * as THREE from 'three';
import { MeshoptDecoder } from 'three/addons/libs/meshopt_decoder.module.js';
import { DRACO_GLTF_CONFIG, DRACOLoader } from 'three/addons/loaders/DRACOLoader.js';
import { GLTFLoader } from 'three/addons/loaders/GLTFLoader.js';
import { texts } from '../texts';

export interface ModelEvents {
  onLoad(parent: THREE.Object3D): void;
  onError(error: Error): void;
}

const draco = new DRACOLoader().setDecoderPath(DRACO_GLTF_CONFIG);

/** Adds the model to `parent` as soon as its file is available. Returns a function that removes it. */
export function showModel(store: Store, ref: string, parent: THREE.Object3D, { onLoad, onError }: ModelEvents) {
  const assets = createAssets(store);
  let model: THREE.Object3D | undefined;
  let hasStarted = false;
  let isRemoved = false;

  async function follow({ url }: AssetStatus) {
    // The URL changes after the upload, but the content of a reference never does.
    if (!url || hasStarted) return;
    hasStarted = true;
    try {
      model = await loadModel(assets, url);
    } catch (error) {
      return onError(new Error(`${texts.notLoaded} ${parseAssetRef(ref)?.path} (${(error as Error).message})`));
    }
    if (isRemoved) return disposeModel(model);
    parent.add(model);
    onLoad(parent);
  }
  const unsubscribe = assets.subscribe(ref, follow);
  follow(assets.status(ref));

  return () => {
    isRemoved = true;
    unsubscribe();
    if (model) disposeModel(model);
  };
}

async function loadModel(assets: Assets, url: string) {
  const manager = new THREE.LoadingManager().setURLModifier((part) => {
    // The file comes from another user, and must not make this browser contact other hosts.
    const { protocol, origin } = new URL(part, location.href);
    if (!['blob:', 'data:'].includes(protocol) && origin !== new URL(url).origin) throw new Error(part);
    return assets.resolve(part);
  });
  const loader = new GLTFLoader(manager).setDRACOLoader(draco).setMeshoptDecoder(MeshoptDecoder);
  const { scene } = await loader.loadAsync(url);
  scene.traverse((part) => Object.assign(part, { castShadow: true, receiveShadow: true }));
  return scene;
}

/** The garbage collector does not free the memory of the graphics card. */
function disposeModel(model: THREE.Object3D) {
  model.removeFromParent();
  model.traverse((part) => {
    const { geometry, material = [] } = part as Partial<THREE.Mesh>;
    geometry?.dispose();
    for (const each of [material].flat()) {
      for (const value of Object.values(each)) if (value instanceof THREE.Texture) value.dispose();
      each.dispose();
    }
  });
}
