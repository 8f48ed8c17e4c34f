/** The canvases and the render loop, which draws only when requested. */
import { LinearSRGBColorSpace, Scene, WebGLRenderer, type Object3D } from 'three';
import { mix, wrapDegrees } from '../geo';
import { Camera, type CameraView } from './camera';
import { CameraUniforms } from './shaders';

/** Draws on the 2D canvas above. Returns whether it needs another frame. */
export type Overlay = (context: CanvasRenderingContext2D) => boolean;

const FLIGHT_MS = 700;
const TURN_MS = 650;
const OFFSET_MS = 200;

/** The browser does not support WebGL 2, because it is too old or has no trusted graphics driver. */
export class NoWebGL extends Error {}

interface Motion {
  start: number;
  duration: number;
  step: (progress: number) => void;
}

export class Stage {
  readonly camera = new Camera();
  readonly uniforms = new CameraUniforms();
  readonly glCanvas = document.createElement('canvas');
  readonly overlayCanvas = document.createElement('canvas');
  readonly renderer: WebGLRenderer;
  frames = 0;
  /** Duration of the last frame and of its WebGL part, in milliseconds. */
  readonly cost = { frame: 0, webgl: 0 };
  private readonly scene = new Scene();
  private readonly context: CanvasRenderingContext2D;
  private readonly overlays: Overlay[] = [];
  private readonly beforeFrame: (() => void)[] = [];
  private readonly animated: (() => boolean)[] = [];
  private readonly motions = new Map<string, Motion>();
  private readonly reducedMotion = matchMedia('(prefers-reduced-motion: reduce)');
  private readonly resizeObserver: ResizeObserver;
  private frameRequest = 0;
  private prepared = false;

  constructor(private readonly host: HTMLElement) {
    this.glCanvas.dataset.testid = 'canvas';
    this.overlayCanvas.dataset.testid = 'overlay';
    this.glCanvas.className = 'stage-gl';
    this.overlayCanvas.className = 'stage-overlay';
    this.glCanvas.hidden = true;
    host.append(this.glCanvas, this.overlayCanvas);
    // All shaders smooth their own edges, so multisampling is not needed.
    this.renderer = renderer(this.glCanvas);
    // Checking for errors would wait until all programs are linked.
    this.renderer.debug.checkShaderErrors = import.meta.env.DEV;
    this.renderer.outputColorSpace = LinearSRGBColorSpace; // colours are already in the output colour space
    this.renderer.setClearColor(0, 0);
    this.context = this.overlayCanvas.getContext('2d')!;
    this.resizeObserver = new ResizeObserver(() => this.resize());
    this.resizeObserver.observe(host);
    this.resize();
  }

  add(...parts: Object3D[]): void {
    this.scene.add(...parts);
    this.invalidate();
  }
  remove(...parts: Object3D[]): void {
    this.scene.remove(...parts);
    this.invalidate();
  }
  overlay(overlay: Overlay): void {
    this.overlays.push(overlay);
  }
  onBeforeFrame(prepare: () => void): void {
    this.beforeFrame.push(prepare);
  }
  animate(needed: () => boolean): void {
    this.animated.push(needed);
  }

  /** Compiles shaders in parallel to everything else at startup. */
  async compile(...examples: Object3D[]): Promise<void> {
    await this.renderer.compileAsync(new Scene().add(...examples), this.camera.eye);
    // This waits for all earlier GPU work, which is little at this point.
    for (const program of this.renderer.info.programs ?? []) program.getUniforms();
  }

  /**
   * Drivers finish compiling shaders and uploading textures at the first draw call. This draws one pixel of a hidden
   * canvas in advance.
   */
  warmUp(...examples: Object3D[]): void {
    this.renderer.setScissorTest(true);
    this.renderer.setScissor(0, 0, 1, 1);
    this.renderer.render(new Scene().add(...examples), this.camera.eye);
    this.renderer.setScissorTest(false);
  }

  /** Starts drawing. */
  open(): void {
    this.prepared = true;
    this.glCanvas.hidden = false;
    this.invalidate();
  }

  invalidate(): void {
    if (this.prepared && !this.frameRequest) this.frameRequest = requestAnimationFrame((now) => this.frame(now));
  }

  /** Draws immediately, so that the drawing buffer can be read. */
  frame(now = performance.now()): void {
    this.frameRequest = 0;
    const start = performance.now();
    let needsFrame = this.move(now);
    this.beforeFrame.forEach((prepare) => prepare());
    this.uniforms.follow(this.camera, this.renderer.getPixelRatio());
    this.uniforms.shared.uTime.value = (now / 1000) % 3600;
    needsFrame = this.drawOverlays() || needsFrame;
    const gl = performance.now();
    this.renderer.render(this.scene, this.camera.eye);
    this.frames++;
    this.cost.webgl = performance.now() - gl;
    this.cost.frame = performance.now() - start;
    if (needsFrame || this.animated.some((needed) => needed())) this.invalidate();
  }

  flyTo(view: Partial<CameraView>): void {
    const from = this.camera.view;
    const to = { ...from, ...view };
    const far = Math.hypot(wrapDegrees(to.lon - from.lon), to.lat - from.lat);
    const dip = Math.min(2.2, (far / 60) * Math.max(0, Math.min(from.zoom, to.zoom) - 2)); // zooms out and in again for long distances
    this.start('flight', FLIGHT_MS + Math.min(500, far * 6), (t) => {
      const s = t * t * (3 - 2 * t);
      this.camera.set({
        lon: from.lon + wrapDegrees(to.lon - from.lon) * s,
        lat: mix(from.lat, to.lat, s),
        zoom: mix(from.zoom, to.zoom, s) - dip * Math.sin(Math.PI * s),
        pitch: mix(from.pitch, to.pitch, s),
        bearing: mix(from.bearing, to.bearing, s),
      });
    });
  }

  /** Moves the middle of the view away from the middle of the canvas, for example next to a panel. */
  setCenterOffset(x: number, y: number): void {
    const from = this.camera.centerOffset;
    this.start('aside', this.frames > 0 ? OFFSET_MS : 0, (t) => {
      this.camera.centerOffset = { x: mix(from.x, x, t), y: mix(from.y, y, t) };
      this.camera.update();
    });
  }

  /** Changes between the globe (1) and the flat map (0). */
  setRoundness(round: number): void {
    const from = this.camera.round;
    this.start('shape', TURN_MS, (t) => {
      this.camera.round = mix(from, round, t * t * (3 - 2 * t));
      this.camera.update();
    });
  }

  /**
   * Starts an animation, which replaces one with the same name. `step` gets values from 0 to 1; with reduced motion,
   * only 1.
   */
  start(name: string, duration: number, step: (progress: number) => void): void {
    this.motions.set(name, { start: performance.now(), duration: this.reducedMotion.matches ? 0 : duration, step });
    this.invalidate();
  }

  stop(name: string): void {
    this.motions.delete(name);
  }
  get still(): boolean {
    return this.motions.size === 0;
  }

  dispose(): void {
    cancelAnimationFrame(this.frameRequest);
    this.resizeObserver.disconnect();
    this.renderer.dispose();
    this.glCanvas.remove();
    this.overlayCanvas.remove();
  }

  private move(now: number): boolean {
    for (const [name, motion] of [...this.motions]) {
      const progress = motion.duration ? Math.min(1, Math.max(0, (now - motion.start) / motion.duration)) : 1;
      motion.step(progress);
      if (progress >= 1 && this.motions.get(name) === motion) this.motions.delete(name);
    }
    return this.motions.size > 0;
  }

  private drawOverlays(): boolean {
    const ratio = this.renderer.getPixelRatio();
    this.context.setTransform(ratio, 0, 0, ratio, 0, 0);
    this.context.clearRect(0, 0, this.camera.width, this.camera.height);
    return this.overlays.map((overlay) => overlay(this.context)).some(Boolean);
  }

  private resize(): void {
    const { clientWidth: width, clientHeight: height } = this.host;
    const ratio = Math.min(window.devicePixelRatio || 1, 2);
    this.renderer.setPixelRatio(ratio);
    this.renderer.setSize(width, height, false);
    this.overlayCanvas.width = Math.round(width * ratio);
    this.overlayCanvas.height = Math.round(height * ratio);
    this.camera.resize(width, height);
    this.invalidate();
  }
}

function renderer(canvas: HTMLCanvasElement): WebGLRenderer {
  try {
    return new WebGLRenderer({
      canvas,
      antialias: false,
      alpha: true,
      depth: false,
      powerPreference: 'high-performance',
    });
  } catch (cause) {
    throw new NoWebGL(undefined, { cause: cause });
  }
}
