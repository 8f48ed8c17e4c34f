/** Says in a line or a few what a commit changed. */
import { useQuery } from '@tanstack/react-query';
import type { ChangeGroup, CommitInfo, RowChange, Value } from 'sharelite';
import { showLeaf, tableSince, type Leaf, type Table } from 'sharelite/tables';
import { projectsClient, titleOf } from '../app/api';
import { formatList, t } from '../app/text';
import { columnField, columnTitle, itemTitle, unitOf } from '../data/titles';
import { PropertyValue, referencedRow, RowTitle, ValueText } from '../data/Value';
import { useProject, type Schema } from '../project/context';

const MAX_LINES = 3;
const MAX_TITLES = 3;
const MAX_VALUE_LENGTH = 40;

export function CommitSummary({ commit }: { commit: CommitInfo }) {
  const { schema } = useProject();
  const { version, kind, tag, restored, source, rows, groups } = commit;
  const action =
    restored !== undefined
      ? t('Restored version {n}', { n: restored })
      : version === 1
        ? t('Created the project')
        : kind === 'schema'
          ? t('Changed the contract')
          : groups.length === 0 && t('No changes');
  const lines = version === 1 || kind === 'schema' ? [] : linesOf(schema, commit);
  const sum = (counts: number[]) => counts.reduce((total, count) => total + count, 0);
  const unlisted = lines.length > 0 ? sum(Object.values(rows)) - sum(groups.map(({ count }) => count)) : 0;
  const others = Math.max(0, unlisted) + sum(lines.slice(MAX_LINES).map(({ count }) => count));
  return (
    <span className="summary">
      {kind === 'merge' && source && <MergeSource {...source} />}
      {action && <span>{action}</span>}
      {lines.slice(0, MAX_LINES).map((line, index) => (
        <SummaryLine key={index} {...line} />
      ))}
      {others > 0 && <span>{t('and {n} more row|and {n} more rows', { n: others })}</span>}
      {tag && <span className="badge">{tag}</span>}
    </span>
  );
}

function MergeSource({ project, version }: { project: string; version: number }) {
  // The other project may be deleted, or hidden from this user.
  const { data } = useQuery({
    queryKey: ['merge source', project],
    queryFn: () => projectsClient().get(project),
    staleTime: Infinity,
  });
  return (
    <span>{t('Merged {name}, version {n}', { name: data ? titleOf(data) : t('another project'), n: version })}</span>
  );
}

/** The shared text whose Yjs updates are in a table. */
export const sharedTextOf = (schema: Schema, table: string): Leaf | undefined =>
  [...schema.tables.values()].flatMap(({ root }) => root.leaves).find(({ updates }) => updates?.name === table);

/** To a user, a Yjs update is a change of the row that has the text. */
export function asTextChange<T extends RowChange>(text: Leaf, row: T): T {
  return { ...row, table: text.updates!.parent!.name, key: row.key.slice(0, -1), change: 'updated', old: {}, new: {} };
}

/** `table`: undefined if the contract no longer has it. */
interface Line extends ChangeGroup {
  table: Table | undefined;
}

/** The groups of a commit, without the nested lists and shared texts that came or went with their rows. */
function linesOf(schema: Schema, { groups, version }: CommitInfo): Line[] {
  const lines: Line[] = [];
  for (const group of groups) {
    const { change } = group.first;
    const name = tableSince(schema, group.first.table, version);
    const text = sharedTextOf(schema, name);
    const isImplied = lines.some(
      (line) =>
        line.table &&
        name.startsWith(`${line.table.name}.`) &&
        (line.first.change === 'updated'
          ? text && line.properties.includes(text.column)
          : line.first.change === change),
    );
    if (isImplied) continue;
    lines.push(
      text
        ? { table: text.updates!.parent, count: 1, properties: [text.column], first: asTextChange(text, group.first) }
        : { ...group, table: schema.tables.get(name) },
    );
  }
  return lines;
}

function SummaryLine({ table, count, properties, first }: Line) {
  const { change, key } = first;
  const subject =
    table && count === 1 ? (
      <RowTitle table={table} rowKey={key} cells={wholeRow(first)} />
    ) : (
      t('{n} × {item}', { n: count, item: table ? itemTitle(table) : first.table })
    );
  if (change !== 'updated')
    return (
      <span>
        {t(change === 'inserted' ? 'Added ' : 'Deleted ')}
        {subject}
      </span>
    );
  const column = properties[0]!;
  const hasValues = count === 1 && properties.length === 1 && column in first.new && column !== table?.order;
  const unit = table && unitOf(columnField(table, column));
  const show = (cells: RowChange['old']) => (
    <StoredValue table={table} column={column} cells={cells} limit={MAX_VALUE_LENGTH} />
  );
  return (
    <span>
      {subject}
      {t(': ')}
      {propertyTitles(table, properties)}
      {hasValues && (
        <>
          {' '}
          {show(first.old)} → {show(first.new)}
          {unit && `\u00a0${unit}`}
        </>
      )}
    </span>
  );
}

/** The cells of an inserted or deleted row. */
export const wholeRow = (row: Pick<RowChange, 'change' | 'old' | 'new'>): Record<string, Value> | undefined =>
  row.change === 'updated' ? undefined : { ...row.old, ...row.new };

/** Several properties of one object are named by the object: "Position" for its x, y and z. */
function propertyTitles(table: Table | undefined, columns: string[]): string {
  const objectOf = (column: string) => column.replace(/\.[^.]*$/, '');
  const hasSibling = (column: string) =>
    columns.some((other) => other !== column && objectOf(other) === objectOf(column));
  const names = new Set(columns.map((column) => (hasSibling(column) ? objectOf(column) : column)));
  const titles = [...names].map((name) => (table ? columnTitle(table, name) : name));
  return formatList(titles.length > MAX_TITLES ? [...titles.slice(0, MAX_TITLES), '…'] : titles);
}

/** A cell as the history has it. The contract may no longer have its table or its column. */
export function StoredValue({
  table,
  column,
  cells,
  limit,
}: {
  table: Table | undefined;
  column: string;
  cells: Record<string, Value>;
  limit: number;
}) {
  const { schema } = useProject();
  const leaf = table?.root.leaves.find((each) => each.column === column);
  if (!table || !leaf || leaf.type === 'BLOB') return <ValueText value={cells[column]} limit={limit} />;
  const value = showLeaf(leaf, cells[column]);
  const target = referencedRow(schema, table, column, (name) => (name === column ? value : cells[name]));
  return <PropertyValue table={table} leaf={leaf} value={value} target={target} limit={limit} />;
}
