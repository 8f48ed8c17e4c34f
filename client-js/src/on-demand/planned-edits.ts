/** Describes edits that are about to be made, for `OnDemandStore.prepare`. Their values need not be valid. */
import type { Key, Tree, Value } from '../api.js';
import type { Table } from '../contract/model.js';
import type { Operation } from '../core/core-types.js';
import { valueAt } from '../paths/list-position.js';

/** The values by which other rows can be found: those of references and unique properties. */
export function lookupCells(values: Iterable<[column: string, value: Tree | undefined]>): Record<string, Value> {
  return Object.fromEntries(
    [...values].filter((entry): entry is [string, string | number | bigint] =>
      ['string', 'number', 'bigint'].includes(typeof entry[1]),
    ),
  );
}

/** The inserts of a row and its nested lists. `parent`: the key of the row that contains it; empty at the top. */
export function insertsOf(table: Table, parent: Key, tree: Tree): Operation[] {
  const cells = lookupCells(table.root.leaves.map(({ column }) => [column, valueAt(tree, column)]));
  const key = [...parent, ...table.own.map((column) => cells[column] ?? null)];
  return [
    ['i', table.name, key, cells],
    ...table.children.flatMap(({ table: child }) => {
      const items = valueAt(tree, child.name.slice(table.name.length + 1));
      return Array.isArray(items) ? items.flatMap((item) => insertsOf(child, key, item)) : [];
    }),
  ];
}
