/** Reads results of SQL as NDJSON. Unlike a JSON response, they have no size limit. */
import type { Json } from '../capture/wire.js';
import { StoreError } from '../errors.js';

/** The media type to accept for `readSqlLines`. */
export const NDJSON = 'application/x-ndjson';

/** `rows`: for each statement. */
export interface SqlRows {
  version: number;
  rows: Json[][][];
}

type Line = Json[] | { version?: number; rows?: number; error?: { code: string; message: string } };

/** Reads the answer to this many SQL statements. Rejects with StoreError if one has failed or rows are missing. */
export async function readSqlLines(response: Response, statements: number): Promise<SqlRows> {
  const result: SqlRows = { version: 0, rows: [] };
  let rows: Json[][] = [];
  for (const text of (await response.text()).split('\n').slice(0, -1)) {
    const line = JSON.parse(text) as Line;
    if (Array.isArray(line)) rows.push(line);
    else if (line.error) throw new StoreError(line.error.code, line.error.message);
    else if (line.rows !== undefined) result.rows.push(rows);
    else [result.version, rows] = [line.version!, []];
  }
  if (result.rows.length < statements) throw new StoreError('unreachable', 'the response ended before the last row');
  return result;
}
