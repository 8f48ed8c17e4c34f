/** Creates the model of a contract from its JSON Schema document, which the server has bundled and validated. */
import { isObject } from '../capture/wire.js';
import type { Branch, Contract, ContractChange, List, Node, Table } from './model.js';
import {
  Document,
  isClosedObject,
  join,
  leafOf,
  propertiesOf,
  sqlOf,
  typesOf,
  type ResolvedSchema,
  type Schema,
} from './contract-schema.js';
import { blankOf } from './rows-to-trees.js';
import { SchemaResolver } from './unions.js';

const TEXT_UPDATES: ResolvedSchema = {
  pointer: '',
  schema: {
    'x-sql': { order: 'id' },
    items: {
      properties: {
        id: { type: 'string' },
        data: { type: 'string', contentEncoding: 'base64' },
        compacted: { type: 'boolean' },
      },
    },
  },
};

/** Finds the tables of a contract document. `changes` lets `renamed` and `tableSince` follow earlier names. */
export function readContract(document: Schema, hash: string, changes: readonly ContractChange[] = []): Contract {
  const reader = new Reader(new Document(document));
  const former = new Map(
    [...reader.tables.values()].flatMap((table) =>
      table.parent ? [] : table.formerNames.map((name) => [name, table] as const),
    ),
  );
  return { hash, stamp: `${hash}@${changes.at(-1)?.version ?? 0}`, changes, document, tables: reader.tables, former };
}

class Reader {
  readonly tables = new Map<string, Table>();

  private readonly resolver: SchemaResolver;

  constructor(private readonly document: Document) {
    this.resolver = new SchemaResolver(document);
    for (const [name, schema] of propertiesOf(document.value)) {
      const place = this.resolver.resolve(schema, join('/properties', name));
      if (typesOf(place.schema).includes('array')) this.rows(name, place, undefined);
      else this.singleton(name, place);
    }
  }

  private singleton(name: string, place: ResolvedSchema): void {
    const table = emptyTable(name);
    table.singleton = true;
    table.key = table.own = ['_id'];
    table.types.set('_id', 'INTEGER');
    table.formerNames = formerNamesOf(sqlOf(place.schema));
    this.finish(table, place);
  }

  /** Reads a top-level table or, with a parent, a nested list. */
  private rows(name: string, { schema, pointer }: ResolvedSchema, parent: Table | undefined): Table {
    const items = this.resolver.resolveRows(isObject(schema.items) ? schema.items : {}, `${pointer}/items`);
    const table = emptyTable(name);
    const sql = { ...sqlOf(items.schema), ...sqlOf(schema) };
    const hasId = propertiesOf(items.schema).some(([property]) => property === 'id');
    table.own = sql.key === undefined ? [hasId ? 'id' : '_id'] : ([sql.key].flat() as string[]);
    table.hidden = /^_(id|rowid_)$/.test(table.own.join());
    table.key = [...(parent?.key ?? []).map((column) => `_parent.${column}`), ...table.own];
    table.schema = schema;
    table.parent = parent;
    table.order = (sql.order as string | undefined) ?? (parent ? '_order' : undefined);
    table.tree = sql.tree as string | undefined;
    table.minimum = (schema.minItems as number | undefined) ?? 0;
    table.maximum = schema.maxItems as number | undefined;
    table.formerNames = formerNamesOf(sql);
    for (const column of parent?.key ?? []) table.types.set(`_parent.${column}`, parent!.types.get(column)!);
    if (table.hidden) table.types.set(table.own[0]!, table.own[0] === '_id' ? 'TEXT' : 'INTEGER');
    if (table.order === '_order') table.types.set('_order', 'TEXT');
    return this.finish(table, { ...items, schema: { ...items.schema, default: null } });
  }

  private finish(table: Table, place: ResolvedSchema): Table {
    this.tables.set(table.name, table);
    // Key columns come first, so that a child table can copy their types while its parent is still being read.
    for (const name of table.own) this.keyType(table, place.schema, name);
    this.fill(table, table.root, place);
    table.columns = [...new Set([...table.key, ...table.types.keys()])];
    finishBranch(table.root, table.columns);
    return table;
  }

  private keyType(table: Table, schema: Schema, column: string): void {
    let property: Schema | undefined = schema;
    for (const name of column.split('.')) {
      const found: Schema | undefined = property && Object.fromEntries(propertiesOf(property))[name];
      property = found && this.resolver.resolve(found, '').schema;
    }
    if (property !== undefined) table.types.set(column, leafOf(column, column, property, true).type);
  }

  private fill(table: Table, branch: Branch, { schema, pointer }: ResolvedSchema): void {
    branch.schema = schema;
    const required = new Set((schema.required ?? []) as string[]);
    const defaults = (schema.default || {}) as Schema;
    for (const [name, inner] of propertiesOf(schema)) {
      const place = this.resolver.resolve(inner, join(`${pointer}/properties`, name));
      if (Object.hasOwn(defaults, name)) place.schema = { ...place.schema, default: defaults[name] };
      const node = this.node(table, branch, name, place, required.has(name));
      branch.properties.set(name, node);
      if (node.kind === 'leaf') branch.leaves.push(node);
      if (node.kind === 'list') branch.lists.push(node);
      if (node.kind === 'branch') {
        branch.leaves.push(...node.leaves);
        branch.lists.push(...node.lists);
      }
      for (const former of node.kind === 'list' ? node.table.formerNames : formerNamesOf(sqlOf(place.schema)))
        branch.former.set(former, node);
    }
  }

  private node(table: Table, parent: Branch, name: string, place: ResolvedSchema, required: boolean): Node {
    const column = parent.prefix ? `${parent.prefix}.${name}` : name;
    if (this.flattens(place)) {
      const branch = emptyBranch(name, column);
      this.fill(table, branch, place);
      const isNullable = typesOf(place.schema).includes('null');
      branch.sparse = (isNullable || !required) && requiresValues(branch);
      branch.absent = isNullable && required ? null : undefined;
      if (columnsCanHold(branch, isNullable)) return branch;
      this.discard(table, branch);
    }
    if (this.isRows(place)) {
      const list: List = { kind: 'list', name, table: this.rows(`${table.name}.${column}`, place, table) };
      table.children.push(list);
      return list;
    }
    const leaf = leafOf(name, column, place.schema, required);
    table.types.set(column, leaf.type);
    if (sqlOf(place.schema).sharedText) {
      leaf.updates = this.rows(`${table.name}.${column}._updates`, TEXT_UPDATES, table);
      leaf.updates.text = leaf;
    }
    return leaf;
  }

  private flattens({ schema, pointer }: ResolvedSchema): boolean {
    return isClosedObject(schema) && !this.document.recursive(pointer);
  }

  /** Whether this is an array of objects that becomes a child table. */
  private isRows({ schema, pointer }: ResolvedSchema): boolean {
    if (schema.type !== 'array' || schema.prefixItems !== undefined || this.document.recursive(pointer)) return false;
    if (!isObject(schema.items) || schema.uniqueItems || JSON.stringify(schema.default ?? []) !== '[]') return false;
    const items = this.resolver.resolve(schema.items, `${pointer}/items`);
    return items.schema.type === 'object' && this.flattens(items);
  }

  /** Removes the columns and tables of an object that is stored as JSON after all. */
  private discard(table: Table, { leaves, lists, prefix }: Branch): void {
    for (const leaf of leaves) table.types.delete(leaf.column);
    table.children = table.children.filter((list) => !lists.includes(list));
    for (const name of this.tables.keys()) if (name.startsWith(`${table.name}.${prefix}.`)) this.tables.delete(name);
  }
}

/** Whether defaults alone do not make the object valid. */
function requiresValues({ properties }: Branch): boolean {
  return [...properties.values()].some((node) => {
    if (node.kind === 'leaf') return node.required && node.default === undefined && !node.nullable;
    return node.kind === 'branch' && !node.sparse && requiresValues(node);
  });
}

/** An object that can be missing or null needs all its columns to be NULL then, and only then. */
function columnsCanHold({ sparse, lists, leaves, schema }: Branch, isNullable: boolean): boolean {
  if (!sparse) return !isNullable;
  if (isNullable && (schema.default ?? null) !== null) return false;
  return lists.length === 0 && leaves.every((leaf) => leaf.storedDefault === undefined);
}

/** Derives the indexes of the leaves and the blank values. */
function finishBranch(branch: Branch, columns: string[]): void {
  for (const node of branch.properties.values()) {
    if (node.kind === 'branch') finishBranch(node, columns);
    if (node.kind === 'leaf') node.index = columns.indexOf(node.column);
  }
  branch.blank = blankOf(branch);
}

function formerNamesOf({ renamedFrom = [] }: Schema): string[] {
  return [renamedFrom].flat() as string[];
}

function emptyTable(name: string): Table {
  return {
    name,
    singleton: false,
    key: [],
    own: [],
    columns: [],
    types: new Map(),
    hidden: false,
    order: undefined,
    tree: undefined,
    schema: {},
    root: emptyBranch('', ''),
    parent: undefined,
    children: [],
    minimum: 0,
    maximum: undefined,
    formerNames: [],
  };
}

function emptyBranch(name: string, prefix: string): Branch {
  return {
    kind: 'branch',
    name,
    prefix,
    schema: {},
    properties: new Map(),
    former: new Map(),
    sparse: false,
    absent: undefined,
    leaves: [],
    lists: [],
    blank: undefined,
  };
}
