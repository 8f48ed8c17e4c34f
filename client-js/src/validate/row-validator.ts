/**
 * Validates rows like the server: first each value, then required properties, then conditions between properties (only
 * if their values are valid). Items of nested lists are rows of their own and are validated separately.
 */
import type { Tree, Value } from '../api.js';
import type { Branch, Contract, Leaf, Table } from '../contract/model.js';
import { memo } from '../memo.js';
import { Document, sqlOf } from '../contract/contract-schema.js';
import { isBlank, showBranch, storedValue } from '../contract/rows-to-trees.js';
import { pointerOf } from '../contract/trees-to-rows.js';
import { valueAt } from '../paths/list-position.js';
import { SchemaValidator, type SchemaError } from './validator.js';

/** Keywords that apply to several properties of an object at once. */
const CROSS_PROPERTY_KEYWORDS = [
  'allOf',
  'anyOf',
  'oneOf',
  'not',
  'if',
  'then',
  'else',
  'dependentRequired',
  'dependentSchemas',
  'minProperties',
  'maxProperties',
  'propertyNames',
  'const',
  'enum',
  'discriminator',
];

/** The columns that an edit has written; `row` if the row was inserted or deleted. */
export type WrittenColumns = ReadonlySet<string> | 'row';

interface Condition {
  branch: Branch;
  schema: Record<string, unknown>;
}

export class RowValidator {
  private readonly validator: SchemaValidator;
  private readonly conditions = new WeakMap<Table, Condition[]>();

  constructor(contract: Contract) {
    this.validator = new SchemaValidator(new Document(contract.document));
  }

  /** All validation errors of a row that was read with all columns. `written`: what the edit has written in it. */
  errors(table: Table, row: readonly Value[], written: WrittenColumns): SchemaError[] {
    const found = this.required(table.root, row, written, true);
    let hasInvalid = false;
    for (const leaf of table.root.leaves) {
      const errors = this.cell(leaf, row[leaf.index]!);
      hasInvalid ||= errors.length > 0;
      found.push(...errors);
    }
    return hasInvalid ? found : [...found, ...this.across(table, row)];
  }

  cell(leaf: Leaf, cell: Value): SchemaError[] {
    if (cell === null) return [];
    if (leaf.form === 'json' && !isJson(cell))
      return [{ message: 'the text is not JSON', pointer: pointerOf(leaf.column) }];
    return this.validator.errors(leaf.schema, storedValue(leaf, cell) as Tree, pointerOf(leaf.column));
  }

  private required(branch: Branch, row: readonly Value[], written: WrittenColumns, present: boolean): SchemaError[] {
    present = branch.sparse ? !isBlank(branch, row) : present;
    return [...branch.properties.values()].flatMap((node) => {
      if (node.kind === 'branch') return this.required(node, row, written, present);
      if (node.kind === 'list' || !present || !this.isMissing(node, row, written)) return [];
      return [{ message: `${node.name} is required`, pointer: pointerOf(node.column) }];
    });
  }

  /** The server sets initial values in new rows, so they are not missing. Later, they cannot be removed. */
  private isMissing(leaf: Leaf, row: readonly Value[], written: WrittenColumns): boolean {
    if (!leaf.required || leaf.default !== undefined || row[leaf.index] !== null) return false;
    if ('initial' in sqlOf(leaf.schema) && (written === 'row' || !written.has(leaf.column))) return false;
    return !leaf.nullable || !this.validator.holds(leaf.schema, null);
  }

  private across(table: Table, row: readonly Value[]): SchemaError[] {
    const conditions = this.conditionsOf(table);
    if (conditions.length === 0) return [];
    const tree = showBranch(table.root, row, () => undefined);
    return conditions.flatMap(({ branch, schema }) => {
      const value = branch.prefix === '' ? tree : valueAt(tree, branch.prefix);
      return value === undefined || value === null
        ? []
        : this.validator.errors(schema, value, pointerOf(branch.prefix));
    });
  }

  private conditionsOf(table: Table): Condition[] {
    return memo(this.conditions, table, () => conditionsIn(table.root));
  }
}

function isJson(cell: Value): boolean {
  if (typeof cell !== 'string') return false;
  try {
    JSON.parse(cell);
    return true;
  } catch {
    return false;
  }
}

function conditionsIn(branch: Branch): Condition[] {
  const keywords = CROSS_PROPERTY_KEYWORDS.filter((keyword) => keyword in branch.schema).map((keyword) => [
    keyword,
    branch.schema[keyword],
  ]);
  const own = keywords.length > 0 ? [{ branch, schema: Object.fromEntries(keywords) as Record<string, unknown> }] : [];
  return [
    ...own,
    ...[...branch.properties.values()].flatMap((node) => (node.kind === 'branch' ? conditionsIn(node) : [])),
  ];
}
