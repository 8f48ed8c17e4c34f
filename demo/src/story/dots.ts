/** The annotations that have no marker, as points in one draw call. */
import { BufferAttribute, BufferGeometry, Points, ShaderMaterial } from 'three';
import type { Entry } from './annotationIndex';
import { UNLIMITED } from './marker';

const vertexShader = `
  attribute vec3 tint;
  attribute vec2 range;
  uniform float size;
  varying vec3 fill;
  void main() {
    vec4 seen = modelViewMatrix * vec4(position, 1.0);
    float away = length(seen.xyz);
    bool isInRange = isOrthographic || (away >= range.x && (away <= range.y || range.y >= ${UNLIMITED}.0));
    // Slightly nearer, so that the surface that it lies on does not cut it.
    seen.xyz *= isOrthographic ? 1.0 : 0.99;
    gl_Position = isInRange ? projectionMatrix * seen : vec4(2.0, 2.0, 2.0, 1.0);
    gl_PointSize = size;
    fill = tint;
  }`;
const fragmentShader = `
  varying vec3 fill;
  void main() {
    float radius = length(gl_PointCoord - 0.5);
    if (radius > 0.5) discard;
    gl_FragColor = vec4(fill * (radius > 0.36 ? 0.45 : 1.0), 1.0);
  }`;

export class Dots extends Points<BufferGeometry, ShaderMaterial> {
  constructor() {
    const uniforms = { size: { value: 6 * Math.min(devicePixelRatio, 2) } };
    super(new BufferGeometry(), new ShaderMaterial({ vertexShader, fragmentShader, uniforms }));
    this.frustumCulled = false;
    this.show([]);
  }

  get dotCount(): number {
    return this.geometry.getAttribute('position').count;
  }

  show(entries: readonly Entry[]): void {
    const positions = new BufferAttribute(new Float32Array(entries.length * 3), 3);
    const tints = new BufferAttribute(new Uint8Array(entries.length * 3), 3);
    const ranges = new BufferAttribute(new Float32Array(entries.length * 2), 2);
    entries.forEach(({ position, color, minDistance, maxDistance }, at) => {
      const rgb = Number.parseInt(color.slice(1), 16);
      positions.setXYZ(at, position.x, position.y, position.z);
      tints.setXYZ(at, rgb >> 16, rgb >> 8, rgb);
      ranges.setXY(at, minDistance, maxDistance);
    });
    tints.normalized = true;
    this.geometry.dispose();
    this.geometry = new BufferGeometry();
    this.geometry.setAttribute('position', positions).setAttribute('tint', tints).setAttribute('range', ranges);
    this.visible = entries.length > 0;
  }

  /** Dots are not a surface. The one under the pointer gets a marker, which takes the click. */
  override raycast(): void {}

  override dispose(): void {
    this.removeFromParent();
    this.geometry.dispose();
    this.material.dispose();
  }
}
