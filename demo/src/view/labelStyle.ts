/** Drawing parameters of a label. */
import type { Stroke } from './ribbons';

export interface Marker {
  marker: string;
  size: number;
}
export interface LabelStyle {
  text: string;
  font: { family: string; size: number; weight: number; style: string; underline: boolean };
  color: string;
  opacity: number;
  shown: boolean;
  rotation: number;
  maxWidth: number;
  lineHeight: number;
  letterSpacing: number;
  align: CanvasTextAlign;
  placement: string;
  background?: { color: string; opacity: number } | undefined;
  radius: number;
  border?: Stroke | undefined;
  halo?: { color: string; width: number; blur: number } | undefined;
  shadow?: { color: string; opacity: number; blur: number; x: number; y: number } | undefined;
  offset: { x: number; y: number };
  padding: { top: number; right: number; bottom: number; left: number };
  icon: number;
  collide: boolean;
  from: number;
  to: number;
  badge?: { text: string; color: string; ink: string; size: number; corner: string } | undefined;
  leader?: { length: number; angle: number; shape: string; stroke: Stroke; start: Marker; end: Marker } | undefined;
}
