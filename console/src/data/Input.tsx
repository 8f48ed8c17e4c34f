import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { useId, type HTMLAttributes } from 'react';
import { rowLabel } from 'sharelite/forms';
import { quoted, type Leaf, type Table } from 'sharelite/tables';
import { runSql } from '../app/api';
import { useProject } from '../project/context';
import { nameColumns } from './rowNames';
import { byColumn, combine, condition, fromTable } from './rows';
import { columnField, tableField } from './titles';
import { referenceOf } from './Value';
import { isBoolean, isNumeric, toText } from './values';

export interface InputProps extends HTMLAttributes<HTMLElement> {
  table: Table;
  leaf: Leaf;
  text: string;
  onText?: (text: string) => void;
  /** Prevents the form from being submitted. */
  error?: string;
  readOnly?: boolean;
}

/** The control that fits a property. */
export function Input({ table, leaf, text, onText, error, readOnly, ...attributes }: InputProps) {
  const { schema } = useProject();
  const reference = referenceOf(schema, table, leaf.column);
  const list = useId();
  const common = {
    ...attributes,
    value: text,
    'aria-invalid': error !== undefined,
    ref: (element: Pick<HTMLInputElement, 'setCustomValidity'> | null) => element?.setCustomValidity(error ?? ''),
    onChange: ({ target }: { target: { value: string } }) => onText?.(target.value),
  };
  const choices = isBoolean(leaf)
    ? [true, false].map((value) => ({ value, title: String(value) }))
    : columnField(schema, table, leaf.column)?.choices;
  if (choices && !readOnly) {
    const titles = new Map(choices.map(({ value, title }) => [toText(value, leaf), title]));
    const options = new Set([...(leaf.default === undefined ? [''] : []), ...titles.keys(), text]);
    return (
      <select {...common}>
        {[...options].map((option) => (
          <option key={option} value={option}>
            {titles.get(option) ?? option}
          </option>
        ))}
      </select>
    );
  }
  const typing = {
    ...common,
    readOnly,
    autoComplete: 'off',
    spellCheck: false,
    onFocus: ({ target }: { target: { select(): void } }) => attributes.autoFocus && target.select(),
  };
  if (reference && !readOnly)
    return (
      <>
        <input {...typing} list={list} />
        <Suggestions
          id={list}
          table={reference.table}
          column={reference.target[reference.columns.indexOf(leaf.column)]!}
          text={text}
        />
      </>
    );
  if (isNumeric(leaf) && !leaf.kinds.has('string')) return <input {...typing} />;
  // An input would remove line breaks from the value.
  return (
    <textarea
      {...typing}
      rows={Math.min(8, text.split('\n').length)}
      className={leaf.form === 'json' ? 'code fit' : 'fit'}
      onKeyDown={(event) => {
        const submit = event.currentTarget.form?.querySelector<HTMLElement>('.primary');
        if (
          !submit ||
          event.key !== 'Enter' ||
          event.shiftKey ||
          event.nativeEvent.isComposing ||
          event.keyCode === 229
        )
          return;
        event.preventDefault();
        submit.click();
      }}
    />
  );
}

/** Rows that a reference could point to, found by their key or name. */
function Suggestions({ id, table: name, column, text }: { id: string; table: string; column: string; text: string }) {
  const { project, schema } = useProject();
  const table = schema.tables.get(name)!;
  const columns = [column, ...nameColumns(schema, table)];
  const { sql, params } = combine(
    columns.map((each) => condition(table, [each, 'contains', text])),
    'OR',
  );
  const { data, error } = useQuery({
    queryKey: ['suggestions', project.id, name, columns, text],
    queryFn: () =>
      runSql(project.id, [
        { sql: `SELECT ${columns.map(quoted).join()} ${fromTable(table)} WHERE ${sql} LIMIT 20`, params },
      ]),
    placeholderData: keepPreviousData,
  });
  if (error) return <small className="soft">{error.message}</small>;
  return (
    <datalist id={id}>
      {data &&
        byColumn(data.results[0]!).map((cells, index) => (
          <option
            key={index}
            value={toText(cells.get(column))}
            label={rowLabel(tableField(schema, table), Object.fromEntries(cells))}
          />
        ))}
    </datalist>
  );
}
