/**
 * The history panel: shows who changed what and when. Users can view any version on the map, name it and roll back to
 * it.
 */
import { useEffect, useMemo, useState, type FormEvent, type ReactElement } from 'react';
import { createHistory, lookBack, type History } from 'sharelite';
import { useStatus } from 'sharelite/react';
import { versionsCell } from '../app/commands';
import { useApp, type AppServices } from '../app/context';
import { ICONS, IconButton } from '../app/IconButton';
import { offerUndo } from '../app/removing';
import { useWords, type Words } from '../app/words';
import { useCell } from '../cell';
import { access } from '../signIn';
import { Changes } from './Changes';
import { linesOf, type Line } from './lines';

/** In milliseconds. Other users may commit many times per second. */
const AGAIN_MS = 400;
const PAGE = 100;
const RESTORE = 'restore';

export function Versions(): ReactElement {
  const app = useApp();
  const words = useWords();
  const looking = useCell(app.editing.looking);
  const history = useMemo(() => createHistory(access(app.store.project)), [app]);
  const [count, setCount] = useState(PAGE);
  const { lines, more, again } = useLines(history, count, app);
  const open = (line: Line): void => void look(app, history, line.version === app.store.status.version ? undefined : line.version);
  return (
    <nav className="panel left versions" data-testid="versions" aria-label={words.versions}>
      <header className="panel-head">
        <div><h2>{words.versions}</h2></div>
        <IconButton label={words.close} icon={ICONS.close} onClick={() => versionsCell.set(false)} data-testid="close-versions" />
      </header>
      <Naming history={history} version={looking?.version} named={again} />
      <div className="panel-scroll">
        <ol className="timeline">
          {lines.map((line, k) => (
            <li key={line.version} data-named={line.namedVersion && true}>
              <button type="button" aria-current={looking ? looking.version === line.version : k === 0} onClick={() => open(line)} data-testid={`version:${line.version}`}>
                <b>{line.namedVersion?.name ?? (k === 0 ? words.now : when(line.at, words))}</b>
                <small>{[line.namedVersion || k === 0 ? when(line.at, words) : '', who(line.by, words), line.restored === undefined ? words.changedThings(line.rows) : words.wentBackTo(line.restored)].filter(Boolean).join(' · ')}</small>
              </button>
              {looking?.version === line.version && <Changes history={history} line={line} />}
            </li>
          ))}
        </ol>
        {more && <button type="button" className="bar-button quiet" onClick={() => setCount(count + PAGE)} data-testid="older">{words.older}</button>}
      </div>
    </nav>
  );
}

/** Reads the history again when there are new commits and the panel is visible. */
function useLines(history: History, count: number, { notify }: AppServices): { lines: Line[]; more: boolean; again: () => void } {
  const { version } = useStatus();
  const [read, setRead] = useState<{ lines: Line[]; more: boolean }>({ lines: [], more: false });
  const [asked, ask] = useState(0);
  useEffect(() => {
    let here = true;
    const timer = setTimeout(() => {
      Promise.all([history.commits({ limit: count }), history.namedVersions()]).then(
        ([{ items, next }, namedVersions]) => { if (here) setRead({ lines: linesOf(items, namedVersions), more: next !== undefined }); },
        (error: Error) => notify(error.message, 'problem'));
    }, read.lines.length > 0 ? AGAIN_MS : 0);
    return () => { here = false; clearTimeout(timer); };
  }, [history, count, version, asked, notify]);
  return { ...read, again: () => ask(asked + 1) };
}

/** Names the version that is shown. */
function Naming({ history, version, named }: { history: History; version: number | undefined; named: () => void }): ReactElement {
  const { notify } = useApp();
  const words = useWords();
  const [name, setName] = useState('');
  const submit = (event: FormEvent): void => {
    event.preventDefault();
    history.name(name, version).then(() => { setName(''); named(); }, (error: Error) => notify(error.message, 'problem'));
  };
  return (
    <form className="panel-tools" onSubmit={submit}>
      <input type="text" value={name} onChange={(event) => setName(event.target.value)} placeholder={words.nameVersion} aria-label={words.nameVersion} data-testid="version-name" />
      <button type="submit" className="chip" disabled={name.trim() === ''} data-testid="name-version">{words.giveName}</button>
    </form>
  );
}

/** Shows a past version on the map; undefined returns to the current one. */
async function look({ store, editing, notify }: AppServices, history: History, version: number | undefined): Promise<void> {
  try {
    const next = version === undefined ? undefined : await lookBack(store, history, version);
    editing.looking.get()?.stop();
    editing.looking.set(next);
  } catch (error) {
    notify((error as Error).message, 'problem');
  }
}

/** A bar above the map while a past version is shown, with buttons to return or to restore it. */
export function Past(): ReactElement | null {
  const app = useApp();
  const { store, editing, project, notify } = app;
  const words = useWords();
  const looking = useCell(editing.looking);
  const [busy, setBusy] = useState(false);
  if (!looking) return null;
  const history = createHistory({ project: store.project });
  const failed = (error: Error): void => void notify(error.message, 'problem');
  const { version } = looking;
  const leave = (): void => { looking.stop(); editing.looking.set(undefined); };
  const back = (): void => {
    setBusy(true);
    const restore = async (): Promise<void> => {
      const { version: now, changed } = await history.rollback(version, { tag: RESTORE });
      leave();
      const canUndo = changed && await app.history?.adopt(now);
      if (canUndo) offerUndo(app, words, words.wentBackTo(version), RESTORE);
      else notify(words.wentBackTo(version));
    };
    restore().catch(failed).finally(() => setBusy(false));
  };
  const copy = (): void => {
    const name = words.copyName(project, version);
    history.fork(name, version).then((id) => notify(words.copyMade(name), 'info', { label: words.openIt, act: () => void open(`?project=${id}`) }), failed);
  };
  return (
    <div className="past" role="status" data-testid="past" data-version={version}>
      <span>{words.asItWas(version)}</span>
      <button type="button" className="bar-button" onClick={leave} data-testid="present">{words.toPresent}</button>
      <button type="button" className="bar-button" onClick={copy} data-testid="fork">{words.copyIt}</button>
      <button type="button" className="bar-button primary" disabled={busy} onClick={back} data-testid="go-back">{words.goBackHere}</button>
    </div>
  );
}

/** Without authentication, all users of this computer have the same name. */
const who = (by: string, words: Words): string => (by === 'local' ? words.thisComputer : by);

function when(at: number, { language }: Words): string {
  const date = new Date(at), today = date.toDateString() === new Date().toDateString();
  return date.toLocaleString(language, today ? { hour: '2-digit', minute: '2-digit' } : { month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit' });
}
