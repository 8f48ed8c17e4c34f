/** Small elements that stay at positions in the scene: lengths, totals and the handles of points. */
import type { Editor } from '../site/editor';
import type { Vector } from '../site/rows';
import type { Viewport } from '../view/viewport';
import { selectByKey } from './selectByKey';

export interface Pin {
  key: string;
  position: Vector;
  className: string;
  color: string;
  text: string;
  /** Makes it a button that selects this row, with `text` as its name. */
  path?: string | undefined;
}

/** A drawing can have 10,000 points. Zooming in shows the pins that were left out. */
const MAX_PINS = 300;

export class PinLayer {
  private readonly element = document.createElement('div');
  private elements = new Map<string, HTMLElement>();

  constructor(
    private readonly viewport: Viewport,
    editor: Editor,
  ) {
    this.element.className = 'pins';
    viewport.overlay.prepend(this.element);
    selectByKey(this.element, editor);
  }

  show(pins: Iterable<Pin>): void {
    const { size } = this.viewport;
    const shown = new Map<string, HTMLElement>();
    for (const { key, position, className, color, text, path } of pins) {
      if (shown.size === MAX_PINS) break;
      const point = this.viewport.project(position);
      if (!point || point.x < 0 || point.y < 0 || point.x > size.x || point.y > size.y) continue;
      const element = this.elements.get(key) ?? this.element.appendChild(document.createElement(path ? 'button' : 'i'));
      Object.assign(element, { className }, path ? { ariaLabel: text } : { textContent: text });
      if (path) element.dataset.path = path;
      element.style.setProperty('--color', color);
      element.style.translate = `${point.x}px ${point.y}px`;
      shown.set(key, element);
    }
    for (const [key, element] of this.elements) if (!shown.has(key)) element.remove();
    this.elements = shown;
  }

  dispose(): void {
    this.element.remove();
  }
}
