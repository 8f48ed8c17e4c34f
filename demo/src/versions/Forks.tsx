/** The forks of this site and its origin, whose changes can be merged into it. */
import { GitFork } from 'lucide-react';
import type { ReactElement } from 'react';
import type { Project } from 'sharelite';
import { useProjects, useUndo } from 'sharelite/react';
import { siteAddress } from '../address';
import { fieldOf, useApp, useCanEdit } from '../app/context';
import { Button, Dialog, dialog } from '../app/controls';
import { namesOf } from '../app/siteProjects';
import { messageOf, notify } from '../app/Toasts';
import { t } from '../language';
import { projects } from '../network';
import { nameOf } from '../site/rows';
import { historyOf, useAnswer } from './history';

export function Forks(): ReactElement {
  const { store } = useApp();
  const canEdit = useCanEdit();
  const all = useProjects(projects, { sort: '-created', limit: 200 }).projects;
  const origin = all.find(({ id }) => id === store.project)?.meta.origin;
  const related = all.filter(({ id, meta }) => meta.origin === store.project || id === origin);
  return (
    <ul className="forks">
      {related.map((site) => (
        <li key={site.id} className="row">
          <GitFork aria-hidden />
          <a href={siteAddress(site.id)}>
            {nameOf(namesOf(site))}
            <small>{site.id === origin ? t('Origin') : t('Fork')}</small>
          </a>
          <Button disabled={!canEdit} onClick={() => dialog.set(<Merge source={site} />)}>
            {t('Merge')}
          </Button>
        </li>
      ))}
    </ul>
  );
}

function Merge({ source }: { source: Project }): ReactElement {
  const app = useApp();
  const { store } = app;
  const { manager } = useUndo();
  const name = nameOf(namesOf(source));
  const { value, error } = useAnswer(() => historyOf(app).previewMerge(source.id, { prefer: 'theirs' }), []);
  const hasChanges = Object.keys(value?.rows ?? {}).length > 0;
  // A fork has a name of its own, which is no conflict for the user.
  const conflicts = value?.conflicts.filter(
    ({ table, property }) => table !== 'site' || !/name$/i.test(property ?? ''),
  );

  async function merge(form: FormData): Promise<void> {
    const { name: own, chineseName } = store.get('site')!;
    const prefer = form.get('prefer') === 'theirs' ? 'theirs' : 'ours';
    const { version, changed } = await historyOf(app).merge(source.id, { prefer });
    const endStep = manager.group();
    try {
      if (changed) await manager.adopt(version);
    } finally {
      store.set('site', { name: own, chineseName });
      endStep();
    }
    notify(t('Merged {name}', { name }));
  }
  return (
    <Dialog title={t('Merge {name}', { name })} submit={hasChanges ? t('Merge') : undefined} onSubmit={merge}>
      {error !== undefined && <p role="alert">{messageOf(error)}</p>}
      {value && (
        <p>
          {hasChanges
            ? t('These changes come into this site, which keeps its name:')
            : t('There is nothing new to merge.')}
        </p>
      )}
      {Object.entries(value?.rows ?? {}).map(([table, counts]) => (
        <div key={table}>
          <b>{fieldOf(app, table.split('.')[0]!).title}</b>
          <small>{t('{inserted} added, {updated} changed, {deleted} deleted', counts)}</small>
        </div>
      ))}
      {!!conflicts?.length && (
        <label>
          {t('Both sites have changed the same values. Conflicts: {count}', { count: conflicts.length })}
          <select className="input" name="prefer">
            <option value="ours">{t('Keep the values of this site')}</option>
            <option value="theirs">{t('Take the values of {name}', { name })}</option>
          </select>
        </label>
      )}
    </Dialog>
  );
}
