/** The scene tree (ARIA tree pattern). Each branch is a live query with a limit, so large sites stay fast. */
import {
  Box,
  Boxes,
  Building2,
  ChevronRight,
  Eye,
  EyeOff,
  Image,
  Layers2,
  MapPin,
  PenLine,
  Route,
  ScanLine,
  Scissors,
  type LucideIcon,
} from 'lucide-react';
import {
  useDeferredValue,
  useEffect,
  useRef,
  useState,
  type ComponentProps,
  type KeyboardEvent,
  type MouseEvent,
  type ReactElement,
  type ReactNode,
} from 'react';
import { move, pathTo } from 'sharelite';
import { useQuery } from 'sharelite/react';
import { useCell } from '../cell';
import { AddButton } from '../drop/Drops';
import { t } from '../language';
import { nameOf, tableOf, type Names } from '../site/rows';
import { fieldOf, useApp, useCanEdit, useSiteNames } from './context';
import { IconButton } from './IconButton';

const PAGE_SIZE = 100;
/** The type of a dragged layer's path. */
const LAYER = 'application/x-layer';

const STOREY_STATUS = `(SELECT CASE
  WHEN sum(status = 'defect') THEN 'defect' WHEN sum(status = 'built') = count(*) THEN 'built'
  WHEN sum(status <> 'planned') THEN 'started' ELSE 'planned' END FROM element WHERE element.storey = storey.id)`;

/** `shown`: the property that the eye toggles. `detail`: the SQL that chooses the icon. */
const TABLES: Record<string, { icon: LucideIcon; shown?: string; order?: string; detail?: string }> = {
  layer: { icon: Box, shown: 'visible', order: '"order"', detail: 'kind' },
  storey: { icon: Layers2, shown: 'visible', order: '"order" DESC', detail: STOREY_STATUS },
  element: { icon: Box, detail: "coalesce(status, 'planned')" },
  annotation: { icon: MapPin, shown: 'visibility.visible' },
  clip: { icon: Scissors, shown: 'enabled' },
  drawing: { icon: PenLine, shown: 'visible' },
  route: { icon: Route, shown: 'visible' },
};
const LAYER_ICONS: Record<string, LucideIcon> = { points: ScanLine, tiles: Boxes, panorama: Image };

type Row = Names & { id: string; isShown: number; detail: string; total: number };

export function Tree(): ReactElement {
  const [text, setText] = useState('');
  const search = useDeferredValue(text.trim());
  return (
    <>
      <div className="row tools">
        <input
          className="input"
          type="search"
          value={text}
          onChange={(event) => setText(event.target.value)}
          placeholder={t('Search')}
          aria-label={t('Search')}
        />
        <AddButton />
      </div>
      <div className="tree" role="tree" aria-label={t('Scene')} aria-multiselectable onKeyDown={moveFocus}>
        <Item path="site" level={1} icon={<Building2 aria-hidden />} label={nameOf(useSiteNames())} tabIndex={0} />
        {/* Elements are below their storeys, except in the results of a search. */}
        {Object.keys(TABLES).map(
          (table) => (search || table !== 'element') && <Group key={table} table={table} search={search} />,
        )}
      </div>
      {search && <p className="note nothing">{t('Nothing found')}</p>}
    </>
  );
}

const itemsAround = (element: Element): HTMLElement[] => [
  ...element.closest('[role=tree]')!.querySelectorAll<HTMLElement>('[role=treeitem]'),
];

function moveFocus(event: KeyboardEvent): void {
  const items = itemsAround(event.currentTarget);
  const at = items.indexOf(event.target as HTMLElement);
  const next = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: items.length - 1 }[event.key];
  if (next === undefined || event.altKey) return;
  event.preventDefault();
  items[next]?.focus();
}

/** The first rows that meet a condition with one parameter, and an item that shows more. */
function useRows(table: string, condition: string, parameter: string, level: number): [readonly Row[], ReactNode] {
  const [limit, setLimit] = useState(PAGE_SIZE);
  const { shown, order = 'name', detail = "''" } = TABLES[table]!;
  const rows = useQuery<Row>(
    `SELECT id, name, chineseName, ${shown ? `coalesce("${shown}", 1)` : 1} AS isShown, ${detail} AS detail,
            (SELECT count(*) FROM ${table} WHERE ${condition}) AS total
     FROM ${table} WHERE ${condition} ORDER BY ${order} LIMIT ${limit}`,
    [parameter],
  );
  const more = <Item level={level} label={t('Show more')} onActivate={() => setLimit(limit + PAGE_SIZE)} />;
  return [rows, rows.length < (rows[0]?.total ?? 0) && more];
}

function Group({ table, search }: { table: string; search: string }): ReactNode {
  const app = useApp();
  const [isOpen, setOpen] = useState(true);
  const matches = "(?1 = '' OR instr(lower(name || ' ' || coalesce(chineseName, '')), lower(?1)))";
  const [rows, more] = useRows(table, matches, search, 2);
  if (rows.length === 0) return null;
  const isExpanded = isOpen || search !== '';
  return (
    <>
      <Item level={1} label={fieldOf(app, table).title} isOpen={isExpanded} setOpen={setOpen} className="group">
        <small>{rows[0]!.total.toLocaleString()}</small>
      </Item>
      {isExpanded &&
        rows.map((row) =>
          table === 'storey' ? <Storey key={row.id} row={row} /> : <RowItem key={row.id} table={table} row={row} />,
        )}
      {isExpanded && more}
    </>
  );
}

function Storey({ row }: { row: Row }): ReactElement {
  const { store, selection } = useApp();
  const [isOpen, setOpen] = useState(false);
  const [elements, more] = useRows('element', 'storey = ?1', row.id, 3);
  useEffect(() => {
    const reveal = ([path]: readonly string[]): void => {
      if (path?.startsWith('element/') && store.get<string>(`${path}/storey`) === row.id) setOpen(true);
    };
    return selection.watch(reveal);
  }, [store, selection, row.id]);
  return (
    <>
      <RowItem table="storey" row={row} isOpen={isOpen} setOpen={setOpen} />
      {isOpen && elements.map((element) => <RowItem key={element.id} table="element" row={element} level={3} />)}
      {isOpen && more}
    </>
  );
}

function RowItem({ table, row, ...rest }: { table: string; row: Row } & Partial<ItemProps>): ReactElement {
  const app = useApp();
  const { store, editing } = app;
  const path: string = pathTo(table, row.id);
  const { shown, icon } = TABLES[table]!;
  const canEdit = useCanEdit(`${path}/${shown ?? 'name'}`) && shown !== undefined;
  const canMove = canEdit && table === 'layer';
  const toggle = (): unknown =>
    editing.transact((transaction) => transaction.set<string>(`${path}/${shown}`, !row.isShown));
  /** A layer takes the place of another one. */
  function moveLayer(from: string | undefined, to: string | undefined, tree: Element): void {
    const paths = itemsAround(tree).map(({ dataset }) => dataset.row);
    if (!from || !to?.startsWith('layer/') || from === to) return;
    const target = paths.indexOf(from) < paths.indexOf(to) ? { after: to } : { before: to };
    editing.transact((transaction) => move(store, transaction, from, target));
  }
  function onKeyDownCapture(event: KeyboardEvent<HTMLElement>): void {
    const { key, altKey, currentTarget: item } = event;
    const neighbour = { ArrowUp: item.previousElementSibling, ArrowDown: item.nextElementSibling }[key];
    if (key === 'h' && canEdit) toggle();
    else if (altKey && canMove && neighbour) moveLayer(path, (neighbour as HTMLElement).dataset.row, item);
    else return;
    event.preventDefault();
  }
  const Icon = LAYER_ICONS[row.detail] ?? icon;
  const status =
    /element|storey/.test(table) &&
    fieldOf(app, 'element')
      .fields.find(({ name }) => name === 'status')
      ?.choices?.find(({ value }) => value === row.detail);
  return (
    <Item
      path={path}
      level={2}
      label={nameOf(row)}
      icon={status ? <i className="dot" data-status={row.detail} title={status.title} /> : <Icon aria-hidden />}
      data-hidden={!row.isShown || undefined}
      draggable={canMove}
      onDragStart={({ dataTransfer }) => dataTransfer.setData(LAYER, path)}
      onDragOver={(event) => canMove && event.dataTransfer.types.includes(LAYER) && event.preventDefault()}
      onDrop={({ dataTransfer, currentTarget }) => moveLayer(dataTransfer.getData(LAYER), path, currentTarget)}
      onKeyDownCapture={onKeyDownCapture}
      {...rest}
    >
      {canEdit && (
        <IconButton
          label={row.isShown ? t('Hide') : t('Show')}
          icon={row.isShown ? Eye : EyeOff}
          keys="H"
          tabIndex={-1}
          onClick={toggle}
        />
      )}
    </Item>
  );
}

interface ItemProps extends ComponentProps<'div'> {
  level: number;
  label: string;
  path?: string;
  icon?: ReactNode;
  isOpen?: boolean;
  setOpen?(isOpen: boolean): void;
  onActivate?(): void;
}

/** A click or Space selects, with Ctrl or Shift several rows. A double click or Enter also moves the camera. */
function Item({ level, label, path, icon, isOpen, setOpen, onActivate, children, ...rest }: ItemProps): ReactElement {
  const { selection, stage } = useApp();
  const element = useRef<HTMLDivElement>(null);
  const selected = useCell(selection);
  const isSelected = path === undefined ? undefined : selected.includes(path);
  const isOnlySelected = isSelected && selected.length === 1;
  useEffect(() => {
    if (isOnlySelected) element.current!.scrollIntoView({ block: 'nearest' });
  }, [isOnlySelected]);

  function activate({ ctrlKey, metaKey, shiftKey }: MouseEvent | KeyboardEvent): void {
    if (path === undefined) return onActivate ? onActivate() : setOpen?.(!isOpen);
    const isAlike = (other: string | undefined): other is string => tableOf(other ?? '') === tableOf(path);
    const others = selected.filter((other) => isAlike(other) && other !== path);
    const rows = itemsAround(element.current!)
      .map(({ dataset }) => dataset.row)
      .filter(isAlike);
    const [from, to] = [rows.indexOf(others[0]!), rows.indexOf(path)];
    if (shiftKey && from >= 0) selection.set(from < to ? rows.slice(from, to + 1) : rows.slice(to, from + 1).reverse());
    else if (ctrlKey || metaKey) selection.set(isSelected ? others : [...others, path]);
    else selection.set([path]);
  }
  const frame = (): unknown => path && stage!.frameRows([path]);
  function onKeyDown(event: KeyboardEvent): void {
    if (event.key === 'ArrowLeft' || event.key === 'ArrowRight') setOpen?.(event.key === 'ArrowRight');
    else if (event.key === ' ' || event.key === 'Enter') activate(event);
    else return;
    if (event.key === 'Enter') frame();
    event.preventDefault();
  }
  const isOnControl = ({ target }: MouseEvent): boolean => (target as Element).closest('button, .chevron') !== null;
  return (
    <div
      ref={element}
      role="treeitem"
      tabIndex={-1}
      aria-label={path && label}
      aria-level={level}
      aria-selected={isSelected}
      aria-expanded={isOpen}
      data-row={path}
      onClick={(event) => isOnControl(event) || activate(event)}
      onDoubleClick={(event) => isOnControl(event) || frame()}
      onKeyDown={onKeyDown}
      {...rest}
    >
      {setOpen && <ChevronRight className="chevron" aria-hidden onClick={() => setOpen(!isOpen)} />}
      {icon}
      <span>{label}</span>
      {children}
    </div>
  );
}
