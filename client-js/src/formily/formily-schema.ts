/**
 * Generates a formily schema from the contract. formily's own keywords (`x-component`, `x-reactions`, `x-index` ...)
 * are kept. The schema has no validation keywords, because `bindForm` reports the contract's errors.
 */
import { defined } from '../defined.js';
import type { FieldNode } from '../forms/fields.js';
import { inputOf, stepOf, unitOf } from '../forms/input-kind.js';
import { generatedKey } from './form-values.js';
import { pageLanguage } from '../bindings/typed-text.js';
import { textsOf } from './language.js';
import { rowFields } from './places.js';

/** A schema for `@formily/json-schema`. */
export type FormilySchema = Record<string, unknown>;

/** How to generate a schema. */
export interface SchemaOptions {
  /** The language of titles, descriptions and choices (`x-i18n`). Default: that of the page (`<html lang>`). */
  language?: string;
  /**
   * Returns keywords that replace the generated ones of a property, such as `{ 'x-component': 'Radio.Group' }`. Those
   * in the contract take precedence.
   */
  component?: (node: FieldNode) => FormilySchema | undefined;
}

/**
 * The schema for a row (`annotation/a1`), an object in it, or a single property. `sharelite/formily/antd` has the
 * components that it names.
 */
export function formilySchema(
  document: Record<string, unknown>,
  path: string,
  { language = pageLanguage(), component }: SchemaOptions = {},
): FormilySchema {
  const texts = textsOf(language);

  function schemaOf(node: FieldNode, vector?: FieldNode): FormilySchema {
    const generated = vector ? coordinate(node, vector) : fieldSchema(node);
    const layers = [generated, component?.(node), keywordsOf(node)];
    const props = ['x-component-props', 'x-decorator-props'].flatMap((keyword) => {
      const given = layers.flatMap((layer) => layer?.[keyword] ?? []);
      return given.length > 0 ? [{ [keyword]: Object.assign({}, ...given) }] : [];
    });
    return Object.assign({}, ...layers, ...props);
  }

  function propertiesOf(node: FieldNode, hidden: (string | undefined)[]): Record<string, FormilySchema> {
    const vector = isVector(node) ? node : undefined;
    const fields = node.fields.filter(({ name }) => !hidden.includes(name));
    return Object.fromEntries(fields.map((field) => [field.name, schemaOf(field, vector)]));
  }

  function fieldSchema(node: FieldNode): FormilySchema {
    const labels = defined({ title: node.title, description: node.description });
    if (node.kind === 'list') return { ...labels, ...listSchema(node) };
    if (node.kind !== 'object') return { ...labels, ...leafSchema(node) };
    const layout = isVector(node) ? { 'x-decorator': 'FormItem', 'x-component': 'Vector' } : { 'x-decorator': 'Group' };
    return { type: 'object', ...labels, ...layout, properties: propertiesOf(node, [node.order]) };
  }

  function listSchema(node: FieldNode): FormilySchema {
    const part = (name: string, label?: string): FormilySchema => ({
      type: 'void',
      'x-component': `ArrayCards.${name}`,
      'x-component-props': defined({ 'aria-label': label }),
    });
    const moves = node.order && { $up: part('MoveUp', texts.moveUp), $down: part('MoveDown', texts.moveDown) };
    const fields = propertiesOf(node, [node.order, generatedKey(node)]);
    return {
      type: 'array',
      'x-decorator': 'Group',
      'x-component': 'ArrayCards',
      'x-component-props': { size: 'small', title: node.itemTitle },
      items: {
        type: 'object',
        properties: { $index: part('Index'), ...fields, ...moves, $remove: part('Remove', texts.remove) },
      },
      properties: { $add: { ...part('Addition', texts.add), title: texts.add } },
    };
  }

  return schemaOf(rowFields(document, path, language));
}

function isVector({ kind, fields }: FieldNode): boolean {
  const isCoordinate = (field: FieldNode): boolean => isNumber(field) && /^[xyzw]$/.test(field.name);
  return kind === 'object' && fields.length >= 2 && fields.every(isCoordinate);
}

function isNumber({ kind, choices, references }: FieldNode): boolean {
  return (kind === 'number' || kind === 'integer') && choices === undefined && references === undefined;
}

function coordinate(node: FieldNode, vector: FieldNode): FormilySchema {
  const label = { prefix: node.name.toUpperCase(), 'aria-label': `${vector.title} ${node.title}` };
  return {
    type: 'number',
    'x-decorator': 'FormItem',
    'x-decorator-props': { feedbackLayout: 'terse', style: { marginBottom: 0 } },
    'x-component': 'NumberPicker',
    'x-component-props': { ...defined({ suffix: unitOf(vector) }), ...numberProps(node), ...label, controls: false },
  };
}

/** JSON values have no type: formily would take them for groups of fields, and fill in `{}` or `[]`. */
const TYPES: Partial<Record<FieldNode['kind'], string>> = {
  string: 'string',
  integer: 'number',
  number: 'number',
  boolean: 'boolean',
  bytes: 'string',
};

function leafSchema(node: FieldNode): FormilySchema {
  const [name, props] = componentFor(node);
  return defined({
    type: TYPES[node.kind],
    enum: node.choices?.map(({ title, value }) => ({ label: title, value })),
    'x-decorator': 'FormItem',
    'x-decorator-props': { asterisk: node.required && node.default === undefined && !node.readOnly },
    'x-component': name,
    // The labels of formily's FormItem are not connected to their inputs.
    'x-component-props': { 'aria-label': node.title, ...defined(props ?? {}) },
  });
}

/** The values of `x-component` that choose a kind of input, as in the property panel, instead of naming a component. */
const HINTS = ['slider', 'number', 'color', 'text', 'textarea', 'hidden'];

function keywordsOf({ extra }: FieldNode): FormilySchema {
  const { 'x-component': name, ...rest } = extra;
  if (!HINTS.includes(name as string)) return extra;
  return name === 'hidden' ? { ...rest, 'x-hidden': true } : rest;
}

function componentFor(node: FieldNode): [name: string, props?: FormilySchema] {
  const allowClear = !node.required && node.default === undefined;
  const textArea = { autoSize: { minRows: 2, maxRows: 12 } };
  if (node.references !== undefined) return ['ReferenceSelect', { table: node.references, allowClear }];
  switch (inputOf(node)) {
    case 'choice':
      return ['Select', { allowClear }];
    case 'switch':
      return ['Switch'];
    case 'slider':
      return ['Slider', numberProps(node)];
    case 'number':
      return ['NumberPicker', numberProps(node)];
    case 'numbers':
      return ['NumberArray', { length: node.dimensions, ...numberProps(node) }];
    case 'json':
      return ['JsonInput'];
    case 'bytes':
      return ['BytesInput'];
    case 'file':
      return ['AssetPicker', { pattern: node.pattern, required: node.required }];
    case 'color':
      return ['ColorPicker', { allowClear }];
    case 'sharedText':
      return node.sharedText === 'plain' ? ['SharedTextArea'] : ['Input.TextArea', textArea];
    case 'textarea':
      return ['Input.TextArea', textArea];
    default:
      return ['Input', { suffix: unitOf(node) }];
  }
}

function numberProps(node: FieldNode): FormilySchema {
  const { kind, minimum, maximum } = node;
  return defined({
    min: minimum,
    max: maximum,
    step: stepOf(node),
    suffix: unitOf(node),
    // Otherwise the input rounds integers beyond 2^53.
    stringMode: (kind === 'integer' && maximum === undefined) || undefined,
    style: { width: '100%' },
  });
}
