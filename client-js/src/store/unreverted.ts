/** Reads the server's report of what an undo has left alone. */
import type { SkippedPath } from '../api.js';
import { row, type WireChange } from '../capture/wire.js';
import { tableSince } from '../contract/renames.js';
import type { Operation, Unreverted } from '../core/core-types.js';
import { idOf } from '../core/net-changes.js';
import { changedPaths } from '../paths/build-paths.js';
import type { LoadedProject } from './loaded.js';
import { operationOf, type Mutation } from './rejected.js';

export const NOT_RESTORED = {
  code: 'not_restored',
  message: 'undo could not restore these rows, because the project has changed since they were deleted',
  errors: [],
};

/** `version`: that of the answer, whose names the report has. */
export function unrevertedPaths({ contract }: LoadedProject, left: Unreverted[], version: number): SkippedPath[] {
  return left.flatMap(({ reason, row: [table, key, columns] = ['', [], []] }) => {
    const name = tableSince(contract, table, version);
    const cells = row(columns.map((column) => [column, null]));
    const place: Operation = columns.length > 0 ? ['u', name, key, cells] : ['d', name, key];
    const paths = contract.tables.get(name)?.key.length === key.length ? changedPaths(contract, [place]) : [name];
    return paths.map((path) => ({ path, reason }));
  });
}

/** The rows that the page has shown as restored, but the server has not. Their content would otherwise be lost. */
export function notRestored(
  loaded: LoadedProject,
  predicted: Mutation,
  left: Unreverted[],
  version: number,
): WireChange[] {
  const { contract, core } = loaded;
  const rows = left.flatMap((each) => (each.row?.[2].length === 0 ? [each.row] : []));
  const named = new Set(rows.map(([table, key]) => idOf(['i', tableSince(contract, table, version), key])));
  const hasUnnamed = left.some((each) => each.row === undefined);
  return (predicted.changes ?? []).filter((change) => {
    const operation = loaded.present(predicted.contract)(operationOf(change));
    const [op, table, key] = operation;
    if (op !== 'i' || contract.tables.get(table)?.text) return false;
    return named.has(idOf(operation)) || (hasUnnamed && core.rowBelowDrafts(table, key) === undefined);
  });
}
