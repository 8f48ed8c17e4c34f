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

interface Props extends HTMLAttributes<HTMLElement> {
  table: Table;
  leaf: Leaf;
  text: string;
  onText: (text: string) => void;
}

/** The control in a cell that is being edited. */
export function CellInput({ table, leaf, text, onText, ...attributes }: Props) {
  const { schema } = useProject();
  const reference = referenceOf(schema, table, leaf.column);
  const list = useId();
  const common = {
    ...attributes,
    value: text,
    autoFocus: true,
    onChange: ({ target }: { target: { value: string } }) => onText(target.value),
  };
  const choices = isBoolean(leaf)
    ? [true, false].map((value) => ({ value, title: String(value) }))
    : columnField(table, leaf.column)?.choices;
  if (choices) {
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
    autoComplete: 'off',
    spellCheck: false,
    onFocus: ({ target }: { target: { select(): void } }) => target.select(),
  };
  if (reference)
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
    />
  );
}

/** Rows that a reference could point to, found by their key or name. */
function Suggestions({ id, table: name, column, text }: { id: string; table: string; column: string; text: string }) {
  const { project, schema } = useProject();
  const table = schema.tables.get(name)!;
  const columns = [column, ...nameColumns(table)];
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
            label={rowLabel(tableField(table), Object.fromEntries(cells))}
          />
        ))}
    </datalist>
  );
}
