/** Draws a label on a 2D canvas: its position, text, box, border and badge. */
import type { ScreenPoint } from './camera';
import type { LabelStyle } from './labelStyle';

export interface Area {
  x: number;
  y: number;
  width: number;
  height: number;
}
export interface Box extends Area {
  lines: string[];
}

const FAMILIES: Record<string, string> = {
  'sans-serif': "'Inter Variable', 'SF Pro Text', 'Segoe UI', system-ui, sans-serif",
  serif: "Georgia, 'Times New Roman', serif",
  monospace: "ui-monospace, 'SF Mono', Menlo, monospace",
  cursive: "'Snell Roundhand', 'Segoe Script', cursive",
};
const ELBOW = 14;
const wraps = new WeakMap<LabelStyle, { lines: string[]; width: number }>();

function fontOf({ font }: LabelStyle): string {
  return `${font.style === 'italic' ? 'italic ' : ''}${font.weight} ${font.size}px ${FAMILIES[font.family] ?? font.family}`;
}

export function boxOf(context: CanvasRenderingContext2D, style: LabelStyle, spot: ScreenPoint): Box {
  const { lines, width: widest } = wrapText(context, style);
  const { padding } = style;
  const width = lines.length ? widest + padding.left + padding.right : 0;
  const height = lines.length ? lines.length * style.font.size * style.lineHeight + padding.top + padding.bottom : 0;
  const at = anchor(style, spot);
  const [dx, dy] = direction(style);
  const gap = style.leader ? 2 : style.icon / 2 + 1;
  return {
    x: at.x + dx * (gap + width / 2) - width / 2 + style.offset.x,
    y: at.y + dy * (gap + height / 2) - height / 2 + style.offset.y + (dy === -1 ? 4 : 0),
    width,
    height,
    lines,
  };
}

export function overlaps(a: Area, b: Area): boolean {
  return a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height;
}

/** Where the label is attached: at the icon, or at the end of its leader line. */
function anchor({ leader }: LabelStyle, spot: ScreenPoint): { x: number; y: number } {
  if (!leader) return spot;
  const angle = (leader.angle * Math.PI) / 180;
  const elbow = leader.shape === 'elbow' ? ELBOW * (Math.cos(angle) < -0.01 ? -1 : 1) : 0;
  return { x: spot.x + Math.cos(angle) * leader.length + elbow, y: spot.y - Math.sin(angle) * leader.length };
}

/** The side of the anchor on which the text is drawn. */
function direction({ placement, leader }: LabelStyle): [number, number] {
  if (leader && placement === 'top') {
    const c = Math.cos((leader.angle * Math.PI) / 180);
    if (leader.shape === 'elbow' || Math.abs(c) > 0.5) return [c < -0.01 ? -1 : 1, 0];
    return [0, leader.angle < 0 ? 1 : -1];
  }
  const x = placement.includes('left') ? -1 : placement.includes('right') ? 1 : 0;
  const y = placement.startsWith('top') ? -1 : placement.startsWith('bottom') ? 1 : 0;
  return [x, y];
}

function wrapText(context: CanvasRenderingContext2D, style: LabelStyle): { lines: string[]; width: number } {
  let result = wraps.get(style);
  if (result) return result;
  prepare(context, style);
  const lines: string[] = [];
  for (const paragraph of style.text ? style.text.split('\n') : []) {
    let line = '';
    for (const word of paragraph.split(' ')) {
      const longer = line ? `${line} ${word}` : word;
      if (line && context.measureText(longer).width > style.maxWidth) {
        lines.push(line);
        line = word;
      } else line = longer;
    }
    lines.push(line);
  }
  result = { lines, width: Math.max(0, ...lines.map((line) => context.measureText(line).width)) };
  wraps.set(style, result);
  return result;
}

function prepare(context: CanvasRenderingContext2D, style: LabelStyle): void {
  context.font = fontOf(style);
  context.letterSpacing = `${style.letterSpacing}px`;
  context.textAlign = style.align;
  context.textBaseline = 'alphabetic';
}

export function drawLabel(
  context: CanvasRenderingContext2D,
  style: LabelStyle,
  box: Box,
  spot: ScreenPoint,
  alpha: number,
): void {
  context.save();
  if (style.badge) drawBadge(context, style, spot, alpha);
  if (style.rotation !== 0) {
    context.translate(box.x + box.width / 2, box.y + box.height / 2);
    context.rotate((style.rotation * Math.PI) / 180);
    context.translate(-box.x - box.width / 2, -box.y - box.height / 2);
  }
  if (box.lines.length) {
    drawBox(context, style, box, alpha);
    drawText(context, style, box, alpha);
  }
  context.restore();
}

function drawBox(context: CanvasRenderingContext2D, style: LabelStyle, box: Box, alpha: number): void {
  if (!style.background && !style.border) return;
  context.beginPath();
  context.roundRect(box.x, box.y, box.width, box.height, style.radius);
  if (style.background) {
    context.globalAlpha = style.background.opacity * style.opacity * alpha;
    context.fillStyle = style.background.color;
    context.fill();
  }
  if (style.border && style.border.width > 0) {
    const { border } = style;
    context.globalAlpha = border.opacity * style.opacity * alpha;
    context.strokeStyle = border.color;
    context.lineWidth = border.width;
    context.setLineDash(border.gap > 0 ? [border.dash, border.gap] : []);
    context.stroke();
    context.setLineDash([]);
  }
}

function drawText(context: CanvasRenderingContext2D, style: LabelStyle, box: Box, alpha: number): void {
  prepare(context, style);
  const { padding, font } = style;
  const left = box.x + padding.left;
  const right = box.x + box.width - padding.right;
  const x = style.align === 'left' ? left : style.align === 'right' ? right : (left + right) / 2;
  const step = font.size * style.lineHeight;
  box.lines.forEach((line, k) => {
    // On a whole pixel; otherwise, the dot of an i blurs into its stem.
    const y = Math.round(box.y + padding.top + (k + 0.5) * step + font.size * 0.36);
    if (style.shadow) drawShadow(context, style, line, x, y, alpha);
    if (style.halo && style.halo.width > 0) drawHalo(context, style.halo, style.opacity * alpha, line, x, y);
    context.globalAlpha = style.opacity * alpha;
    context.fillStyle = style.color;
    context.fillText(line, x, y);
    if (font.underline) context.fillRect(left, y + font.size * 0.1, right - left, Math.max(1, font.size / 14));
  });
}

function drawShadow(
  context: CanvasRenderingContext2D,
  { shadow, opacity }: LabelStyle,
  line: string,
  x: number,
  y: number,
  alpha: number,
): void {
  context.globalAlpha = shadow!.opacity * opacity * alpha;
  context.filter = shadow!.blur > 0 ? `blur(${shadow!.blur / 2}px)` : 'none';
  context.fillStyle = shadow!.color;
  context.fillText(line, x + shadow!.x, y + shadow!.y);
  context.filter = 'none';
}

function drawHalo(
  context: CanvasRenderingContext2D,
  halo: NonNullable<LabelStyle['halo']>,
  opacity: number,
  line: string,
  x: number,
  y: number,
): void {
  context.globalAlpha = 0.85 * opacity;
  context.strokeStyle = halo.color;
  context.lineJoin = 'round';
  context.lineWidth = halo.width * 2;
  // A blur of less than a pixel is invisible, and a filter costs a layer for each label.
  context.filter = halo.blur >= 1 ? `blur(${halo.blur / 2}px)` : 'none';
  context.strokeText(line, x, y);
  context.filter = 'none';
}

function drawBadge(context: CanvasRenderingContext2D, style: LabelStyle, spot: ScreenPoint, alpha: number): void {
  const badge = style.badge!;
  const distance = style.icon / 2 + badge.size * 0.2;
  const x = spot.x + (badge.corner.endsWith('left') ? -distance : distance);
  const y = spot.y + (badge.corner.startsWith('top') ? -distance : distance);
  context.font = `600 ${badge.size}px ${FAMILIES['sans-serif']}`;
  context.letterSpacing = '0px';
  const width = Math.max(badge.size * 1.5, context.measureText(badge.text).width + badge.size * 0.8);
  context.globalAlpha = alpha * style.opacity;
  context.fillStyle = badge.color;
  context.beginPath();
  context.roundRect(x - width / 2, y - badge.size * 0.75, width, badge.size * 1.5, badge.size * 0.75);
  context.fill();
  context.fillStyle = badge.ink;
  context.textAlign = 'center';
  context.textBaseline = 'middle';
  context.fillText(badge.text, x, y + badge.size * 0.05);
}
