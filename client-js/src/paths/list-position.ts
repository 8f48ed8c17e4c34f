/** The position of a row in its list when it is written. */
import type { Key, Tree } from '../api.js';
import { quoted } from '../capture/quote-sql.js';
import { keyText } from '../capture/wire.js';
import type { Table } from '../contract/model.js';
import { where } from '../contract/read-statements.js';
import { isObject, type RowWrite } from '../contract/trees-to-rows.js';
import { orderAfter } from './order.js';
import type { Target } from './target.js';

/** A new row without an order value goes to the end of its list. */
export function assignOrder(to: Target, table: Table, key: Key, write: RowWrite, order: string | undefined): void {
  const list = table.name + keyText(key.slice(0, key.length - table.own.length));
  const explicit = order ?? write.cells.get(table.order!) ?? null;
  const text = typeof explicit === 'string' ? explicit : orderAfter(lastOrder(to, table, key));
  write.cells.set(table.order!, text);
  const last = to.lastOrders.get(list);
  if (explicit === null || (last !== undefined && last !== null && text > last)) to.lastOrders.set(list, text);
}

/** The order value of an item if it is a normal property. */
export function orderIn(table: Table, item: Tree): string | null {
  const value = table.order === undefined || table.order === '_order' ? undefined : valueAt(item, table.order);
  return typeof value === 'string' ? value : null;
}

/** The maximum length of an order value that the contract allows. */
export function maxOrderLength({ order, root }: Table): number | undefined {
  return root.leaves.find((leaf) => leaf.column === order)?.schema.maxLength as number | undefined;
}

/** The value of a column, such as `font.size`, in the tree of a row. */
export function valueAt(item: Tree | undefined, column: string): Tree | undefined {
  return column.split('.').reduce<Tree | undefined>((inner, name) => (isObject(inner) ? inner[name] : undefined), item);
}

function lastOrder(to: Target, table: Table, key: Key): string | null {
  const parent = key.slice(0, key.length - table.own.length);
  const list = table.name + keyText(parent);
  const cached = to.lastOrders.get(list);
  if (cached !== undefined) return cached;
  const sql = `SELECT max(${quoted(table.order!)}) FROM ${quoted(table.name)} WHERE ${where(table, parent.length)}`;
  return (to.db.get(sql, parent)?.[0] ?? null) as string | null;
}
