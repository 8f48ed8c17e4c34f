/** Chooses the input of a property, for the property panel and for formily. */
import type { FieldNode } from './fields.js';

export type InputKind =
  | 'text'
  | 'textarea'
  | 'date'
  | 'number'
  | 'slider'
  | 'switch'
  | 'color'
  | 'choice'
  | 'reference'
  | 'numbers'
  | 'file'
  | 'bytes'
  | 'sharedText'
  | 'json';

export function componentOf({ extra }: FieldNode): string {
  return typeof extra['x-component'] === 'string' ? extra['x-component'].toLowerCase() : '';
}

/** A slider with more steps cannot reach most of its values. */
const MAX_SLIDER_STEPS = 2000;
const MIN_TEXTAREA_LENGTH = 500;

/** References are left to the caller, which knows whether it can list their rows. */
export function inputOf(node: FieldNode): InputKind {
  const component = componentOf(node);
  if (node.sharedText) return 'sharedText';
  if (node.format === 'asset') return 'file';
  if (node.kind === 'boolean') return 'switch';
  if (node.choices) return 'choice';
  if (node.kind === 'bytes') return 'bytes';
  if (node.kind === 'number' || node.kind === 'integer') {
    const steps = ((node.maximum ?? Infinity) - (node.minimum ?? -Infinity)) / (stepOf(node) ?? 1);
    const isSlider = component === 'slider' ? steps < Infinity : component !== 'number' && steps <= MAX_SLIDER_STEPS;
    return isSlider && steps > 0 ? 'slider' : 'number';
  }
  if (node.kind === 'json') return node.dimensions ? 'numbers' : 'json';
  if (node.format === 'color' || component === 'color') return 'color';
  if (node.format === 'date') return 'date';
  const isLong = component !== 'text' && (node.maxLength ?? 0) >= MIN_TEXTAREA_LENGTH;
  return component === 'textarea' || isLong ? 'textarea' : 'text';
}

export function stepOf({ extra, step }: FieldNode): number | undefined {
  const preferred = extra['x-step'];
  return typeof preferred === 'number' && preferred > 0 ? preferred : step;
}

export function unitOf({ extra }: FieldNode): string | undefined {
  return typeof extra['x-unit'] === 'string' ? extra['x-unit'] : undefined;
}
