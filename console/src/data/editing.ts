/** Edits of rows. Each first loads the rows that the store needs for it. */
import { useEffect, useReducer, useState, useSyncExternalStore } from 'react';
import type { Key, Tree, Value } from 'sharelite';
import { lookupCells, quoted, rowPath, type Leaf, type OnDemandStore, type Table } from 'sharelite/tables';
import { runSql, type Statement } from '../app/api';
import { t } from '../app/text';
import { useProject, type Schema } from '../project/context';
import { propertyPath } from './values';

/**
 * The store, if it has the version and the contract that are shown. Renders again when the user's rights or rows of the
 * table change in it.
 */
export function useEditableStore(schema: Schema, table: Table, at?: number): OnDemandStore | undefined {
  const { onDemand: opened } = useProject();
  const state = () =>
    opened &&
    JSON.stringify([
      opened.store.contract.hash,
      opened.generation,
      opened.store.status.role,
      opened.store.status.rules,
    ]);
  useSyncExternalStore((onChange) => opened?.store.on('status', onChange) ?? (() => undefined), state);
  const onDemand = !at && opened?.store.contract.hash === schema.hash && opened.store.canWrite() ? opened : undefined;
  const [, render] = useReducer((count: number) => count + 1, 0);
  let top = table;
  while (top.parent) top = top.parent;
  useEffect(
    () =>
      top.singleton
        ? onDemand?.store.subscribe(top.name, render, { when: 'frame' })
        : onDemand?.store.subscribe({ rows: top.name }, render, { when: 'frame' }),
    [onDemand, top],
  );
  return onDemand;
}

/** Loads rows into the store whenever `keys` is another array, and renders again. Returns the error, if there is one. */
export function useLoadedRows(onDemand: OnDemandStore | undefined, table: Table, keys: Key[]): Error | undefined {
  const [result, setResult] = useState<{ error?: Error }>({});
  // biome-ignore lint/correctness/useExhaustiveDependencies: a new generation has dropped the loaded rows.
  useEffect(() => {
    let isCurrent = true;
    onDemand?.loadRows(table.name, keys).then(
      () => isCurrent && setResult({}),
      (error: Error) => isCurrent && setResult({ error }),
    );
    return () => {
      isCurrent = false;
    };
  }, [onDemand, onDemand?.generation, table, keys]);
  return result.error;
}

export async function setProperty(
  onDemand: OnDemandStore,
  table: Table,
  key: Key,
  leaf: Leaf,
  value: Tree,
): Promise<void> {
  await onDemand.prepare([['u', table.name, key, lookupCells([[leaf.column, value]])]]);
  onDemand.store.set(propertyPath(rowPath(table, key), leaf), value);
}

export async function deleteRows(onDemand: OnDemandStore, table: Table, keys: Key[]): Promise<void> {
  await onDemand.prepare(keys.map((key) => ['d', table.name, key]));
  onDemand.store.transact((transaction) => keys.forEach((key) => transaction.delete(rowPath(table, key))));
}

/**
 * Changes a part of a row's key, also in its nested lists and in all references to it. This is one transaction on the
 * server: a store would delete and insert the row, and the deletion would cascade to rows that it has not seen.
 */
export async function changeKey(
  project: string,
  schema: Schema,
  table: Table,
  key: Key,
  column: string,
  value: Value,
): Promise<void> {
  const visited = new Set<string>();
  /** `columns`: those of the table `name` that hold the key. */
  const updates = (name: string, columns: string[]): Statement[] => {
    const sql = `UPDATE ${quoted(name)} SET ${quoted(columns[table.key.indexOf(column)]!)} = ? WHERE ${columns.map((each) => `${quoted(each)} = ?`).join(' AND ')}`;
    if (visited.has(sql)) return [];
    visited.add(sql);
    return [
      { sql, params: [value, ...key] },
      ...[...schema.info.values()].flatMap((other) =>
        other.references
          .filter((reference) => reference.table === name && columns.every((each) => reference.target.includes(each)))
          .flatMap((reference) =>
            updates(
              other.name,
              columns.map((each) => reference.columns[reference.target.indexOf(each)]!),
            ),
          ),
      ),
    ];
  };
  const { results } = await runSql(project, updates(table.name, table.key));
  if (results[0]!.affected === 0) throw new Error(t('This row was deleted. You can restore it from its history.'));
}
