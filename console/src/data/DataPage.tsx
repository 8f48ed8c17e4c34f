import { useEffect, useRef, useState } from 'react';
import type { FieldChoice } from 'sharelite/forms';
import { tableOf, type Table } from 'sharelite/tables';
import { href, route, setQuery } from '../app/route';
import { t } from '../app/text';
import { useProject, type Schema } from '../project/context';
import { DialogButton, Form } from '../ui/Dialog';
import { Icon, IconButton } from '../ui/Icon';
import { Empty, ErrorMessage } from '../ui/messages';
import { ImportCsv } from './ImportCsv';
import { isComparison, OPERATORS, type Filter, type Operator, type View } from './rows';
import { TableView } from './TableView';
import { columnField, columnTitle, tableTitle } from './titles';

export const topTables = (schema: Schema): Table[] => [...schema.tables.values()].filter(({ parent }) => !parent);

export function currentTable(schema: Schema, name: string | undefined): Table | undefined {
  return name === undefined
    ? (topTables(schema).find(({ singleton }) => !singleton) ?? topTables(schema)[0])
    : tableOf(schema, name);
}

export function DataPage() {
  const { project, schema, isEditor } = useProject();
  const { query } = route.use();
  const table = currentTable(schema, query.table);
  const filters = parseFilters(query.filter);
  const at = Number(query.at) || undefined;
  const past = at && (
    <p className="notice warning row spread">
      {t('You are viewing version {n}. It is read-only.', { n: at })}
      <button onClick={() => setQuery({ at: undefined })}>{t('Back to the current version')}</button>
    </p>
  );
  if (!table) {
    return (
      <>
        {past}
        <Empty
          icon="table"
          title={query.table ? t('There is no table “{name}”', { name: query.table }) : t('No tables yet')}
        >
          {project.role === 'owner' && !query.table && !at && (
            <a href={href(`projects/${project.id}/sql`)}>{t('Create a table with SQL')}</a>
          )}
        </Empty>
      </>
    );
  }
  if (!filters)
    return (
      <ErrorMessage error={{ message: t('The filter in this link is damaged. Select a table to start again.') }} />
    );
  const view: View = {
    filters,
    page: Math.max(0, Number(query.page) | 0),
    search: query.search,
    sort: query.sort,
    isDescending: query.order === 'desc',
    at,
  };
  const setFilters = (next: Filter[]) =>
    setQuery({ filter: next.length > 0 ? JSON.stringify(next) : undefined, page: 0 });
  return (
    <>
      {past}
      <TableView
        key={`${table.name} ${view.at}`}
        table={table}
        parent={[]}
        view={view}
        onChange={({ page, sort, isDescending }) => setQuery({ page, sort, order: isDescending ? 'desc' : undefined })}
      >
        <Search table={tableTitle(table)} value={view.search ?? ''} />
        <DialogButton
          title={t('Filter')}
          label={
            <>
              <Icon name="filter" />
              <span className="wide-only">{t('Filter')}</span>
            </>
          }
        >
          <FilterForm table={table} onAdd={(filter) => setFilters([...filters, filter])} />
        </DialogButton>
        {isEditor && !at && <ImportCsv project={project.id} table={table.name} />}
        {filters.map(([column, operator, text], index) => (
          <span key={index} className="chip">
            {columnTitle(table, column)} {operatorName(operator)}{' '}
            {choicesFor(table, column, operator)?.find(({ value }) => String(value) === text)?.title ?? text}
            <IconButton
              icon="close"
              label={t('Remove filter')}
              onClick={() => setFilters(filters.toSpliced(index, 1))}
            />
          </span>
        ))}
      </TableView>
    </>
  );
}

/** Undefined if the text is not a list of filters. */
function parseFilters(text = '[]'): Filter[] | undefined {
  try {
    const filters = JSON.parse(text) as Filter[];
    return filters.every(
      ([column, operator, value]) =>
        typeof column === 'string' && OPERATORS.includes(operator) && typeof value === 'string',
    )
      ? filters
      : undefined;
  } catch {
    return undefined;
  }
}

const operatorName = (operator: Operator): string => (isComparison(operator) ? operator : t(operator));

/** The values that a filter can choose from. Choices of JSON properties are compared as text, which the user types. */
function choicesFor(table: Table, column: string, operator: Operator): FieldChoice[] | undefined {
  const field = columnField(table, column);
  return (operator === '=' || operator === '≠') && field?.kind !== 'json' ? field?.choices : undefined;
}

function Search({ table, value }: { table: string; value: string }) {
  const [typed, setTyped] = useState<string>();
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    if (typed === undefined) return undefined;
    const timer = setTimeout(() => {
      setQuery({ search: typed, page: 0 });
      setTyped((latest) => (latest === typed ? undefined : latest));
    }, 250);
    return () => clearTimeout(timer);
  }, [typed]);
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      if (event.key !== '/' || (event.target as Element).closest('input, textarea, select, dialog')) return;
      event.preventDefault();
      input.current!.focus();
    };
    addEventListener('keydown', onKeyDown);
    return () => removeEventListener('keydown', onKeyDown);
  }, []);
  const label = t('Search {table}', { table });
  return (
    <input
      ref={input}
      type="search"
      aria-label={label}
      aria-keyshortcuts="/"
      placeholder={label}
      value={typed ?? value}
      onChange={({ target }) => setTyped(target.value)}
    />
  );
}

function FilterForm({ table, onAdd }: { table: Table; onAdd: (filter: Filter) => void }) {
  const [operator, setOperator] = useState<Operator>('=');
  const [column, setColumn] = useState(table.root.leaves[0]?.column ?? '');
  const [text, setText] = useState('');
  const choices = choicesFor(table, column, operator);
  const hasValue = !operator.endsWith('empty');
  return (
    <Form
      action={t('Apply')}
      onSubmit={(field) =>
        onAdd([column, operator, choices ? String(choices[Number(field('choice'))]!.value) : hasValue ? text : ''])
      }
    >
      <label>
        {t('Property')}
        <select onChange={({ target }) => setColumn(target.value)}>
          {table.root.leaves.map((leaf) => (
            <option key={leaf.column} value={leaf.column}>
              {columnTitle(table, leaf.column)}
            </option>
          ))}
        </select>
      </label>
      <label>
        {t('Condition')}
        <select onChange={({ target }) => setOperator(target.value as Operator)}>
          {OPERATORS.map((name) => (
            <option key={name} value={name}>
              {operatorName(name)}
            </option>
          ))}
        </select>
      </label>
      {hasValue && (
        <label>
          {t('Value')}
          {choices ? (
            <select name="choice">
              {choices.map(({ title }, index) => (
                <option key={index} value={index}>
                  {title}
                </option>
              ))}
            </select>
          ) : (
            <input autoComplete="off" value={text} onChange={({ target }) => setText(target.value)} />
          )}
        </label>
      )}
    </Form>
  );
}
