import type { Key, Tree, Value } from 'sharelite';
import type { Operation } from 'sharelite/plugin';
import { insertsOf, renamed, rowPath, tableSince, type Branch, type OnDemandStore, type Table } from 'sharelite/tables';
import { queries, runSql } from '../app/api';
import { t } from '../app/text';
import { byColumn, cellValue, fromTable, orderBy, whereKey } from '../data/rows';
import { schemaQuery, type Schema } from '../project/context';

type Cells = Map<string, Value>;

/** Gives a row and its nested lists the values that they had at a version, with an edit that can be undone. */
export async function restoreRow(
  onDemand: OnDemandStore,
  schema: Schema,
  table: Table,
  key: Key,
  version: number,
): Promise<void> {
  const { project } = onDemand.store;
  const past = await queries.fetchQuery(schemaQuery(project, version));
  const withDescendants = (parent: Table): Table[] => [
    parent,
    ...parent.children.flatMap((list) => withDescendants(list.table)),
  ];
  const presentTable = (name: string): Table | undefined => schema.tables.get(tableSince(schema, name, version));
  const tables = [...past.tables.values()].filter(({ name }) => withDescendants(table).includes(presentTable(name)!));
  const { results } = await runSql(
    project,
    tables.map((each) => ({ sql: `SELECT * ${fromTable(each)} ${whereKey(each, key)} ${orderBy(each)}`, params: key })),
    version,
  );
  /** By their present table, with the present names and types. */
  const rows = new Map(
    tables.map((each, index) => {
      const current = presentTable(each.name)!;
      return [
        current,
        byColumn(results[index]!).map((cells): Cells => {
          const [, , , now] = renamed(
            schema,
            ['i', each.name, [], Object.fromEntries(cells)] satisfies Operation,
            past,
          );
          return new Map([
            ...Object.entries(now),
            ...current.key.map((column, at) => [column, cells.get(each.key[at]!)!] as const),
          ]);
        }),
      ];
    }),
  );
  const cells = rows.get(table)?.[0];
  if (!cells) throw new Error(t('Version {n} does not have this row in {table}.', { n: version, table: table.name }));

  const itemsOf = (child: Table, parent: Cells): Tree[] =>
    rows
      .get(child)!
      .filter((cells) =>
        child.parent!.key.every((column, index) => cells.get(child.key[index]!) === parent.get(column)),
      )
      .map((cells) => ({
        ...treeOf(child.root, cells),
        ...(child.hidden && { [child.own[0]!]: cells.get(child.own[0]!)! }),
      }));
  // A property or list that the contract did not have at that version keeps its value.
  const treeOf = (branch: Branch, cells: Cells): Record<string, Tree> =>
    Object.fromEntries(
      [...branch.properties].flatMap(([name, node]): [string, Tree][] => {
        if (node.kind === 'branch') return [[name, treeOf(node, cells)]];
        if (node.kind === 'list') return rows.has(node.table) ? [[name, itemsOf(node.table, cells)]] : [];
        return cells.has(node.column) ? [[name, cellValue(node, cells.get(node.column))]] : [];
      }),
    );

  const tree = treeOf(table.root, cells);
  const [[, , , values], ...items] = insertsOf(table, key.slice(0, -table.own.length), tree) as [
    ['i', string, Key, Record<string, Value>],
    ...Operation[],
  ];
  await onDemand.prepare([['s', table.name, key, values], ...items], true);
  onDemand.store.upsert(rowPath(table, key), tree);
}
