/**
 * Lines with a width in pixels. Each piece has four vertices; both ends are on the ground with an offset on the screen.
 * (Not instanced: without a GPU, thousands of instanced quads cost more than everything else.)
 */
import { BufferAttribute, BufferGeometry, DynamicDrawUsage, Mesh, ShaderMaterial } from 'three';
import { rgbOf } from './points';
import { PLACED, type CameraUniforms } from './shaders';

/** `along`: the length of the line before this end, in radians of arc; if negative, in pixels. */
export interface End {
  lon: number;
  lat: number;
  alt?: number;
  x?: number;
  y?: number;
  along: number;
}
/** Dash lengths in pixels. A gap of 0 is a solid line, and `rounded` dashes are dots. */
export interface Stroke {
  color: string;
  opacity: number;
  width: number;
  dash: number;
  gap: number;
  rounded: boolean;
  cap: boolean;
}
export interface Piece {
  from: End;
  to: End;
  stroke: Stroke;
}

const VERTEX = /* glsl */ `
  ${PLACED}
  attribute vec4 aFrom, aTo;      // lon, lat (degrees), metres, along
  attribute vec4 aOffsets;        // pixels at both ends
  attribute vec4 aColor, aStroke; // width, dash, gap, 1: rounded + 2: caps
  varying vec4 vColor, vStroke;
  varying vec3 vAt;               // pixels along the piece, across it, its length
  varying float vStart;
  const float METRE = 1.0 / 6371000.0;

  vec4 end(vec4 e, float from, out float shown) {
    float l = wrapped(radians(from) - uMiddle.x) + wrapped(radians(e.x - from));
    vec3 p = placed(l, radians(e.y), e.z * METRE * uExaggeration);
    shown = facing(p);
    return projectionMatrix * viewMatrix * vec4(p, 1.0);
  }

  void main() {
    float shownA, shownB;
    vec4 a = end(aFrom, aFrom.x, shownA), b = end(aTo, aFrom.x, shownB);
    float shown = min(shownA, shownB);
    if (shown <= 0.0 || a.w <= 0.0 || b.w <= 0.0) { gl_Position = vec4(2.0, 2.0, 2.0, 1.0); return; }
    vec2 half_ = uViewport.xy * 0.5;
    vec2 pa = a.xy / a.w * half_ + aOffsets.xy * vec2(1.0, -1.0), pb = b.xy / b.w * half_ + aOffsets.zw * vec2(1.0, -1.0);
    vec2 way = pb - pa;
    float size = length(way);
    vec2 dir = size > 0.0001 ? way / size : vec2(1.0, 0.0);
    float reach = aStroke.x * 0.5 + 1.0, cap = aStroke.w >= 2.0 ? reach : 0.5;
    float t = mix(-cap, size + cap, position.x), across = position.y * reach;
    vec2 at = pa + dir * t + vec2(-dir.y, dir.x) * across;
    vColor = vec4(aColor.rgb, aColor.a * shown);
    vStroke = aStroke;
    vAt = vec3(t, across, size);
    // Length of the line before this piece: pixels for lines on the screen, arc times scale for lines on the ground.
    vStart = aFrom.w < 0.0 ? -aFrom.w : aFrom.w * uScale;
    gl_Position = vec4(at / half_, 0.0, 1.0);
  }
`;

const FRAGMENT = /* glsl */ `
  varying vec4 vColor, vStroke;
  varying vec3 vAt;
  varying float vStart;
  void main() {
    float r = vStroke.x * 0.5;
    float caps = step(2.0, vStroke.w), rounded = mod(vStroke.w, 2.0);
    float beyond = max(max(-vAt.x, vAt.x - vAt.z), 0.0);
    float d = length(vec2(beyond * caps, vAt.y)) - r;
    float alpha = clamp(0.5 - d, 0.0, 1.0);
    if (vStroke.z > 0.0) {
      float period = vStroke.y + vStroke.z;
      float at = mod(vStart + vAt.x, period);
      float off = abs(at - vStroke.y * 0.5) - vStroke.y * 0.5;
      float mask = rounded > 0.5 ? r - length(vec2(max(off + r, 0.0), vAt.y)) : -off;
      alpha *= clamp(mask + 0.5, 0.0, 1.0);
    }
    if (alpha * vColor.a < 0.004) discard;
    gl_FragColor = vec4(vColor.rgb, vColor.a * alpha);
  }
`;

/** Four values each, as floats or bytes. */
const COLUMNS = [
  ['aFrom', false],
  ['aTo', false],
  ['aOffsets', false],
  ['aStroke', false],
  ['aColor', true],
] as const;
const CORNERS = [0, -1, 0, 1, -1, 0, 0, 1, 0, 1, 1, 0];
const TRIANGLES = [0, 1, 2, 2, 1, 3];
/** Values per piece in a column: four for each vertex. */
const VALUES = 16;

export class Ribbons {
  readonly mesh: Mesh;
  private geometry = new BufferGeometry();
  private capacity = 0;

  constructor(camera: CameraUniforms) {
    const material = new ShaderMaterial({
      uniforms: { ...camera.shared },
      vertexShader: VERTEX,
      fragmentShader: FRAGMENT,
      transparent: true,
      depthTest: false,
      depthWrite: false,
      side: 2,
    });
    this.mesh = new Mesh(this.geometry, material);
    this.mesh.frustumCulled = false;
    this.grow(16);
  }

  show(pieces: Piece[]): void {
    if (pieces.length > this.capacity) this.grow(pieces.length);
    pieces.forEach((piece, index) => this.write(index, piece));
    this.geometry.setDrawRange(0, pieces.length * TRIANGLES.length);
    for (const [name] of COLUMNS) {
      const attribute = this.geometry.getAttribute(name) as BufferAttribute;
      attribute.clearUpdateRanges();
      attribute.addUpdateRange(0, pieces.length * VALUES);
      attribute.needsUpdate = pieces.length > 0;
    }
  }

  dispose(): void {
    this.geometry.dispose();
    (this.mesh.material as ShaderMaterial).dispose();
  }

  private write(index: number, { from, to, stroke }: Piece): void {
    this.put('aFrom', index, from.lon, from.lat, from.alt ?? 0, from.along);
    this.put('aTo', index, to.lon, to.lat, to.alt ?? 0, to.along);
    this.put('aOffsets', index, from.x ?? 0, from.y ?? 0, to.x ?? 0, to.y ?? 0);
    this.put('aStroke', index, stroke.width, stroke.dash, stroke.gap, (stroke.rounded ? 1 : 0) + (stroke.cap ? 2 : 0));
    this.put('aColor', index, ...rgbOf(stroke.color), Math.round(stroke.opacity * 255));
  }

  private put(name: string, index: number, ...values: number[]): void {
    const { array } = this.geometry.getAttribute(name) as BufferAttribute;
    const start = index * VALUES;
    for (let k = 0; k < VALUES; k++) array[start + k] = values[k % 4]!;
  }

  private grow(count: number): void {
    this.geometry.dispose();
    this.geometry = new BufferGeometry();
    this.capacity = Math.ceil(count * 1.25) + 16;
    this.geometry.setAttribute('position', new BufferAttribute(repeated(Float32Array, CORNERS, this.capacity), 3));
    this.geometry.setIndex(new BufferAttribute(repeated(Uint32Array, TRIANGLES, this.capacity, 4), 1));
    for (const [name, bytes] of COLUMNS) {
      const array = new (bytes ? Uint8Array : Float32Array)(this.capacity * VALUES);
      this.geometry.setAttribute(name, new BufferAttribute(array, 4, bytes).setUsage(DynamicDrawUsage));
    }
    this.mesh.geometry = this.geometry;
  }
}

/** Repeats values for each piece, increased by `step` each time. */
function repeated<A extends Float32Array | Uint32Array>(
  kind: new (length: number) => A,
  values: readonly number[],
  count: number,
  step = 0,
): A {
  const out = new kind(count * values.length);
  for (let k = 0; k < out.length; k++) out[k] = values[k % values.length]! + step * Math.floor(k / values.length);
  return out;
}

/** Converts a line style of the contract: solid, dashed or dotted. */
export function strokeOf(
  color: string,
  opacity: number,
  width: number,
  dash: unknown,
  cap: unknown,
  lengths?: { dash: number; gap: number },
): Stroke {
  const dotted = dash === 'dotted';
  const [on, off] =
    dash === 'solid'
      ? [1, 0]
      : dotted
        ? [width, Math.max(width, lengths?.gap ?? width * 1.2)]
        : [lengths?.dash ?? width * 3, lengths?.gap ?? width * 2];
  return { color, opacity, width, dash: on, gap: off, rounded: dotted, cap: cap !== 'butt' && dash === 'solid' };
}
