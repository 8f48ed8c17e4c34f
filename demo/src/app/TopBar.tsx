/** The project, the users who are online and the state of the connection. */
import type { ReactElement } from 'react';
import { useCell } from '../cell';
import { signedIn } from '../signIn';
import { Share } from '../viewing/Share';
import { ViewBar } from '../viewing/ViewBar';
import { DARK, LIGHT } from '../scene/theme';
import { useRow, useStatus } from 'sharelite/react';
import { dialogCell, download, formatKeys, versionsCell } from './commands';
import { useApp } from './context';
import { Icon, ICONS, IconButton } from './IconButton';
import { UndoButtons } from './Keys';
import { otherLanguage, useWords } from './words';

export function TopBar(): ReactElement {
  const { world, project, viewer, history } = useApp();
  const words = useWords();
  const title = useRow<string>('scene/title');
  const versions = useCell(versionsCell);
  return (
    <header className="topbar">
      <span className="brand">
        <svg viewBox="0 0 32 32">
          <circle cx="16" cy="16" r="10" />
          <path d="M6 16h20M16 6c6 6 6 14 0 20M16 6c-6 6-6 14 0 20" />
          <circle className="spot" cx="23" cy="9" r="4" />
        </svg>
      </span>
      <button
        type="button"
        className="title"
        onClick={() => world.selected.set('scene')}
        title={words.sceneProperties}
        data-testid="scene"
      >
        <b>{String(title ?? project)}</b>
        {title !== undefined && title !== project && <small>{project}</small>}
      </button>
      <span className="spacer" />
      <button type="button" className="find-button" onClick={() => dialogCell.set('find')} data-testid="find-button">
        <Icon path={ICONS.search} />
        <span>{words.findAnything}</span>
        <kbd>{formatKeys('Ctrl+K')}</kbd>
      </button>
      <span className="spacer" />
      {history && <UndoButtons history={history} />}
      {history && (
        <IconButton
          label={words.showVersions}
          icon={ICONS.history}
          keys="Ctrl+H"
          aria-pressed={versions}
          onClick={() => versionsCell.set(!versions)}
          data-testid="show-versions"
        />
      )}
      {viewer ? (
        <ViewBar viewer={viewer} />
      ) : (
        <>
          <Faces />
          <StatusPill />
        </>
      )}
      {!viewer && <Download />}
      <Share />
      <LanguageSwitch />
      <ThemeSwitch />
      {signedIn() && (
        <IconButton
          label={words.device.logOut}
          icon={ICONS.logOut}
          onClick={() => dialogCell.set('log-out')}
          data-testid="show-log-out"
        />
      )}
      <IconButton
        label={words.keyboard}
        icon={ICONS.help}
        keys="?"
        onClick={() => dialogCell.set('keys')}
        data-testid="help"
      />
    </header>
  );
}

function Download(): ReactElement {
  const app = useApp();
  const words = useWords();
  return (
    <IconButton
      label={words.download}
      icon={ICONS.download}
      onClick={() => download(app, words)}
      data-testid="download"
    />
  );
}

function Faces(): ReactElement {
  const { people, world } = useApp();
  const words = useWords();
  const others = useCell(people.others);
  const shown = [people.me, ...others].slice(0, 6);
  return (
    <span className="faces" data-testid="people">
      {shown.map((person) => (
        <button
          type="button"
          key={person.client}
          className="face"
          style={{ background: person.color }}
          data-testid={person === people.me ? 'me' : 'peer'}
          data-name={person.name}
          title={person === people.me ? words.you(person.name) : words.goToPerson(person.name)}
          onClick={() => {
            if (person.selected) world.goTo(person.selected, 4);
            else if (person.at) world.stage.flyTo(person.at);
          }}
        >
          {person.name.slice(0, 1).toUpperCase()}
          {person.editing && <i />}
        </button>
      ))}
      {others.length > 5 && <em>+{others.length - 5}</em>}
    </span>
  );
}

export function StatusPill(): ReactElement {
  const status = useStatus();
  const words = useWords();
  return (
    <span
      className="status"
      data-testid="status"
      data-connection={status.connection}
      data-version={status.version}
      data-pending={status.pending}
      data-engine={status.engine}
      data-storage={status.storage}
      title={status.error ? status.error.message : `${status.engine}, ${status.role ?? 'editor'}`}
    >
      <i />
      <b>{words.connection[status.connection]}</b>
      <span>v{status.version.toLocaleString(words.language)}</span>
      {status.pending > 0 && <em>{words.waiting(status.pending)}</em>}
      {status.storage === 'session' && status.pending > 0 && <em>{words.forSession}</em>}
      {status.storage === 'memory' && (
        <em title={words.inMemoryHint} data-testid="in-memory">
          {words.inMemory}
        </em>
      )}
    </span>
  );
}

function LanguageSwitch(): ReactElement {
  const words = useWords();
  return (
    <button
      type="button"
      className="bar-button quiet"
      lang={words.language === 'en' ? 'zh' : 'en'}
      onClick={otherLanguage}
      data-testid="language"
    >
      {words.other}
    </button>
  );
}

function ThemeSwitch(): ReactElement {
  const { theme } = useApp();
  const now = useCell(theme);
  const words = useWords();
  const dark = now === DARK;
  return (
    <IconButton
      label={dark ? words.day : words.night}
      icon={dark ? ICONS.day : ICONS.night}
      onClick={() => theme.set(dark ? LIGHT : DARK)}
      data-testid="theme"
      data-theme={now.name}
    />
  );
}
