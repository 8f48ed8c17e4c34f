/** The three.js scene and its viewports. Frames are drawn only when something has changed. Z points up. */
import type { Unsubscribe } from 'sharelite';
import { Box3, Scene } from 'three';
import { Cell } from '../cell';
import { type Site, tableOf } from '../site/rows';
import { Clipping } from './clipping';
import { type Projection, Viewport } from './viewport';

/** What a shot of the storyboard shows, in this window only. `hidden`: paths of layers and storeys. `clip`: an id. */
export interface Staging {
  hidden: readonly string[];
  clip: string | undefined;
}

/** A layer that is not complete. `opening`: its bounds are not known yet. `missing`: the server lacks its file. */
export type Load =
  { state: 'opening' | 'streaming' | 'missing'; progress: number } | { state: 'failed'; error: unknown };

type ViewportFeature = (viewport: Viewport) => Unsubscribe;

/** What arrives while more is loading is drawn in batches, because each frame also redraws the shadows. */
const BATCH_MS = 1000;

export class Stage {
  readonly scene = new Scene();
  readonly clipping = new Clipping();
  /** The first is the main one, which has a perspective camera. */
  readonly viewports = new Cell<readonly Viewport[]>([]);
  readonly staging = new Cell<Staging | undefined>(undefined);
  /** Overrides `site.colorBy` in this window if the user cannot write that property. */
  readonly colorBy = new Cell<Site['colorBy'] | undefined>(undefined);
  readonly gizmoMode = new Cell<'translate' | 'rotate' | 'scale'>('translate');
  /** The path of the layer that the user has entered. */
  readonly panorama = new Cell<string | undefined>(undefined);
  /** By the path of the layer. */
  readonly loads = new Cell<ReadonlyMap<string, Load>>(new Map());
  /** Called before each frame with the seconds since the last. Frames are drawn for as long as there is one. */
  readonly animations = new Set<(seconds: number) => void>();
  /** Called when the cameras have moved and the frame is about to be drawn. */
  readonly beforeDraw = new Set<() => void>();
  /** The bounds of a row, by its table. The entry `*` is for rows that have no others. */
  readonly bounds = new Map<string, (path: string) => Box3 | undefined>();
  /** What tests can ask about the things that are really drawn; see `window.__site`. */
  readonly probes: Record<string, (...args: never[]) => unknown> = {};
  private readonly features = new Map<ViewportFeature, Map<Viewport, Unsubscribe>>();
  private request = 0;
  private lastFrame: number | undefined;
  private batch: ReturnType<typeof setTimeout> | undefined;

  constructor() {
    this.loads.watch(() => this.batch !== undefined && this.invalidateLoaded());
  }

  /** Whether all is loaded and drawn, and nothing moves. */
  get isStill(): boolean {
    return this.request === 0 && !this.isLoading;
  }

  private get isLoading(): boolean {
    return [...this.loads.get().values()].some(({ state }) => state === 'opening' || state === 'streaming');
  }

  /** Asks for a frame in all viewports. */
  readonly invalidate = (): void => {
    for (const viewport of this.viewports.get()) viewport.invalidate();
  };

  /** Like `invalidate`, after a change to something that casts shadows. */
  readonly invalidateShadows = (): void => {
    clearTimeout(this.batch);
    this.batch = undefined;
    for (const { renderer } of this.viewports.get()) renderer.shadowMap.needsUpdate = true;
    this.invalidate();
  };

  /** Like `invalidateShadows`, after a file or a tile has arrived. */
  invalidateLoaded(): void {
    if (this.isLoading) this.batch ??= setTimeout(this.invalidateShadows, BATCH_MS);
    else this.invalidateShadows();
  }

  /** Calls `animations` and `beforeDraw`, and draws the viewports that need it. */
  readonly requestFrame = (): void => {
    this.request ||= requestAnimationFrame((now) => this.frame(now));
  };

  /** Returns a function that removes it again. Throws if the browser has no WebGL. */
  addViewport(element: HTMLElement, projection: Projection = 'perspective'): Unsubscribe {
    const viewport = new Viewport(element, this, projection);
    this.viewports.set([...this.viewports.get(), viewport]);
    for (const [feature, cleanups] of this.features) cleanups.set(viewport, feature(viewport));
    return () => {
      this.viewports.set(this.viewports.get().filter((each) => each !== viewport));
      for (const cleanups of this.features.values()) {
        cleanups.get(viewport)?.();
        cleanups.delete(viewport);
      }
      viewport.dispose();
    };
  }

  /** Sets up something in each present and future viewport. */
  eachViewport(feature: ViewportFeature): Unsubscribe {
    const cleanups = new Map(this.viewports.get().map((viewport) => [viewport, feature(viewport)]));
    this.features.set(feature, cleanups);
    return () => {
      this.features.delete(feature);
      for (const cleanup of cleanups.values()) cleanup();
    };
  }

  /** Whether a layer or storey is shown. A shot overrides what the rows say. */
  shows(path: string, { visible }: { visible: boolean }): boolean {
    const staging = this.staging.get();
    return staging ? !staging.hidden.includes(path) : visible;
  }

  /** The box around some rows; empty if they have no place. `site` stands for all that is visible. */
  boundsOf(paths: readonly string[]): Box3 {
    const box = new Box3();
    for (const path of paths)
      box.union(this.bounds.get(tableOf(path))?.(path) ?? this.bounds.get('*')?.(path) ?? new Box3());
    return box;
  }

  /** The bounds of a layer as soon as its file is open; undefined if it cannot be opened, or is deleted before. */
  boundsOfLayer(path: string): Promise<Box3 | undefined> {
    return new Promise((resolve) => {
      const check = (): void => {
        const state = this.loads.get().get(path)?.state;
        if (state === 'opening' || state === 'missing') return;
        stop();
        resolve(this.bounds.get('layer')?.(path));
      };
      const stop = this.loads.watch(check);
      check();
    });
  }

  /** Moves the cameras to some rows. */
  frameRows(paths: readonly string[]): void {
    const box = this.boundsOf(paths);
    for (const viewport of this.viewports.get()) viewport.frame(box);
  }

  /** A small picture of the main viewport, for the list of projects. */
  async thumbnail(): Promise<Blob | null> {
    const [main] = this.viewports.get();
    if (!main) return null;
    const [width, height] = [480, 300];
    const context = new OffscreenCanvas(width, height).getContext('2d')!;
    const backdrop = context.createLinearGradient(0, 0, 0, height);
    for (const [offset, name] of ['--sky', '--horizon'].entries())
      backdrop.addColorStop(offset, getComputedStyle(main.element).getPropertyValue(name));
    context.fillStyle = backdrop;
    context.fillRect(0, 0, width, height);
    // The browser clears the canvas once it has shown a frame.
    main.draw();
    const source = main.renderer.domElement;
    const scale = Math.max(width / source.width, height / source.height);
    context.imageSmoothingQuality = 'high';
    context.setTransform(scale, 0, 0, scale, width / 2, height / 2);
    context.drawImage(source, -source.width / 2, -source.height / 2);
    return context.canvas.convertToBlob({ type: 'image/jpeg', quality: 0.85 });
  }

  private frame(now: number): void {
    const seconds = (now - (this.lastFrame ?? now - 16)) / 1000;
    const viewports = this.viewports.get();
    let isMoving = this.animations.size > 0;
    try {
      if (isMoving) this.invalidate();
      for (const animate of [...this.animations]) animate(seconds);
      for (const viewport of viewports) isMoving = viewport.moveCamera(seconds) || isMoving;
      this.scene.updateMatrixWorld();
      for (const listener of this.beforeDraw) listener();
    } finally {
      // Only now, because this frame shows what the listeners have changed.
      this.request = 0;
    }
    for (const viewport of viewports) if (viewport.isStale) viewport.draw();
    if (isMoving || this.animations.size > 0) this.requestFrame();
    this.lastFrame = isMoving ? now : undefined;
  }
}
