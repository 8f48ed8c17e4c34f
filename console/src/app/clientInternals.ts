/** Parts of the client that are not public. The console needs them to show and edit projects without loading them. */
export { numberOf } from '../../../client-js/dist/bindings/entry.js';
export { toBase64 } from '../../../client-js/dist/capture/base64.js';
export { quoted } from '../../../client-js/dist/capture/quote-sql.js';
export { decodeValue, encodeValue, keyText } from '../../../client-js/dist/capture/wire.js';
export type { Branch, Contract, Leaf, List, Table } from '../../../client-js/dist/contract/model.js';
export { readContract } from '../../../client-js/dist/contract/read-contract.js';
export { renamed, tableOf, tableSince } from '../../../client-js/dist/contract/renames.js';
export { showLeaf } from '../../../client-js/dist/contract/rows-to-trees.js';
export { pointerOf } from '../../../client-js/dist/contract/trees-to-rows.js';
export type { Operation } from '../../../client-js/dist/core/core-types.js';
export { Real } from '../../../client-js/dist/engine/types.js';
export { openPartialStore, type PartialStore } from '../../../client-js/dist/partial/partial-store.js';
export { NDJSON, readSqlLines } from '../../../client-js/dist/partial/sql-lines.js';
export { listPath, names, rowPath } from '../../../client-js/dist/paths/build-paths.js';
export { valueAt } from '../../../client-js/dist/paths/list-position.js';
