/** Values and rows as a user reads them. */
import type { Key, Tree, Value } from 'sharelite';
import { rowLabel } from 'sharelite/forms';
import type { Leaf, Table } from 'sharelite/tables';
import type { Reference, Schema } from '../project/context';
import { Icon } from '../ui/Icon';
import { useRowName, type RowTarget } from './rowNames';
import { choiceTitle, columnField, itemTitle, tableField, TITLE_SEPARATOR } from './titles';
import { isAsset, toText } from './values';

export function ValueText({ value, leaf, limit = 300 }: { value: Tree | undefined; leaf?: Leaf; limit?: number }) {
  if (value === null || value === undefined) return <span className="null">NULL</span>;
  const text = toText(value, leaf);
  const [, id, path] = (leaf && isAsset(leaf) && /^asset:([0-9a-f]{6})[0-9a-f]{58}\/(.+)/.exec(text)) || [];
  // The beginning of the id tells two versions of a file apart.
  if (path)
    return (
      <span className="value" title={text}>
        <Icon name="file" /> {path} <small className="soft">{id}</small>
      </span>
    );
  return (
    <span className={typeof value === 'number' || typeof value === 'bigint' ? 'value number' : 'value'}>
      {/^#[0-9a-f]{6}$/i.test(text) && <i className="swatch" style={{ background: text }} />}
      {text.length > limit ? `${text.slice(0, limit)}…` : text}
    </span>
  );
}

export const referenceOf = (schema: Schema, table: Table, column: string): Reference | undefined =>
  schema.info.get(table.name)?.references.find(({ columns }) => columns.includes(column));

/** The row that a column refers to. `read` gives the cells of the row that has the reference. */
export function referencedRow(
  schema: Schema,
  table: Table,
  column: string,
  read: (column: string) => Tree | undefined,
): RowTarget | undefined {
  const reference = referenceOf(schema, table, column);
  const values = reference?.columns.map(read);
  if (!reference || values!.some((value) => value === null || value === undefined)) return undefined;
  return { table: schema.tables.get(reference.table)!, columns: reference.target, values: values as Key };
}

interface ValueProps {
  table: Table;
  leaf: Leaf;
  value: Tree | undefined;
  target: RowTarget | undefined;
  at?: number;
  limit?: number;
}

/** The value of a property. A choice is shown by its title, and a reference by the name of its `target`. */
export function PropertyValue(props: ValueProps) {
  const { table, leaf, value, target } = props;
  // A page has hundreds of cells, and only references need a query.
  if (target) return <ReferenceValue {...props} />;
  return <TitledValue {...props} title={choiceTitle(columnField(table, leaf.column), value)} />;
}

function ReferenceValue(props: ValueProps) {
  return <TitledValue {...props} title={useRowName(props.target, props.at)} />;
}

function TitledValue({ leaf, value, limit, title }: ValueProps & { title: string | undefined }) {
  if (title === undefined || title === String(value)) return <ValueText value={value} leaf={leaf} limit={limit} />;
  return (
    <span className="value" title={toText(value, leaf)}>
      {title}
    </span>
  );
}

interface RowProps {
  table: Table;
  rowKey: Key;
  /** All cells of the row, if they are known. Only they can name a deleted row. */
  cells?: Record<string, Value>;
  at?: number;
}

/** The name of a row, or else its key. Empty for a key that says nothing: of a singleton, or hidden by the contract. */
export function useNameOrKey({ table, rowKey, cells, at }: RowProps): string {
  const known = rowLabel(tableField(table), cells);
  const isNeeded = !known && !table.singleton && rowKey.length === table.key.length;
  const found = useRowName(isNeeded ? { table, columns: table.key, values: rowKey } : undefined, at);
  if (table.singleton) return '';
  return known ?? found ?? (table.hidden ? '' : rowKey.slice(-table.own.length).join(', '));
}

/** Such as "Annotation Crane", or "Drawing Fence › Point". */
export function RowTitle(row: RowProps) {
  const { table, rowKey, at } = row;
  const name = useNameOrKey(row);
  // The keys in nested lists are mostly random, and the row that contains the list says more.
  const isUseful = name !== '' && !(table.parent && name === String(rowKey.at(-1)));
  return (
    <>
      {table.parent && (
        <>
          <RowTitle table={table.parent} rowKey={rowKey.slice(0, -table.own.length)} at={at} />
          {TITLE_SEPARATOR}
        </>
      )}
      {itemTitle(table)}
      {isUseful && (
        <>
          {' '}
          <b>{name}</b>
        </>
      )}
    </>
  );
}
