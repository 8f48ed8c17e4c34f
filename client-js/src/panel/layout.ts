/** Decides from the contract which properties the panel shows, in which order and with which input. */
import type { Tree } from '../api.js';
import { foldText } from '../bindings/typed-text.js';
import { isObject } from '../capture/wire.js';
import { leafOf, sqlOf } from '../contract/contract-schema.js';
import type { Branch, Leaf, Node, Table } from '../contract/model.js';
import { attempt } from '../errors.js';
import { contractOf, fieldsAt, type FieldNode } from '../forms/fields.js';
import { componentOf, inputOf, type InputKind } from '../forms/input-kind.js';
import { encodeName, parsePath, type Place } from '../paths/place.js';

interface Part {
  node: FieldNode;
  /** With its table, as in the props `hide` and `inputs`: `annotation.icon.size`. */
  name: string;
  /** The names that lead to it from the panel's path, and the same as the end of a path. */
  names: readonly string[];
  suffix: string;
}

export interface Property extends Part {
  kind: 'property';
  input: InputKind;
  leaf: Leaf;
  isKey: boolean;
}

export interface Vector extends Part {
  kind: 'vector';
  parts: Property[];
}

export interface Group extends Part {
  kind: 'group';
  parts: LayoutPart[];
  /** Whether the object as a whole can be missing. */
  isOptional: boolean;
}

export interface NestedList extends Part {
  kind: 'list';
  table: Table;
}

export type LayoutPart = Property | Vector | Group | NestedList;

export interface Layout {
  table: Table;
  node: FieldNode;
  parts: LayoutPart[];
}

export interface LayoutOptions {
  document: Record<string, unknown>;
  language: string;
  hide: readonly string[];
}

/** undefined if the contract has no such place. */
export function placeAt(document: Record<string, unknown>, path: string): Place | undefined {
  return attempt(() => parsePath(contractOf(document), path));
}

/** The form of a row or an object. For a list: that of a new row, which has inputs for its key. */
export function layoutOf(place: Place, { document, language, hide }: LayoutOptions): Layout {
  const { table } = place;
  const isNew = place.kind === 'list';

  function partsOf(branch: Branch, { fields }: FieldNode, above: readonly string[]): LayoutPart[] {
    const parts = fields.flatMap((node) => {
      const names = [...above, node.name];
      const name = [table.name, branch.prefix, node.name].filter(Boolean).join('.');
      if (hide.includes(name) || componentOf(node) === 'hidden') return [];
      const suffix = names.map((one) => `/${encodeName(one)}`).join('');
      return partOf(branch.properties.get(node.name)!, { node, name, names, suffix }) ?? [];
    });
    return [...parts.filter(isField), ...parts.filter((part) => !isField(part))];
  }

  function partOf(model: Node, part: Part): LayoutPart | undefined {
    if (model.kind === 'list') return { ...part, kind: 'list', table: model.table };
    if (model.kind === 'leaf') {
      const isKey = table.own.includes(model.column);
      if (isKey ? !isNew : model.column === table.order) return undefined;
      const isReference = referenceOf(model, document) !== undefined;
      return {
        ...part,
        kind: 'property',
        leaf: model,
        isKey,
        input: isReference ? 'reference' : leafInput(part.node, model),
      };
    }
    const parts = partsOf(model, part.node, part.names);
    if (parts.length >= 2 && parts.every(isAxis)) return { ...part, kind: 'vector', parts };
    return parts.length > 0 ? { ...part, kind: 'group', parts, isOptional: model.sparse } : undefined;
  }

  const node = fieldsAt(document, place.path, language);
  return { table, node, parts: partsOf(place.kind === 'branch' ? place.node : table.root, node, []) };
}

/** A list as one JSON value. */
export function jsonProperty({ table: _, ...list }: NestedList): Property {
  const leaf = leafOf(list.node.name, list.names.join('.'), { type: 'array' }, true);
  return { ...list, node: { ...list.node, required: true }, kind: 'property', input: 'json', leaf, isKey: false };
}

/** A property that allows several types of scalars is typed without JSON's quotes. */
function leafInput(node: FieldNode, { form }: Leaf): InputKind {
  const input = inputOf(node);
  return input === 'json' && form !== 'json' ? 'text' : input;
}

function isField(part: LayoutPart): part is Property | Vector {
  return part.kind === 'property' || part.kind === 'vector';
}

export function propertiesIn(part: LayoutPart): Property[] {
  if (part.kind === 'property') return [part];
  return part.kind === 'list' ? [] : part.parts.flatMap(propertiesIn);
}

function isAxis(part: LayoutPart): part is Property {
  return part.kind === 'property' && /^[xyzw]$/.test(part.node.name) && /^(number|slider)$/.test(part.input);
}

export interface ReferenceTarget {
  table: Table;
  /** The key, or a unique property. */
  column: string;
}

/** undefined if the property refers to no top-level table that the user can read. */
export function referenceOf({ schema }: Leaf, document: Record<string, unknown>): ReferenceTarget | undefined {
  const { references } = sqlOf(schema);
  const target = isObject(references) ? references : { table: references, column: undefined };
  const table = contractOf(document).tables.get(target.table as string);
  return table && !table.parent ? { table, column: String(target.column ?? table.own[0]) } : undefined;
}

export function defaultOf({ leaf }: Property): Tree | undefined {
  return leaf.default ?? leaf.storedDefault;
}

/** Whether the property is valid without a value of its own. */
export function canReset(property: Property): boolean {
  return (!property.node.required || defaultOf(property) !== undefined) && !property.isKey;
}

/** The parts that have all words of the search in their title, their name or those of their groups. */
export function search(parts: readonly LayoutPart[], text: string): LayoutPart[] {
  const words = foldText(text).split(/\s+/).filter(Boolean);
  const find = (part: LayoutPart, above: string): LayoutPart[] => {
    const own = foldText(`${above} ${part.node.title} ${part.names.join('.')}`);
    if (words.every((word) => own.includes(word))) return [part];
    if (part.kind === 'property' || part.kind === 'list') return [];
    const inner = part.parts.flatMap((one) => find(one, own));
    if (inner.length === 0) return [];
    return [part.kind === 'vector' ? part : { ...part, parts: inner }];
  };
  return parts.flatMap((part) => find(part, ''));
}
