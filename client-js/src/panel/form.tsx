/** The fields of rows, in groups and nested lists. */
'use client';

import { memo, useEffect, useId, useMemo, useState, type ReactElement, type ReactNode } from 'react';
import type { Transaction, Tree } from '../api.js';
import type { Table } from '../contract/model.js';
import { rowLabel } from '../forms/fields.js';
import { move } from '../lists/move.js';
import { keySegment } from '../paths/key.js';
import { valueAt } from '../paths/list-position.js';
import type { ListPlace, RowPlace } from '../paths/place.js';
import { withinAny } from '../paths/within.js';
import { Field } from './field.js';
import { Icon, IconButton } from './icon.js';
import {
  jsonProperty,
  layoutOf,
  placeAt,
  propertiesIn,
  type Group,
  type LayoutPart,
  type NestedList,
} from './layout.js';
import { generatedKey, NewRow, opaqueKey } from './new-row.js';
import { useLive, usePanel } from './panel-context.js';
import { GENERAL } from './panel-session.js';
import { isChanged, isWithin, pathOf, setValue, StoredRows, type Rows } from './rows.js';

/** Which groups are open: `filtered` opens all, also those that the user has closed. */
export type Expansion = 'all' | 'first' | 'none' | 'filtered';

interface FormProps {
  rows: Rows;
  parts: readonly LayoutPart[];
  expansion: Expansion;
  changedOnly?: boolean;
}

export const Form = memo(function Form({ rows, parts, expansion, changedOnly = false }: FormProps): ReactElement {
  const { session, texts } = usePanel();
  // A field that is edited back to its default stays until the focus leaves it.
  const isShown = useLive(() =>
    parts.map((part) => !changedOnly || countOf(rows, part) > 0 || isWithin(session.focused ?? '', pathOf(rows, part))),
  );
  const firstGroup = parts.find((part) => part.kind === 'group' || part.kind === 'list');
  if (!isShown.includes(true)) return <p className="sl-empty">{texts.noProperty}</p>;
  return (
    <>
      {parts.map((part, at) => {
        if (!isShown[at]) return null;
        if (part.kind === 'list' && rows.isNew)
          return part.table.minimum > 0 && <JsonList key={part.name} rows={rows} list={part} />;
        if (part.kind === 'property' || part.kind === 'vector') {
          const isGenerated =
            rows instanceof NewRow && part.kind === 'property' && part.leaf === generatedKey(rows.table);
          return (
            <Field key={part.name} rows={rows} part={part} placeholder={isGenerated ? texts.generated : undefined} />
          );
        }
        const own = expansion === 'first' && part !== firstGroup ? 'none' : expansion;
        return (
          <Section key={part.name} rows={rows} part={part} expansion={own}>
            {part.kind === 'list' ? (
              <List rows={rows} list={part} />
            ) : (
              <Form
                rows={rows}
                parts={part.parts}
                expansion={own === 'first' ? 'none' : own}
                changedOnly={changedOnly}
              />
            )}
          </Section>
        );
      })}
    </>
  );
});

/** The number of changed values, or of items. */
function countOf(rows: Rows, part: LayoutPart): number {
  if (part.kind !== 'list') return propertiesIn(part).filter((property) => isChanged(rows, property)).length;
  return rows.values(part).reduce<number>((sum, items) => sum + (Array.isArray(items) ? items.length : 0), 0);
}

/** Whether there is an error or a conflict at or below a path, which a closed group must not hide. */
function needsAttention({ session, paths }: Rows, suffix: string): boolean {
  const { errors, conflicts } = session.summary;
  const places = [...errors, ...conflicts, ...(session.draft?.rejection?.errors ?? [])].map(({ path }) => path ?? '');
  places.push(...session.problems.keys());
  return places.length > 0 && places.some(withinAny(paths.map((path) => path + suffix)));
}

function Section({
  rows,
  part,
  expansion,
  children,
}: {
  rows: Rows;
  part: Group | NestedList;
  expansion: Expansion;
  children: ReactNode;
}): ReactElement {
  const { texts, openGroups } = usePanel();
  const id = useId();
  const isFiltered = expansion === 'filtered';
  const [chosen, setChosen] = useState({ normal: openGroups.get(part.name), filtered: true });
  const isOpen = isFiltered ? chosen.filtered : (chosen.normal ?? expansion !== 'none');
  const hasProblem = useLive(() => needsAttention(rows, part.suffix));
  useEffect(() => {
    if (hasProblem) setChosen({ normal: true, filtered: true });
  }, [hasProblem]);

  function toggle(): void {
    if (!isFiltered) openGroups.set(part.name, !isOpen);
    setChosen({ ...chosen, [isFiltered ? 'filtered' : 'normal']: !isOpen });
  }

  return (
    <div className="sl-group" role="group" aria-labelledby={id} data-path={pathOf(rows, part)}>
      <div className="sl-group-head">
        <button
          type="button"
          className="sl-toggle"
          aria-expanded={isOpen}
          aria-describedby={`${id}-count`}
          title={part.node.description}
          onClick={toggle}
        >
          <Icon name="right" />
          <span id={id}>{part.node.title}</span>
        </button>
        <Count id={`${id}-count`} rows={rows} part={part} />
        {part.kind === 'group' && part.isOptional && (
          <RemoveObject rows={rows} part={part} label={texts.remove(part.node.title)} />
        )}
      </div>
      {isOpen && <div className="sl-group-body">{children}</div>}
    </div>
  );
}

function Count({ id, rows, part }: { id: string; rows: Rows; part: Group | NestedList }): ReactElement | false {
  const { texts } = usePanel();
  const count = useLive(() => countOf(rows, part));
  const label = part.kind === 'group' ? texts.differ(count) : String(count);
  return (
    count > 0 && (
      <span
        id={id}
        className="sl-count"
        role="img"
        aria-label={label}
        title={label}
        data-changed={part.kind === 'group' || undefined}
      >
        {count}
      </span>
    )
  );
}

/** An optional object with required properties can only be removed as a whole. */
function RemoveObject({ rows, part, label }: { rows: Rows; part: Group; label: string }): ReactElement | false {
  const canRemove = useLive(() => rows.canWrite(part) && rows.values(part).some((value) => (value ?? null) !== null));
  return canRemove && <IconButton icon="remove" label={label} onClick={() => setValue(rows, part, () => null)} />;
}

/** A new row has no path yet below which items could be added, but may need some to be valid. */
function JsonList({ rows, list }: { rows: Rows; list: NestedList }): ReactElement {
  const property = useMemo(() => jsonProperty(list), [list]);
  return <Field rows={rows} part={property} />;
}

const PAGE_SIZE = 20;

function List({ rows, list }: { rows: Rows; list: NestedList }): ReactElement {
  const { session, texts, document } = usePanel();
  const { table, node } = list;
  const path = pathOf(rows, list);
  const [wantedPage, setPage] = useState(0);
  const [opened, setOpened] = useState<string>();
  const [newRow, setNewRow] = useState<NewRow>();
  const { total, page, items, canAdd } = useLive(() => {
    const [value] = rows.values(list);
    const all = Array.isArray(value) ? value : [];
    const page = Math.max(0, Math.min(wantedPage, Math.ceil(all.length / PAGE_SIZE) - 1));
    const items = all.slice(page * PAGE_SIZE, (page + 1) * PAGE_SIZE).map((item) => {
      const itemPath = `${path}/${keySegment(ownKey(table, item))}`;
      return { path: itemPath, label: rowLabel(node, item), canWrite: !node.readOnly && session.canWrite(itemPath) };
    });
    return { total: all.length, page, items, canAdd: rows.canWrite(list) && all.length < (table.maximum ?? Infinity) };
  });
  if (rows.paths.length > 1) return <p className="sl-empty">{texts.oneRowOnly}</p>;
  const first = page * PAGE_SIZE;
  const edit = (write: (t: Transaction) => void): void => session.run(GENERAL, () => session.transact(write));

  function insert(row: NewRow): void {
    session.run(GENERAL, async () => {
      const inserted = await row.insert();
      if (inserted === undefined) return;
      setOpened(inserted);
      setNewRow(undefined);
      setPage(Math.floor(total / PAGE_SIZE));
    });
  }

  function add(): void {
    const row = new NewRow(session, placeAt(document, path) as ListPlace);
    if (row.isComplete) insert(row);
    else setNewRow(row);
  }

  function moveTo(item: string, at: number): void {
    if (at < 0 || at >= total) return;
    edit((t) => move(session.store, t, item, { at }));
    setPage(Math.floor(at / PAGE_SIZE));
  }

  return (
    <>
      <ol className="sl-list" start={first + 1}>
        {items.map((item, index) => {
          const at = first + index;
          const title = item.label ?? texts.item(at + 1, node.itemTitle === node.title ? undefined : node.itemTitle);
          const isOpen = opened === item.path;
          return (
            <li key={item.path} data-path={item.path}>
              <div className="sl-group-head">
                <button
                  type="button"
                  className="sl-toggle"
                  aria-expanded={isOpen}
                  onClick={() => setOpened(isOpen ? undefined : item.path)}
                >
                  <Icon name="right" />
                  <span>{title}</span>
                </button>
                {item.canWrite && (
                  <>
                    {/* Not `disabled`, which would drop the focus when the item arrives at an end. */}
                    <IconButton
                      icon="up"
                      label={texts.moveUp(title)}
                      aria-disabled={at === 0}
                      onClick={() => moveTo(item.path, at - 1)}
                    />
                    <IconButton
                      icon="down"
                      label={texts.moveDown(title)}
                      aria-disabled={at === total - 1}
                      onClick={() => moveTo(item.path, at + 1)}
                    />
                    <IconButton
                      icon="remove"
                      label={texts.remove(title)}
                      disabled={total <= table.minimum}
                      onClick={({ currentTarget }) => {
                        currentTarget.closest('.sl-group')?.querySelector('button')?.focus();
                        edit((t) => t.delete(item.path));
                      }}
                    />
                  </>
                )}
              </div>
              {isOpen && <Item path={item.path} />}
            </li>
          );
        })}
      </ol>
      {newRow && <NewItem row={newRow} path={path} />}
      <div className="sl-buttons sl-list-foot">
        {canAdd && (
          <button
            type="button"
            className="sl-button"
            aria-label={texts.addTo(node.title)}
            onClick={() => (newRow ? insert(newRow) : add())}
          >
            <Icon name="add" />
            {texts.add}
          </button>
        )}
        {newRow && (
          <button type="button" className="sl-button" onClick={() => setNewRow(undefined)}>
            {texts.discard}
          </button>
        )}
        {total > PAGE_SIZE && (
          <>
            <span className="sl-hint">{texts.range(first + 1, first + items.length, total)}</span>
            <IconButton
              icon="left"
              label={texts.previousPage}
              aria-disabled={page === 0}
              onClick={() => setPage(Math.max(0, page - 1))}
            />
            <IconButton
              icon="right"
              label={texts.nextPage}
              aria-disabled={first + PAGE_SIZE >= total}
              onClick={() => setPage(page + 1)}
            />
          </>
        )}
      </div>
    </>
  );
}

function ownKey({ own }: Table, item: Tree): string[] {
  return own.map((column) => String(valueAt(item, column)));
}

function Item({ path }: { path: string }): ReactElement | false {
  const panel = usePanel();
  const { rows, parts } = useMemo(() => {
    const place = placeAt(panel.document, path) as RowPlace;
    return { rows: new StoredRows(panel.session, [place]), parts: layoutOf(place, panel).parts };
  }, [panel, path]);
  useEffect(() => rows.follow(), [rows]);
  const exists = useLive(() => rows.paths.length > 0);
  return exists && <Form rows={rows} parts={parts} expansion="all" />;
}

function NewItem({ row, path }: { row: NewRow; path: string }): ReactElement {
  const panel = usePanel();
  const parts = useMemo(() => {
    const isOpaque = (part: LayoutPart): boolean => part.kind === 'property' && part.leaf === opaqueKey(row.table);
    return layoutOf(placeAt(panel.document, path)!, panel).parts.filter((part) => !isOpaque(part));
  }, [panel, row, path]);
  useEffect(() => () => row.clearProblems(), [row]);
  return <Form rows={row} parts={parts} expansion="all" />;
}
