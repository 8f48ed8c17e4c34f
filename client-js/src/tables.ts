/**
 * Entry point `sharelite/tables`: for tools that work with any contract, such as the console. It tells how a contract is
 * stored in tables, converts between rows and paths, and edits projects that are too large to load.
 */
export type { Branch, Contract, Leaf, List, Table } from './contract/model.js';
export { readContract } from './contract/read-contract.js';
export { tableFields } from './forms/fields.js';
export { renamed, tableOf, tableSince } from './contract/renames.js';

export { columnSegments, listPath, rowPath } from './paths/build-paths.js';
export { valueAt } from './paths/list-position.js';
export { showLeaf } from './contract/rows-to-trees.js';
export { caselessGlob, numberOf } from './bindings/typed-text.js';

export { quoted } from './capture/quote-sql.js';
export { decodeValue, encodeValue, keyText } from './capture/wire.js';
export { Real } from './engine/types.js';
export { NDJSON, readSqlLines } from './on-demand/sql-lines.js';

export { openDatabaseFile, type DatabaseFile } from './on-demand/database-file.js';
export { openOnDemandStore, type OnDemandStore } from './on-demand/on-demand-store.js';
export { insertsOf, lookupCells } from './on-demand/planned-edits.js';
