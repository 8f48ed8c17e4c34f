/** The history: who changed what and when. Users can view, compare, name, restore and fork any version. */
import { GitFork } from 'lucide-react';
import { useEffect, useState, type ReactElement } from 'react';
import { useStatus, useUndo } from 'sharelite/react';
import { siteAddress } from '../address';
import { useApp, useSiteNames } from '../app/context';
import { Button, dialog } from '../app/controls';
import { fork, NameDialog, namesOfCopy } from '../app/siteProjects';
import { messageOf, notify, report } from '../app/Toasts';
import { useCell } from '../cell';
import { formatTime, t } from '../language';
import { Changes } from './Changes';
import { Forks } from './Forks';
import { historyOf, readTimeline, showVersion, useAnswer, type Period } from './history';

const PAGE_SIZE = 100;
/** Other users may commit many times per second. */
const REFRESH_MS = 500;

const titleOf = ({ name, version }: Period): string => name ?? t('Version {version}', { version });

export function Versions(): ReactElement {
  const app = useApp();
  const { store } = app;
  const { version, connection } = useStatus();
  const shown = useCell(app.editing.pastVersion)?.version;
  const [limit, setLimit] = useState(PAGE_SIZE);
  const [refreshes, setRefreshes] = useState(0);
  const [knownVersion, setKnownVersion] = useState(version);
  useEffect(() => {
    const timer = setInterval(() => setKnownVersion(store.status.version), REFRESH_MS);
    return () => clearInterval(timer);
  }, [store]);
  const { value, error } = useAnswer(() => readTimeline(app, limit), [limit, knownVersion, refreshes, connection]);
  const periods = value?.periods ?? [];
  async function name(form: FormData): Promise<void> {
    await historyOf(app)
      .name(String(form.get('name')), shown)
      .catch(report);
    setRefreshes(refreshes + 1);
  }
  return (
    <>
      {store.canWrite() && (
        <form className="row tools" action={name}>
          <input
            className="input"
            name="name"
            required
            placeholder={t('Name this version')}
            aria-label={t('Name this version')}
          />
          <Button type="submit">{t('Save')}</Button>
        </form>
      )}
      <div className="versions" data-testid="versions">
        <Forks />
        {error !== undefined && <p className="note">{messageOf(error)}</p>}
        <ol className="timeline">
          {periods.map((period, index) => {
            const isShown = shown === undefined ? index === 0 : period.before < shown && shown <= period.version;
            const by = period.by === 'local' ? t('This computer') : period.by;
            return (
              <li key={period.before} data-named={period.name && true}>
                <button
                  type="button"
                  aria-current={isShown}
                  onClick={() => showVersion(app, index > 0 ? period.version : undefined).catch(report)}
                >
                  <b>{index === 0 && !period.name ? t('Now') : titleOf(period)}</b>
                  <small>{[period.note, formatTime(period.at), by].filter(Boolean).join(' · ')}</small>
                </button>
                {isShown && <Comparison period={period} others={periods.filter((other) => other !== period)} />}
              </li>
            );
          })}
        </ol>
        {value?.hasMore && <Button onClick={() => setLimit(limit + PAGE_SIZE)}>{t('Show more')}</Button>}
      </div>
    </>
  );
}

function Comparison({ period, others }: { period: Period; others: Period[] }): ReactElement {
  // There is nothing before the first version.
  const [other, setOther] = useState(Math.max(1, period.before));
  return (
    <>
      {others.length > 0 && (
        <select
          className="input"
          aria-label={t('Compare with')}
          value={other}
          onChange={(event) => setOther(Number(event.target.value))}
        >
          {!others.some(({ version }) => version === other) && <option value={other}>{t('Compare with')}</option>}
          {others.map((each) => (
            <option key={each.version} value={each.version}>
              {t('Compared with {name}', { name: titleOf(each) })}
            </option>
          ))}
        </select>
      )}
      <Changes from={Math.min(other, period.version)} to={Math.max(other, period.version)} />
    </>
  );
}

/** Above the scene while it shows a past version. */
export function PastBanner(): ReactElement | null {
  const app = useApp();
  const { manager } = useUndo();
  const names = namesOfCopy(useSiteNames());
  const version = useCell(app.editing.pastVersion)?.version;
  if (version === undefined) return null;
  const restore = async (): Promise<void> => {
    const result = await historyOf(app).rollback(version);
    await showVersion(app, undefined);
    if (result.changed) await manager.adopt(result.version);
    notify(t('Restored version {version}', { version }));
  };
  const askToFork = (): void =>
    dialog.set(
      <NameDialog
        title={t('Fork this version')}
        names={names}
        onSubmit={async (chosen) => location.assign(siteAddress((await fork(app.store.project, chosen, version)).id))}
      />,
    );
  return (
    <div className="banner" role="status" data-testid="past">
      <span>{t('Version {version}, as it was', { version })}</span>
      <Button icon={GitFork} onClick={askToFork}>
        {t('Fork this version')}
      </Button>
      {app.store.canWrite() && <Button onClick={() => restore().catch(report)}>{t('Restore')}</Button>}
      <Button primary onClick={() => showVersion(app, undefined)}>
        {t('Back to now')}
      </Button>
    </div>
  );
}
