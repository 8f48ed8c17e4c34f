/**
 * Runs an edit: restricts what it may write, captures its changes and validates them. The caller holds the savepoint
 * `edit`.
 */
import { Capture } from '../capture/capture.js';
import type { Value } from '../api.js';
import type { Cell, Db } from '../engine/types.js';
import { deletedBySql, findCascades } from './cascades.js';
import { CannotApply, toCannotApply } from './core-errors.js';
import { guardStatement } from './guard.js';
import { checkMoves } from './moves.js';
import { idOf, net } from './net-changes.js';
import { type Failure, Operations } from './operations.js';
import { References } from './references.js';
import { difference, readRow, areConsistent } from './core-rows.js';
import { touch } from './touched.js';
import type { Change, Check, EditResult, Move, Operation, Row, TableInfo, Writer } from './core-types.js';

export class Edits {
  readonly capture: Capture;
  private readonly operations: Operations;
  /**
   * For mutations that are applied again: a row fails alone if its parent is gone. A new edit may insert rows in any
   * order.
   */
  private readonly replay: Operations;
  readonly references: References;
  /** Whether all references are deferred by the schema, so that no pragma is needed after BEGIN. */
  readonly deferred: boolean;
  private statements: string[] = [];
  private applied: Operation[] = [];
  private readonly writer: Writer = {
    apply: (operation) => {
      this.operations.apply(operation);
      this.applied.push(operation);
    },
    applyAll: (operations) => this.applyAll(operations),
    sql: (sql, params) => this.sql(sql, params),
  };

  constructor(
    private readonly db: Db,
    private readonly tables: ReadonlyMap<string, TableInfo>,
  ) {
    this.capture = new Capture(db, tables.values());
    this.operations = new Operations(db, tables);
    this.references = new References(db, tables);
    this.replay = new Operations(db, tables, this.references);
    this.deferred = this.references.deferred;
  }

  /** If it throws, the caller rolls the savepoint back. */
  run(fn: (writer: Writer) => void, check?: Check): EditResult {
    this.statements = [];
    this.applied = [];
    this.operations.moves = [];
    fn(this.writer);
    const captured = this.verified(this.capture.drain());
    const changes = net(captured);
    this.references.check(changes);
    const { moves } = this.operations;
    checkMoves(changes, moves);
    const upserts = this.applied.filter((operation) => operation[0] === 's');
    const deleted = deletedBySql(this.statements, captured);
    const cascades = findCascades(changes, deleted ? [...this.applied, ...deleted] : [], this.tables);
    const edited = { changes, touched: touch(new Map(), captured), upserts, moves, cascades };
    check?.(edited);
    return edited;
  }

  /** Applies operations again to changed rows. Returns the failed operations and the effects of the others. */
  reapply(
    operations: readonly Operation[],
    missing?: 'reject' | 'skip',
  ): { failures: Failure[]; effects: Change[]; moves: Move[] } {
    this.replay.moves = [];
    const failures = this.replay.applyAll(operations, missing);
    return { failures, effects: this.capture.drain(), moves: this.replay.moves };
  }

  /** Applies several mutations in order and returns their effects, or undefined as soon as an operation fails. */
  reapplyEach(
    mutations: readonly { operations: readonly Operation[]; missing: 'reject' | 'skip' }[],
  ): Change[] | undefined {
    this.replay.moves = [];
    for (const { operations, missing } of mutations)
      if (this.replay.applyAll(operations, missing).length > 0) return undefined;
    return this.capture.drain();
  }

  /** Applies all operations or none. Callers that catch the error continue from the previous state. */
  private applyAll(operations: readonly Operation[]): void {
    this.db.run('SAVEPOINT several');
    const failed = this.operations.applyAll(operations)[0];
    if (failed) this.db.run('ROLLBACK TO several');
    this.db.run('RELEASE several');
    if (failed) throw failed.error;
    for (const operation of operations) this.applied.push(operation);
  }

  private sql(sql: string, params?: readonly Cell[]): Value[][] {
    guardStatement(sql);
    this.statements.push(sql);
    try {
      return this.db.all(sql, params);
    } catch (error) {
      throw toCannotApply(error, sql);
    }
  }

  /**
   * SQLite may report changes in a different order than they happened, for example if a cascade changes a key of its
   * own table. In that case, the rows are compared before and after, and exactly that difference is applied instead.
   */
  private verified(captured: Change[]): Change[] {
    if (this.statements.length === 0 || areConsistent(this.db, this.tables, captured)) return captured;
    const recapture = this.recapture(captured);
    if (areConsistent(this.db, this.tables, recapture)) return recapture;
    throw new CannotApply(
      'failed',
      'this SQL changes keys and references in a way that cannot be recorded as row changes',
    );
  }

  private recapture(captured: readonly Change[]): Change[] {
    const places = [...new Map(captured.map((change) => [idOf(change), change])).values()];
    const read = (): (Row | undefined)[] =>
      places.map(([, table, key]) => readRow(this.db, this.tables.get(table)!, key));
    const after = read();
    this.db.run('ROLLBACK TO edit');
    const before = read();
    const changes = places.map(([, table, key], i) => difference(table, key, before[i], after[i]));
    this.applyAll(net(changes.filter((change) => change !== undefined)));
    return this.capture.drain();
  }
}
