/** The `t` of a transaction: writes by path or SQL, and reads that include them. */
import type { Tree, Transaction, Value } from '../api.js';
import type { Operation, Writer } from '../core/core-types.js';
import { CannotApply } from '../core/core-errors.js';
import { defined } from '../defined.js';
import { SqlError } from '../engine/sql-error.js';
import { StoreError, invalid } from '../errors.js';
import { keySegment } from '../paths/key.js';
import type { Place } from '../paths/place.js';
import type { Target } from '../paths/target.js';
import { deletePlace, insertRow, setPlace, upsertPlace, keyToJson } from '../paths/write-tree.js';
import type { LoadedProject } from './loaded.js';
import { query } from '../reactive/queries.js';

export class TransactionBody implements Transaction {
  private open = true;
  private readonly lastOrders: Target['lastOrders'] = new Map();

  constructor(
    private readonly loaded: LoadedProject,
    private readonly writer: Writer,
    private readonly newId: () => string,
  ) {}

  /** Runs `fn` with this object, which cannot be used afterwards. */
  run(fn: (t: Transaction) => void): void {
    try {
      const returned: unknown = fn(this);
      if (returned instanceof Promise) throw invalid('a transaction is synchronous: fetch first, then write');
    } catch (error) {
      throw asStoreError(error);
    } finally {
      this.open = false;
    }
  }

  set(path: string, value: Tree): void {
    this.lastOrders.clear();
    this.write(path, (to, place) => setPlace(to, place, value));
  }

  upsert(path: string, value: Tree): void {
    this.lastOrders.clear();
    this.write(path, (to, place) => upsertPlace(to, place, value));
  }

  insert(listPath: string, value: { [property: string]: Tree }): string {
    return this.write(listPath, (to, place) => {
      if (place.kind !== 'list') throw invalid(`${listPath} is not a list; a row is inserted into a list`);
      const key = insertRow(to, place.table, place.parent, value);
      return `${place.path}/${keySegment(key.slice(place.parent.length))}`;
    });
  }

  delete(path: string): void {
    this.lastOrders.clear();
    this.write(path, deletePlace);
  }

  /** For `move`, which is not part of every page's bundle. */
  apply(operation: Operation): void {
    this.mustBeOpen();
    this.lastOrders.clear();
    this.writer.apply(operation);
  }

  sql(sql: string, params: Value[] = []): void {
    this.mustBeOpen();
    this.lastOrders.clear();
    this.writer.sql(sql, params);
  }

  get(path: string): Tree | undefined {
    this.mustBeOpen();
    return this.loaded.read(path);
  }

  query(sql: string, params: Value[] = []): Record<string, Value>[] {
    this.mustBeOpen();
    return query(this.loaded.db, sql, params);
  }

  /** All writes of one call are applied together, so two rows can swap a unique value. */
  private write<T>(path: string, fn: (to: Target, place: Place) => T): T {
    this.mustBeOpen();
    const operations: Operation[] = [];
    const to = {
      db: this.loaded.db,
      apply: (operation: Operation) => void operations.push(operation),
      newId: this.newId,
      lastOrders: this.lastOrders,
    };
    const result = fn(to, this.loaded.place(path));
    if (operations.length === 1) this.writer.apply(operations[0]!);
    else if (operations.length > 1) this.writer.applyAll(operations);
    return result;
  }

  private mustBeOpen(): void {
    if (!this.open) throw invalid('this transaction has ended; start a new one');
  }
}

/** Converts internal errors to StoreError. */
export function asStoreError(error: unknown): unknown {
  if (error instanceof CannotApply) {
    const place = defined({ table: error.table, key: error.key && keyToJson(error.key) });
    return new StoreError(error.code, error.message, [{ message: error.message, ...place }]);
  }
  if (error instanceof SqlError) return new StoreError('failed', error.message);
  return error;
}
