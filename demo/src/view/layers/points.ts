/** The look of a point cloud: small balls that cast and receive shadows. Each is lit once, not for each pixel. */
import { MeshDepthMaterial, type Points, ShaderMaterial, UniformsLib, UniformsUtils, Vector2 } from 'three';
import type { Layer } from '../../site/rows';
import { IS_CLIPPED } from '../clipping';
import { extend } from '../shaders';
import type { Stage } from '../stage';

const vertexShader = `
  #include <common>
  #include <shadowmap_pars_vertex>
  ${IS_CLIPPED}
  uniform struct Sun { vec3 color; } directionalLights[1];
  uniform struct Sky { vec3 skyColor; } hemisphereLights[1];
  uniform float size, spacing;
  uniform vec2 screen, heights;
  uniform bool isByHeight;
  #if NUM_DIR_LIGHT_SHADOWS > 0
    uniform sampler2DShadow directionalShadowMap[1];
  #endif
  flat varying vec3 vColor;

  vec3 ramp(float height) {
    float share = clamp((height - heights.x) / max(heights.y - heights.x, 0.01), 0.0, 1.0) * 3.0;
    vec3 low = mix(vec3(0.03, 0.08, 0.35), vec3(0.02, 0.45, 0.4), min(share, 1.0));
    return mix(mix(low, vec3(0.85, 0.7, 0.08), clamp(share - 1.0, 0.0, 1.0)), vec3(0.85, 0.12, 0.06), max(share - 2.0, 0.0));
  }

  void main() {
    vec4 world = modelMatrix * vec4(position, 1.0);
    vec4 view = modelViewMatrix * vec4(position, 1.0);
    // Where a mesh runs through the points, the mesh shows.
    view.xyz += 2.0 * spacing * (isOrthographic ? vec3(0.0, 0.0, -0.5) : normalize(view.xyz));
    gl_Position = isClipped(world.xyz) ? vec4(2.0, 2.0, 2.0, 1.0) : projectionMatrix * view;
    float gap = spacing * projectionMatrix[1][1] * 0.5 * screen.y / gl_Position.w;
    gl_PointSize = size * clamp(gap * 0.33, screen.x, 4.0 * screen.x);
    vColor = ramp(world.z);
    #ifdef USE_COLOR
      // Scans have their own shade, which the light would double. Lifting it costs saturation, which is put back.
      vec3 lifted = pow(color.rgb, vec3(0.82));
      if (!isByHeight) vColor = max(mix(vec3(dot(lifted, vec3(0.33))), lifted, 1.7), 0.0);
    #endif
    #if NUM_DIR_LIGHT_SHADOWS > 0
      vec3 inMap = (directionalShadowMatrix[0] * world).xyz;
      float sun = inMap == clamp(inMap, 0.0, 1.0) ? textureLod(directionalShadowMap[0], inMap, 0.0) : 1.0;
      vColor *= RECIPROCAL_PI * (hemisphereLights[0].skyColor + directionalLights[0].color * mix(0.1, 0.75, sun));
    #endif
    vColor = pow(vColor, vec3(1.0 / 2.2));
  }`;

const fragmentShader = `
  uniform float opacity;
  flat varying vec3 vColor;

  void main() {
    vec2 disc = gl_PointCoord * 2.0 - 1.0;
    if (dot(disc, disc) > 1.0) discard;
    gl_FragColor = vec4(vColor * (1.0 - 0.1 * disc.y), opacity);
  }`;

export class PointStyle {
  private readonly uniforms = {
    /** The least size, in CSS pixels. Points grow when the camera is so near that gaps would open. */
    size: { value: 1 },
    /** The distance between the finest points that are shown, in metres. */
    spacing: { value: 0 },
    /** The pixel ratio and the height in pixels of what is drawn to. */
    screen: { value: new Vector2() },
    heights: { value: new Vector2() },
    isByHeight: { value: false },
    opacity: { value: 1 },
  };
  private readonly colored: ShaderMaterial;
  private readonly plain: ShaderMaterial;
  private readonly depth: MeshDepthMaterial;

  constructor({ clipping }: Stage) {
    const uniforms = { ...UniformsUtils.clone(UniformsLib.lights), ...clipping.extension.uniforms, ...this.uniforms };
    const shader = { vertexShader, fragmentShader, uniforms, lights: true, toneMapped: false };
    this.colored = new ShaderMaterial({ ...shader, vertexColors: true });
    this.plain = new ShaderMaterial(shader);
    this.depth = extend(new MeshDepthMaterial({ colorWrite: false }), {
      name: 'points',
      uniforms: { ...clipping.extension.uniforms, spacing: uniforms.spacing },
      vertex: {
        common: `uniform float spacing; ${IS_CLIPPED}`,
        // Moved away from the sun, so that the points of a flat surface do not shade each other.
        clipping_planes_vertex: `
          gl_PointSize = max(1.0, spacing * projectionMatrix[1][1] * 900.0);
          gl_Position.z -= 3.0 * spacing * projectionMatrix[2][2];
          if (isClipped((modelMatrix * vec4(position, 1.0)).xyz)) gl_Position.z = 2.0;`,
      },
    });
  }

  apply(points: Points): void {
    points.material = points.geometry.hasAttribute('color') ? this.colored : this.plain;
    Object.assign(points, { castShadow: true, receiveShadow: true, customDepthMaterial: this.depth });
    points.onBeforeRender = (renderer) =>
      this.uniforms.screen.value.set(renderer.getPixelRatio(), renderer.domElement.height);
  }

  update({ points, opacity }: Layer, lowest: number, highest: number): void {
    this.uniforms.size.value = points.size;
    this.uniforms.isByHeight.value = points.colorBy === 'height';
    this.uniforms.heights.value.set(lowest, highest);
    this.uniforms.opacity.value = opacity;
    for (const material of [this.colored, this.plain]) Object.assign(material, { opacity, transparent: opacity < 1 });
  }

  set spacing(metres: number) {
    this.uniforms.spacing.value = metres;
  }

  dispose(): void {
    for (const material of [this.colored, this.plain, this.depth]) material.dispose();
  }
}
