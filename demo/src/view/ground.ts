/** The ground: sea, land, the grid of longitudes and latitudes, borders, and the atmosphere around the globe. */
import {
  Color,
  LinearFilter,
  LinearMipmapLinearFilter,
  Mesh,
  NoColorSpace,
  PlaneGeometry,
  RedFormat,
  RepeatWrapping,
  ShaderMaterial,
  Texture,
  type IUniform,
  type Object3D,
} from 'three';
import type { Place } from '../geo';
import { Ribbons, strokeOf } from './ribbons';
import { PLACED, type CameraUniforms } from './shaders';

const COLUMNS = 160;
const ROWS = 100;
const BORDER = { opacity: 0.32, width: 0.8 };

/** How to draw the ground. Colours are final. */
export interface GroundStyle {
  sea: string;
  land: string;
  air: string;
  grid: { color: string; opacity: number; step: number };
  light: { azimuth: number; elevation: number; intensity: number; ambient: number };
  fog: { color: string; density: number };
}

const GROUND_VERTEX = /* glsl */ `
  ${PLACED}
  varying vec3 vPlace;  // lon, lat, distance from the eye
  varying vec3 vNormal;
  // Denser around the middle, so that the mesh is exact where the user looks.
  float spread(float t) { return sign(t) * pow(abs(t), 3.0); }
  void main() {
    float l = spread(position.x) * PI;
    float t = spread(position.y);
    float edge = mix(1.4844, PI / 2.0, step(0.001, uRound));
    float f = uMiddle.y + (t < 0.0 ? t * (uMiddle.y + edge) : t * (edge - uMiddle.y));
    vec3 p = placed(l, f, 0.0);
    vNormal = mix(vec3(0.0, 0.0, 1.0), p + vec3(0.0, 0.0, 1.0), uRound);
    vPlace = vec3(l + uMiddle.x, f, distance(p, uEye));
    gl_Position = projectionMatrix * viewMatrix * vec4(p, 1.0);
  }
`;

const GROUND_FRAGMENT = /* glsl */ `
  uniform sampler2D uLandAt;
  uniform vec3 uSea, uLand, uGridColor, uFogColor, uLight, uEye;
  uniform vec4 uGrid;   // opacity, step in radians, ambient, intensity
  uniform float uFog, uRound;
  varying vec3 vPlace;
  varying vec3 vNormal;
  const float PI = 3.14159265358979;
  float line(float v) {
    float d = abs(fract(v + 0.5) - 0.5) / fwidth(v);
    return 1.0 - smoothstep(0.1, 1.0, d);
  }
  void main() {
    // Signed distance from the coast, which keeps the edge sharp at any magnification of the texture.
    float inland = texture2D(uLandAt, vec2(vPlace.x / (2.0 * PI) + 0.5, 0.5 - vPlace.y / PI)).r - 0.5;
    float edge = max(fwidth(inland), 0.002);
    float body = smoothstep(-0.7 * edge, 0.7 * edge, inland);
    vec3 color = mix(mix(uSea, uLand, 0.22 * smoothstep(-0.5, 0.0, inland)), uLand, body);
    color = mix(color, uGridColor, 0.4 * (1.0 - smoothstep(0.4, 1.4, abs(inland) / edge)));
    float lines = max(line(vPlace.x / uGrid.y) * step(abs(vPlace.y), 1.45), line(vPlace.y / uGrid.y));
    color = mix(color, uGridColor, lines * uGrid.x * (0.62 - 0.4 * body));
    vec3 n = normalize(vNormal);
    float lit = uGrid.z + uGrid.w * max(dot(n, uLight), 0.0);
    // Shading gives the dark theme depth, but looks like dirt on a bright ground.
    color *= mix(1.0, clamp(0.55 + 0.45 * lit, 0.0, 1.6), uRound * (1.0 - 0.75 * uSea.g));
    float away = mix(length(vPlace.xy) * 0.0, 1.0 - max(dot(n, normalize(uEye + vec3(0.0, 0.0, 1.0))), 0.0), uRound);
    color = mix(color, uFogColor, uFog * smoothstep(0.1, 1.0, away));
    gl_FragColor = vec4(color, 1.0);
  }
`;

const AIR_FRAGMENT = /* glsl */ `
  uniform vec3 uAir;
  uniform float uRound, uStrength;
  varying vec2 vAt;
  void main() {
    float d = length(vAt);
    float glow = exp(-max(d - 1.0, 0.0) * 20.0) * smoothstep(1.4, 1.0, d) * step(0.97, d);
    gl_FragColor = vec4(uAir, glow * uStrength * uRound);
  }
`;

const AIR_VERTEX = /* glsl */ `
  uniform float uLimb;
  uniform vec3 uEye;
  varying vec2 vAt;
  void main() {
    vAt = position.xy * 3.0;
    // A disc through the limb of the globe, turned towards the eye.
    vec3 axis = normalize(uEye + vec3(0.0, 0.0, 1.0));
    vec3 right = normalize(cross(vec3(0.0, 1.0, 0.0), axis)), up = cross(axis, right);
    float toEye = length(uEye + vec3(0.0, 0.0, 1.0));
    vec3 p = vec3(0.0, 0.0, -1.0) + axis / toEye + (right * vAt.x + up * vAt.y) * uLimb;
    gl_Position = projectionMatrix * viewMatrix * vec4(p, 1.0);
  }
`;

const color = (value: string): Color => new Color().setStyle(value, NoColorSpace);

export class Ground {
  readonly parts: Object3D[];
  private readonly lines: Ribbons;
  private lineColor = '';
  private readonly uniforms: Record<string, IUniform>;

  private borders: Place[][] = [];

  constructor(camera: CameraUniforms) {
    this.uniforms = {
      ...camera.shared,
      uLandAt: { value: null },
      uSea: { value: new Color() },
      uLand: { value: new Color() },
      uAir: { value: new Color() },
      uGridColor: { value: new Color() },
      uFogColor: { value: new Color() },
      uLight: { value: [0, 0, 1] },
      uGrid: { value: [0, 1, 0.4, 1] },
      uFog: { value: 0 },
      uStrength: { value: 0.42 },
      uLimb: { value: 1 },
    };
    this.lines = new Ribbons(camera);
    this.parts = [this.air(), this.surface(), this.lines.mesh];
    this.parts.forEach((part, order) => {
      part.frustumCulled = false;
      part.renderOrder = order;
    });
  }

  /** Adds land and borders. Before that, everything is sea. */
  fill(land: ImageBitmap, borders: Place[][]): void {
    this.uniforms.uLandAt!.value = landTexture(land);
    this.borders = borders;
    this.showBorders();
  }

  show(style: GroundStyle): void {
    const u = this.uniforms;
    u.uSea!.value = color(style.sea);
    u.uLand!.value = color(style.land);
    u.uAir!.value = color(style.air);
    u.uGridColor!.value = color(style.grid.color);
    u.uFogColor!.value = color(style.fog.color);
    u.uFog!.value = style.fog.density;
    u.uGrid!.value = [
      style.grid.opacity,
      (style.grid.step * Math.PI) / 180,
      style.light.ambient,
      style.light.intensity,
    ];
    const a = (style.light.azimuth * Math.PI) / 180;
    const e = (style.light.elevation * Math.PI) / 180;
    u.uLight!.value = [Math.sin(a) * Math.cos(e), Math.cos(a) * Math.cos(e), Math.sin(e)];
    if (style.grid.color === this.lineColor) return;
    this.lineColor = style.grid.color;
    this.showBorders();
  }

  private showBorders(): void {
    const stroke = strokeOf(this.lineColor, BORDER.opacity, BORDER.width, 'solid', 'butt');
    this.lines.show(
      this.borders.flatMap((line) =>
        line.slice(1).map((to, k) => ({ from: { ...line[k]!, along: 0 }, to: { ...to, along: 0 }, stroke })),
      ),
    );
  }

  /** From a finite distance, the visible edge of a globe is smaller than its equator. */
  follow(eye: readonly [number, number, number]): void {
    const d = Math.hypot(eye[0], eye[1], eye[2] + 1);
    this.uniforms.uLimb!.value = Math.sqrt(Math.max(0, 1 - 1 / (d * d)));
  }

  private material(vertexShader: string, fragmentShader: string, transparent: boolean): ShaderMaterial {
    return new ShaderMaterial({
      uniforms: this.uniforms,
      vertexShader,
      fragmentShader,
      transparent,
      depthTest: false,
      depthWrite: false,
    });
  }

  private air(): Mesh {
    return new Mesh(new PlaneGeometry(1, 1), this.material(AIR_VERTEX, AIR_FRAGMENT, true));
  }

  private surface(): Mesh {
    return new Mesh(new PlaneGeometry(2, 2, COLUMNS, ROWS), this.material(GROUND_VERTEX, GROUND_FRAGMENT, false));
  }
}

function landTexture(bitmap: ImageBitmap): Texture<ImageBitmap> {
  const texture = new Texture<ImageBitmap>(bitmap);
  texture.format = RedFormat;
  texture.flipY = false;
  texture.colorSpace = NoColorSpace;
  texture.wrapS = RepeatWrapping;
  texture.minFilter = LinearMipmapLinearFilter;
  texture.magFilter = LinearFilter;
  texture.needsUpdate = true;
  return texture;
}
