/** A downloaded SQLite file that a tool queries in the page. */
import type { Value } from '../api.js';
import { sqliteWasm } from '../engine/sqlite-wasm.js';

/** A read-only copy of a database in memory. */
export interface DatabaseFile {
  /** Runs one statement. Throws if it is invalid or writes. */
  query(sql: string): { columns: string[]; rows: Value[][] };
  /** Frees the memory of the database. */
  close(): void;
}

/** Opens the bytes of a SQLite file, such as the response of `GET /db`. */
export async function openDatabaseFile(bytes: Uint8Array): Promise<DatabaseFile> {
  const db = (await sqliteWasm()).open(bytes);
  return {
    query(sql) {
      db.all('PRAGMA query_only = on');
      return { columns: db.columns(sql), rows: db.all(sql) };
    },
    close: () => db.close(),
  };
}
