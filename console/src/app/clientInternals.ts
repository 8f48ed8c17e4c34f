/** Parts of the client that are not public. The console needs them to show rows of projects that it has not loaded. */
export { numberOf } from '../../../client-js/dist/bindings/entry.js';
export { quoted } from '../../../client-js/dist/capture/quote-sql.js';
export { decodeValue, encodeValue, keyText } from '../../../client-js/dist/capture/wire.js';
export type { Branch, Contract, Leaf, List, Table } from '../../../client-js/dist/contract/model.js';
export { readContract } from '../../../client-js/dist/contract/read-contract.js';
export { showLeaf } from '../../../client-js/dist/contract/rows-to-trees.js';
export { pointerOf } from '../../../client-js/dist/contract/trees-to-rows.js';
export { Real } from '../../../client-js/dist/engine/types.js';
export { listPath, names, rowPath } from '../../../client-js/dist/paths/build-paths.js';
export { valueAt } from '../../../client-js/dist/paths/list-position.js';
