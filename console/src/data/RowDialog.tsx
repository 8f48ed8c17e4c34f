/** One row in the client's property panel, with its history and the rows that refer to it. */
import { lazy, Suspense, useLayoutEffect, useState, type KeyboardEvent, type ReactNode } from 'react';
import type { Key } from 'sharelite';
import { PropertyPanel, type PropertyPanelProps } from 'sharelite/panel';
import { StoreProvider, useDraft, useRow } from 'sharelite/react';
import { listPath, type Leaf, type OnDemandStore, type Table } from 'sharelite/tables';
import { t } from '../app/text';
import { trackUpload } from '../files/uploads';
import { RowHistory } from '../history/changes';
import { useProject } from '../project/context';
import { Switcher } from '../ui/controls';
import { Dialog } from '../ui/Dialog';
import { ErrorMessage, Loading, notify } from '../ui/messages';
import { Binary, isBinary, sizeOf } from './Binary';
import { cellValue, equalTo, hasPath, rowsHref, type Row } from './rows';
import { columnTitle, itemTitle, tableTitle, TITLE_SEPARATOR } from './titles';
import { PropertyValue, referencedRow, useNameOrKey } from './Value';
import { inDisplayOrder, isAsset, propertyPath } from './values';

const StoredFile = lazy(async () => ({ default: (await import('../files/StoredFile')).StoredFile }));

/** The panel loads the nested lists that it shows. Longer ones are left to the grid, which reads them in pages. */
const MAX_ITEMS = 1000;

interface RowProps {
  table: Table;
  row: Row;
  at: number | undefined;
}

export function RowDialog({ onClose, ...props }: RowProps & { onClose: () => void }) {
  const { table, row, at } = props;
  const { onDemand } = useProject();
  const [tab, setTab] = useState<'Properties' | 'History'>('Properties');
  const name = useNameOrKey({ table, rowKey: row.key, cells: Object.fromEntries(row.cells), at });
  const links = <Backlinks {...props} onFollow={onClose} />;
  return (
    <Dialog className="panel" title={`${itemTitle(table)} ${name}`.trim()} onClose={onClose}>
      <code className="soft">{table.singleton ? table.name : `${table.name} / ${row.key.join(', ')}`}</code>
      <Switcher options={['Properties', 'History']} value={tab} onChange={setTab} />
      <div className="tab" hidden={tab !== 'Properties'}>
        {onDemand && !at && hasPath(table, row.key) ? (
          <StoreProvider store={onDemand.store}>
            <RowForm {...props} onDemand={onDemand} after={links} onDone={onClose} />
          </StoreProvider>
        ) : (
          <div className="fields">
            <StoredValues {...props} />
            {links}
          </div>
        )}
      </div>
      {tab === 'History' && (
        <div className="fields">
          <RowHistory table={table} rowKey={row.key} />
        </div>
      )}
    </Dialog>
  );
}

function RowForm({
  table,
  row,
  onDemand,
  after,
  onDone,
}: RowProps & { onDemand: OnDemandStore; after: ReactNode; onDone: () => void }) {
  const { draft, begin } = useDraft(row.path);
  const exists = useRow(row.path) !== undefined;
  const paths = [
    ...table.root.leaves.map((leaf) => propertyPath(row.path, leaf)),
    ...table.children.map((list) => listPath(list.table, row.key)),
  ];
  const canEdit = exists && paths.some((path) => onDemand.store.canWrite(path));
  useLayoutEffect(() => {
    if (canEdit) begin();
  }, [canEdit, begin]);
  const isLong = row.lengths.some((length) => length > MAX_ITEMS);
  return (
    <Panel
      path={row.path}
      onDemand={onDemand}
      draft={draft}
      readOnly={!canEdit && !draft}
      hide={isLong ? table.children.map((list) => list.table.name) : []}
      after={after}
      onDone={onDone}
    >
      {onDemand.has(table.name, row.key) ? (
        <ErrorMessage error={{ message: t('This row was deleted. You can restore it from its history.') }} />
      ) : (
        <Loading />
      )}
    </Panel>
  );
}

export function NewRowDialog({
  table,
  parent,
  onDemand,
  onClose,
}: {
  table: Table;
  parent: Key;
  onDemand: OnDemandStore;
  onClose: () => void;
}) {
  const finish = (result: 'saved' | 'cancelled') => {
    if (result === 'saved') notify(t('Row added.'));
    onClose();
  };
  return (
    <Dialog className="panel" title={t('New row in {table}', { table: tableTitle(table) })} onClose={onClose}>
      <StoreProvider store={onDemand.store}>
        <Panel path={listPath(table, parent)} onDemand={onDemand} onDone={finish} />
      </StoreProvider>
    </Dialog>
  );
}

function Panel(props: PropertyPanelProps & { onDemand: OnDemandStore }) {
  return (
    <div className="tab" onKeyDown={confirmOnEnter}>
      <PropertyPanel {...props} header={false} onUpload={(uploaded) => trackUpload(props.onDemand.store, uploaded)} />
    </div>
  );
}

/** As in the other dialogs. */
function confirmOnEnter({ key, keyCode, nativeEvent, target, currentTarget }: KeyboardEvent): void {
  if (key !== 'Enter' || nativeEvent.isComposing || keyCode === 229) return;
  if (!(target as Element).matches('input:not([type=search], [type=color], [type=file])')) return;
  // Otherwise the key would also press the button that gets the focus when the dialog closes.
  nativeEvent.preventDefault();
  currentTarget.querySelector<HTMLElement>('[data-primary]')?.click();
}

/** For a row that no store can hold: one of an earlier version, or one without a path. */
function StoredValues({ table, row, at }: RowProps) {
  const { schema, onDemand } = useProject();
  const show = (leaf: Leaf, title: string) => {
    const cell = row.cells.get(leaf.column);
    if (isBinary(leaf, cell))
      return <Binary table={table} leaf={leaf} size={sizeOf(cell)} stored={{ key: row.key, at }} />;
    if (isAsset(leaf) && onDemand && typeof cell === 'string')
      return (
        <Suspense fallback={<Loading />}>
          <StoredFile store={onDemand.store} label={title} value={cell} />
        </Suspense>
      );
    const target = referencedRow(schema, table, leaf.column, (column) => row.cells.get(column));
    return (
      <PropertyValue table={table} leaf={leaf} value={cellValue(leaf, cell)} target={target} at={at} limit={Infinity} />
    );
  };
  return (
    <dl className="stored">
      {inDisplayOrder(table, table.root.leaves).map((leaf) => {
        const title = columnTitle(table, leaf.column);
        return (
          <div key={leaf.column}>
            <dt title={leaf.column}>{title}</dt>
            <dd>{show(leaf, title)}</dd>
          </div>
        );
      })}
    </dl>
  );
}

function Backlinks({ table, row, at, onFollow }: RowProps & { onFollow: () => void }) {
  const { project, schema } = useProject();
  const links = [...schema.tables.values()].flatMap((other) =>
    schema.info
      .get(other.name)!
      .references.filter((reference) => reference.table === table.name && !reference.columns[0]!.startsWith('_parent.'))
      .map(({ columns, target }) => ({
        label: tableTitle(other) + TITLE_SEPARATOR + columns.map((column) => columnTitle(other, column)).join(', '),
        to: rowsHref(
          project.id,
          other.name,
          equalTo(
            columns,
            target.map((column) => row.cells.get(column)),
          ),
          at,
        ),
      })),
  );
  return (
    links.length > 0 && (
      <p className="row backlinks">
        <span className="soft">{t('Referenced by')}</span>
        {links.map(({ label, to }) => (
          <a key={to} className="chip" href={to} onClick={onFollow}>
            {label} →
          </a>
        ))}
      </p>
    )
  );
}
