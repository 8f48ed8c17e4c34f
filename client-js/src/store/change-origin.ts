/**
 * Finds the origin of a difference: the newest commit of another client that touched one of the values, otherwise a
 * rebase.
 */
import type { ChangeInfo } from '../api.js';
import { keyText, parseKeyText } from '../capture/wire.js';
import type { Clients, ServerCommit, TouchedRows } from '../core/core-types.js';
import { defined } from '../defined.js';
import type { DescribeChange } from '../reactive/reactive.js';
import { memo } from '../memo.js';
import type { TouchedRow } from '../reactive/watch.js';

export function* hitsOf(touched: TouchedRows): Generator<TouchedRow> {
  for (const [table, rows] of touched)
    for (const [text, columns] of rows) yield { table, key: parseKeyText(text), columns };
}

export function aboutBatch(commits: readonly ServerCommit[], own: Clients): DescribeChange {
  const foreign = new Map<string, { commit: ServerCommit; columns: Set<string> | undefined }[]>();
  for (const commit of commits) {
    if (isOf(commit, own)) continue;
    for (const change of commit.changes) {
      const id = change[1] + keyText(change[2]);
      const columns = change[0] === 'u' ? new Set(Object.keys(change[3])) : undefined;
      memo(foreign, id, (): { commit: ServerCommit; columns: Set<string> | undefined }[] => []).push({
        commit,
        columns,
      });
    }
  }
  return (hits) => {
    let newest = hits === undefined ? commits.findLast((commit) => !isOf(commit, own)) : undefined;
    for (const hit of hits ?? [])
      for (const { commit, columns } of foreign.get(hit.table + keyText(hit.key)) ?? [])
        if (touches(columns, hit.columns) && (newest === undefined || commit.v > newest.v)) newest = commit;
    return newest === undefined ? { origin: 'rebase' } : remote(newest);
  };
}

/** Whether one of these clients wrote the commit. */
export function isOf({ id }: ServerCommit, clients: Clients): boolean {
  return id !== undefined && clients.has(id[0]);
}

function touches(a: ReadonlySet<string> | undefined, b: ReadonlySet<string> | 'row'): boolean {
  if (a === undefined || b === 'row') return true;
  for (const column of a) if (b.has(column)) return true;
  return false;
}

function remote({ v, by, by_name: byName, tag }: ServerCommit): Omit<ChangeInfo, 'paths'> {
  return { origin: 'remote', version: v, ...defined({ by, byName, tag }) };
}
