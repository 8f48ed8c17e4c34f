/** The property panel: the selected object, the edit session and the form. */
import { useEffect, useRef, useState, type ReactElement } from 'react';
import { formatKeys } from '../app/commands';
import { ICONS, IconButton } from '../app/IconButton';
import { remove } from '../app/removing';
import { openPanelWindow } from '../app/selection';
import { useCell } from '../cell';
import { useFieldsAt } from 'sharelite/forms/react';
import { useOpenDraft, useRow } from 'sharelite/react';
import { useReadOnly, usePanel } from '../app/context';
import { rowOf, tableOf } from '../scene/paths';
import { useWords } from '../app/words';
import type { Filter } from './Form';
import { Points } from './Points';
import { PropertyPanel } from './PropertyPanel';

/** `route/r1/points/p7` is a row of the table `route.points`; a singleton is itself a row. */
function tableAt(path: string): string {
  return path
    .split('/')
    .filter((_, k) => k % 2 === 0)
    .join('.');
}

export function Panel(): ReactElement {
  const { selection } = usePanel();
  const row = useCell(selection.selected);
  const [filter, setFilter] = useState<Filter>({ text: '', changedOnly: false });
  // The selection survives reloads, but a contract upgrade may have removed its table.
  const known = useFieldsAt(row ?? '') !== undefined;
  useEffect(() => {
    if (row && !known) selection.clearLocally();
  }, [row, known, selection]);
  return row && known ? <Selected key={row} row={row} filter={filter} setFilter={setFilter} /> : <EmptyPanel />;
}

/**
 * An object created in another window may not have arrived yet, or may still be in a draft there. Shows nothing until
 * it arrives.
 */
function Selected({
  row,
  filter,
  setFilter,
}: {
  row: string;
  filter: Filter;
  setFilter: (filter: Filter) => void;
}): ReactElement {
  const { selection, notify, viewer } = usePanel();
  const words = useWords();
  // In the read-only view, the row may still be loading, and is never deleted.
  const exists = useRow(row) !== undefined || viewer !== undefined;
  const existed = useRef(exists);
  useEffect(() => {
    if (existed.current && !exists) {
      selection.clearLocally();
      notify(words.removed);
    }
    existed.current = exists;
  }, [exists, selection, notify, words]);
  if (!exists) return <EmptyPanel />;
  return (
    <aside className="panel right" data-testid="panel" data-row={row}>
      <Header row={row} />
      <div className="panel-tools">
        <input
          type="search"
          placeholder={words.find}
          aria-label={words.find}
          value={filter.text}
          onChange={(event) => setFilter({ ...filter, text: event.target.value })}
          data-testid="property-search"
        />
        <button
          type="button"
          className="chip"
          aria-pressed={filter.changedOnly}
          onClick={() => setFilter({ ...filter, changedOnly: !filter.changedOnly })}
          data-testid="changed-only"
        >
          {words.changed}
        </button>
      </div>
      <div className="panel-scroll">
        <PropertyPanel path={row} filter={filter} />
        {tableOf(row) === 'route' && row === rowOf(row) && <Points route={row} />}
      </div>
      <Footer />
    </aside>
  );
}

function EmptyPanel(): ReactElement {
  const session = useCell(usePanel().editing.session);
  const readOnly = useReadOnly();
  const words = useWords();
  return (
    <aside className="panel right hint" data-testid="panel">
      <h2>{words.nothingSelected}</h2>
      <p>
        {words.howToSelect}
        {!readOnly && (
          <>
            {' '}
            {words.howToMove} <span className="with-keys">{words.howToSelectMore}</span>
          </>
        )}
      </p>
      {!('panel' in document.body.dataset) && (
        <p className="keys-hint">
          {words.howToFind.map(([key, what]) => (
            <span key={key}>
              <kbd>{formatKeys(key)}</kbd> {what}{' '}
            </span>
          ))}
        </p>
      )}
      {session && <Footer />}
    </aside>
  );
}

function Header({ row }: { row: string }): ReactElement {
  const panel = usePanel();
  const { selection } = panel;
  const words = useWords();
  const count = useCell(selection.group.rows).length;
  const readOnly = useReadOnly(row);
  const table = tableAt(row);
  const name = useRow<string>(`${row}/${table === 'annotation' || table === 'route.points' ? 'name' : 'title'}`);
  const removable = table !== 'scene' && table !== 'layer' && !readOnly;
  return (
    <header className="panel-head">
      <div>
        <small>{count > 1 ? words.together : (words.kinds[table] ?? table)}</small>
        <h2 data-testid="selected-name">{count > 1 ? words.selectedCount(count) : String(name ?? '')}</h2>
      </div>
      <IconButton label={words.showOnMap} icon={ICONS.target} onClick={() => selection.goTo(row)} data-testid="go-to" />
      {removable && (
        <IconButton
          label={words.remove}
          icon={ICONS.bin}
          keys="Delete"
          onClick={() => remove(panel, words, count > 1 ? selection.group.all() : [row])}
          data-testid="remove"
        />
      )}
      {!('panel' in document.body.dataset) && (
        <IconButton
          label={words.ownWindow}
          icon={ICONS.window}
          onClick={() => openPanelWindow(panel)}
          data-testid="own-window"
        />
      )}
      <IconButton
        label={words.close}
        icon={ICONS.close}
        onClick={() => selection.selected.set(undefined)}
        data-testid="close"
      />
    </header>
  );
}

function Footer(): ReactElement {
  const { editing } = usePanel();
  const { draft, changes, conflicts } = useOpenDraft();
  const words = useWords();
  if (useReadOnly())
    return (
      <footer className="panel-foot">
        <span data-testid="read-only">{words.readOnly}</span>
      </footer>
    );
  if (!draft) {
    return (
      <footer className="panel-foot">
        <button
          type="button"
          className="primary"
          onClick={() => editing.begin()}
          title={words.editSessionHint}
          data-testid="edit"
        >
          {words.editSession}
        </button>
        <LiveToggle />
        <span className="foot-note">{words.sentWhenLetGo}</span>
      </footer>
    );
  }
  return (
    <>
      <LostEdits />
      <footer className="panel-foot session" data-testid="session">
        <span>
          <b data-testid="session-count">{words.changes(changes.length)}</b>
          {conflicts.length > 0 && <em data-testid="session-conflicts">{words.conflicts(conflicts.length)}</em>}
        </span>
        <LiveToggle />
        <button type="button" onClick={() => editing.cancel()} data-testid="cancel">
          {words.cancel}
        </button>
        <button type="button" className="primary" onClick={() => editing.save()} data-testid="save">
          {words.save}
        </button>
      </footer>
    </>
  );
}

function LiveToggle(): ReactElement {
  const { editing } = usePanel();
  const live = useCell(editing.live);
  const words = useWords();
  return (
    <label className="live" title={words.liveHint}>
      <input
        type="checkbox"
        checked={live}
        onChange={(event) => editing.live.set(event.target.checked)}
        data-testid="live"
      />{' '}
      {words.live}
    </label>
  );
}

/** Edits of the session that no longer apply. They stay until they apply again or the user discards them. */
function LostEdits(): ReactElement | null {
  const { draft, lost } = useOpenDraft();
  const words = useWords();
  if (!draft || lost.length === 0) return null;
  return (
    <ul className="lost" role="alert" data-testid="lost">
      {lost.map(({ path, code, message }) => (
        <li key={path}>
          <span title={message}>{words.lost(path, words.lostWhy[code] ?? message)}</span>
          <button type="button" onClick={() => draft.revert(path)}>
            {words.letGo}
          </button>
        </li>
      ))}
    </ul>
  );
}
