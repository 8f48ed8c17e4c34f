/**
 * The properties that forms show, derived from the client's description of the contract. Nothing here depends on
 * annotations.
 */
import type { Tree } from 'sharelite';
import type { FieldNode } from 'sharelite/forms';

export type ControlKind = 'slider' | 'number' | 'checkbox' | 'select' | 'color' | 'text' | 'textarea';

/** The control for a property; undefined if forms do not show it. */
export function controlOf({
  kind,
  extra,
  choices,
  references,
  readOnly,
  minimum,
  maximum,
}: FieldNode): ControlKind | undefined {
  const component = extra['x-component'];
  if (readOnly || component === 'hidden' || !SCALAR.has(kind)) return undefined;
  if (component === 'textarea' || component === 'color') return component;
  if (choices || references !== undefined) return 'select';
  if (kind === 'boolean') return 'checkbox';
  if (kind !== 'number' && kind !== 'integer') return 'text';
  return component !== 'number' && minimum !== undefined && maximum !== undefined ? 'slider' : 'number';
}

const SCALAR: ReadonlySet<FieldNode['kind']> = new Set(['string', 'number', 'integer', 'boolean']);

/** All properties below a node by their dotted names (`text.font.size`), without lists. */
export function leavesOf(node: FieldNode, prefix = ''): [name: string, leaf: FieldNode][] {
  return node.fields.flatMap((field) => {
    const name = prefix + field.name;
    if (field.kind === 'object') return leavesOf(field, `${name}.`);
    return field.kind === 'list' ? [] : [[name, field] as [string, FieldNode]];
  });
}

/** The number of displayed properties that differ from their defaults. */
export function changedIn(node: FieldNode, tree: Tree | undefined): number {
  const cells = flatten(tree);
  return leavesOf(node).filter(
    ([name, leaf]) => controlOf(leaf) && !leaf.required && (cells[name] ?? leaf.default) !== leaf.default,
  ).length;
}

/** Flattens nested objects: `{icon: {size: 3}}` becomes `{'icon.size': 3}`. Omits lists. */
export function flatten(
  tree: object | Tree | undefined,
  prefix = '',
  out: Record<string, Tree> = {},
): Record<string, Tree> {
  if (tree === null || typeof tree !== 'object' || Array.isArray(tree) || tree instanceof Uint8Array) return out;
  for (const [key, value] of Object.entries(tree as { [property: string]: Tree })) {
    if (Array.isArray(value)) continue;
    if (value !== null && typeof value === 'object' && !(value instanceof Uint8Array))
      flatten(value, `${prefix}${key}.`, out);
    else out[prefix + key] = value;
  }
  return out;
}
