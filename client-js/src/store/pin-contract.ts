/** Shows values in the types that a page was written for (SPEC C304). */
import type { Store } from '../api.js';
import { internalsOf } from './internals.js';
import { readContract } from '../contract/read-contract.js';
import { acceptFormer } from '../contract/renames.js';
import { freeze } from '../contract/rows-to-trees.js';
import { coerce } from '../contract/trees-to-rows.js';

/**
 * Declares the contract that the page was written for. If a property has another type in the project, now or later, the
 * page still reads and writes it in its own type. A value that does not fit reads as the default, or as missing. Call it
 * directly after `openStore`.
 */
export function pinContract<P>(store: Store<P>, document: Record<string, unknown>): void {
  const pinned = readContract(document, '');
  for (const { root, key } of pinned.tables.values()) {
    // Paths need every key, also those that do not fit.
    for (const leaf of root.leaves)
      if (!key.includes(leaf.column)) leaf.pinned = (value) => freeze(coerce(leaf, value) ?? null) ?? leaf.default;
  }
  const internals = internalsOf(store as Store);
  const pin = (): void => acceptFormer(internals.loaded.contract, pinned);
  pin();
  // The project may get some of the page's properties only later.
  store.on('contract', pin);
}
