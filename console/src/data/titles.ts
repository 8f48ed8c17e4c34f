/** What the contract calls tables, properties and values, in the language of the page. */
import type { Tree } from 'sharelite';
import type { FieldNode } from 'sharelite/forms';
import { tableFields, type Table } from 'sharelite/tables';
import { language } from '../app/state';
import { t } from '../app/text';

export const TITLE_SEPARATOR = ' › ';

const cache = new WeakMap<Table, { language: string; field: FieldNode }>();

/** The fields of a table. */
export function tableField(table: Table): FieldNode {
  const cached = cache.get(table);
  if (cached?.language === language.get()) return cached.field;
  const field = tableFields(table, language.get());
  cache.set(table, { language: language.get(), field });
  return field;
}

/** The objects that contain a column, and its own field. Empty for a column that is not a property. */
function fieldsAlong(table: Table, column: string): FieldNode[] {
  const along = [tableField(table)];
  for (const name of column.split('.')) {
    const field = along.at(-1)!.fields.find((each) => each.name === name);
    if (!field) return [];
    along.push(field);
  }
  return along.slice(1);
}

export const columnField = (table: Table, column: string): FieldNode | undefined => fieldsAlong(table, column).at(-1);

/** Such as "Icon › Size". `column` may also be an object or a nested list. */
export function columnTitle(table: Table, column: string): string {
  const titles = fieldsAlong(table, column).map(({ title }) => title);
  return titles.join(TITLE_SEPARATOR) || (column === table.order ? t('Order') : column);
}

/** Such as "Drawings › Points". */
export function tableTitle(table: Table): string {
  const { parent, name } = table;
  if (!parent) return tableField(table).title;
  return tableTitle(parent) + TITLE_SEPARATOR + columnTitle(parent, name.slice(parent.name.length + 1));
}

/** What one row is, such as "Drawing". */
export function itemTitle(table: Table): string {
  const field = tableField(table);
  return field.itemTitle ?? field.title;
}

export const choiceTitle = (field: FieldNode | undefined, value: Tree | undefined): string | undefined =>
  field?.choices?.find((choice) => choice.value === value)?.title;

export function unitOf(field: FieldNode | undefined): string | undefined {
  const unit = field?.extra['x-unit'];
  return typeof unit === 'string' ? unit : undefined;
}
