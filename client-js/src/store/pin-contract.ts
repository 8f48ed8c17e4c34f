/** Shows values in the types that a page was written for (SPEC S18). */
import { sha256 } from '@noble/hashes/sha2.js';
import type { Store } from '../api.js';
import { toHex } from '../capture/base64.js';
import { pluginHost } from './plugin-host.js';
import { readContract } from '../contract/read-contract.js';
import { canonical } from '../contract/canonical.js';
import { freeze } from '../contract/rows-to-trees.js';
import { coerce } from '../contract/trees-to-rows.js';

/**
 * Declares the contract that the page was written for. If a property has another type in the project, now or later, the
 * page still reads and writes it in its own type. A value that does not fit reads as the default, or as missing. Names keep
 * their meaning too, even if a later contract uses them for something else. Call it directly after `openStore`.
 */
export function pinContract<P>(store: Store<P>, document: Record<string, unknown>): void {
  const { loaded } = pluginHost(store);
  const hash = toHex(sha256(new TextEncoder().encode(canonical(document))));
  const pinned = readContract(document, hash);
  for (const { root, key } of pinned.tables.values()) {
    // Paths need every key, also those that do not fit.
    for (const leaf of root.leaves)
      if (!key.includes(leaf.column)) leaf.pinned = (value) => freeze(coerce(leaf, value) ?? null) ?? leaf.default;
  }
  loaded.pin({ ...pinned, stamp: hash === loaded.contract.hash ? loaded.contract.stamp : hash });
}
