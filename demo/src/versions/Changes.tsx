/** The changes up to a version: object names, with the old and new value of each property. */
import { useEffect, useState, type ReactElement } from 'react';
import type { History, RowDifference, Value } from 'sharelite';
import { fieldsAt } from 'sharelite/forms';
import { usePanel, useApp } from '../app/context';
import { useWords } from '../app/words';
import type { Line } from './lines';

const MAX_ROWS = 12;
const MAX_PROPERTIES = 3;

export function Changes({ history, line }: { history: History; line: Line }): ReactElement {
  const { notify } = usePanel();
  const words = useWords();
  const [found, setFound] = useState<{ items: RowDifference[]; next?: number }>();
  useEffect(() => {
    let isCurrent = true;
    history.diff(line.before, line.version, { limit: MAX_ROWS }).then(
      (page) => {
        if (isCurrent) setFound(page);
      },
      (error: Error) => notify(error.message, 'problem'),
    );
    return () => {
      isCurrent = false;
    };
  }, [history, line.before, line.version, notify]);
  return (
    <ul className="changes" data-testid="changes">
      {found?.items.map((row) => (
        <Changed key={`${row.table} ${row.key.join()}`} row={row} />
      ))}
      {found?.next !== undefined && <li>{words.andMore(line.rows - MAX_ROWS)}</li>}
      {found?.items.length === 0 && <li>{words.nothingDiffers}</li>}
    </ul>
  );
}

function Changed({ row }: { row: RowDifference }): ReactElement {
  const { store, world } = useApp();
  const words = useWords();
  const path = pathOf(row);
  const cells = { ...row.old, ...row.new };
  const shown = store.get(path) as { name?: string; title?: string } | undefined;
  const title = (property: string): string => {
    try {
      return words.title(fieldsAt(store.contract.document, `${path}/${property.replaceAll('.', '/')}`).title);
    } catch {
      return property;
    } // the contract no longer has it
  };
  return (
    <li data-change={row.change}>
      <button
        type="button"
        disabled={!shown}
        onClick={() => {
          world.selected.set(path);
          world.goTo(path);
        }}
      >
        {String(shown?.name ?? shown?.title ?? cells['name'] ?? cells['title'] ?? words.kinds[row.table] ?? row.table)}
      </button>
      {row.change === 'updated' ? (
        Object.keys(row.new)
          .slice(0, MAX_PROPERTIES)
          .map((property) => (
            <small key={property}>
              {title(property)}: {text(row.old[property], words.byDefault)} → {text(row.new[property], words.byDefault)}
            </small>
          ))
      ) : (
        <small>{row.change === 'inserted' ? words.wasAdded : words.wasRemoved}</small>
      )}
    </li>
  );
}

/** `route.points` with two keys becomes `route/r1/points/p7`. Singletons have no key in their path. */
function pathOf({ table, key }: RowDifference): string {
  const names = table.split('.');
  return key[0] === 1 ? table : names.map((name, k) => `${name}/${encodeURIComponent(String(key[k]))}`).join('/');
}

const text = (value: Value | undefined, fallback: string): string =>
  value === null || value === undefined
    ? fallback
    : typeof value === 'number'
      ? String(Math.round(value * 1e4) / 1e4)
      : String(value).slice(0, 40);
