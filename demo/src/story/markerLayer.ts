/** The markers of one viewport: keeps them at their positions, and hides the labels that have no room. */
import { type Box2, PerspectiveCamera } from 'three';
import type { Editor } from '../site/editor';
import type { Annotation, Vector } from '../site/rows';
import type { Viewport } from '../view/viewport';
import { Marker } from './marker';
import { selectByKey } from './selectByKey';
import './markers.css';

export class MarkerLayer {
  readonly markers = new Map<string, Marker>();
  private readonly element = document.createElement('div');
  private readonly measuring = new ResizeObserver(() => {
    for (const { label, labelSize } of this.markers.values())
      if (label.offsetWidth > 0) labelSize.set(label.offsetWidth, label.offsetHeight);
    this.layOut();
  });
  private request = 0;

  constructor(
    readonly viewport: Viewport,
    private readonly editor: Editor,
  ) {
    this.element.className = 'markers';
    viewport.overlay.append(this.element);
    viewport.onDraw.add(this.layOut);
    selectByKey(this.element, editor);
  }

  /** Adds or updates a marker. Without a row, removes it. */
  show(path: string, row: Annotation | undefined): void {
    let marker = this.markers.get(path);
    if (row && !marker) {
      marker = new Marker(path, this.editor.assets);
      this.markers.set(path, marker);
      this.element.append(marker.element);
      this.measuring.observe(marker.label);
    }
    if (row) marker?.update(row);
    else if (marker) {
      this.measuring.unobserve(marker.label);
      this.markers.delete(path);
      marker.dispose();
    }
    this.invalidate();
  }

  /** Asks for a new layout, which needs no WebGL frame. */
  invalidate(): void {
    this.request ||= requestAnimationFrame(this.layOut);
  }

  /** Undefined in a plan, whose camera has no meaningful distance. */
  distanceTo(position: Vector): number | undefined {
    const { camera } = this.viewport;
    return camera instanceof PerspectiveCamera ? camera.position.distanceTo(position) : undefined;
  }

  dispose(): void {
    cancelAnimationFrame(this.request);
    this.viewport.onDraw.delete(this.layOut);
    this.measuring.disconnect();
    for (const marker of this.markers.values()) marker.dispose();
    this.element.remove();
  }

  private readonly layOut = (): void => {
    cancelAnimationFrame(this.request);
    this.request = 0;
    const selection = new Set(this.editor.selection.get());
    const rank = ({ path, row }: Marker): number => row!.visibility.priority + (selection.has(path) ? 1000 : 0);
    const markers = [...this.markers.values()].sort((a, b) => rank(b) - rank(a) || (a.path < b.path ? -1 : 1));
    const taken: Box2[] = [];
    for (const [at, marker] of markers.entries()) {
      const { position, visibility } = marker.row!;
      const { element, path } = marker;
      const point = this.viewport.project(position);
      const isInView = point?.clone().clamp({ x: -80, y: -80 }, this.viewport.size.clone().addScalar(80)).equals(point);
      const label = marker.place(isInView ? point : undefined, this.distanceTo(position));
      const box = visibility.collide ? label?.expandByScalar(2) : undefined;
      const isCrowded = box !== undefined && taken.some((other) => other.intersectsBox(box));
      if (box && !isCrowded) taken.push(box);
      element.toggleAttribute('data-crowded', isCrowded);
      element.style.zIndex = String(markers.length - at);
      marker.button.ariaPressed = String(selection.has(path));
      if (selection.has(path)) element.dataset.selected = selection.size === 1 ? 'only' : '';
      else delete element.dataset.selected;
    }
  };
}
