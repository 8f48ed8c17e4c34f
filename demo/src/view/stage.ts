/** The three.js scene and its viewports. Frames are drawn only when something has changed. Z points up. */
import type { Unsubscribe } from 'sharelite';
import { Box3, Scene } from 'three';
import { Cell } from '../cell';
import { Viewport } from './viewport';

/** What a shot of the storyboard shows, in this window only. `hidden`: paths of layers and storeys. `clip`: an id. */
export interface Staging {
  hidden: readonly string[];
  clip: string | undefined;
}

type ViewportFeature = (viewport: Viewport) => Unsubscribe;

export class Stage {
  readonly scene = new Scene();
  /** The first is the main one, which has a perspective camera. */
  readonly viewports = new Cell<readonly Viewport[]>([]);
  readonly staging = new Cell<Staging | undefined>(undefined);
  /** Called before each frame with the seconds since the last. Frames are drawn for as long as there is one. */
  readonly animations = new Set<(seconds: number) => void>();
  /** The bounds of a row, by its table. Without an entry, its `position` counts. */
  readonly bounds = new Map<string, (path: string) => Box3 | undefined>();
  /** What tests can ask about the things that are really drawn; see `window.__site`. */
  readonly probes: Record<string, (...args: never[]) => unknown> = {};
  private readonly features = new Map<ViewportFeature, Map<Viewport, Unsubscribe>>();
  private request = 0;
  private lastFrame: number | undefined;

  /** Whether all is loaded and drawn, and nothing moves. */
  get isStill(): boolean {
    return this.request === 0;
  }

  /** Asks for a frame. */
  readonly invalidate = (): void => {
    this.request ||= requestAnimationFrame((now) => this.frame(now));
  };

  /** Returns a function that removes it again. */
  addViewport(element: HTMLElement): Unsubscribe {
    const viewport = new Viewport(element, this.scene, this.invalidate);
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

  /** Moves the cameras to some rows. */
  frameRows(paths: readonly string[]): void {
    const box = new Box3();
    for (const path of paths) box.union(this.bounds.get(path.split('/')[0]!)?.(path) ?? new Box3());
    if (box.isEmpty()) return;
    for (const { controls } of this.viewports.get()) void controls.fitToBox(box, true);
  }

  /** A small picture of the main viewport, for the list of projects. */
  thumbnail(): Promise<Blob | null> {
    const [main] = this.viewports.get();
    main?.draw();
    return new Promise((resolve) => (main ? main.renderer.domElement.toBlob(resolve, 'image/jpeg') : resolve(null)));
  }

  private frame(now: number): void {
    this.request = 0;
    const seconds = (now - (this.lastFrame ?? now - 16)) / 1000;
    for (const animate of [...this.animations]) animate(seconds);
    for (const viewport of this.viewports.get()) {
      if (viewport.controls.update(seconds)) this.invalidate();
      viewport.draw();
    }
    if (this.animations.size > 0) this.invalidate();
    this.lastFrame = this.request === 0 ? undefined : now;
  }
}
