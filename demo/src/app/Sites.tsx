/** The start page: the user's sites. It needs neither three.js nor SQLite. */
import { Building2, Copy, Pencil, Plus, Trash2 } from 'lucide-react';
import { useEffect, type ReactElement } from 'react';
import type { Project } from 'sharelite';
import { useProjects } from 'sharelite/react';
import { siteAddress } from '../address';
import { useCell } from '../cell';
import { formatTime, t } from '../language';
import { projects } from '../network';
import { nameOf, type Names } from '../site/rows';
import { remember, remembered } from '../storage';
import { Button, Dialog, dialog, Menu, useAppearanceActions } from './controls';
import { Failure } from './Failure';
import { IconButton } from './IconButton';
import { CONTRACT, fork, NameDialog, namesOf, namesOfCopy, rename } from './siteProjects';

async function createSite(names: Names): Promise<void> {
  const { id } = await rename(await projects.create({ contract: CONTRACT, title: names.name }), names);
  location.assign(siteAddress(id));
}

export function Sites(): ReactElement {
  const { projects: all, error, isLoading, hasMore, loadMore, reload } = useProjects(projects);
  const appearance = useAppearanceActions();
  const openDialog = useCell(dialog);
  useEffect(() => {
    if (!isLoading && !error) remember('sites', all);
  }, [all, isLoading, error]);
  const isOffline = Object(error).code === 'unreachable';
  const listed = isOffline ? (remembered().sites as Project[] | undefined) : all;
  if (!listed || (error && !isOffline)) return <Failure error={error} />;
  return (
    <main className="sites" aria-busy={isLoading}>
      <title>{t('Sites')}</title>
      <header className="row">
        <Building2 aria-hidden />
        <b>{t('Sharelite site editor')}</b>
        {appearance.map(({ label, icon, run }, index) => (
          <IconButton key={index} label={label} icon={icon} onClick={run} />
        ))}
      </header>
      <h1>{t('Sites')}</h1>
      <p>
        {isOffline
          ? t('You are offline. Sites that you have opened before still work.')
          : t('Each site is one SQLite database that your team edits together, online or offline.')}
      </p>
      <ul>
        {listed.map((site) => site.contract === CONTRACT && <Card key={site.id} site={site} reload={reload} />)}
        <li className="new-site" hidden={isLoading && listed.length === 0}>
          <Button icon={Plus} onClick={() => dialog.set(<NameDialog title={t('New site')} onSubmit={createSite} />)}>
            {t('New site')}
          </Button>
        </li>
      </ul>
      {hasMore && <Button onClick={loadMore}>{t('Show more')}</Button>}
      {openDialog}
    </main>
  );
}

function Card({ site, reload }: { site: Project; reload(): Promise<void> }): ReactElement {
  const names = namesOf(site);
  const name = nameOf(names);
  const askNames = (title: string, names: Names, save: (names: Names) => Promise<unknown>): void =>
    dialog.set(<NameDialog title={title} names={names} onSubmit={(chosen) => save(chosen).then(reload)} />);
  const askToDelete = (): void =>
    dialog.set(
      <Dialog title={name} submit={t('Delete')} onSubmit={() => projects.remove(site.id).then(reload)}>
        <p>{t('Delete this site with its files and versions? You cannot undo this.')}</p>
      </Dialog>,
    );
  const isOwner = site.role === 'owner';
  const actions = [
    {
      label: t('Duplicate'),
      icon: Copy,
      run: () => askNames(t('Duplicate'), namesOfCopy(names), (chosen) => fork(site.id, chosen)),
    },
    isOwner && {
      label: t('Rename'),
      icon: Pencil,
      run: () => askNames(t('Rename'), names, (chosen) => rename(site, chosen)),
    },
    isOwner && { label: t('Delete'), icon: Trash2, run: askToDelete },
  ];
  const details = [site.meta.origin && t('Fork'), site.updated && formatTime(site.updated)];
  return (
    <li className="card">
      <a href={siteAddress(site.id)}>
        <figure>{site.thumbnail ? <img src={site.thumbnail} alt="" /> : <Building2 aria-hidden />}</figure>
        <b>{name}</b>
        <small>{details.filter(Boolean).join(' · ')}</small>
      </a>
      <Menu label={t('Actions for {name}', { name })} actions={actions} />
    </li>
  );
}
