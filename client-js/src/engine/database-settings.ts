/** Settings that all engines apply to a database after opening it. */
import type { Db } from './types.js';

/**
 * recursive_triggers: otherwise, rows deleted by REPLACE are not captured. journal_mode=memory: sql.js would write its
 * journal to an emulated file system, which is three times slower. trusted_schema=off: the file comes from elsewhere.
 */
const SETTINGS = [
  'pragma journal_mode = memory',
  'pragma temp_store = memory',
  'pragma synchronous = off',
  'pragma trusted_schema = off',
  'pragma recursive_triggers = on',
  'pragma foreign_keys = on',
];

export function applySettings(db: Db): Db {
  for (const setting of SETTINGS) db.all(setting);
  db.storedTriggers(false);
  return db;
}

const WAL_FILE = 2;

/** Copies the file with a header that does not use WAL mode, which engines in memory do not support. */
export function withoutWal(bytes: Uint8Array): Uint8Array {
  if (bytes[18] !== WAL_FILE && bytes[19] !== WAL_FILE) return bytes;
  const copy = bytes.slice();
  copy[18] = copy[19] = 1;
  return copy;
}
