/**
 * Follows the server without a rebase while many mutations are pending. Applying all of them again after each answer
 * would take quadratic time.
 *
 * Instead, commits are written on top of the pending mutations, except where one of those writes too. That only serves
 * what the store shows. The next rebase discards it, and applies the same commits exactly.
 */
import { row } from '../capture/wire.js';
import { memo } from '../memo.js';
import type { Cell, Change, MutationId, Operation, TableInfo, TouchedRows } from './core-types.js';
import { idOf, net, pick } from './net-changes.js';
import { merge } from './touched.js';
import { properties } from './write-statements.js';

export interface Pending {
  id: MutationId;
  operations: readonly Operation[];
  missing: 'reject' | 'skip';
  /** Mutations with a higher one are applied later. */
  order: number;
  /** The rows that it currently changes, possibly together with those of the following mutations. */
  touched: TouchedRows;
  /** It does not apply to the current rows, but stays until the server answers. */
  failing: boolean;
}

/** The last mutations that write a row. `whole`: it inserts, moves or deletes the row. */
interface LastWrites {
  whole?: Pending;
  cells: Map<string, { by: Pending; cell: Cell }>;
}

export class Backlog {
  /** The rows may show the effect of an answered mutation that the server did not apply, or lack a commit. */
  isStale = false;
  /** What answered mutations and commits have written. */
  readonly touched: TouchedRows = new Map();
  private readonly byId = new Map<string, Pending>();
  private readonly rows = new Map<string, LastWrites>();

  constructor(layers: readonly Pending[]) {
    for (const layer of layers) this.add(layer);
  }

  add(layer: Pending): void {
    this.byId.set(String(layer.id), layer);
    if (layer.failing) return;
    for (const operation of layer.operations) {
      const writes = memo(this.rows, idOf(operation), (): LastWrites => ({ cells: new Map() }));
      if (operation[0] !== 'u') writes.whole = layer;
      else for (const [column, cell] of Object.entries(operation[3])) writes.cells.set(column, { by: layer, cell });
    }
  }

  /** Removes a mutation and returns it, if it is pending. `changes`: those of its commit, if it has one. */
  answer(id: MutationId, changes: readonly Change[]): Pending | undefined {
    const layer = this.byId.get(String(id));
    if (layer === undefined) return undefined;
    this.byId.delete(String(id));
    merge(this.touched, layer.touched);
    const committed = new Map(net(changes).map((change) => [idOf(change), change]));
    this.isStale ||= !layer.failing && !layer.operations.every((one) => this.isReplaced(one, committed.get(idOf(one))));
    return layer;
  }

  /** The operation that shows a committed change, unless pending mutations cover all of it. */
  uncovered(change: Change, table: TableInfo): Operation | undefined {
    const [op, name, key, now] = change;
    const writes = this.rows.get(idOf(change));
    if (this.isPending(writes?.whole)) return undefined;
    if (op === 'd') return change;
    const columns = op === 'i' ? properties(table) : Object.keys(now);
    const isCovered = (column: string): boolean => this.isPending(writes?.cells.get(column)?.by);
    if (op === 'u') {
      const visible = columns.filter((column) => !isCovered(column));
      return visible.length === 0 ? undefined : ['u', name, key, pick(now, visible)];
    }
    const shown = (column: string): Cell => (isCovered(column) ? writes!.cells.get(column)!.cell : now[column]) ?? null;
    return ['s', name, key, row(columns.map((column) => [column, shown(column)]))];
  }

  /** Whether the commit or a later mutation writes everywhere that the operation has. */
  private isReplaced(operation: Operation, change: Change | undefined): boolean {
    if (operation[0] !== 'u') return change?.[0] === (operation[0] === 's' ? 'i' : operation[0]);
    const { cells } = this.rows.get(idOf(operation))!;
    return Object.keys(operation[3]).every(
      (column) => (change?.[0] === 'u' && column in change[3]) || this.isPending(cells.get(column)?.by),
    );
  }

  private isPending(layer: Pending | undefined): boolean {
    return layer !== undefined && this.byId.has(String(layer.id));
  }
}
