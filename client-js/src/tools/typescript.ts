/**
 * Generates TypeScript types for the trees of a contract, as the store returns them (SPEC G1).
 */
import { sha256 } from '@noble/hashes/sha2.js';
import { canonical } from '../contract/canonical.js';
import type { Branch, Contract, Leaf, Node, Table } from '../contract/model.js';
import { readContract } from '../contract/read-contract.js';
import { isObject } from '../capture/wire.js';
import { toHex } from '../capture/base64.js';
import { Document, sqlOf, propertiesOf, stepsOf, type Schema } from '../contract/contract-schema.js';
import { discriminatorOf, listedValues, unionKeyword } from '../contract/unions.js';
import { memo } from '../memo.js';

const IDENTIFIER = /^[A-Za-z_$][\p{L}\p{N}_$]*$/u;
const SCALARS: Record<string, string> = {
  string: 'string',
  integer: 'number',
  number: 'number',
  boolean: 'boolean',
  null: 'null',
};
const MAX_DEPTH = 8;

/**
 * Generates a module with two interfaces for each table: one for its rows as they are read, and one for new rows, in
 * which everything with a default is optional. `Project` combines those of all tables.
 */
export function typesOf(document: Schema, name: string): string {
  const hash = toHex(sha256(new TextEncoder().encode(canonical(document))));
  return `${[...new Writer(readContract(document, hash), name).lines()].join('\n')}\n`;
}

class Writer {
  private readonly names = new Map<string, string>();
  /** The names of the interfaces for new rows. */
  private readonly inputs = new Map<string, string>();
  /** The names of the types of recursive schemas, by pointer. */
  private readonly recursive = new Map<string, string>();
  private readonly document: Document;

  constructor(
    private readonly contract: Contract,
    private readonly name: string,
  ) {
    this.document = new Document(contract.document);
    for (const table of contract.tables.keys()) this.names.set(table, this.uniqueName(table));
    for (const table of contract.tables.keys()) this.inputs.set(table, this.uniqueName(`New ${table}`));
  }

  *lines(): Generator<string> {
    const { document, hash, tables } = this.contract;
    const name = canonical(this.name || (document.title ?? 'a contract'));
    yield `// Made by sharelite from ${name} (${hash.slice(0, 12)}). Do not edit.`;
    for (const table of tables.values()) if (!table.text) yield* this.interfaces(table);
    // The map grows during this loop if one recursive schema refers to another.
    for (const [pointer, alias] of this.recursive) {
      yield '';
      yield `export type ${alias} = ${union(this.alternatives(this.document.at(pointer) as Schema, 0))};`;
    }
    const top = [...tables.values()].filter((table) => table.parent === undefined);
    yield '';
    yield '/** The whole project. */';
    yield 'export interface Project {';
    for (const table of top)
      yield `  ${property(table.name)}: ${this.names.get(table.name)}${table.singleton ? '' : '[]'};`;
    yield '  /** What can be written. Only for the type checker. */';
    yield "  '~input'?: {";
    for (const table of top)
      yield `    ${property(table.name)}?: ${this.inputs.get(table.name)}${table.singleton ? '' : '[]'} | null;`;
    yield '  };';
    yield '}';
  }

  private *interfaces(table: Table): Generator<string> {
    yield '';
    yield* comment(table.root.schema, '');
    yield `export interface ${this.names.get(table.name)} {`;
    if (table.hidden) {
      yield '  /** Identifies the item. Keep it when you write the list. */';
      yield table.own[0] === '_id' ? '  _id: string;' : '  _rowid_: number | bigint;';
    }
    yield* this.members(table, table.root, '  ');
    yield '}';
    yield '';
    yield `export interface ${this.inputs.get(table.name)} {`;
    if (table.hidden) yield table.own[0] === '_id' ? '  _id?: string;' : '  _rowid_?: number | bigint;';
    yield* this.inputMembers(table, table.root, '  ');
    yield '}';
  }

  private uniqueName(name: string): string {
    const words = name.match(/[\p{L}\p{N}]+/gu) ?? ['Part'];
    let pascal = words
      .map((word) => [...word].map((letter, at) => (at === 0 ? letter.toUpperCase() : letter)).join(''))
      .join('');
    if (!IDENTIFIER.test(pascal) || pascal === 'Project') pascal = `Part${pascal}`;
    const taken = new Set([...this.names.values(), ...this.inputs.values(), ...this.recursive.values()]);
    let free = pascal;
    for (let n = 2; taken.has(free); n++) free = `${pascal}${n}`;
    return free;
  }

  private *members(table: Table, branch: Branch, indent: string): Generator<string> {
    for (const [name, node] of branch.properties) {
      if (node.kind === 'leaf') {
        yield* comment(node.schema, indent);
        const isKey = table.own.includes(node.column);
        const always = node.required || node.default !== undefined || isKey;
        yield `${indent}${property(name)}${always ? '' : '?'}: ${this.leaf(node, node.required && !isKey)};`;
      } else if (node.kind === 'list') {
        yield `${indent}${property(name)}: ${this.names.get(node.table.name)}[];`;
      } else {
        yield* comment(node.schema, indent);
        yield `${indent}${property(name)}${node.sparse && node.absent === undefined ? '?' : ''}: {`;
        yield* this.members(table, node, `${indent}  `);
        yield `${indent}}${node.absent === null ? ' | null' : ''};`;
      }
    }
  }

  /** null resets a property to its default, so only properties without one are required. */
  private *inputMembers(table: Table, branch: Branch, indent: string): Generator<string> {
    for (const [name, node] of branch.properties) {
      const [mark, end] = isRequired(table, node) ? ['', ';'] : ['?', ' | null;'];
      const start = `${indent}${property(name)}${mark}: `;
      if (node.kind === 'leaf') {
        yield `${start}${this.leaf(node, false)}${end}`;
      } else if (node.kind === 'list') {
        yield `${start}${this.inputs.get(node.table.name)}[]${end}`;
      } else {
        yield `${start}{`;
        yield* this.inputMembers(table, node, `${indent}  `);
        yield `${indent}}${end}`;
      }
    }
  }

  /** NULL is read as null only if the property is required; otherwise, the property is missing. */
  private leaf({ schema }: Leaf, withNull: boolean): string {
    const types = this.alternatives(schema, 0);
    return union(withNull ? types : types.filter((type) => type !== 'null')) || 'never';
  }

  /** Converts a JSON Schema to a type; `unknown` if TypeScript cannot express it. */
  private type(schema: unknown, depth: number): string {
    return union(this.follow(schema, depth));
  }

  /** The members of the union type of a schema. A recursive schema gets a name. `tag`: a required property. */
  private follow(schema: unknown, depth: number, tag?: string): string[] {
    const { pointer, schema: found } = this.document.follow(schema as Schema | boolean, '');
    if (pointer !== '' && this.document.recursive(pointer))
      return [memo(this.recursive, pointer, () => this.uniqueName(`${stepsOf(pointer).at(-1)} value`))];
    const required = [...((found.required ?? []) as string[]), tag];
    return this.alternatives(tag === undefined ? found : { ...found, required }, depth);
  }

  private alternatives(schema: Schema, depth: number): string[] {
    if (depth > MAX_DEPTH) return ['unknown'];
    if (sqlOf(schema).any) return ['string', 'number', 'bigint', 'Uint8Array'];
    const values = listedValues(schema);
    if (values !== undefined) return values.length > 0 ? values.map((value) => canonical(value)) : ['never'];
    const keyword = 'properties' in schema || 'items' in schema ? undefined : unionKeyword(schema);
    const tag = discriminatorOf(schema);
    const inner = keyword
      ? (schema[keyword] as unknown[]).flatMap((one) => this.follow(one, depth + 1, tag))
      : ['unknown'];
    if (!inner.includes('unknown')) return inner;
    if ('type' in schema) return kindsOf(schema).map((kind) => this.kind(kind, schema, depth));
    const [only, second] = (schema.allOf ?? []) as unknown[];
    return only !== undefined && second === undefined ? this.follow(only, depth + 1) : inner;
  }

  private kind(kind: string, schema: Schema, depth: number): string {
    if (kind === 'array') return this.array(schema, depth);
    return kind === 'object' ? this.object(schema, depth) : SCALARS[kind]!;
  }

  private array(schema: Schema, depth: number): string {
    const first = ((schema.prefixItems ?? []) as unknown[]).map((item) => this.type(item, depth + 1));
    const rest = schema.maxItems === first.length ? false : (schema.items ?? true);
    if (first.length === 0) return rest === false ? '[]' : `(${this.type(rest, depth + 1)})[]`;
    const minItems = (schema.minItems as number | undefined) ?? 0;
    const items = first.map((text, at) => (at >= minItems ? `${text}?` : text));
    if (rest !== false) items.push(`...(${this.type(rest, depth + 1)})[]`);
    return `[${items.join(', ')}]`;
  }

  private object(schema: Schema, depth: number): string {
    const required = new Set((schema.required ?? []) as string[]);
    const members = propertiesOf(schema).map(
      ([name, inner]) => `${property(name)}${required.has(name) ? '' : '?'}: ${this.type(inner, depth + 1)}`,
    );
    const additional = schema.additionalProperties ?? true;
    if (members.length === 0) {
      const patterns = Object.values((schema.patternProperties ?? {}) as Schema);
      const schemas = isObject(additional) ? [...patterns, additional] : patterns;
      const value = union(schemas.flatMap((inner) => this.follow(inner, depth + 1))) || 'unknown';
      const names = listedValues(this.document.follow((schema.propertyNames ?? true) as Schema, '').schema);
      if (names === undefined) return `{ [property: string]: ${value} }`;
      const fields = names.map(String).map((name) => `${property(name)}${required.has(name) ? '' : '?'}: ${value}`);
      return `{ ${fields.join('; ')} }`;
    }
    if (additional !== false || 'patternProperties' in schema) members.push('[property: string]: unknown');
    return `{ ${members.join('; ')} }`;
  }
}

/** Whether a new row is invalid without it. */
function isRequired(table: Table, node: Node): boolean {
  if (node.kind === 'leaf')
    return (node.required && node.default === undefined && !node.nullable) || table.own.includes(node.column);
  if (node.kind === 'list') return node.table.minimum > 0;
  return !node.sparse && [...node.properties.values()].some((inner) => isRequired(table, inner));
}

function kindsOf(schema: Schema): string[] {
  return [schema.type ?? []].flat() as string[];
}

function union(types: string[]): string {
  return [...new Set(types)].join(' | ');
}

function property(name: string): string {
  return /^[A-Za-z_$][\w$]*$/.test(name) ? name : canonical(name);
}

function* comment(schema: Schema, indent: string): Generator<string> {
  const texts = ['title', 'description'].map((keyword) => schema[keyword]).filter((text) => typeof text === 'string');
  const text = texts.join(': ').trim().split(/\s+/u).join(' ').replaceAll('*/', '* /');
  const defaultText = (schema.default ?? null) === null ? '' : canonical(schema.default);
  const sentence = text && defaultText && !/[.!?]$/.test(text) ? `${text}.` : text;
  const shown = [sentence, defaultText && `Default: ${defaultText}.`].filter(Boolean).join(' ').replaceAll('*/', '* /');
  if (shown) yield `${indent}/** ${shown} */`;
}
