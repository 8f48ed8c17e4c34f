/** The icon, leader line and label of one annotation in one viewport. markers.css applies most of the properties. */
import type { Unsubscribe } from 'sharelite';
import type { Assets } from 'sharelite/assets';
import { Box2, MathUtils, Vector2 } from 'three';
import { type Annotation, nameOf } from '../site/rows';

const TEMPLATE = `
  <button type="button">
    <svg class="marker-leader" aria-hidden="true"><path/><path/><path/></svg>
    <span class="marker-icon"><i class="marker-glow"></i><i class="marker-pulse"></i>
      <svg viewBox="-10 -10 20 20" aria-hidden="true"><path/></svg><b></b></span>
    <span class="marker-label"></span>
  </button>
  <div class="marker-card"><img alt="" draggable="false"><p></p><a target="_blank" rel="noopener noreferrer"></a></div>`;

const SHAPES: Record<Annotation['icon']['shape'], string> = {
  circle: 'M0-10a10 10 0 0 0 0 20a10 10 0 0 0 0-20z',
  square: 'M-9-9h18v18h-18z',
  diamond: 'M0-11 11 0 0 11-11 0z',
  triangle: 'M0-10 10 8H-10z',
  star: 'M0-11 3-4 10.5-3.4 4.8 1.6 6.5 9 0 5-6.5 9-4.8 1.6-10.5-3.4-3-4z',
  pin: 'M0 10C-3 5-7 2-7-3a7 7 0 0 1 14 0C7 2 3 5 0 10z',
  cross: 'M-3-10h6v7h7v6h-7v7h-6v-7h-7v-6h7z',
  ring: 'M0-10a10 10 0 0 0 0 20a10 10 0 0 0 0-20zM0-6a6 6 0 0 1 0 12a6 6 0 0 1 0-12z',
};
/** One unit wide, and pointing along the X axis. */
const LINE_ENDS: Record<Annotation['leader']['end']['marker'], string> = {
  none: '',
  dot: 'M0-.5a.5.5 0 0 0 0 1a.5.5 0 0 0 0-1z',
  arrow: 'M.3 0-1 .6V-.6z',
  bar: 'M-.15-.7h.3v1.4h-.3z',
};
const ELBOW_PIXELS = 14;
const NOTE_LENGTH = 300;
/** The distances in metres at which an icon has its near and its far scale. */
const SCALE_RANGE = [10, 300] as const;
/** The maximum of `visibility.maxDistance`, which stands for no limit. */
export const UNLIMITED = 2000;

export class Marker {
  readonly element = document.createElement('div');
  readonly button: HTMLElement;
  readonly icon: HTMLElement;
  readonly label: HTMLElement;
  /** As last measured. Reading it from the element in each frame would force a layout. */
  readonly labelSize = new Vector2();
  row: Annotation | undefined;
  /** The point where the label is attached, and the fractions of the label's size that lie left of it and above it. */
  private attachment = new Vector2();
  private pivot = new Vector2();
  private stopPhoto: Unsubscribe | undefined;

  constructor(
    readonly path: string,
    private readonly assets: Assets,
  ) {
    this.element.className = 'marker';
    this.element.hidden = true;
    this.element.innerHTML = TEMPLATE;
    this.icon = this.part('.marker-icon');
    this.label = this.part('.marker-label');
    this.button = this.part('button');
  }

  update(row: Annotation): void {
    const { icon, text, leader, interaction } = row;
    if (row.photo !== this.row?.photo) this.showPhoto(row.photo);
    exposeToCss(this.element, { icon, text, leader, cursor: interaction.cursor }, this.row);
    this.row = row;
    if (interaction.selectable) this.button.dataset.path = this.path;
    else delete this.button.dataset.path;
    Object.assign(this.button, { ariaLabel: nameOf(row), tabIndex: interaction.selectable ? 0 : -1 });
    this.part('.marker-icon path').setAttribute('d', SHAPES[icon.shape]);
    this.part('b').textContent = icon.badge.text;
    this.label.textContent = text.content || nameOf(row);
    this.part('p').textContent = [interaction.tooltip, row.note?.slice(0, NOTE_LENGTH)].filter(Boolean).join('\n');
    const link = /^https?:\/\/([^/?#]+)/.exec(interaction.link);
    Object.assign(this.part('a'), { href: link?.input ?? '', textContent: link?.[1] ?? '' });

    this.attachment = this.drawLeader(row).add(text.offset);
    const side = (before: string, after: string): number =>
      text.placement.includes(before) ? 1 : text.placement.includes(after) ? 0 : 0.5;
    this.pivot = new Vector2(side('left', 'right'), side('top', 'bottom'));
    if (!leader.visible) this.attachment.addScaledVector(this.pivot.clone().subScalar(0.5), -2 * radiusOf(icon) - 4);
    exposeToCss(this.element, { attachment: this.attachment, pivot: this.pivot, 'label-below': this.attachment.y > 0 });
  }

  /** Returns the box of its label, if it shows one. `distance`: from the camera; undefined in a plan. */
  place(point: Vector2 | undefined, distance: number | undefined): Box2 | undefined {
    const opacity = this.row && point ? opacityAt(this.row.visibility, distance) : 0;
    this.element.hidden = opacity === 0;
    if (!this.row || !point || opacity === 0) return undefined;
    const { enabled, near, far } = this.row.icon.scale;
    const farness = MathUtils.smoothstep(distance ?? SCALE_RANGE[1] / 2, ...SCALE_RANGE);
    this.icon.style.scale = enabled ? String(MathUtils.lerp(near, far, farness)) : '';
    Object.assign(this.element.style, { opacity, translate: `${point.x}px ${point.y}px` });
    if (!this.row.text.visible) return undefined;
    const corner = point.clone().add(this.attachment).sub(this.pivot.clone().multiply(this.labelSize));
    return new Box2(corner, corner.clone().add(this.labelSize));
  }

  dispose(): void {
    this.stopPhoto?.();
    this.element.remove();
  }

  /** Returns where the line ends, or the centre of the icon if there is no line. */
  private drawLeader({ icon, leader }: Annotation): Vector2 {
    const centre = new Vector2(0.5, 0.5).sub(icon.anchor).multiplyScalar(icon.size).add(icon.offset);
    if (!leader.visible) return centre;
    const angle = MathUtils.degToRad(leader.angle);
    const direction = new Vector2(Math.cos(angle), -Math.sin(angle));
    const outward = direction.x < -0.001 ? -1 : 1;
    const start = centre.addScaledVector(direction, radiusOf(icon));
    const end = start.clone().addScaledVector(direction, leader.length);
    const bend = leader.shape === 'elbow' ? end.clone() : start.clone().lerp(end, 0.5);
    if (leader.shape === 'elbow') end.x += outward * ELBOW_PIXELS;
    if (leader.shape === 'curve')
      bend.addScaledVector(new Vector2(direction.y, -direction.x), (outward * leader.length) / 3);

    const [line, ...ends] = this.part('.marker-leader').children;
    const dashes = { solid: 'none', dashed: `${leader.dashLength} ${leader.gap}`, dotted: `0.5 ${leader.gap}` };
    const points = [start, bend, end].map(({ x, y }) => `${x} ${y}`);
    line!.setAttribute('d', `M${points[0]}${leader.shape === 'curve' ? 'Q' : 'L'}${points[1]} ${points[2]}`);
    line!.setAttribute('stroke-dasharray', dashes[leader.dash]);
    for (const [at, { marker, size }] of [leader.start, leader.end].entries()) {
      const tip = at === 0 ? start : end;
      const degrees = MathUtils.radToDeg(tip.clone().sub(bend).angle());
      ends[at]!.setAttribute('d', LINE_ENDS[marker]);
      ends[at]!.setAttribute('transform', `translate(${tip.x} ${tip.y}) rotate(${degrees}) scale(${size})`);
    }
    return end;
  }

  private showPhoto(photo: string | undefined): void {
    const image = this.part('img');
    const show = (): void => {
      const url = this.assets.url(photo);
      if (url) Object.assign(image, { loading: 'lazy', src: url });
      else image.removeAttribute('src');
    };
    this.stopPhoto?.();
    this.stopPhoto = photo ? this.assets.subscribe(photo, show) : undefined;
    show();
  }

  private part(selector: string): HTMLElement {
    return this.element.querySelector(selector)!;
  }
}

/**
 * `icon.size` becomes the variable `--icon-size`. Booleans and choices also become attributes: `data-icon-shape`.
 * Values that `before` had too are skipped.
 */
function exposeToCss(element: HTMLElement, values: object, before: object = {}, prefix = ''): void {
  for (const [key, value] of Object.entries(values)) {
    const name = prefix + key;
    const old = Reflect.get(before, key);
    if (value === old) continue;
    if (typeof value === 'object') exposeToCss(element, value, old, `${name}-`);
    else if (typeof value === 'boolean') element.toggleAttribute(`data-${name}`, value);
    else if (key !== 'content' && key !== 'text' && /^[#\w.+-]+$/.test(value)) {
      element.style.setProperty(`--${name}`, value);
      if (/^[a-z]/.test(value)) element.setAttribute(`data-${name}`, value);
    }
  }
}

function radiusOf({ visible, size, outline }: Annotation['icon']): number {
  return visible ? size / 2 + (outline.visible ? outline.width : 0) : 0;
}

function opacityAt({ visible, minDistance, maxDistance, fade }: Annotation['visibility'], distance?: number): number {
  if (!visible || distance === undefined) return Number(visible);
  const margin = Math.min(
    minDistance > 0 ? distance - minDistance : Infinity,
    maxDistance < UNLIMITED ? maxDistance - distance : Infinity,
  );
  return MathUtils.clamp(margin / Math.max(fade, 0.001), 0, 1);
}
