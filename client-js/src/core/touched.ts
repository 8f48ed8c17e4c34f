/** Records which rows and columns an operation may have changed. */
import { keyText } from '../capture/wire.js';
import { memo } from '../memo.js';
import type { Operation, TouchedRows } from './core-types.js';

export function touch(touched: TouchedRows, changes: readonly Operation[]): TouchedRows {
  for (const change of changes) {
    const rows = rowsOf(touched, change[1]);
    const key = keyText(change[2]);
    const columns = rows.get(key);
    if (change[0] !== 'u') rows.set(key, 'row');
    else if (columns === undefined) rows.set(key, new Set(Object.keys(change[3])));
    else if (columns !== 'row') for (const column of Object.keys(change[3])) columns.add(column);
  }
  return touched;
}

export function merge(touched: TouchedRows, more: TouchedRows): TouchedRows {
  for (const [table, rows] of more) {
    const into = rowsOf(touched, table);
    for (const [key, columns] of rows) {
      const known = into.get(key);
      if (known === 'row') continue;
      into.set(key, columns === 'row' ? 'row' : new Set([...(known ?? []), ...columns]));
    }
  }
  return touched;
}

function rowsOf(touched: TouchedRows, table: string): Map<string, Set<string> | 'row'> {
  return memo(touched, table, () => new Map<string, Set<string> | 'row'>());
}
