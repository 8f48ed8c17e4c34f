/** What differs between two versions, in the words of the contract. */
import { useState, type ReactElement } from 'react';
import type { RowDifference, Value } from 'sharelite';
import type { FieldNode } from 'sharelite/forms';
import { fieldOf, useApp } from '../app/context';
import { Button } from '../app/controls';
import { messageOf } from '../app/Toasts';
import { language, t } from '../language';
import { nameOf, type Names } from '../site/rows';
import { historyOf, useAnswer } from './history';

const PAGE_SIZE = 6;
const MAX_PROPERTIES = 4;
const MAX_LIMIT = 1000;

export function Changes({ from, to }: { from: number; to: number }): ReactElement {
  const app = useApp();
  const [limit, setLimit] = useState(PAGE_SIZE);
  const { value, error } = useAnswer(() => historyOf(app).diff(from, to, { limit }), [from, to, limit]);
  return (
    <ul className="changes" data-testid="changes">
      {value?.items.map((row) => (
        <Change key={JSON.stringify([row.table, row.key])} row={row} />
      ))}
      {value?.items.length === 0 && <li>{t('Nothing differs')}</li>}
      {error !== undefined && <li>{messageOf(error)}</li>}
      {value?.next !== undefined && limit < MAX_LIMIT && (
        <li>
          <Button onClick={() => setLimit(Math.min(MAX_LIMIT, limit * 5))}>{t('Show more')}</Button>
        </li>
      )}
    </ul>
  );
}

/** The fields on the way to a dotted name, as far as the contract has them. */
function fieldsTo(node: FieldNode | undefined, [name, ...rest]: string[]): FieldNode[] {
  const field = node?.fields.find((each) => each.name === name);
  return field ? [field, ...fieldsTo(field, rest)] : [];
}

function Change({ row }: { row: RowDifference }): ReactElement {
  const app = useApp();
  const { store, selection, stage } = app;
  // A change of a point or a shared text is shown as one of its row.
  const [table = '', ...inner] = row.table.split('.');
  const isKnown = Object.hasOwn(store.contract.document.properties as object, table);
  const node = isKnown ? fieldOf(app, table) : undefined;
  const path = table === 'site' ? table : `${table}/${encodeURIComponent(String(row.key[0]))}`;
  const current = isKnown ? (store.get(path) as Names | undefined) : undefined;
  const nested = fieldsTo(node, inner).at(-1);
  const kind = nested?.itemTitle ?? nested?.title ?? node?.itemTitle ?? node?.title ?? table;

  function format(field: FieldNode | undefined, stored: Value | undefined): string {
    const value = stored ?? field?.default;
    if (value === undefined || value === '') return '–';
    if (field?.kind === 'boolean') return value ? t('on') : t('off');
    const target = field?.references && store.get<string>(`${field.references}/${encodeURIComponent(String(value))}`);
    if (target) return nameOf(target as unknown as Names);
    if (typeof value === 'number') return `${value.toLocaleString(language.get())} ${field?.extra['x-unit'] ?? ''}`;
    const text = field?.format === 'asset' ? String(value).split('/').at(-1)! : String(value);
    return field?.choices?.find((choice) => choice.value === value)?.title ?? text.slice(0, 60);
  }
  function describe(column: string): string {
    const fields = fieldsTo(nested ?? node, column.split('.'));
    if (column.endsWith('order')) return t('Moved');
    const title = fields.map((field) => field.title).join(' › ') || column;
    return `${title}: ${format(fields.at(-1), row.old[column])} → ${format(fields.at(-1), row.new[column])}`;
  }
  function select(): void {
    selection.set([path]);
    stage!.frameRows([path]);
  }
  const columns = Object.keys({ ...row.old, ...row.new });
  const lines = {
    inserted: () => [t('{kind} added', { kind })],
    deleted: () => [t('{kind} deleted', { kind })],
    updated: () => [
      ...columns.slice(0, MAX_PROPERTIES).map(describe),
      ...(columns.length > MAX_PROPERTIES ? ['…'] : []),
    ],
  }[row.change]();
  return (
    <li>
      <button type="button" disabled={!current} onClick={select}>
        {nameOf(current ?? ({ ...row.old, ...row.new } as unknown as Names)) || kind}
      </button>
      {lines.map((line, index) => (
        <small key={index}>{line}</small>
      ))}
    </li>
  );
}
