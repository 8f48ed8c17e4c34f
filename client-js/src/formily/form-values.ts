/** Converts values between a form and the store. */
import type { Tree } from '../api.js';
import { numberOf } from '../bindings/typed-text.js';
import { isPlain } from '../contract/canonical.js';
import { invalid } from '../errors.js';
import type { FieldNode } from '../forms/fields.js';
import { KEY_GENERATORS } from '../forms/key-generators.js';
import { textsOf } from './language.js';
import { itemOf, keysOf } from './places.js';

/** The key of a list if it means nothing to users: a text that is called `id` or is read-only, and may be random. */
export function generatedKey({ key = [], fields }: FieldNode): string | undefined {
  const field = key.length === 1 ? fields.find(({ name }) => name === key[0]) : undefined;
  const canBeRandom = field?.kind === 'string' && field.references === undefined && KEY_GENERATORS.has(field.format);
  return canBeRandom && (field.name === 'id' || field.readOnly) ? field.name : undefined;
}

/** What to store for a value of the form. Throws StoreError if a component has put an Error in its place. */
export function treeOf(node: FieldNode, value: unknown): Tree | undefined {
  if (node.kind === 'list' && Array.isArray(value)) return itemsOf(node, value);
  if (node.kind === 'object' && isPlain(value)) {
    const entries = node.fields.map((field) => [field.name, treeOf(field, value[field.name])]);
    // A hidden key is not among the fields.
    const hidden = (node.key ?? []).map((name) => [name, value[name]]);
    return Object.fromEntries([...hidden, ...entries].filter(([, inner]) => inner !== undefined));
  }
  const tree = copy(value) as Tree | undefined;
  return node.kind === 'number' || node.kind === 'integer' ? numberOf(tree) : tree;
}

/** Gives new and copied items a key of their own. The store chooses hidden keys. */
function itemsOf(list: FieldNode, values: unknown[]): Tree[] {
  const items = values.map((value) => treeOf(itemOf(list), value ?? {}) as Record<string, Tree>);
  const keyFields = list.fields.filter(({ name }) => list.key?.includes(name));
  const generated = generatedKey(list);
  if (keyFields.length > 0 && generated === undefined) {
    const titles = keyFields.map(({ title }) => title);
    const isComplete = items.every((item) => keyFields.every(({ name }) => (item[name] ?? '') !== ''));
    if (!isComplete || new Set(keysOf(list, items)).size < items.length) throw invalid(textsOf().needsKey(titles));
    return items;
  }
  const [name = ''] = list.key ?? [];
  const used = new Set<Tree | undefined>([undefined]);
  return items.map((item) => {
    const { [name]: key, ...rest } = item;
    if (used.has(key))
      return generated === undefined ? rest : { ...rest, [name]: KEY_GENERATORS.get(keyFields[0]!.format)!() };
    used.add(key);
    return item;
  });
}

/**
 * Copies a value, because trees of the store are frozen and formily observes its values. Applies `toJSON` (for example
 * to the Date of a date picker), but keeps NaN and infinite numbers, so that the store can report them.
 */
export function copy(value: unknown): unknown {
  if (value instanceof Error) throw invalid(value.message);
  if (Array.isArray(value)) return value.map((item) => copy(item) ?? null);
  if (isPlain(value))
    return Object.fromEntries(
      Object.entries(value).flatMap(([name, inner]) => (inner === undefined ? [] : [[name, copy(inner)]])),
    );
  const { toJSON } = (value ?? {}) as Partial<Date>;
  return typeof toJSON === 'function' ? copy(toJSON.call(value)) : value;
}
