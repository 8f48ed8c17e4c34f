/** Converts between the positions, rotations and sizes of rows and those of three.js. */
import { type Store, StoreError } from 'sharelite';
import { type Box3, Euler, MathUtils, Matrix4, Quaternion, Vector3 } from 'three';
import type { Vector } from '../site/rows';

/** A row that has a place. Layers have a `scale`, elements and clips a `size`. */
export interface Placed {
  position: Vector;
  rotation?: Vector;
  size?: Vector;
  scale?: number;
}

const ORDER = 'ZYX';

export function quaternionOf(degrees: Vector = new Vector3()): Quaternion {
  const radians = new Vector3().copy(degrees).multiplyScalar(MathUtils.DEG2RAD);
  return new Quaternion().setFromEuler(new Euler().setFromVector3(radians, ORDER));
}

export function degreesOf(quaternion: Quaternion): Vector3 {
  return new Vector3().setFromEuler(new Euler().setFromQuaternion(quaternion, ORDER)).multiplyScalar(MathUtils.RAD2DEG);
}

export function matrixOf({ position, rotation, size, scale = 1 }: Placed): Matrix4 {
  const scales = size ? new Vector3().copy(size) : new Vector3().setScalar(scale);
  return new Matrix4().compose(new Vector3().copy(position), quaternionOf(rotation), scales);
}

export function cornersOf({ min, max }: Box3): Vector3[] {
  return [min.x, max.x].flatMap((x) => [min.y, max.y].flatMap((y) => [min.z, max.z].map((z) => new Vector3(x, y, z))));
}

export function rounded({ x, y, z }: Vector, digits: number): Vector {
  // Adding 0 turns -0 into 0.
  const round = (value: number): number => Number(value.toFixed(digits)) + 0;
  return { x: round(x), y: round(y), z: round(z) };
}

/** The row at a path if it has a position. The path may come from another user, and be anything. */
export function placedAt(store: Store, path: string): Placed | undefined {
  if (!path.includes('/')) return undefined;
  try {
    const row = store.get(path) as Partial<Placed> | undefined;
    return row?.position && (row as Placed);
  } catch (error) {
    if (error instanceof StoreError) return undefined;
    throw error;
  }
}
