/**
 * Points drawn as icons. Each is one vertex with all its parameters as attributes, so a change uploads about 100 bytes.
 * Most points are plain and use a simpler shader program. Both programs alternate to keep the drawing order.
 */
import { BufferAttribute, BufferGeometry, Color, NoColorSpace, Points, ShaderMaterial } from 'three';
import { POINT_FRAGMENT, POINT_VERTEX } from './pointShader';
import type { CameraUniforms } from './shaders';

export const SHAPES = ['circle', 'square', 'diamond', 'triangle', 'star', 'pin', 'cross', 'ring'] as const;
export const DASHES = ['solid', 'dashed', 'dotted'] as const;

/** Drawing parameters of a point: lengths in pixels, angles in degrees, final colours. */
export interface PointStyle {
  lon: number;
  lat: number;
  alt: number;
  size: number;
  shape: string;
  rotation: number;
  color: string;
  opacity: number;
  outline: { color: string; opacity: number; width: number; dash: string };
  glow: { color: string; strength: number; radius: number };
  shadow: { color: string; opacity: number; blur: number; x: number; y: number };
  shift: { x: number; y: number };
  scale: { near: number; far: number };
  range: { from: number; to: number; fade: number };
  pulse: { period: number; reach: number };
  behind: boolean;
}

export const PLAIN_POINT: PointStyle = {
  lon: 0,
  lat: 0,
  alt: 0,
  size: 8,
  shape: 'circle',
  rotation: 0,
  color: '#ffffff',
  opacity: 1,
  outline: { color: '#000000', opacity: 0, width: 0, dash: 'solid' },
  glow: { color: '#ffffff', strength: 0, radius: 0 },
  shadow: { color: '#000000', opacity: 0, blur: 0, x: 0, y: 0 },
  shift: { x: 0, y: 0 },
  scale: { near: 1, far: 1 },
  range: { from: 0, to: 24, fade: 0 },
  pulse: { period: 1, reach: 0 },
  behind: false,
};

interface Column {
  name: string;
  items: number;
  bytes: boolean;
}
const COLUMNS: Column[] = [
  { name: 'aPlace', items: 3, bytes: false }, // lon, lat (degrees), metres
  { name: 'aIcon', items: 4, bytes: false }, // size, outline width, rotation, shape
  { name: 'aColor', items: 4, bytes: true },
  { name: 'aOutline', items: 4, bytes: true },
  { name: 'aGlow', items: 4, bytes: true },
  { name: 'aShadow', items: 4, bytes: true },
  { name: 'aSpread', items: 4, bytes: false }, // glow radius, shadow blur, shadow x, y
  { name: 'aShift', items: 4, bytes: false }, // offset x, y, scale near, far
  { name: 'aRange', items: 4, bytes: false }, // from zoom, to zoom, fade, dash
  { name: 'aPulse', items: 3, bytes: false }, // period, reach, behind the horizon too
];

const PLAIN = 0;
const RICH = 1;
/** Maximum number of program changes per frame. With more, all points use the full program. */
const MAX_DRAW_GROUPS = 500;

export class PointCloud {
  readonly mesh: Points;
  /** Uploads to the GPU since the start: whole buffers, single points, and bytes of the latter. */
  readonly uploads = { whole: 0, points: 0, bytes: 0 };
  private readonly geometry = new BufferGeometry();
  /** In the order of the columns. */
  private attributes: BufferAttribute[] = [];
  /** Number of points that fit into the buffers. Before the first `reserve`, there are none. */
  private capacity = -1;
  private readonly pulsing = new Set<number>();
  private readonly rich = new Set<number>();

  constructor(camera: CameraUniforms, capacity: number) {
    const material = (defines: Record<string, string>): ShaderMaterial =>
      new ShaderMaterial({
        uniforms: { ...camera.shared },
        vertexShader: POINT_VERTEX,
        fragmentShader: POINT_FRAGMENT,
        defines,
        transparent: true,
        depthTest: false,
        depthWrite: false,
      });
    this.mesh = new Points(this.geometry, [material({ PLAIN: '' }), material({})]);
    this.mesh.frustumCulled = false;
    this.updateGroups();
    this.reserve(capacity);
  }

  /** Whether any point is animated, so that frames must be drawn continuously. */
  get animated(): boolean {
    return this.pulsing.size > 0;
  }

  /** Makes room for points 0 to count-1. New points are invisible until they are set. */
  reserve(count: number): void {
    if (!this.geometry.index) this.geometry.setDrawRange(0, count);
    if (count <= this.capacity) return;
    this.capacity = Math.ceil(count * 1.1) + 64;
    for (const { name, items, bytes } of COLUMNS) {
      const array = bytes ? new Uint8Array(this.capacity * items) : new Float32Array(this.capacity * items);
      const old = this.geometry.getAttribute(name) as BufferAttribute | undefined;
      if (old) array.set(old.array as Uint8Array);
      this.geometry.setAttribute(name, new BufferAttribute(array, items, bytes));
    }
    this.attributes = COLUMNS.map(({ name }) => this.attribute(name));
    this.geometry.setAttribute('position', this.attributes[0]!);
    this.uploads.whole++;
  }

  /** Sets the drawing order. The last point is on top. */
  arrange(order: Uint32Array<ArrayBuffer>): void {
    this.geometry.setIndex(new BufferAttribute(order, 1));
    this.geometry.setDrawRange(0, order.length);
    this.updateGroups();
  }

  /** Determines which program draws which points, in drawing order. */
  private updateGroups(): void {
    const groups = this.rich.size > 0 ? this.drawGroups() : [];
    this.geometry.clearGroups();
    if (groups.length === 0 || groups.length > MAX_DRAW_GROUPS)
      this.geometry.addGroup(0, Infinity, groups.length === 0 ? PLAIN : RICH);
    else for (const { start, end, program } of groups) this.geometry.addGroup(start, end - start, program);
  }

  private drawGroups(): { start: number; end: number; program: number }[] {
    const order = this.geometry.index?.array;
    const groups: { start: number; end: number; program: number }[] = [];
    for (let at = 0; at < this.geometry.drawRange.count; at++) {
      const program = this.rich.has(order ? order[at]! : at) ? RICH : PLAIN;
      const last = groups.at(-1);
      if (last?.program === program) last.end = at + 1;
      else groups.push({ start: at, end: at + 1, program });
    }
    return groups;
  }

  /** Sets a point without uploading it, for the initial load. Returns whether its program has changed. */
  write(index: number, style: PointStyle): boolean {
    this.put('aPlace', index, style.lon, style.lat, style.alt);
    this.put(
      'aIcon',
      index,
      style.size,
      style.outline.width,
      (style.rotation * Math.PI) / 180,
      Math.max(0, (SHAPES as readonly string[]).indexOf(style.shape)),
    );
    this.paint('aColor', index, style.color, style.opacity);
    this.paint('aOutline', index, style.outline.color, style.outline.opacity);
    this.paint('aGlow', index, style.glow.color, style.glow.strength);
    this.paint('aShadow', index, style.shadow.color, style.shadow.opacity);
    this.put('aSpread', index, style.glow.radius, style.shadow.blur, style.shadow.x, style.shadow.y);
    this.put('aShift', index, style.shift.x, style.shift.y, style.scale.near, style.scale.far);
    this.put(
      'aRange',
      index,
      style.range.from,
      style.range.to,
      style.range.fade,
      Math.max(0, (DASHES as readonly string[]).indexOf(style.outline.dash)),
    );
    this.put('aPulse', index, style.pulse.period, style.pulse.reach, style.behind ? 1 : 0);
    const pulses = style.pulse.reach > 0 && style.opacity > 0;
    mark(this.pulsing, index, pulses);
    const plain = style.shape === 'circle' || (style.shape === 'diamond' && style.rotation === 0);
    return mark(
      this.rich,
      index,
      !plain || pulses || style.outline.dash !== 'solid' || style.glow.strength > 0 || style.shadow.opacity > 0,
    );
  }

  /** Sets a point that looks like another one at a different position, without uploading it. */
  repeat(source: number, index: number, lon: number, lat: number): void {
    for (const { array, itemSize } of this.attributes)
      for (let k = 0; k < itemSize; k++) array[index * itemSize + k] = array[source * itemSize + k]!;
    const { array } = this.attributes[0]!;
    array[index * 3] = lon;
    array[index * 3 + 1] = lat;
    mark(this.pulsing, index, this.pulsing.has(source));
    mark(this.rich, index, this.rich.has(source));
  }

  /** Sets a point and uploads only its part of each buffer. */
  update(index: number, style: PointStyle): void {
    if (this.write(index, style)) this.updateGroups();
    this.upload(index);
  }

  hide(index: number): void {
    for (const { name, items, bytes } of COLUMNS) if (bytes) this.put(name, index, ...new Array<number>(items).fill(0));
    mark(this.pulsing, index, false);
    this.upload(index);
  }

  /** Uploads all buffers after the initial load. */
  uploadAll(): void {
    this.updateGroups();
    for (const { name } of COLUMNS) {
      const attribute = this.attribute(name);
      attribute.clearUpdateRanges();
      attribute.needsUpdate = true;
    }
    this.uploads.whole++;
  }

  /** The buffers' contents for a point, for `probe.ts`. */
  read(index: number): {
    lon: number;
    lat: number;
    size: number;
    shape: string;
    rotation: number;
    color: string;
    opacity: number;
    outline: { color: string; width: number; opacity: number };
    glow: number;
  } {
    const place = this.get('aPlace', index);
    const icon = this.get('aIcon', index);
    const color = this.get('aColor', index);
    const outline = this.get('aOutline', index);
    return {
      lon: place[0]!,
      lat: place[1]!,
      size: icon[0]!,
      rotation: (icon[2]! * 180) / Math.PI,
      shape: SHAPES[icon[3]!] ?? 'circle',
      color: hex(color),
      opacity: color[3]! / 255,
      outline: { color: hex(outline), width: icon[1]!, opacity: outline[3]! / 255 },
      glow: this.get('aGlow', index)[3]! / 255,
    };
  }

  /**
   * The area on the screen where an icon can be clicked, relative to its position. A radius of 0 means that it is not
   * drawn.
   */
  hitbox(index: number, zoom: number): { x: number; y: number; radius: number } {
    const [size, outline] = this.get('aIcon', index) as [number, number];
    const [x, y, near, far] = this.get('aShift', index) as [number, number, number, number];
    const [from, to] = this.get('aRange', index) as [number, number];
    const t = Math.min(1, Math.max(0, (zoom - 2) / 7));
    const grow = far + (near - far) * t * t * (3 - 2 * t);
    const drawn = zoom >= from && zoom <= to && this.get('aColor', index)[3]! > 0;
    return { x: x * grow, y: y * grow, radius: drawn ? (size / 2) * grow + outline : 0 };
  }

  private attribute(name: string): BufferAttribute {
    return this.geometry.getAttribute(name) as BufferAttribute;
  }

  private put(name: string, index: number, ...values: number[]): void {
    const { array, itemSize } = this.attribute(name);
    for (let k = 0; k < itemSize; k++) array[index * itemSize + k] = values[k]!;
  }

  private paint(name: string, index: number, css: string, alpha: number): void {
    const rgb = rgbOf(css);
    this.put(name, index, rgb[0], rgb[1], rgb[2], Math.round(alpha * 255));
  }

  private get(name: string, index: number): number[] {
    const { array, itemSize } = this.attribute(name);
    return Array.from(array.slice(index * itemSize, (index + 1) * itemSize));
  }

  private upload(index: number): void {
    for (const { name, items, bytes } of COLUMNS) {
      const attribute = this.attribute(name);
      attribute.addUpdateRange(index * items, items);
      attribute.needsUpdate = true;
      this.uploads.bytes += items * (bytes ? 1 : 4);
    }
    this.uploads.points++;
  }
}

/** Adds an index to a set or removes it. Returns whether the set has changed. */
function mark(set: Set<number>, index: number, isMember: boolean): boolean {
  if (set.has(index) === isMember) return false;
  return isMember ? Boolean(set.add(index)) : set.delete(index);
}

const rgbCache = new Map<string, [number, number, number]>();

/** Red, green and blue as bytes. */
export function rgbOf(css: string): [number, number, number] {
  let rgb = rgbCache.get(css);
  if (!rgb) {
    const c = new Color().setStyle(css, NoColorSpace);
    rgb = [Math.round(c.r * 255), Math.round(c.g * 255), Math.round(c.b * 255)];
    rgbCache.set(css, rgb);
  }
  return rgb;
}

function hex(rgb: number[]): string {
  return (
    '#' +
    rgb
      .slice(0, 3)
      .map((v) => v.toString(16).padStart(2, '0'))
      .join('')
  );
}
