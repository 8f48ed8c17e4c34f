/** Commits and what they changed, property by property. */
import { useInfiniteQuery, useMutation } from '@tanstack/react-query';
import { useMemo } from 'react';
import type { Commit, Key, RowDifference } from 'sharelite';
import { keyText, rowPath, tableSince, type Table } from 'sharelite/tables';
import { formatTime, t, userLabel } from '../app/text';
import { useEditableStore, useLoadedRows } from '../data/editing';
import { equalTo, hasPath, rowsHref } from '../data/rows';
import { columnField, columnTitle, unitOf } from '../data/titles';
import { RowTitle } from '../data/Value';
import { liveKey, useProject, useSchema, type Schema } from '../project/context';
import { Avatar, More } from '../ui/controls';
import { ErrorMessage, notify } from '../ui/messages';
import { restoreRow } from './restoreRow';
import { asTextChange, sharedTextOf, StoredValue, wholeRow } from './summary';

export const PAGED = {
  initialPageParam: undefined as number | undefined,
  getNextPageParam: ({ next }: { next?: number }) => next,
};
const TONES = { inserted: 'good', updated: 'warning', deleted: 'bad' };

export function CommitLine({ commit: { by, byName, at, version } }: { commit: Commit }) {
  return (
    <span className="row commit-line">
      <Avatar user={by} name={byName} />
      <b title={by}>{userLabel(by, byName)}</b>
      <small className="soft grow">{formatTime(at)}</small>
      <code className="soft">v{version}</code>
    </span>
  );
}

/** The rows that differ between two versions. */
export function Diff({ from, to }: { from: number; to: number }) {
  const { project, schema, history } = useProject();
  const query = useInfiniteQuery({
    queryKey: ['diff', project.id, from, to],
    queryFn: ({ pageParam }) => history.diff(from, to, { from: pageParam, limit: 25 }),
    ...PAGED,
    staleTime: 'static',
  });
  const later = Math.max(from, to);
  const found = query.data?.pages.flatMap(({ items }) => items);
  const rows = found && withTextChanges(schema, found, later);
  return (
    <>
      {rows?.length === 0 && <p className="soft">{t('No rows differ.')}</p>}
      {rows?.map((row, index) => {
        const table = schema.tables.get(tableSince(schema, row.table, later));
        const name = `${row.table} / ${row.key.join(', ')}`;
        const title = table && <RowTitle table={table} rowKey={row.key} cells={wholeRow(row)} />;
        return (
          <section key={index} className="card change" aria-label={name}>
            <header className="row">
              <span className={`badge ${TONES[row.change]}`}>{t(row.change)}</span>
              <span className="grow" title={name}>
                {!table ? (
                  <code>{name}</code>
                ) : row.change === 'deleted' ? (
                  title
                ) : (
                  <a href={rowsHref(project.id, table.name, equalTo(table.key, row.key))}>{title}</a>
                )}
                {table && row.text && t(': ') + columnTitle(table, row.text)}
              </span>
              {row.change !== 'inserted' && (
                <RestoreButton tableName={row.table} namedAt={later} rowKey={row.key} version={from} />
              )}
            </header>
            <Properties table={table} row={row} authors={Math.abs(to - from) > 1 ? row.by : undefined} />
          </section>
        );
      })}
      <More query={query} />
    </>
  );
}

/** Replaces the Yjs updates of a shared text by one entry, unless its row is listed anyway. `text`: its column. */
function withTextChanges(
  schema: Schema,
  rows: RowDifference[],
  version: number,
): (RowDifference & { text?: string })[] {
  const idOf = ({ table, key }: RowDifference) => table + keyText(key);
  const listed = new Set(rows.map(idOf));
  return rows.flatMap((row) => {
    const text = sharedTextOf(schema, tableSince(schema, row.table, version));
    if (!text) return [row];
    const change = asTextChange(text, row);
    if (listed.has(idOf(change))) return [];
    listed.add(idOf(change));
    return [{ ...change, text: text.column }];
  });
}

export function RowHistory({ table, rowKey }: { table: Table; rowKey: Key }) {
  const { project, schema, history } = useProject();
  const query = useInfiniteQuery({
    queryKey: liveKey(project.id, 'row', rowPath(table, rowKey)),
    queryFn: ({ pageParam }) => history.row(table.name, rowKey, { from: pageParam }),
    ...PAGED,
  });
  const commits = query.data?.pages.flatMap(({ items }) => items);
  return (
    <>
      {commits?.length === 0 && !query.hasNextPage && <p className="soft">{t('No changes')}</p>}
      {commits?.map((commit) => (
        <section
          key={`${commit.version} ${commit.change}`}
          className="card change"
          aria-label={t('Version {n}', { n: commit.version })}
        >
          <header className="row">
            <CommitLine commit={commit} />
            <span className={`badge ${TONES[commit.change]}`}>{t(commit.change)}</span>
            {commit.change !== 'inserted' && (
              <RestoreButton
                tableName={table.name}
                namedAt={schema.changes.at(-1)?.version ?? 0}
                rowKey={rowKey}
                version={commit.version - 1}
              />
            )}
          </header>
          <Properties table={table} row={commit} />
        </section>
      ))}
      <More query={query} />
    </>
  );
}

function Properties({
  table,
  row,
  authors,
}: {
  table: Table | undefined;
  row: Pick<RowDifference, 'change' | 'old' | 'new'>;
  authors?: RowDifference['by'];
}) {
  const columns = Object.keys({ ...row.old, ...row.new });
  const show = (column: string, cells: RowDifference['old']) => (
    <StoredValue table={table} column={column} cells={cells} limit={10_000} />
  );
  return (
    columns.length > 0 && (
      <table className="list">
        <thead>
          <tr>
            <th>{t('Property')}</th>
            <th>{t('Before')}</th>
            <th>{t('After')}</th>
            {authors && <th>{t('Changed by')}</th>}
          </tr>
        </thead>
        <tbody>
          {columns.map((column) => (
            <tr key={column}>
              <td title={column}>
                {table ? columnTitle(table, column) : column}{' '}
                <small className="soft">{table && unitOf(columnField(table, column))}</small>
              </td>
              <td>{row.change !== 'inserted' && <del>{show(column, row.old)}</del>}</td>
              <td>{row.change !== 'deleted' && <ins>{show(column, row.new)}</ins>}</td>
              {authors && (
                <td className="soft">
                  {authors[column] &&
                    `${userLabel(authors[column].by, authors[column].byName)} · v${authors[column].version}`}
                </td>
              )}
            </tr>
          ))}
        </tbody>
      </table>
    )
  );
}

/** `tableName`: the name at the version `namedAt`. */
function RestoreButton({
  tableName,
  namedAt,
  rowKey,
  version,
}: {
  tableName: string;
  namedAt: number;
  rowKey: Key;
  version: number;
}) {
  const { project } = useProject();
  const schema = useSchema(project.id).data;
  const table = schema?.tables.get(tableSince(schema, tableName, namedAt));
  return (
    schema &&
    table &&
    !table.text &&
    table.key.length === rowKey.length &&
    hasPath(table, rowKey) && <RestoreRow schema={schema} table={table} rowKey={rowKey} version={version} />
  );
}

function RestoreRow({
  schema,
  table,
  rowKey,
  version,
}: {
  schema: Schema;
  table: Table;
  rowKey: Key;
  version: number;
}) {
  const onDemand = useEditableStore(schema, table);
  // The rules of a role can depend on the values of the row.
  const hasRules = onDemand?.store.status.rules !== undefined;
  const loadError = useLoadedRows(
    hasRules ? onDemand : undefined,
    table,
    useMemo(() => [rowKey], [rowKey]),
  );
  const { mutate, isPending, error } = useMutation({
    mutationFn: () => restoreRow(onDemand!, schema, table, rowKey, version),
    onSuccess: () => notify(t('Row restored. You can undo this.')),
  });
  return (
    onDemand?.store.canWrite(rowPath(table, rowKey)) && (
      <>
        <button aria-busy={isPending} onClick={() => isPending || mutate()}>
          {t('Restore row to v{version}', { version: String(version) })}
        </button>
        <ErrorMessage error={error ?? loadError} />
      </>
    )
  );
}
