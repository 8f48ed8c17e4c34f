/** Creates the model of a contract from its JSON Schema document, which the server has bundled and validated. */
import { isObject } from '../capture/wire.js';
import type { Branch, Contract, ContractChange, List, Node, Table } from './model.js';
import { Document, join, leafOf, propertiesOf, sqlOf, type ResolvedSchema, type Schema } from './contract-schema.js';
import { blankOf } from './rows-to-trees.js';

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

  constructor(private readonly document: Document) {
    for (const [name, schema] of propertiesOf(document.value)) {
      const place = document.follow(schema, join('/properties', name));
      if (place.schema.type === 'array') this.rows(name, place, undefined);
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
    const items = this.document.follow(isObject(schema.items) ? schema.items : {}, `${pointer}/items`);
    const table = emptyTable(name);
    const sql = { ...sqlOf(items.schema), ...sqlOf(schema) };
    const hasId = propertiesOf(items.schema).some(([property]) => property === 'id');
    table.own = sql.key === undefined ? [hasId ? 'id' : '_id'] : ([sql.key].flat() as string[]);
    table.hidden = /^_(id|rowid_)$/.test(table.own.join());
    table.key = [...(parent?.key ?? []).map((column) => `_parent.${column}`), ...table.own];
    table.parent = parent;
    table.order = (sql.order as string | undefined) ?? (parent ? '_order' : undefined);
    table.tree = sql.tree as string | undefined;
    table.minimum = (schema.minItems as number | undefined) ?? 0;
    table.maximum = schema.maxItems as number | undefined;
    table.formerNames = formerNamesOf(sql);
    for (const column of parent?.key ?? []) table.types.set(`_parent.${column}`, parent!.types.get(column)!);
    if (table.hidden) table.types.set(table.own[0]!, table.own[0] === '_id' ? 'TEXT' : 'INTEGER');
    if (table.order === '_order') table.types.set('_order', 'TEXT');
    return this.finish(table, items);
  }

  private finish(table: Table, place: ResolvedSchema): Table {
    this.tables.set(table.name, table);
    // Key columns come first, so that a child table can copy their types while its parent is still being read.
    for (const name of table.own) this.keyType(table, place.schema, name);
    this.fill(table, table.root, place);
    table.columns = [...new Set([...table.key, ...table.types.keys()])];
    finishBranch(table.root, table.columns, true);
    return table;
  }

  private keyType(table: Table, schema: Schema, column: string): void {
    let property: Schema | undefined = schema;
    for (const name of column.split('.')) {
      const found: Schema | undefined = property && Object.fromEntries(propertiesOf(property))[name];
      property = found && this.document.follow(found, '').schema;
    }
    if (property !== undefined) table.types.set(column, leafOf(column, column, property, true).type);
  }

  private fill(table: Table, branch: Branch, { schema, pointer }: ResolvedSchema): void {
    branch.schema = schema;
    const required = new Set((schema.required ?? []) as string[]);
    for (const [name, inner] of propertiesOf(schema)) {
      const place = this.document.follow(inner, join(`${pointer}/properties`, name));
      const node = this.node(table, branch, name, place, required.has(name));
      branch.properties.set(name, node);
      for (const former of node.kind === 'list' ? node.table.formerNames : formerNamesOf(sqlOf(place.schema)))
        branch.former.set(former, node);
    }
  }

  private node(table: Table, parent: Branch, name: string, place: ResolvedSchema, required: boolean): Node {
    const column = parent.prefix ? `${parent.prefix}.${name}` : name;
    if (this.document.flattens(place)) {
      const branch = emptyBranch(name, column);
      branch.sparse = !required;
      this.fill(table, branch, place);
      return branch;
    }
    if (this.document.isRows(place)) {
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
}

/**
 * Derives leaves, lists, whether the object may be missing, and its blank value. Returns whether defaults alone do not
 * make it valid.
 */
function finishBranch(branch: Branch, columns: string[], root = false): boolean {
  let needsValue = false;
  for (const node of branch.properties.values()) {
    if (node.kind === 'branch') {
      const optional = node.sparse;
      needsValue = (finishBranch(node, columns) && !optional) || needsValue;
    }
    if (node.kind === 'leaf') {
      node.index = columns.indexOf(node.column);
      branch.leaves.push(node);
      needsValue ||= node.required && node.default === undefined && !node.nullable;
    } else if (node.kind === 'list') branch.lists.push(node);
    else branch.leaves.push(...node.leaves), branch.lists.push(...node.lists);
  }
  branch.sparse = !root && branch.sparse && needsValue;
  branch.blank = blankOf(branch);
  return needsValue;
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
    leaves: [],
    lists: [],
    blank: undefined,
  };
}
