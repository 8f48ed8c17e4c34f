/**
 * The history panel: shows who changed what and when. Users can view any version on the map, name it and roll back to
 * it.
 */
import { useEffect, useMemo, useState, type FormEvent, type ReactElement } from 'react';
import { createHistory, showPastVersion, type History } from 'sharelite';
import { useStatus } from 'sharelite/react';
import { versionsCell } from '../app/commands';
import { useApp, type AppServices } from '../app/context';
import { ICONS, IconButton } from '../app/IconButton';
import { offerUndo } from '../app/removing';
import { useWords, type Words } from '../app/words';
import { useCell } from '../cell';
import { clientOptions } from '../signIn';
import { Changes } from './Changes';
import { linesOf, type Line } from './lines';

/** In milliseconds. Other users may commit many times per second. */
const REFRESH_DELAY_MS = 400;
const PAGE_SIZE = 100;
const RESTORE = 'restore';

export function Versions(): ReactElement {
  const app = useApp();
  const words = useWords();
  const pastVersion = useCell(app.editing.pastVersion);
  const history = useMemo(() => createHistory(clientOptions(app.store.project)), [app]);
  const [count, setCount] = useState(PAGE_SIZE);
  const { lines, more, reload } = useLines(history, count, app);
  const open = (line: Line): void =>
    void showVersion(app, history, line.version === app.store.status.version ? undefined : line.version);
  return (
    <nav className="panel left versions" data-testid="versions" aria-label={words.versions}>
      <header className="panel-head">
        <div>
          <h2>{words.versions}</h2>
        </div>
        <IconButton
          label={words.close}
          icon={ICONS.close}
          onClick={() => versionsCell.set(false)}
          data-testid="close-versions"
        />
      </header>
      <NameForm history={history} version={pastVersion?.version} onNamed={reload} />
      <div className="panel-scroll">
        <ol className="timeline">
          {lines.map((line, k) => (
            <li key={line.version} data-named={line.namedVersion && true}>
              <button
                type="button"
                aria-current={pastVersion ? pastVersion.version === line.version : k === 0}
                onClick={() => open(line)}
                data-testid={`version:${line.version}`}
              >
                <b>{line.namedVersion?.name ?? (k === 0 ? words.now : formatTime(line.at, words))}</b>
                <small>
                  {[
                    line.namedVersion || k === 0 ? formatTime(line.at, words) : '',
                    line.byName ?? formatUser(line.by, words),
                    line.restored === undefined ? words.changedThings(line.rows) : words.wentBackTo(line.restored),
                  ]
                    .filter(Boolean)
                    .join(' · ')}
                </small>
              </button>
              {pastVersion?.version === line.version && <Changes history={history} line={line} />}
            </li>
          ))}
        </ol>
        {more && (
          <button
            type="button"
            className="bar-button quiet"
            onClick={() => setCount(count + PAGE_SIZE)}
            data-testid="older"
          >
            {words.older}
          </button>
        )}
      </div>
    </nav>
  );
}

/** Reads the history again when there are new commits and the panel is visible. */
function useLines(
  history: History,
  count: number,
  { notify }: AppServices,
): { lines: Line[]; more: boolean; reload: () => void } {
  const { version } = useStatus();
  const [read, setRead] = useState<{ lines: Line[]; more: boolean }>({ lines: [], more: false });
  const [reloads, setReloads] = useState(0);
  // `version` and `reloads` trigger a read. `read` only chooses the delay, and must not trigger another one.
  // biome-ignore lint/correctness/useExhaustiveDependencies: the list names what makes the lines stale.
  useEffect(() => {
    let isCurrent = true;
    const timer = setTimeout(
      () => {
        Promise.all([history.commits({ limit: count }), history.namedVersions()]).then(
          ([{ items, next }, namedVersions]) => {
            if (isCurrent) setRead({ lines: linesOf(items, namedVersions), more: next !== undefined });
          },
          (error: Error) => notify(error.message, 'problem'),
        );
      },
      read.lines.length > 0 ? REFRESH_DELAY_MS : 0,
    );
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [history, count, version, reloads, notify]);
  return { ...read, reload: () => setReloads(reloads + 1) };
}

/** Names the version that is shown. */
function NameForm({
  history,
  version,
  onNamed,
}: {
  history: History;
  version: number | undefined;
  onNamed: () => void;
}): ReactElement {
  const { notify } = useApp();
  const words = useWords();
  const [name, setName] = useState('');
  const submit = (event: FormEvent): void => {
    event.preventDefault();
    history.name(name, version).then(
      () => {
        setName('');
        onNamed();
      },
      (error: Error) => notify(error.message, 'problem'),
    );
  };
  return (
    <form className="panel-tools" onSubmit={submit}>
      <input
        type="text"
        value={name}
        onChange={(event) => setName(event.target.value)}
        placeholder={words.nameVersion}
        aria-label={words.nameVersion}
        data-testid="version-name"
      />
      <button type="submit" className="chip" disabled={name.trim() === ''} data-testid="name-version">
        {words.giveName}
      </button>
    </form>
  );
}

/** Shows a past version on the map; undefined returns to the current one. */
async function showVersion(
  { store, editing, notify }: AppServices,
  history: History,
  version: number | undefined,
): Promise<void> {
  try {
    const next = version === undefined ? undefined : await showPastVersion(store, history, version);
    editing.pastVersion.get()?.stop();
    editing.pastVersion.set(next);
  } catch (error) {
    notify((error as Error).message, 'problem');
  }
}

/** A bar above the map while a past version is shown, with buttons to return or to restore it. */
export function PastVersionBar(): ReactElement | null {
  const app = useApp();
  const { store, editing, project, notify } = app;
  const words = useWords();
  const pastVersion = useCell(editing.pastVersion);
  const [busy, setBusy] = useState(false);
  if (!pastVersion) return null;
  const history = createHistory({ project: store.project });
  const failed = (error: Error): void => void notify(error.message, 'problem');
  const { version } = pastVersion;
  const leave = (): void => {
    pastVersion.stop();
    editing.pastVersion.set(undefined);
  };
  const rollBack = (): void => {
    setBusy(true);
    const restore = async (): Promise<void> => {
      const { version: now, changed } = await history.rollback(version, { tag: RESTORE });
      leave();
      const canUndo = changed && (await app.history?.adopt(now));
      if (canUndo) offerUndo(app, words, words.wentBackTo(version), RESTORE);
      else notify(words.wentBackTo(version));
    };
    restore()
      .catch(failed)
      .finally(() => setBusy(false));
  };
  const fork = (): void => {
    const name = words.copyName(project, version);
    history
      .fork(name, version)
      .then(
        (id) => notify(words.copyMade(name), 'info', { label: words.openIt, run: () => void open(`?project=${id}`) }),
        failed,
      );
  };
  return (
    <div className="past" role="status" data-testid="past" data-version={version}>
      <span>{words.asItWas(version)}</span>
      <button type="button" className="bar-button" onClick={leave} data-testid="present">
        {words.toPresent}
      </button>
      <button type="button" className="bar-button" onClick={fork} data-testid="fork">
        {words.copyIt}
      </button>
      <button type="button" className="bar-button primary" disabled={busy} onClick={rollBack} data-testid="go-back">
        {words.goBackHere}
      </button>
    </div>
  );
}

/** Without authentication, all users of this computer have the same name. */
const formatUser = (by: string, words: Words): string => (by === 'local' ? words.thisComputer : by);

function formatTime(at: number, { language }: Words): string {
  const date = new Date(at);
  const today = date.toDateString() === new Date().toDateString();
  return date.toLocaleString(
    language,
    today
      ? { hour: '2-digit', minute: '2-digit' }
      : { month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit' },
  );
}
