/** Cuts boxes out of the scene. The clipping planes of three.js cannot combine several boxes. */
import { Matrix4, MeshDepthMaterial, type Vector3 } from 'three';
import { Cell } from '../cell';
import type { Clip } from '../site/rows';
import { type Extension, extend } from './shaders';
import { matrixOf } from './transforms';

const MAX_CLIPS = 8;

/** `Clipping.hides` in GLSL. */
export const IS_CLIPPED = `
  uniform mat4 clipMatrices[${MAX_CLIPS}];
  uniform int clipCount, keepCount;
  bool isClipped(vec3 point) {
    bool isKept = keepCount == 0;
    for (int i = 0; i < clipCount; i++)
      if (all(lessThan(abs((clipMatrices[i] * vec4(point, 1.0)).xyz), vec3(0.5)))) isKept = i < keepCount;
    return !isKept;
  }`;

/** What remains is in one of the boxes that keep their inside, if there are any, and in none of the others. */
export class Clipping {
  /** The number of boxes. */
  readonly count = new Cell(0);
  private readonly uniforms = {
    /** Into the unit cube. Those that keep their inside come first. */
    clipMatrices: { value: Array.from({ length: MAX_CLIPS }, () => new Matrix4()) },
    clipCount: { value: 0 },
    keepCount: { value: 0 },
  };

  /** For each material that can be clipped. */
  readonly extension: Extension = {
    name: 'clipping',
    uniforms: this.uniforms,
    vertex: {
      common: 'varying vec3 vWorld;',
      project_vertex: `
        vec4 inModel = vec4(transformed, 1.0);
        #ifdef USE_INSTANCING
          inModel = instanceMatrix * inModel;
        #endif
        vWorld = (modelMatrix * inModel).xyz;`,
    },
    fragment: {
      common: `varying vec3 vWorld; ${IS_CLIPPED}`,
      clipping_planes_fragment: 'if (isClipped(vWorld)) discard;',
    },
  };

  /** What is cut away casts no shadow. */
  readonly depthMaterial = extend(new MeshDepthMaterial({ colorWrite: false }), this.extension);

  set(clips: readonly Clip[]): void {
    const used = clips.slice(0, MAX_CLIPS).sort((a, b) => a.keep.localeCompare(b.keep));
    for (const [index, clip] of used.entries()) this.uniforms.clipMatrices.value[index] = matrixOf(clip).invert();
    this.uniforms.clipCount.value = used.length;
    this.uniforms.keepCount.value = used.filter(({ keep }) => keep === 'inside').length;
    this.count.set(used.length);
  }

  hides(point: Vector3): boolean {
    const { clipMatrices, clipCount, keepCount } = this.uniforms;
    const last = clipMatrices.value.slice(0, clipCount.value).findLastIndex((matrix) => {
      const { x, y, z } = point.clone().applyMatrix4(matrix);
      return Math.max(Math.abs(x), Math.abs(y), Math.abs(z)) < 0.5;
    });
    return last < 0 ? keepCount.value > 0 : last >= keepCount.value;
  }
}
