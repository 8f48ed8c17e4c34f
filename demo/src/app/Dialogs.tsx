/** Dialogs over the page: search, keyboard shortcuts and logout. */
import { useEffect, useRef, useState, type KeyboardEvent, type ReactElement, type ReactNode } from 'react';
import { useQuery } from 'sharelite/react';
import { useCell } from '../cell';
import { pathTo } from '../scene/paths';
import { commandsOf, dialogCell, formatKeys } from './commands';
import { useApp } from './context';
import { LogOut } from './DeviceCopy';
import { useSearchIds } from './searching';
import { countryName, likePattern } from './Sidebar';
import { useWords } from './words';

const SEARCH_SQL = `SELECT 'annotation' AS kind, id, title, country FROM (SELECT id, name AS title, country FROM annotation WHERE name LIKE ?1 ESCAPE '\\' OR id IN (SELECT value FROM json_each(?2)) ORDER BY population DESC, id LIMIT 7)
  UNION ALL SELECT 'route', id, title, NULL FROM route WHERE title LIKE ?1 ESCAPE '\\' UNION ALL SELECT 'area', id, title, NULL FROM area WHERE title LIKE ?1 ESCAPE '\\'
  UNION ALL SELECT 'layer', id, title, NULL FROM layer WHERE title LIKE ?1 ESCAPE '\\'`;

export function Dialogs(): ReactElement | null {
  const open = useCell(dialogCell);
  const words = useWords();
  useEffect(() => () => dialogCell.set(undefined), []);
  if (open === 'log-out')
    return (
      <Dialog label={words.device.logOut} kind="log-out">
        <LogOut />
      </Dialog>
    );
  return open === 'find' ? <Find /> : open === 'keys' ? <KeysHelp /> : null;
}

/** Closed by Escape, by a click outside and by a selected entry. */
function Dialog({ label, kind, children }: { label: string; kind: string; children: ReactNode }): ReactElement {
  const host = useRef<HTMLDialogElement>(null);
  useEffect(() => host.current!.showModal(), []);
  return (
    <dialog
      ref={host}
      className={`dialog ${kind}`}
      aria-label={label}
      onClose={() => dialogCell.set(undefined)}
      onPointerDown={(event) => {
        if (event.target === host.current) host.current.close();
      }}
      data-testid={kind}
    >
      {children}
    </dialog>
  );
}

interface Entry {
  id: string;
  name: string;
  note: string;
  run: () => void;
}

function Find(): ReactElement {
  const words = useWords();
  const [text, setText] = useState('');
  const [activeIndex, setActiveIndex] = useState(0);
  const list = useRef<HTMLUListElement>(null);
  const entries = useEntries(text.trim());
  const run = (entry: Entry | undefined): void => {
    if (entry) {
      dialogCell.set(undefined);
      entry.run();
    }
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step === undefined && event.key !== 'Enter' && event.key !== 'Escape') return;
    event.preventDefault();
    if (event.key === 'Escape') return dialogCell.set(undefined); // otherwise, Escape would only clear the search field
    if (step === undefined) run(entries[activeIndex]);
    else setActiveIndex((activeIndex + step + entries.length) % Math.max(1, entries.length));
  };
  useEffect(() => {
    void list.current!.children[activeIndex]?.scrollIntoView({ block: 'nearest' });
  }, [activeIndex]);
  return (
    <Dialog label={words.findAnything} kind="find">
      <input
        type="search"
        role="combobox"
        aria-expanded="true"
        aria-controls="found"
        aria-activedescendant={entries[activeIndex] && `found-${activeIndex}`}
        aria-label={words.findAnything}
        placeholder={words.findAnything}
        value={text}
        onChange={(event) => {
          setText(event.target.value);
          setActiveIndex(0);
        }}
        onKeyDown={onKeyDown}
        data-testid="find-text"
      />
      <ul id="found" role="listbox" aria-label={words.found} ref={list}>
        {entries.map((entry, k) => (
          <li
            key={entry.id}
            id={`found-${k}`}
            role="option"
            aria-selected={k === activeIndex}
            onPointerMove={() => setActiveIndex(k)}
            onClick={() => run(entry)}
            data-testid="found"
          >
            <span>{entry.name}</span>
            <small>{entry.note}</small>
          </li>
        ))}
      </ul>
      {entries.length === 0 && <p className="empty">{words.nothingFound}</p>}
    </Dialog>
  );
}

/** Matching commands, then matching objects of the scene; without search text, only commands. */
function useEntries(text: string): Entry[] {
  const app = useApp();
  const words = useWords();
  const rows = useQuery(SEARCH_SQL, [text ? likePattern(text) : '', useSearchIds(text)]);
  const commands = commandsOf(app, words).filter(
    ({ name, keys }) => keys !== 'Ctrl+K' && name.toLowerCase().includes(text.toLowerCase()),
  );
  const go = (path: string, kind: string): void => {
    app.world.selected.set(path);
    if (kind !== 'layer') app.world.goTo(path, kind === 'annotation' ? undefined : 3);
  };
  return [
    ...rows.map(({ kind, id, title, country }) => {
      const path = pathTo(String(kind), String(id));
      return {
        id: path,
        name: String(title),
        note: country ? countryName(String(country)) : words.kinds[String(kind)]!,
        run: () => go(path, String(kind)),
      };
    }),
    ...commands.map(({ name, keys, run }) => ({ id: name, name, note: keys ? formatKeys(keys) : '', run })),
  ];
}

function KeysHelp(): ReactElement {
  const app = useApp();
  const words = useWords();
  const keys = commandsOf(app, words).flatMap((command) =>
    command.keys ? [[formatKeys(command.keys), command.name] as const] : [],
  );
  return (
    <Dialog label={words.keyboard} kind="keys">
      <h2>{words.keyboard}</h2>
      <dl>
        {[...keys, ...words.gestures].map(([key, description]) => (
          <div key={key}>
            <dt>{description}</dt>
            <dd>
              <kbd>{key}</kbd>
            </dd>
          </div>
        ))}
      </dl>
    </Dialog>
  );
}
