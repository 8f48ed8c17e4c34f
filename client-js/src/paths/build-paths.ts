/** Creates the paths of rows and properties from tables, keys and columns. */
import type { Key } from '../api.js';
import type { Contract, Table } from '../contract/model.js';
import type { Operation } from '../core/core-types.js';
import { keySegment } from './key.js';
import { encodeName } from './place.js';

/** The path of the row with this key. */
export function rowPath(table: Table, key: Key): string {
  if (table.text) return [rowPath(table.parent!, key.slice(0, -1)), ...columnSegments(table.text.column)].join('/');
  const own = keySegment(key.slice(key.length - table.own.length));
  if (table.singleton) return table.name;
  return `${listPath(table, key.slice(0, key.length - table.own.length))}/${own}`;
}

/** The path of a list. `parent`: the key of the row that contains it; empty for top-level tables. */
export function listPath(table: Table, parent: Key): string {
  if (table.parent === undefined) return table.name;
  return [rowPath(table.parent, parent), ...columnSegments(table.name.slice(table.parent.name.length + 1))].join('/');
}

/** The paths that changes write: each updated property, and each inserted or deleted row. */
export function changedPaths(contract: Contract, changes: readonly Operation[]): string[] {
  const paths = changes.flatMap((change) => {
    const table = contract.tables.get(change[1]);
    if (table === undefined) return [];
    const path = rowPath(table, change[2]);
    if (change[0] !== 'u') return [path];
    return Object.keys(change[3]).map((column) =>
      column === '_order'
        ? listPath(table, change[2].slice(0, -table.own.length))
        : [path, ...columnSegments(column)].join('/'),
    );
  });
  return [...new Set(paths)];
}

/** The path segments of a column. */
export function columnSegments(column: string): string[] {
  return column.split('.').map(encodeName);
}
