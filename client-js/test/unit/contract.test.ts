/** Test vectors shared with the server (tests/unit/schema/test_contract_trees.py). */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { Tree, Value } from '../../src/api.js';
import { quoted } from '../../src/capture/quote-sql.js';
import { decodeValue, encodeValue, type Json } from '../../src/capture/wire.js';
import type { Contract } from '../../src/contract/model.js';
import { readContract } from '../../src/contract/read-contract.js';
import type { Operation } from '../../src/core/core-types.js';
import type { Db } from '../../src/engine/types.js';
import { readItems } from '../../src/paths/read-tree.js';
import { insertRow } from '../../src/paths/write-tree.js';
import { RowValidator } from '../../src/validate/row-validator.js';
import { ENGINES } from '../engines.js';
import { createSql } from '../fake/file.js';
import { loadPatternEngine } from '../../src/validate/patterns.js';

await loadPatternEngine({ pattern: '' });

interface TreeCase {
  name: string;
  contract: string;
  table: string;
  tree: Tree;
  rows: Record<string, Record<string, Json>[]>;
  shown: Tree;
}
interface CheckCase {
  name: string;
  contract: string;
  table: string;
  row: Record<string, Json>;
  pointers: string[];
}

const file = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');
const vectors = (name: string): unknown => JSON.parse(file(`tests/vectors/${name}.json`));
const TREES = vectors('contract_trees') as TreeCase[];
const CHECKS = vectors('contract_checks') as CheckCase[];

const contractOf = (path: string): Contract => readContract(JSON.parse(file(path)) as Record<string, unknown>, path);

function emptyDatabase(contract: Contract): Db {
  const db = ENGINES[0]!.open();
  // The vectors have one row each, without the rows that it references.
  db.exec('PRAGMA foreign_keys=OFF');
  for (const sql of createSql(contract)) db.exec(sql);
  return db;
}

function flatten({ table, tree }: TreeCase, contract: Contract, db: Db): Operation[] {
  const operations: Operation[] = [];
  let counter = 0;
  const to = {
    db,
    apply: (operation: Operation) => void operations.push(operation),
    newId: () => `i${counter++}`,
    lastOrders: new Map(),
  };
  insertRow(to, contract.tables.get(table)!, [], tree);
  return operations;
}

describe('a contract', () => {
  it.each(TREES)('stores and reads back: $name (C3)', (vector) => {
    const contract = contractOf(vector.contract);
    const db = emptyDatabase(contract);
    const rows: Record<string, Record<string, Json>[]> = {};
    for (const [, name, key, cells] of flatten(vector, contract, db)) {
      const table = contract.tables.get(name)!;
      const all = { ...Object.fromEntries(table.key.map((column, at) => [column, key[at]!])), ...cells };
      // The server's vectors omit the position of top-level rows; the client appends the row at the end.
      if (table.order !== undefined && table.parent === undefined && !Object.hasOwn(vector.tree as object, table.order))
        delete all[table.order];
      rows[name] ??= [];
      rows[name].push(
        Object.fromEntries(
          Object.entries(all).map(([column, cell]) => [column, encodeValue(cell, table.types.get(column))]),
        ),
      );
      const columns = Object.keys(all);
      db.run(
        `INSERT INTO ${quoted(name)}(${columns.map(quoted).join(',')}) VALUES(${columns.map(() => '?').join(',')})`,
        columns.map((column) => all[column]!),
      );
    }
    expect(rows).toEqual(vector.rows);
    expect(readItems(db, contract.tables.get(vector.table)!, [])[0]!.tree).toEqual(vector.shown);
  });

  it.each(CHECKS)('validates: $name (C5)', (vector) => {
    const table = contractOf(vector.contract).tables.get(vector.table)!;
    const row = table.columns.map((column) => decodeValue(vector.row[column] ?? null) as Value);
    const found = new RowValidator(contractOf(vector.contract)).errors(table, row, 'row');
    expect([...new Set(found.map((each) => each.pointer))].sort()).toEqual(vector.pointers);
  });
});
