/** The SQLite engines, for suites that run on each. The quick lane uses only the default one. */
import { sqliteWasm } from '../src/engine/sqlite-wasm.js';
import { sqljs } from '../src/engine/sqljs.js';
import type { Engine } from '../src/engine/types.js';

export const ENGINES: readonly Engine[] = process.env['ONE_ENGINE']
  ? [await sqliteWasm()]
  : [await sqliteWasm(), await sqljs()];
