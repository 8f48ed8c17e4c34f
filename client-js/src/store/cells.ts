/** Cells of SQLite as users see them in conflicts and rejected edits. */
import type { Key, LostEdit } from '../api.js';
import type { Contract, Table } from '../contract/model.js';
import { showLeaf } from '../contract/rows-to-trees.js';
import type { Cell } from '../core/core-types.js';
import { columnSegments, rowPath } from '../paths/build-paths.js';
import { keySegment } from '../paths/key.js';

/** The path of a row or property. If the contract no longer has the table, its name and the whole key stand for the row. */
export function cellPath(contract: Contract, table: string, key: Key, column?: string): string {
  const at = contract.tables.get(table);
  const row = at === undefined ? `${table}/${keySegment(key)}` : rowPath(at, key);
  return [row, ...(column === undefined ? [] : columnSegments(column))].join('/');
}

export function shown(table: Table | undefined, column: string, cell: Cell): LostEdit['value'] {
  const leaf = table?.root.leaves.find((one) => one.column === column);
  const value = typeof cell === 'object' && cell !== null && 'value' in cell ? cell.value : cell;
  return leaf === undefined ? value : showLeaf(leaf, value);
}
