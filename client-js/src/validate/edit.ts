/** Validates an edit before it is sent, with the server's rules: rows, lengths of lists and cycles in trees. */
import type { ValidationError, Key } from '../api.js';
import { quoted } from '../capture/quote-sql.js';
import { encodeKey, keyText, parseKeyText } from '../capture/wire.js';
import type { Contract, Table } from '../contract/model.js';
import { where } from '../contract/read-statements.js';
import type { Change, TouchedRows } from '../core/core-types.js';
import { Real } from '../engine/types.js';
import { StoreError } from '../errors.js';
import { readRow, type RowReader } from '../paths/read-tree.js';
import { RowValidator, type WrittenColumns } from './row-validator.js';

interface Row {
  table: Table;
  key: Key;
  columns: WrittenColumns;
  exists: boolean;
}

export class EditValidator {
  private readonly rows: RowValidator;

  constructor(private readonly contract: Contract) {
    this.rows = new RowValidator(contract);
  }

  /** Throws StoreError `invalid` or `cycle` with all places. */
  check(db: RowReader, touched: TouchedRows): void {
    const rows: Row[] = [];
    const errors: ValidationError[] = [];
    for (const [name, keys] of touched) {
      const table = this.contract.tables.get(name);
      if (table === undefined) continue;
      for (const [text, columns] of keys) {
        const key = parseKeyText(text);
        const row = readRow(db, table, key);
        rows.push({ table, key, columns, exists: row !== undefined });
        for (const each of row === undefined ? [] : this.rows.errors(table, row, columns))
          errors.push({ message: each.message, table: name, key: encodeKey(key), pointer: each.pointer });
      }
    }
    reject(errors);
    if (rows.some((row) => row.columns === 'row')) reject(checkLengths(db, rows));
    for (const row of rows) rejectCycle(db, row);
  }

  /** Checks each new value by itself, without the rest of its row. Unknown tables and columns are ignored. */
  hasValidValues([, name, , now]: Change): boolean {
    return (this.contract.tables.get(name)?.root.leaves ?? []).every((leaf) => {
      const cell = now?.[leaf.column] ?? null;
      return this.rows.cell(leaf, cell instanceof Real ? cell.value : cell).length === 0;
    });
  }
}

function reject(errors: ValidationError[]): void {
  const [first] = errors;
  if (first === undefined) return;
  const key = first.key === undefined ? '' : ` ${JSON.stringify(first.key)}`;
  const where = first.pointer ? `${first.pointer}: ` : '';
  throw new StoreError('invalid', `${first.table}${key}: ${where}${first.message}`, errors);
}

interface CountedList {
  table: Table;
  parent: Key;
}

/** Checks minItems and maxItems of tables with inserted or deleted rows, and of the nested lists of changed rows. */
function checkLengths(db: RowReader, rows: Row[]): ValidationError[] {
  const counted = new Map<string, CountedList>();
  const count = (table: Table, parent: Key): void => {
    if (table.minimum > 0 || table.maximum !== undefined) counted.set(table.name + keyText(parent), { table, parent });
  };
  for (const { table, key, columns, exists } of rows) {
    if (exists) for (const list of table.children) count(list.table, key);
    if (columns === 'row') count(table, key.slice(0, key.length - table.own.length));
  }
  return [...counted.values()].flatMap((list) => checkLength(db, list));
}

function checkLength(db: RowReader, { table, parent }: CountedList): ValidationError[] {
  if (table.parent !== undefined && readRow(db, table.parent, parent) === undefined) return [];
  const [count] = db.get(`SELECT count(*) FROM ${quoted(table.name)} WHERE ${where(table, parent.length)}`, parent) as [
    number,
  ];
  const isTooShort = count < table.minimum;
  if (!isTooShort && (table.maximum === undefined || count <= table.maximum)) return [];
  const limit = isTooShort ? `at least ${table.minimum}` : `at most ${table.maximum}`;
  const place = { table: table.name, pointer: `/${table.name.split('.').at(-1)}` };
  const message = `${table.name} would have ${count} items; allowed are ${limit}`;
  return [parent.length === 0 ? { message, ...place } : { message, ...place, key: encodeKey(parent) }];
}

const MAX_DEPTH = 10_000;

function rejectCycle(db: RowReader, { table, key, columns, exists }: Row): void {
  if (table.tree === undefined || !exists || !(columns === 'row' || columns.has(table.tree))) return;
  const [name, own, parent] = [table.name, table.key[0]!, table.tree].map(quoted);
  const found = db.get(
    `WITH RECURSIVE up(k, depth) AS (SELECT ${parent}, 1 FROM ${name} WHERE ${own}=?1 UNION ALL
     SELECT t.${parent}, depth+1 FROM up JOIN ${name} t ON t.${own}=up.k WHERE up.k IS NOT ?1 AND depth<${MAX_DEPTH})
     SELECT 1 FROM up WHERE k IS ?1 OR depth>=${MAX_DEPTH} LIMIT 1`,
    key,
  );
  if (found === undefined) return;
  const message = 'the row would be its own ancestor';
  const cycle = { message, table: table.name, key: encodeKey(key), pointer: `/${table.tree.replaceAll('.', '/')}` };
  throw new StoreError('cycle', `${table.name} ${JSON.stringify(encodeKey(key))}: ${message}`, [cycle]);
}
