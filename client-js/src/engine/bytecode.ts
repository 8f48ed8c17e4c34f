/**
 * Finds the columns that a query reads from its bytecode (EXPLAIN), for an engine without an authorizer. If the bytecode
 * is not conclusive, the query reads the whole table.
 */
import type { Value } from '../api.js';
import type { Db, Reads } from './types.js';

/** A stored table or index. `isMapped`: the bytecode numbers its columns like `columns`. */
interface Root {
  table: string;
  columns: string[];
  index: boolean;
  isMapped: boolean;
}

/** p1 is the cursor, p2 the root page, p3 the database (0: main). */
const OPENS = new Set<Value>(['OpenRead', 'OpenWrite', 'ReopenIdx']);

/** Throws the engine's error if the query cannot be prepared. */
export function readsOf(db: Db, sql: string): Reads {
  const program = db.all(`EXPLAIN ${sql}`).map(([, opcode, p1, p2, p3]) => ({ opcode: opcode!, p1, p2, p3 }));
  const roots = rootsOf(db);
  const cursors = new Map<Value | undefined, Root>();
  const reads: Reads = new Map();
  for (const { opcode, p1, p2, p3 } of program) {
    const root = OPENS.has(opcode) && p3 === 0 ? roots.get(p2 as number) : undefined;
    if (root === undefined) continue;
    cursors.set(p1, root);
    addReads(reads, root, root.isMapped ? (root.index ? root.columns : []) : undefined);
  }
  for (const { opcode, p1, p2 } of program) {
    const root = opcode === 'Column' ? cursors.get(p1) : undefined;
    if (root === undefined || root.index) continue;
    const column = root.columns[p2 as number];
    addReads(reads, root, column === undefined ? undefined : [column]);
  }
  return reads;
}

function addReads(reads: Reads, { table }: Root, columns: string[] | undefined): void {
  const before = reads.has(table) ? reads.get(table) : new Set<string>();
  reads.set(table, before && columns && new Set([...before, ...columns]));
}

const ROOTS = "SELECT rootpage, type = 'index', name, tbl_name FROM main.sqlite_schema WHERE rootpage > 0";
/** Virtual generated columns are not stored. */
const COLUMNS = 'SELECT name FROM pragma_table_xinfo(?) WHERE hidden <> 2 ORDER BY cid';
/** The name is NULL where the index contains an expression. */
const INDEXED = 'SELECT name FROM pragma_index_info(?)';
const WITHOUT_ROWID = "SELECT 1 FROM pragma_table_list(?) WHERE schema = 'main' AND wr";

function rootsOf(db: Db): Map<number, Root> {
  return new Map(
    db
      .all(ROOTS)
      .map(([page, index, name, table]) => [
        page as number,
        index ? indexOf(db, String(name), String(table)) : tableOf(db, String(table)),
      ]),
  );
}

function indexOf(db: Db, name: string, table: string): Root {
  const columns = db.all(INDEXED, [name]).map(([column]) => column);
  const isMapped = columns.every((column) => column !== null) && db.get(WITHOUT_ROWID, [table]) === undefined;
  return { table, columns: columns.map(String), index: true, isMapped };
}

function tableOf(db: Db, table: string): Root {
  const columns = db.all(COLUMNS, [table]).map(([column]) => String(column));
  return { table, columns, index: false, isMapped: db.get(WITHOUT_ROWID, [table]) === undefined };
}
