/** Converts between formily's addresses (`points.0.x`) and paths (`route/r1/points/p7/x`). */
import type { Tree, Value } from '../api.js';
import { fieldsAt, plainPath, type FieldNode } from '../forms/fields.js';
import { keySegment } from '../paths/key.js';

/** A property, object or list, as the store and as the form know it. */
export interface FormPlace {
  path: string;
  address: string;
  node: FieldNode;
}

/** Like `fieldsAt`, but a row also has the `key` and the `order` of its list. */
export function rowFields(document: Record<string, unknown>, path: string, language?: string): FieldNode {
  const parent = plainPath(document, path).split('/').slice(0, -1).join('/');
  const list = parent === '' ? undefined : fieldsAt(document, parent, language);
  const node = fieldsAt(document, path, language);
  return list?.kind === 'list' ? { ...itemOf(list), ...node } : node;
}

export function itemOf(list: FieldNode): FieldNode {
  return { ...list, kind: 'object' };
}

/**
 * The place to write when the value at an address changes, or undefined if the contract has none. It is the whole JSON
 * value for a part of one, and the whole list for a key, for an item that is not stored yet, and if `isUnstored` says
 * that the list differs from the stored one.
 */
export function placeOf(
  row: FormPlace,
  address: string,
  { shown, stored }: { shown: unknown; stored: unknown },
  isUnstored: (list: string) => boolean,
): FormPlace | undefined {
  let place = row;
  const steps = address.split('.');
  for (const [index, step] of steps.entries()) {
    const { path, node } = place;
    const next = steps.slice(0, index + 1).join('.');
    shown = childOf(shown, step);
    stored = childOf(stored, step);
    if (node.kind === 'list') {
      const isStored = stored !== undefined && keyOf(node, stored) === keyOf(node, shown);
      if (!isStored || isUnstored(place.address) || node.key?.includes(steps[index + 1] ?? '')) return place;
      place = { path: `${path}/${keyOf(node, stored)}`, address: next, node: itemOf(node) };
    } else if (node.kind === 'object') {
      const field = node.fields.find(({ name }) => name === step);
      if (field === undefined) return undefined;
      place = { path: `${path}/${step.replaceAll('%', '%25').replaceAll('/', '%2F')}`, address: next, node: field };
    } else return place;
  }
  return place;
}

/** The address of a path below the row; for an item that does not exist, that of its list. Otherwise undefined. */
export function addressOf(row: FormPlace, path: string, value: Tree | undefined): string | undefined {
  if (!path.startsWith(`${row.path}/`)) return undefined;
  const steps: string[] = [];
  let at: unknown = value;
  let current: FieldNode | undefined = row.node;
  for (const segment of path.slice(row.path.length + 1).split('/')) {
    if (current?.kind === 'list') {
      const index = keysOf(current, at).indexOf(segment);
      if (index < 0) break;
      steps.push(String(index));
      current = itemOf(current);
    } else {
      steps.push(decodeURIComponent(segment));
      current = current?.fields.find(({ name }) => name === steps.at(-1));
    }
    at = childOf(at, steps.at(-1)!);
  }
  return steps.join('.');
}

export function childOf(tree: unknown, step: string | number): unknown {
  return (tree as Record<string, unknown> | null | undefined)?.[step];
}

/** The keys of the items of a list, as segments of paths. */
export function keysOf(list: FieldNode, items: unknown): string[] {
  return Array.isArray(items) ? items.map((item) => keyOf(list, item)) : [];
}

function keyOf({ key = [] }: FieldNode, item: unknown): string {
  return keySegment(key.map((name) => childOf(item, name) as Value));
}
