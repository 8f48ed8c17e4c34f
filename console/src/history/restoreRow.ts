import type { Key, Store, Tree, Value } from 'sharelite';
import { runSql } from '../app/api';
import { quoted, rowPath, type Branch, type Table } from '../app/clientInternals';
import { byColumn, cellValue, fromTable, orderBy } from '../data/rows';

type Cells = Map<string, Value>;

/** Gives a row and its nested lists the values that they had at a version, with an edit that can be undone. */
export async function restoreRow(store: Store, table: Table, key: Key, version: number): Promise<void> {
  const family = (parent: Table): Table[] => [parent, ...parent.children.flatMap((list) => family(list.table))];
  const tables = family(table);
  const { results } = await runSql(store.project, tables.map((each) => {
    const where = key.map((_, index) => `${quoted(each.key[index]!)} = ?`).join(' AND ');
    return { sql: `SELECT * ${fromTable(each)} WHERE ${where} ${orderBy(each)}`, params: key };
  }), version);
  const rows = new Map(tables.map((each, index) => [each, byColumn(results[index]!)]));

  const itemsOf = (child: Table, parent: Cells): Tree[] => rows.get(child)!
    .filter((cells) => child.parent!.key.every((column, index) => cells.get(child.key[index]!) === parent.get(column)))
    .map((cells) => ({ ...treeOf(child.root, cells), ...(child.hidden && { [child.own[0]!]: cells.get(child.own[0]!)! }) }));
  const treeOf = (branch: Branch, cells: Cells): Record<string, Tree> => Object.fromEntries([...branch.properties].flatMap(([name, node]): [string, Tree][] => {
    if (node.kind === 'branch') return [[name, treeOf(node, cells)]];
    if (node.kind === 'list') return [[name, itemsOf(node.table, cells)]];
    // A property that the contract did not have at that version keeps its value.
    return cells.has(node.column) ? [[name, cellValue(node, cells.get(node.column))]] : [];
  }));

  store.set(rowPath(table, key), treeOf(table.root, rows.get(table)![0]!));
}
