import { Fragment, useMemo, useState, type ReactNode } from 'react';
import type { Key } from 'sharelite';
import { listPath, valueAt, type Leaf, type Table } from 'sharelite/tables';
import { t } from '../app/text';
import { useProject } from '../project/context';
import { DialogButton } from '../ui/Dialog';
import { Icon, IconButton } from '../ui/Icon';
import { attempt, ErrorMessage, Loading, notify } from '../ui/messages';
import { Cell } from './Cell';
import { deleteRows, useEditableStore, useLoadedRows } from './editing';
import { Grid } from './Grid';
import { NewRowDialog, RowDialog } from './RowDialog';
import { cellValue, equalTo, hasPath, MAX_MATCHES, PAGE_SIZE, rowsHref, useRows, type Row, type View } from './rows';
import { columnField, columnTitle, itemTitle, tableTitle, unitOf } from './titles';
import { useNameOrKey } from './Value';
import { inDisplayOrder, typeName } from './values';

const DEFAULT_COLUMNS = 16;
/** Rows with more binary data than this are not loaded into the store before they are edited. */
const LARGE_BYTES = 64 * 1024;

interface Props {
  table: Table;
  /** The key of the row that contains the list. Empty for all rows of the table. */
  parent: Key;
  view: View;
  onChange: (view: View) => void;
  /** The beginning of the toolbar. */
  children: ReactNode;
}

function isLarge(table: Table, { cells }: Row): boolean {
  return table.root.leaves.some(({ type, column }) => type === 'BLOB' && Number(cells.get(column)) > LARGE_BYTES);
}

/** One page of a table or nested list, with its toolbar. */
export function TableView({ table, parent, view, onChange, children }: Props) {
  const { schema } = useProject();
  const onDemand = useEditableStore(schema, table, view.at);
  const store = onDemand?.store;
  const {
    rows: { data, error, isPlaceholderData },
    count,
  } = useRows(table, view);
  const keys = useMemo(
    () => (data?.rows ?? []).filter((row) => !isLarge(table, row)).map(({ key }) => key),
    [data, table],
  );
  const loadError = useLoadedRows(onDemand, table, keys);
  const [chosenColumns, setChosenColumns] = useState<string[]>();
  const [selection, setSelection] = useState<string[]>([]);
  const [expanded, setExpanded] = useState<string[]>([]);
  const [panel, setPanel] = useState<Row | 'new'>();

  const leaves = inDisplayOrder(table, table.root.leaves);
  const columns =
    chosenColumns ??
    leaves
      .map(({ column }) => column)
      .filter((column) => column !== table.order)
      .slice(0, DEFAULT_COLUMNS);
  const visibleLeaves = leaves.filter(({ column }) => columns.includes(column));
  const storeFor = (key: Key) => (hasPath(table, key) ? onDemand : undefined);
  // The store also has the edits that the server has not confirmed yet.
  const isCurrent = store && data && (store.status.version >= data.version || store.status.pending > 0);
  const rows = (data?.rows ?? []).flatMap((row) => {
    const local = storeFor(row.key);
    const isLoaded = local?.has(table.name, row.key);
    const tree = isLoaded && !isLarge(table, row) ? store!.get(row.path) : undefined;
    if (isLoaded && !isLarge(table, row) && !tree && isCurrent) return [];
    const read = (leaf: Leaf) =>
      leaf.type === 'BLOB'
        ? row.cells.get(leaf.column)
        : tree && isCurrent
          ? valueAt(tree, leaf.column)
          : cellValue(leaf, row.cells.get(leaf.column));
    return [{ ...row, read, onDemand: tree || isLarge(table, row) ? local : undefined }];
  });
  const deletable = table.singleton ? [] : rows.filter((row) => row.onDemand?.store.canWrite(row.path));
  const selected = deletable.filter(({ id }) => selection.includes(id));
  /** Set if the rows of all lists of a nested table are shown together. */
  const parentTable = parent.length === 0 ? table.parent : undefined;
  const canAdd = !table.singleton && !parentTable && storeFor(parent)?.store.canWrite(listPath(table, parent));

  const deleteSelected = () =>
    attempt(async () => {
      await deleteRows(
        onDemand!,
        table,
        selected.map(({ key }) => key),
      );
      setSelection([]);
      notify(t('Deleted {n} row. You can undo this.|Deleted {n} rows. You can undo this.', { n: selected.length }));
    });
  const sortBy = (column: string) => {
    const isSorted = view.sort === column;
    onChange({
      ...view,
      page: 0,
      sort: isSorted && view.isDescending ? undefined : column,
      isDescending: isSorted && !view.isDescending,
    });
  };

  return (
    <section className="table-view">
      <div className="row bar">
        {children}
        <span className="grow" />
        {selected.length > 0 && (
          <button className="danger" onClick={deleteSelected}>
            {t('Delete {n} row|Delete {n} rows', { n: selected.length })}
          </button>
        )}
        <DialogButton
          title={t('Columns')}
          label={
            <>
              <Icon name="columns" />
              <span className="wide-only">
                {t('Columns')}{' '}
                <span className="soft">
                  {visibleLeaves.length}/{leaves.length}
                </span>
              </span>
            </>
          }
        >
          <div className="fields">
            {leaves.map(({ column }) => (
              <label key={column} className="check">
                <input
                  type="checkbox"
                  checked={columns.includes(column)}
                  onChange={() => setChosenColumns(toggled(columns, column))}
                />
                <span className="grow">{columnTitle(table, column)}</span>
                <code className="soft">{column}</code>
              </label>
            ))}
          </div>
        </DialogButton>
        {canAdd && (
          <button className={table.parent ? undefined : 'primary'} title={t('Add row')} onClick={() => setPanel('new')}>
            <Icon name="plus" />
            <span className="wide-only">{t('Add row')}</span>
          </button>
        )}
      </div>
      <ErrorMessage error={error ?? count.error ?? loadError} />
      <div className="scroll" aria-busy={isPlaceholderData}>
        <Grid label={tableTitle(table)}>
          <thead>
            <tr>
              <td className="control">
                {deletable.length > 0 && (
                  <input
                    type="checkbox"
                    tabIndex={-1}
                    aria-label={t('Select all rows on this page')}
                    checked={selected.length === deletable.length}
                    onChange={({ target }) => setSelection(target.checked ? deletable.map(({ id }) => id) : [])}
                  />
                )}
              </td>
              <td className="control" />
              {parentTable && <th title={parentTable.name}>{itemTitle(parentTable)}</th>}
              {table.children.map(({ table: child }) => (
                <th key={child.name} title={child.name}>
                  {columnTitle(table, child.name.slice(table.name.length + 1))} <small>list</small>
                </th>
              ))}
              {visibleLeaves.map((leaf) => (
                <th
                  key={leaf.column}
                  title={`${leaf.column}\n${columnField(table, leaf.column)?.description ?? ''}`.trim()}
                  aria-sort={view.sort !== leaf.column ? undefined : view.isDescending ? 'descending' : 'ascending'}
                >
                  <button tabIndex={-1} onClick={() => sortBy(leaf.column)}>
                    {table.key.includes(leaf.column) && <Icon name="key" />}
                    {columnTitle(table, leaf.column)}{' '}
                    <small>{unitOf(columnField(table, leaf.column)) ?? typeName(leaf)}</small>
                    {view.sort === leaf.column && <Icon name={view.isDescending ? 'down' : 'up'} />}
                  </button>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map((row) => {
              const parentKey = row.key.slice(0, -table.own.length);
              const lists = table.children.map(({ table: child }) => ({ child, path: listPath(child, row.key) }));
              return (
                <Fragment key={row.id}>
                  <tr data-path={row.path} aria-selected={selected.includes(row)}>
                    <td className="control">
                      {deletable.includes(row) && (
                        <input
                          type="checkbox"
                          tabIndex={-1}
                          aria-label={t('Select row')}
                          checked={selected.includes(row)}
                          onChange={() => setSelection(toggled(selection, row.id))}
                        />
                      )}
                    </td>
                    <td className="control">
                      <IconButton icon="open" tabIndex={-1} label={t('Open row')} onClick={() => setPanel(row)} />
                    </td>
                    {parentTable && (
                      <td>
                        <ParentLink table={parentTable} rowKey={parentKey} at={view.at} />
                      </td>
                    )}
                    {lists.map(({ path }, index) => (
                      <td key={path}>
                        <button
                          className="chip"
                          tabIndex={-1}
                          aria-expanded={expanded.includes(path)}
                          onClick={() => setExpanded(toggled(expanded, path))}
                        >
                          {t('{n} row|{n} rows', { n: row.lengths[index] ?? 0 })}
                          <Icon name={expanded.includes(path) ? 'down' : 'right'} />
                        </button>
                      </td>
                    ))}
                    {visibleLeaves.map((leaf) => (
                      <Cell
                        key={leaf.column}
                        table={table}
                        leaf={leaf}
                        row={row}
                        value={row.read(leaf)}
                        onDemand={row.onDemand}
                        at={view.at}
                      />
                    ))}
                  </tr>
                  {lists
                    .filter(({ path }) => expanded.includes(path))
                    .map(({ child, path }) => (
                      <tr key={path} className="nested">
                        <td colSpan={(parentTable ? 3 : 2) + lists.length + visibleLeaves.length}>
                          <NestedList table={child} parent={row.key} at={view.at} />
                        </td>
                      </tr>
                    ))}
                </Fragment>
              );
            })}
          </tbody>
        </Grid>
        {!data && !error && <Loading />}
        {data && rows.length === 0 && <p className="loading soft">{t('No rows')}</p>}
      </div>
      <footer className="row bar soft">
        <span role="status" className="grow count">
          {count.data !== undefined && t('{n} row|{n} rows', { n: count.data })}
          {data?.isCut &&
            ` · ${t('Only the best {n} matches are used. Add words to narrow the search.', { n: MAX_MATCHES })}`}
        </span>
        {(view.page > 0 || data?.hasMore) && (
          <Pager
            page={view.page}
            count={count.data}
            hasMore={data?.hasMore ?? false}
            onChange={(page) => onChange({ ...view, page })}
          />
        )}
      </footer>
      {panel === 'new'
        ? onDemand && (
            <NewRowDialog table={table} parent={parent} onDemand={onDemand} onClose={() => setPanel(undefined)} />
          )
        : panel && (
            <RowDialog
              table={table}
              row={rows.find(({ id }) => id === panel.id) ?? panel}
              at={view.at}
              onClose={() => setPanel(undefined)}
            />
          )}
    </section>
  );
}

const toggled = (list: string[], item: string): string[] =>
  list.includes(item) ? list.filter((other) => other !== item) : [...list, item];

function ParentLink({ table, rowKey, at }: { table: Table; rowKey: Key; at: number | undefined }) {
  const { project } = useProject();
  const name = useNameOrKey({ table, rowKey, at });
  return (
    <a className="chip" tabIndex={-1} href={rowsHref(project.id, table.name, equalTo(table.key, rowKey), at)}>
      <span className="value">{name || itemTitle(table)}</span> →
    </a>
  );
}

function NestedList({ table, parent, at }: { table: Table; parent: Key; at: number | undefined }) {
  const [view, setView] = useState<View>({ filters: equalTo(table.key, parent), page: 0, at });
  return (
    <TableView table={table} parent={parent} view={view} onChange={setView}>
      <b>{tableTitle(table)}</b>
      <code className="soft">{table.name}</code>
    </TableView>
  );
}

function Pager({
  page,
  count,
  hasMore,
  onChange,
}: {
  page: number;
  count: number | undefined;
  hasMore: boolean;
  onChange: (page: number) => void;
}) {
  const pages = count === undefined ? undefined : Math.max(1, Math.ceil(count / PAGE_SIZE));
  return (
    <span className="pager">
      <IconButton icon="first" label={t('First page')} disabled={page === 0} onClick={() => onChange(0)} />
      <IconButton icon="left" label={t('Previous page')} disabled={page === 0} onClick={() => onChange(page - 1)} />
      {t('Page {n} of {pages}', { n: page + 1, pages: pages ?? '…' })}
      <IconButton icon="right" label={t('Next page')} disabled={!hasMore} onClick={() => onChange(page + 1)} />
      <IconButton
        icon="last"
        label={t('Last page')}
        disabled={!hasMore || !pages}
        onClick={() => onChange(pages! - 1)}
      />
    </span>
  );
}
