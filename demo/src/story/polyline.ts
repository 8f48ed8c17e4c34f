/** A wide line in the scene, optionally closed and filled. */
import {
  BufferGeometry,
  type Camera,
  CatmullRomCurve3,
  DoubleSide,
  GreaterDepth,
  Group,
  Mesh,
  MeshBasicMaterial,
  PerspectiveCamera,
  Quaternion,
  ShapeUtils,
  Vector2,
  Vector3,
} from 'three';
import { Line2 } from 'three/addons/lines/Line2.js';
import { LineGeometry } from 'three/addons/lines/LineGeometry.js';
import { LineMaterial } from 'three/addons/lines/LineMaterial.js';
import type { Drawing } from '../site/rows';
import { type Extension, extend } from '../view/shaders';

/** Dash and gap, in widths of the line. */
const DASHES = { solid: [1, 0], dashed: [4, 3], dotted: [1, 1.6] } as const;
const LOOK = { transparent: true, depthWrite: false, toneMapped: false };
/** Lines and fills count as this much nearer than they are, so that an uneven surface below does not cover them. */
const NEARER = 0.99;
const ON_SURFACE: Extension = {
  name: 'on surface',
  vertex: {
    logdepthbuf_vertex: `
      vec4 nearer = projectionMatrix * vec4(0.0, 0.0, isOrthographic ? mvPosition.z + 1.0 : mvPosition.z * ${NEARER}, 1.0);
      gl_Position.z = nearer.z / nearer.w * gl_Position.w;`,
  },
};

export class Polyline extends Group {
  readonly line = new Line2(new LineGeometry(), new LineMaterial(LOOK));
  /** The parts of the line that are behind something. */
  readonly covered = new Line2(this.line.geometry, new LineMaterial({ ...LOOK, depthFunc: GreaterDepth }));
  readonly fill = new Mesh(new BufferGeometry(), new MeshBasicMaterial({ ...LOOK, side: DoubleSide }));

  constructor() {
    super();
    this.add(this.fill, this.line, this.covered);
    for (const { material } of [this.fill, this.line, this.covered]) extend(material, ON_SURFACE);
    this.fill.raycast = this.covered.raycast = () => undefined;
    for (const line of [this.line, this.covered]) {
      line.renderOrder = 1;
      line.onBeforeRender = (renderer, _?: unknown, camera?: Camera) => {
        Line2.prototype.onBeforeRender.call(line, renderer);
        // Dashes are measured in metres. Steps of two keep their size on the screen without making them crawl.
        const { material, geometry } = line;
        const away =
          camera instanceof PerspectiveCamera ? camera.position.distanceTo(geometry.boundingSphere!.center) : 1;
        const pixelsPerMetre = (camera!.projectionMatrix.elements[5]! * material.resolution.y) / 2 / away;
        material.dashScale = 2 ** Math.round(Math.log2(pixelsPerMetre / material.linewidth));
      };
    }
  }

  /** With `fill`, the line is closed. */
  update(points: Vector3[], { color, opacity, width, dash }: Drawing['line'], fill?: Drawing['fill']): void {
    this.line.geometry.dispose();
    this.fill.geometry.dispose();
    this.line.visible = points.length > 1;
    this.line.geometry = this.covered.geometry = new LineGeometry();
    if (this.line.visible) {
      this.line.geometry.setFromPoints(fill ? [...points, points[0]!] : points);
      this.line.computeLineDistances();
    }
    for (const { material } of [this.line, this.covered]) {
      const [dashSize, gapSize] = DASHES[dash];
      material.color.set(color);
      Object.assign(material, { opacity, linewidth: width, dashed: gapSize > 0, dashSize, gapSize });
    }
    this.covered.material.opacity *= 0.4;
    this.fill.visible = fill !== undefined && fill.opacity > 0 && points.length > 2;
    this.fill.geometry = new BufferGeometry();
    if (!this.fill.visible) return;
    this.fill.geometry.setFromPoints(points).setIndex(triangulate(points));
    this.fill.material.setValues(fill);
  }

  override dispose(): void {
    this.removeFromParent();
    for (const { geometry, material } of [this.line, this.covered, this.fill]) {
      geometry.dispose();
      material.dispose();
    }
  }
}

/** The normal of a polygon, with the polygon's area as its length (Newell's method). Walls work as well as floors. */
export function areaVector(points: Vector3[]): Vector3 {
  const sum = new Vector3();
  for (const [at, point] of points.entries()) sum.add(point.clone().cross(points[(at + 1) % points.length]!));
  return sum.divideScalar(2);
}

function triangulate(points: Vector3[]): number[] {
  const flatten = new Quaternion().setFromUnitVectors(areaVector(points).normalize(), new Vector3(0, 0, 1));
  const outline = points.map((point) => new Vector2().copy(point.clone().applyQuaternion(flatten)));
  return ShapeUtils.triangulateShape(outline, []).flat();
}

export const positionsOf = ({ points }: Pick<Drawing, 'points'>): Vector3[] =>
  points.map(({ position }) => new Vector3().copy(position));

/** The smooth curve that a route follows. It needs at least two points. */
export function curveThrough(points: Vector3[]): CatmullRomCurve3 {
  return Object.assign(new CatmullRomCurve3(points), { arcLengthDivisions: Math.max(200, points.length * 8) });
}
