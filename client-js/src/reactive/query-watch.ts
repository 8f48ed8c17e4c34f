/**
 * Watches a query. It runs again when a column that it depends on has changed, and reports a change when its rows
 * differ.
 */
import type { Value } from '../api.js';
import type { Db } from '../engine/types.js';
import { sameCell } from '../capture/capture.js';
import type { Scope, WatchUpdate, Watch } from './watch.js';

export type QueryRows = Record<string, Value>[];

export class QueryWatch implements Watch {
  readonly scopes: readonly Scope[];
  value: QueryRows;
  private cells: Value[][];
  private readonly names: string[];

  constructor(
    private readonly db: Db,
    readonly id: string,
    private readonly sql: string,
    private readonly params: Value[],
  ) {
    this.scopes = [...db.reads(sql)].map(([table, columns]) => ({
      table,
      prefix: [],
      columns: columns && [...columns],
    }));
    this.names = db.columns(sql);
    this.cells = db.all(sql, params);
    this.value = rowsOf(this.names, this.cells);
  }

  /** If the column names differ (`SELECT *` after an upgrade), equal values are still different rows. */
  inherit(before: QueryWatch): void {
    this.cells = sameRows([before.names], [this.names]) ? before.cells : before.cells.map(() => []);
    this.value = before.value;
  }

  poll(): WatchUpdate | undefined {
    const cells = this.db.all(this.sql, this.params);
    if (sameRows(this.cells, cells)) return undefined;
    this.cells = cells;
    this.value = rowsOf(this.names, cells);
    return { value: this.value, paths: [] };
  }
}

function sameRows(a: Value[][], b: Value[][]): boolean {
  return (
    a.length === b.length &&
    a.every((row, at) => row.length === b[at]!.length && row.every((cell, column) => sameCell(cell, b[at]![column]!)))
  );
}

export function rowsOf(names: readonly string[], cells: Value[][]): QueryRows {
  return cells.map((row) => Object.freeze(Object.fromEntries(names.map((name, at) => [name, row[at]!]))));
}
