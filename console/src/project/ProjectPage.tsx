import { lazy, Suspense, useEffect, useMemo } from 'react';
import { createHistory } from 'sharelite';
import { RejectedEditList, StoreProvider, SyncStatus, useStatus, useUndo } from 'sharelite/react';
import type { OnDemandStore } from 'sharelite/tables';
import { clientOptions, titleOf, usePolled, type ProjectInfo } from '../app/api';
import { href, route } from '../app/route';
import { PageError } from '../app/SignIn';
import { language } from '../app/state';
import { t } from '../app/text';
import { ContractPage } from '../contract/ContractPage';
import { currentTable, DataPage, topTables } from '../data/DataPage';
import { tableTitle } from '../data/titles';
import { FeedPage } from '../history/FeedPage';
import { HistoryPage } from '../history/HistoryPage';
import { SqlPage } from '../sql/SqlPage';
import { Avatars } from '../ui/controls';
import { Icon, IconButton } from '../ui/Icon';
import { attempt, Empty, ErrorBoundary, ErrorMessage, Loading, notify } from '../ui/messages';
import { Breadcrumb } from '../workspaces/WorkspaceList';
import { DEFAULT_WORKSPACE } from '../workspaces/workspaces';
import { ProjectContext, useLiveQueries, useOnDemandStore, useSchema } from './context';
import { isPartlyHidden, roleLabel } from './roles';
import { LeaveProject, SettingsPage } from './SettingsPage';
import { ShareButton } from './ShareButton';
import { ViewAsPage } from './ViewAsPage';

const FilesPage = lazy(async () => ({ default: (await import('../files/FilesPage')).FilesPage }));

const DEMO_CONTRACT = 'building-site';

const SECTIONS = [
  { name: 'data', label: 'Data', icon: 'table', Page: DataPage },
  { name: 'files', label: 'Files', icon: 'file', Page: FilesPage },
  { name: 'history', label: 'History', icon: 'history', Page: HistoryPage },
  { name: 'contract', label: 'Contract', icon: 'contract', Page: ContractPage },
  { name: 'sql', label: 'SQL', icon: 'sql', Page: SqlPage },
  { name: 'feed', label: 'Changefeed', icon: 'feed', Page: FeedPage },
  { name: 'view-as', label: 'View as', icon: 'eye', Page: ViewAsPage },
  // Settings also work for a project whose files cannot be read.
  { name: 'settings', label: 'Settings', icon: 'settings', Page: undefined },
] as const;

export function ProjectPage({ id }: { id: string }) {
  const { data, error } = usePolled<ProjectInfo>(`v1/projects/${id}`);
  if (data && isPartlyHidden(data)) return <PartlyHiddenProject project={data} />;
  return data ? (
    <Project project={data} error={error} />
  ) : (
    <main>
      <div className="page">{error ? <PageError error={error} /> : <Loading />}</div>
    </main>
  );
}

/** The console reads with SQL on the server, which a role that hides something cannot use. */
function PartlyHiddenProject({ project }: { project: ProjectInfo }) {
  return (
    <main>
      <title>{`${titleOf(project)} · Sharelite`}</title>
      <div className="page">
        <Empty icon="eye" title={t('Open “{title}” in its application', { title: titleOf(project) })}>
          <p>
            {t('Your role ({role}) shows only a part of this project, and the console needs all of it.', {
              role: roleLabel(project.role),
            })}
          </p>
          {project.contract === DEMO_CONTRACT && <a href={`demo/?project=${project.id}`}>{t('Open demo')}</a>}
        </Empty>
        {project.member && <LeaveProject project={project} />}
      </div>
    </main>
  );
}

function Project({ project, error }: { project: ProjectInfo; error: Error | null }) {
  const { id, size } = project;
  const { path, query } = route.use();
  const section = SECTIONS.find(({ name }) => name === path[2]) ?? SECTIONS[0];
  const { data: schema, error: schemaError } = useSchema(
    id,
    section.name === 'data' ? Number(query.at) || undefined : undefined,
  );
  const { onDemand, error: storeError } = useOnDemandStore(id, size !== null);
  const store = onDemand?.store;
  const history = useMemo(() => createHistory(clientOptions(id)), [id]);
  // Queries that failed while the server was away run again when it is back.
  useLiveQueries(id, error ? null : project.version, store);
  const isEditor = project.role === 'editor' || project.role === 'owner';
  const clientLanguage = language.get() === 'zh' ? 'zh' : 'en';
  return (
    <div className="split">
      <title>{`${titleOf(project)} · Sharelite`}</title>
      <aside>
        <nav aria-label={titleOf(project)}>
          {SECTIONS.filter(({ name }) => isEditor || name !== 'files').map(({ name, label, icon }) => (
            <a key={name} href={href(`projects/${id}/${name}`)} aria-current={name === section.name}>
              <Icon name={icon} />
              {t(label)}
            </a>
          ))}
        </nav>
        {schema && (
          <nav aria-label={t('Tables')} className={section.name === 'data' ? 'tables' : 'tables wide-only'}>
            <small className="soft wide-only">{t('Tables')}</small>
            {topTables(schema).map((table) => (
              <a
                key={table.name}
                title={table.name}
                href={href(`projects/${id}/data`, { table: table.name, at: query.at })}
                aria-current={section.name === 'data' && table === currentTable(schema, query.table)}
              >
                {tableTitle(table)}
              </a>
            ))}
          </nav>
        )}
      </aside>
      <main>
        <header className="row bar">
          {project.workspace !== DEFAULT_WORKSPACE && project.by !== null && (
            <Breadcrumb workspace={project.workspace} />
          )}
          <h1>{titleOf(project)}</h1>
          <span className={project.role === 'owner' ? 'badge wide-only' : 'badge'}>{roleLabel(project.role)}</span>
          <span className="soft grow">
            {project.contract === DEMO_CONTRACT && (
              <a href={`demo/?project=${id}`} target="_blank" rel="noopener">
                {t('Open demo')}
              </a>
            )}
          </span>
          <div className="row tools">
            <Avatars project={project} />
            {onDemand && (
              <StoreProvider store={onDemand.store}>
                <SyncStatus className="sync soft" language={clientLanguage} />
                <UndoButtons onDemand={onDemand} />
              </StoreProvider>
            )}
            {project.role === 'owner' && <ShareButton project={id} />}
          </div>
        </header>
        <ErrorMessage error={error ?? (project.problem ? { message: project.problem } : (schemaError ?? storeError))} />
        {store && (
          <StoreProvider store={store}>
            <RejectedEditList className="notice bad" language={clientLanguage} />
          </StoreProvider>
        )}
        {!section.Page ? (
          <SettingsPage project={project} />
        ) : schema ? (
          <ProjectContext value={{ project, schema, history, onDemand, isEditor }}>
            <ErrorBoundary key={`${section.name} ${query.table}`}>
              <Suspense fallback={<Loading />}>
                <section.Page />
              </Suspense>
            </ErrorBoundary>
          </ProjectContext>
        ) : (
          !schemaError && <Loading />
        )}
      </main>
    </div>
  );
}

function UndoButtons({ onDemand }: { onDemand: OnDemandStore }) {
  const isOnline = useStatus().connection === 'online';
  const canWrite = onDemand.store.canWrite();
  const { canUndo, canRedo, manager } = useUndo();
  const run = (step: 'undo' | 'redo') =>
    isOnline &&
    attempt(async () => {
      await onDemand.prepareUndo();
      reportSkipped(manager[step]().skipped);
    });
  useEffect(() => manager.subscribe(reportSkipped), [manager]);
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      const isTyping = (event.target as Element).closest(
        'input:not([type=checkbox]), textarea, [contenteditable], dialog',
      );
      if (!canWrite || isTyping || !(event.ctrlKey || event.metaKey) || event.key.toLowerCase() !== 'z') return;
      event.preventDefault();
      run(event.shiftKey ? 'redo' : 'undo');
    };
    addEventListener('keydown', onKeyDown);
    return () => removeEventListener('keydown', onKeyDown);
  });
  return (
    canWrite && (
      <span>
        <IconButton icon="undo" label={t('Undo')} disabled={!canUndo || !isOnline} onClick={() => run('undo')} />
        <IconButton icon="redo" label={t('Redo')} disabled={!canRedo || !isOnline} onClick={() => run('redo')} />
      </span>
    )
  );
}

function reportSkipped(skipped: { path: string }[]): void {
  if (skipped.length === 0) return;
  const paths = skipped.slice(0, 5).map(({ path }) => path);
  notify(t('Kept because of later changes: {paths}', { paths: paths.join(', ') }));
}
