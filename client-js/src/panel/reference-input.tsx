/** Chooses the row that a property refers to, by its label. A search reads only a few rows, however large the table is. */
'use client';

import { useEffect, useMemo, useRef, useState, type KeyboardEvent, type ReactElement } from 'react';
import type { Value } from '../api.js';
import { sameTree } from '../bindings/same.js';
import { caselessGlob, labelOrder } from '../bindings/typed-text.js';
import { quoted } from '../capture/quote-sql.js';
import { fieldsAt, labelProperties } from '../forms/fields.js';
import { Icon } from './icon.js';
import { canReset, referenceOf, type ReferenceTarget } from './layout.js';
import { useLive, usePanel, type Panel } from './panel-context.js';
import { isKeyValue, setValue } from './rows.js';
import { isComposing, type InputProps } from './use-gesture.js';

const MAX_OPTIONS = 50;
/** SQLite cannot sort by language, so the page sorts this many matches. */
const MAX_SORTED = 500;

interface Option {
  value: Value;
  label: string;
}

/** The editable combobox of the ARIA Authoring Practices. */
export function ReferenceInput({ rows, property, state, attributes }: InputProps): ReactElement {
  const panel = usePanel();
  const { texts, document } = panel;
  const reference = useMemo(() => referenceOf(property.leaf, document)!, [property, document]);
  const value = isKeyValue(state.value) ? state.value : undefined;
  /** undefined while the list is closed. */
  const [search, setSearch] = useState<string>();
  const [active, setActive] = useState(0);
  // Another user may rename the row. Finding it by its key is cheap enough for each commit, unless it takes a request.
  const version = useLive(() => (panel.session.options.onDemand ? 0 : panel.session.store.status.version));
  const current = useOptions(reference, 'value', value, version);
  const found = useOptions(reference, 'text', search, 0);
  const isOpen = search !== undefined;
  const hasNone = canReset(property) && !search;
  const options = [...(hasNone ? [{ value: null, label: texts.none }] : []), ...found.options.slice(0, MAX_OPTIONS)];
  const named = [...current.options, ...found.options].find((option) => option.value === value);
  const label = value === undefined ? '' : (named?.label ?? (current.isLoading ? '' : String(value)));
  const listId = `${attributes.id}-list`;
  const list = useRef<HTMLDivElement>(null);
  // biome-ignore lint/correctness/useExhaustiveDependencies: the active element depends on them.
  useEffect(() => {
    list.current?.querySelector('[data-active]')?.scrollIntoView?.({ block: 'nearest' });
  }, [active, found.options]);

  function open(text = ''): void {
    if (state.readOnly) return;
    setSearch(text);
    setActive(text === '' ? -1 : 0);
  }

  function choose(option: Option): void {
    setSearch(undefined);
    setValue(rows, property, () => option.value);
  }

  function onKeyDown(event: KeyboardEvent): void {
    if (isComposing(event.nativeEvent)) return;
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step && !isOpen) open();
    else if (step) setActive(Math.min(options.length - 1, Math.max(0, active + step)));
    else if (isOpen && event.key === 'Escape') setSearch(undefined);
    else if (isOpen && event.key === 'Enter') {
      if (options[active] && !found.isLoading) choose(options[active]);
    } else return;
    event.preventDefault();
    event.stopPropagation();
  }

  const failure = found.error ?? current.error;
  const note = found.options.length > MAX_OPTIONS ? texts.moreRows : found.options.length === 0 && texts.noRows;
  return (
    <div className="sl-select">
      <input
        {...attributes}
        type="text"
        role="combobox"
        autoComplete="off"
        spellCheck={false}
        aria-autocomplete="list"
        aria-expanded={isOpen}
        aria-controls={isOpen ? listId : undefined}
        aria-activedescendant={isOpen && options[active] ? `${listId}-${active}` : undefined}
        value={search ?? label}
        placeholder={
          isOpen ? label || texts.searchRows : state.mixed ? texts.mixed : value === undefined ? texts.none : ''
        }
        readOnly={state.readOnly}
        onChange={({ target }) => open(target.value)}
        onClick={() => (isOpen ? search || setSearch(undefined) : open())}
        onBlur={() => setSearch(undefined)}
        onKeyDown={onKeyDown}
      />
      <Icon name="expand" />
      {isOpen && (
        // The focus stays in the input.
        <div className="sl-popup" onMouseDown={(event) => event.preventDefault()}>
          <div ref={list} id={listId} role="listbox" aria-label={attributes['aria-label']} tabIndex={-1}>
            {options.map((option, index) => (
              <div
                key={index}
                id={`${listId}-${index}`}
                role="option"
                aria-selected={!state.mixed && option.value === (value ?? null)}
                data-active={index === active || undefined}
                onClick={() => choose(option)}
              >
                {option.label}
              </div>
            ))}
          </div>
          <p className="sl-hint" role="status">
            {found.isLoading && found.options.length === 0 ? texts.loading : note}
          </p>
        </div>
      )}
      {failure && <p className="sl-error">{texts.error(failure)}</p>}
    </div>
  );
}

/** The rows that have a value, or that contain a text. The last result stays until the next one arrives. */
function useOptions(reference: ReferenceTarget, by: 'value' | 'text', wanted: Value | undefined, version: number) {
  const panel = usePanel();
  const [result, setResult] = useState<{ wanted?: Value; options: Option[]; error?: Error }>({ options: [] });
  // biome-ignore lint/correctness/useExhaustiveDependencies: a new `version` asks again.
  useEffect(() => {
    if (wanted === undefined) return undefined;
    let isCurrent = true;
    findOptions(panel, reference, by, wanted).then(
      (options) =>
        isCurrent &&
        setResult((last) =>
          last.wanted === wanted && !last.error && sameTree(last.options, options) ? last : { wanted, options },
        ),
      (error: Error) => isCurrent && setResult({ wanted, options: [], error }),
    );
    return () => {
      isCurrent = false;
    };
  }, [panel, reference, by, wanted, version]);
  return { ...result, isLoading: wanted !== undefined && result.wanted !== wanted };
}

async function findOptions(
  { session, document, language }: Panel,
  { table, column }: ReferenceTarget,
  by: 'value' | 'text',
  wanted: Value,
): Promise<Option[]> {
  const labels = labelProperties(fieldsAt(document, table.name, language)).filter((name) => table.types.has(name));
  const label = `coalesce(${[...labels.map((name) => `nullif(${quoted(name)}, '')`), quoted(column), "''"].join(', ')})`;
  // Random keys contain any letter, so they must match as a whole unless they are the label.
  const contains = [label, ...labels.map(quoted)].map((text) => `${text} GLOB '*' || ?2 || '*'`);
  const condition = [`${quoted(column)} = ?1`, ...(by === 'text' ? contains : [])].join(' OR ');
  const order = table.order === undefined ? `${label} COLLATE NOCASE` : quoted(table.order);
  const found = await session.query(
    `SELECT ${quoted(column)} AS value, ${label} AS label, ${label} GLOB ?2 AS is_exact FROM ${quoted(table.name)}
      WHERE ${quoted(column)} NOT NULL AND (${condition}) ORDER BY 3 DESC, ${order} LIMIT ${MAX_SORTED}`,
    [wanted, by === 'text' ? caselessGlob(String(wanted)) : ''],
  );
  const compare = labelOrder(language);
  if (table.order === undefined)
    found.sort(
      ([, one, isExact], [, other, isOtherExact]) =>
        Number(isOtherExact) - Number(isExact) || compare(String(one), String(other)),
    );
  return found.slice(0, MAX_OPTIONS + 1).map(([value, text]) => ({ value: value!, label: String(text) }));
}
