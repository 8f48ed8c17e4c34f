/**
 * Generates a formily schema from the contract. formily's own keywords (`x-component`, `x-reactions`, `x-index` ...)
 * are kept.
 */
import { defined } from '../defined.js';
import { fieldsAt, type FieldNode } from '../forms/fields.js';

/** A schema for `@formily/json-schema`. */
export type FormilySchema = Record<string, unknown>;

/** How to choose components. */
export interface SchemaOptions {
  /**
   * Chooses the component of a property for which the contract names none. Default: the names of formily's component
   * sets, and for a file `AssetPicker`, which is in `sharelite/forms/react`.
   */
  component?: (node: FieldNode) => FormilySchema;
}

/** The schema for a row (`annotation/a1`), an object in it, or a single property. */
export function formilySchema(
  document: Record<string, unknown>,
  path: string,
  { component = defaultComponent }: SchemaOptions = {},
): FormilySchema {
  return schemaOf(fieldsAt(document, path), component);
}

const TYPES: Record<FieldNode['kind'], string> = {
  object: 'object',
  list: 'array',
  string: 'string',
  integer: 'number',
  number: 'number',
  boolean: 'boolean',
  bytes: 'string',
  json: 'object',
};

function schemaOf(node: FieldNode, component: NonNullable<SchemaOptions['component']>): FormilySchema {
  const inner = Object.fromEntries(node.fields.map((field) => [field.name, schemaOf(field, component)]));
  return {
    type: TYPES[node.kind],
    title: node.title,
    ...(node.description === undefined ? {} : { description: node.description }),
    ...(node.required && node.kind !== 'object' ? { required: true } : {}),
    ...(node.readOnly ? { readOnly: true } : {}),
    ...(node.choices === undefined ? {} : { enum: node.choices.map(({ title, value }) => ({ label: title, value })) }),
    ...component(node),
    ...node.extra,
    ...(node.kind === 'object' ? { properties: inner } : {}),
    ...(node.kind === 'list' ? { items: { type: 'object', properties: inner } } : {}),
  };
}

function defaultComponent(node: FieldNode): FormilySchema {
  if (node.kind === 'object') return {};
  const { minimum: min, maximum: max, step } = node;
  const props = defined(
    node.format === 'asset'
      ? { pattern: node.pattern, required: node.required, 'aria-label': node.title }
      : { min, max, step },
  );
  return {
    'x-decorator': 'FormItem',
    'x-component': componentName(node),
    ...(Object.keys(props).length > 0 ? { 'x-component-props': props } : {}),
  };
}

/** A slider has too few pixels for more. */
const MAX_SLIDER_RANGE = 10_000;

function componentName({ kind, choices, format, minimum, maximum }: FieldNode): string {
  if (choices !== undefined) return 'Select';
  if (format === 'asset') return 'AssetPicker';
  if (format === 'color') return 'ColorPicker';
  if (kind === 'boolean') return 'Switch';
  if (kind === 'list') return 'ArrayTable';
  if (kind === 'integer' || kind === 'number')
    return (maximum ?? Infinity) - (minimum ?? -Infinity) <= MAX_SLIDER_RANGE ? 'Slider' : 'NumberPicker';
  return kind === 'string' ? 'Input' : 'Input.TextArea';
}
