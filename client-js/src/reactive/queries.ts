/** Runs read-only SQL queries. */
import type { Value } from '../api.js';
import type { Db } from '../engine/types.js';
import { StoreError } from '../errors.js';
import { memo } from '../memo.js';
import { SqlError } from '../engine/sql-error.js';
import { rowsOf, type QueryRows } from './query-watch.js';

export function query(db: Db, sql: string, params: Value[] = []): QueryRows {
  try {
    rejectWriting(db, sql, params);
    return rowsOf(db.columns(sql), db.all(sql, params));
  } catch (error) {
    throw error instanceof SqlError ? new StoreError('failed', error.message) : error;
  }
}

const READS = /^(?:\s|--[^\n]*\n|\/\*(?:(?!\*\/)[\s\S])*\*\/|\()*(?:select|with|values|explain)\b/i;
const checked = new WeakMap<Db, Set<string>>();

/**
 * Writes outside `transact` would not be sent to the server. Checks the compiled statement, because `WITH ... DELETE` starts
 * like a query.
 */
export function rejectWriting(db: Db, sql: string, params: Value[]): void {
  const known = memo(checked, db, () => new Set<string>());
  if (known.has(sql)) return;
  const reads =
    READS.test(sql) &&
    (/^\s*explain/i.test(sql) ||
      !db.all(`EXPLAIN ${sql}`, params).some(([, opcode, , p2]) => opcode === 'Transaction' && p2 !== 0));
  if (!reads) throw new StoreError('invalid', 'a query only reads; write with transact');
  if (known.size > 1000) known.clear();
  known.add(sql);
}
