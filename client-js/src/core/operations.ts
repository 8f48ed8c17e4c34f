/** Applies row operations locally, with the same semantics as the server. */
import { sameCell } from '../capture/capture.js';
import { allEqual, quoted } from '../capture/quote-sql.js';
import { keyText, row } from '../capture/wire.js';
import type { Db } from '../engine/types.js';
import { CannotApply, toCannotApply } from './core-errors.js';
import { destination, parentOf } from './moves.js';
import type { References } from './references.js';
import { deleteSql, existsSql, insertSql, properties, updateSql } from './write-statements.js';
import type { Key, Move, Operation, Row, TableInfo } from './core-types.js';

export interface Failure {
  operation: Operation;
  error: Error;
}

/** A longer chain of collisions is treated like a cycle, because its retries would take quadratic time. */
const MAX_PASSES = 8;

export class Operations {
  /** The rows that were moved, as in `EditResult`. The caller resets it. */
  moves: Move[] = [];

  /**
   * With `references`, a row of a nested list fails if its parent does not exist. Otherwise, the caller checks that.
   */
  constructor(
    private readonly db: Db,
    private readonly tables: ReadonlyMap<string, TableInfo>,
    private readonly references?: References,
  ) {}

  apply(operation: Operation, missing: 'reject' | 'skip' = 'reject'): void {
    const [op, name, key] = operation;
    const table = this.table(name, key);
    try {
      if (op === 'd') this.db.run(deleteSql(table), key);
      else if (op === 'i') this.insert(table, key, operation[3]);
      else if (op === 'u') this.update(table, key, operation[3], missing);
      else if (op === 'm') this.move(table, operation, missing);
      else if (this.exists(table, key)) this.update(table, key, operation[3], missing);
      else this.insert(table, key, { ...operation[4], ...operation[3] });
    } catch (error) {
      throw toCannotApply(error, `${name} ${keyText(key)}`, name, key);
    }
  }

  /**
   * Applies all operations. Those that collide with another one's old value are tried again after it. A cycle (two rows
   * that swap a unique value) is resolved by clearing the values first, as the server does.
   */
  applyAll(operations: readonly Operation[], missing: 'reject' | 'skip' = 'reject'): Failure[] {
    let failures = this.attemptEach(operations, missing);
    for (let before = Infinity, pass = 1; failures.length > 0 && failures.length < before; pass++) {
      if (pass >= MAX_PASSES && failures.some(isCollision)) break;
      before = failures.length;
      failures = this.attemptEach(
        failures.map((failure) => failure.operation),
        missing,
      );
    }
    return failures.some(isCollision) ? this.breakCycle(failures, missing) : failures;
  }

  private attemptEach(operations: readonly Operation[], missing: 'reject' | 'skip'): Failure[] {
    return operations.flatMap((operation) => {
      try {
        this.apply(operation, missing);
        return [];
      } catch (error) {
        return [{ operation, error: error as Error }];
      }
    });
  }

  private breakCycle(failures: readonly Failure[], missing: 'reject' | 'skip'): Failure[] {
    const others = failures.filter((failure) => !isCollision(failure));
    const cycle = failures.filter(isCollision).map((failure) => failure.operation);
    this.db.run('SAVEPOINT ring');
    this.attemptEach(
      cycle.map(withNulls).filter((operation) => operation !== undefined),
      missing,
    );
    const left = this.attemptEach(cycle, missing);
    if (left.length > 0) this.db.run('ROLLBACK TO ring');
    this.db.run('RELEASE ring');
    return left.length > 0
      ? [...failures]
      : this.applyAll(
          others.map((failure) => failure.operation),
          missing,
        );
  }

  private table(name: string, key: Key): TableInfo {
    const table = this.tables.get(name);
    if (table === undefined) throw new CannotApply('invalid', `there is no table ${name}`, name);
    if (key.length === table.key.length) return table;
    throw new CannotApply('invalid', `the key of ${name} has ${table.key.length} parts, not ${key.length}`, name);
  }

  private insert(table: TableInfo, key: Key, now: Row): void {
    if (this.exists(table, key))
      throw new CannotApply('exists', `${table.name} ${keyText(key)} already exists`, table.name, key);
    const known = this.columnsOf(table, key, now);
    this.references?.checkParents(table.name, key);
    const cells = properties(table).map((column) => (known.includes(column) ? (now[column] ?? null) : null));
    this.db.run(insertSql(table), [...key, ...cells]);
  }

  private update(table: TableInfo, key: Key, now: Row, missing: 'reject' | 'skip'): void {
    const columns = this.columnsOf(table, key, now);
    const found = columns.length === 0 ? this.exists(table, key) : this.write(table, key, columns, now) === 1;
    if (found || missing === 'skip') return;
    throw new CannotApply('not_found', `there is no ${table.name} ${keyText(key)}`, table.name, key);
  }

  private move(table: TableInfo, move: Move, missing: 'reject' | 'skip'): void {
    const [, name, key, now] = move;
    const to = destination(move);
    const columns = [...Object.keys(parentOf(move)), ...this.columnsOf(table, to, now)];
    if (!this.exists(table, key)) return this.update(table, key, row(), missing);
    if (this.exists(table, to)) throw new CannotApply('exists', `${name} ${keyText(to)} already exists`, name, key);
    this.references?.checkParents(name, to);
    const moves: Move[] = [['m', name, key, parentOf(move)]];
    this.db.run('SAVEPOINT move');
    try {
      this.write(table, key, columns, now);
      for (const list of this.tables.values())
        if (list.name.startsWith(`${name}.`)) for (const item of this.carry(list, key, to)) moves.push(item);
    } catch (error) {
      this.db.run('ROLLBACK TO move');
      throw error;
    } finally {
      this.db.run('RELEASE move');
    }
    for (const one of moves) this.moves.push(one);
  }

  /** Lets the rows of a nested list, at any depth, follow a row that has moved. */
  private carry({ name, key }: TableInfo, from: Key, to: Key): Move[] {
    const columns = key.slice(0, from.length);
    const set = columns.map((column) => `${quoted(column)}=?`).join();
    const sql = `UPDATE main.${quoted(name)} SET ${set} WHERE ${allEqual(columns)} RETURNING ${key.map(quoted).join()}`;
    return this.db.all(sql, [...to, ...from]).map((now) => {
      const former = [...from, ...now.slice(from.length)];
      return ['m', name, former, parentOf(['m', name, former, row(key.map((column, at) => [column, now[at]!]))])];
    });
  }

  private write(table: TableInfo, key: Key, columns: readonly string[], now: Row): number {
    return this.db.run(updateSql(table, columns), [...columns.map((column) => now[column] ?? null), ...key]);
  }

  /** Property columns of a row that may repeat its key. */
  private columnsOf(table: TableInfo, key: Key, now: Row): string[] {
    return Object.keys(now).filter((column) => {
      const type = table.types.get(column);
      if (type === undefined) throw new CannotApply('invalid', `${table.name} has no ${column}`, table.name, key);
      // SQLite would convert the text, and lose the zeros of a postal code.
      if (typeof now[column] === 'string' && (type === 'REAL' || type === 'INTEGER'))
        throw new CannotApply('invalid', `${column} of ${table.name} must be a number`, table.name, key);
      const part = table.key.indexOf(column);
      if (part >= 0 && !sameCell(key[part]!, now[column] ?? null)) {
        throw new CannotApply(
          'invalid',
          `${column} of ${table.name} is part of the key, which cannot be changed`,
          table.name,
          key,
        );
      }
      return part < 0;
    });
  }

  private exists(table: TableInfo, key: Key): boolean {
    return this.db.get(existsSql(table), key) !== undefined;
  }
}

function withNulls(operation: Operation): Operation | undefined {
  if (operation[0] !== 'u' && operation[0] !== 's') return undefined;
  const cells = Object.create(null) as Row;
  for (const column of Object.keys(operation[3])) cells[column] = null;
  return ['u', operation[1], operation[2], cells];
}

function isCollision(failure: Failure): boolean {
  return failure.error instanceof CannotApply && failure.error.code === 'unique';
}
