import { useLayoutEffect, useRef, type FocusEvent, type KeyboardEvent, type ReactNode } from 'react';

const MOVES: Partial<Record<string, [rows: number, columns: number]>> = {
  ArrowUp: [-1, 0],
  ArrowDown: [1, 0],
  ArrowLeft: [0, -1],
  ArrowRight: [0, 1],
  PageUp: [-10, 0],
  PageDown: [10, 0],
  Home: [0, -Infinity],
  End: [0, Infinity],
};

const nearest = <T,>(items: ArrayLike<T>, index: number): T => items[Math.max(0, Math.min(items.length - 1, index))]!;

/** A table with one tab stop, in which the arrow keys move between cells (the grid pattern of WAI-ARIA). */
export function Grid({ label, children }: { label: string; children: ReactNode }) {
  const table = useRef<HTMLTableElement>(null);
  const current = useRef<HTMLTableCellElement>(undefined);
  const rows = () => [...table.current!.rows].filter((row) => !row.classList.contains('nested'));
  /** Events also arrive from nested grids and their dialogs. */
  const ownCell = ({ target }: { target: EventTarget }) => {
    const cell = (target as Element).closest<HTMLTableCellElement>('td, th');
    return cell && rows().includes(cell.parentElement as HTMLTableRowElement) ? cell : undefined;
  };
  // Read before the rows change: a deletion or a new key removes the cell that has the focus.
  const focused = current.current?.contains(document.activeElement) ? current.current : undefined;
  const [rowIndex, cellIndex] = focused
    ? [rows().indexOf(focused.parentElement as HTMLTableRowElement), focused.cellIndex]
    : [];
  useLayoutEffect(() => {
    if (focused && !focused.isConnected) nearest(nearest(rows(), rowIndex!).cells, cellIndex!).focus();
    const cells = rows().flatMap((row) => [...row.cells]);
    if (!current.current?.isConnected) current.current = cells[0];
    for (const cell of cells) cell.setAttribute('tabindex', cell === current.current ? '0' : '-1');
  });
  const onFocus = (event: FocusEvent) => {
    const cell = ownCell(event);
    if (!cell) return;
    current.current!.tabIndex = -1;
    cell.tabIndex = 0;
    current.current = cell;
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const cell = ownCell(event);
    const move = MOVES[event.key];
    if (!cell || event.defaultPrevented || event.altKey || cell.classList.contains('editing')) return;
    if (move)
      nearest(
        nearest(rows(), rows().indexOf(cell.parentElement as HTMLTableRowElement) + move[0]).cells,
        cell.cellIndex + move[1],
      ).focus();
    else if (event.target === cell && (event.key === 'Enter' || event.key === ' '))
      cell.querySelector<HTMLElement>('a, button, input')?.click();
    else return;
    event.preventDefault();
  };
  return (
    <table ref={table} className="grid" role="grid" aria-label={label} onFocus={onFocus} onKeyDown={onKeyDown}>
      {children}
    </table>
  );
}
