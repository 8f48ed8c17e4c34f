import { useState } from 'react';
import {
  projectsClient,
  nameIn,
  SERVER,
  statusOf,
  titleOf,
  useContracts,
  useProjects,
  useUser,
  type ProjectInfo,
} from '../app/api';
import { href, route, setQuery } from '../app/route';
import { PageError } from '../app/SignIn';
import { formatBytes, formatDate, formatTime, t } from '../app/text';
import { parseObject } from '../data/values';
import { Avatars, MoreButton, Preview, SearchBox } from '../ui/controls';
import { DialogButton, Form, type ReadField } from '../ui/Dialog';
import { Icon } from '../ui/Icon';
import { Empty, ErrorMessage, Loading, MissingNotice } from '../ui/messages';
import { canCreateIn, DEFAULT_WORKSPACE, roleIn, useWorkspaceLabel, useWorkspaces } from '../workspaces/workspaces';
import { ImportButton, Imports } from './Imports';
import { readTitleAndName, TitleAndName, WorkspaceField } from './projectFields';

const sample = (workspace = DEFAULT_WORKSPACE) => `import { openStore } from 'sharelite';
const store = await openStore({ project: 'name:${workspace === DEFAULT_WORKSPACE ? '' : `${workspace}/`}plan', contract: 'todo' });`;

export const openProject = (id: string): void => location.assign(href(`projects/${id}`));

/** The projects of a workspace, or without one, all that the user can open. */
export function ProjectList({ workspace }: { workspace: string | undefined }) {
  const { q = '', sort = 'title' } = route.use().query;
  const { projects, error, missing, loadMore } = useProjects(workspace, q.trim(), sort);
  const user = useUser().data;
  const { isSimple, isLoading } = useWorkspaces();
  const label = useWorkspaceLabel();
  if ([401, 403].includes(statusOf(error) ?? 0)) return <PageError error={error} />;
  if (isLoading) return <Loading />;
  const canCreate = workspace === undefined ? user?.can_create : canCreateIn(user, workspace);
  const heading = workspace === undefined ? t(isSimple ? 'Projects' : 'All projects') : label(workspace);
  return (
    <div className="page">
      {workspace !== undefined && <title>{`${heading} · Sharelite`}</title>}
      <div className="row">
        <div className="grow heading">
          <h1>{heading}</h1>
          {projects && <p className="soft">{summary(projects, loadMore !== undefined)}</p>}
        </div>
        {workspace !== undefined && roleIn(user, workspace) === 'owner' && (
          <a className="button" href={href(`workspaces/${workspace}/settings`)} title={t('Settings')}>
            <Icon name="settings" />
            <span className="wide-only">{t('Settings')}</span>
          </a>
        )}
        <SearchBox label={t('Search by title')} value={q} onChange={(text) => setQuery({ q: text })} />
        {canCreate && <ImportButton workspace={workspace} />}
        {canCreate && (
          <DialogButton
            className="primary"
            title={t('New project')}
            label={
              <>
                <Icon name="plus" />
                {t('New project')}
              </>
            }
          >
            <NewProject workspace={workspace} />
          </DialogButton>
        )}
      </div>
      <Imports />
      <ErrorMessage error={error} />
      <MissingNotice missing={missing} />
      {!projects && !error && <Loading />}
      {projects?.length === 0 && !missing && (
        <Empty icon="table" title={t(q ? 'No project has this in its title' : 'No projects yet')}>
          {!q && canCreate && (
            <>
              <p>
                {t(
                  'A project is one SQLite database with its full history. Create one here, drop a SQLite file, or use code:',
                )}
              </p>
              <pre>{sample(workspace)}</pre>
            </>
          )}
          {!q && user && !user.can_create && <p>{t('Projects that are shared with you appear here.')}</p>}
        </Empty>
      )}
      {projects && projects.length > 0 && (
        <div className="card">
          <table className="list projects" aria-label={t('Projects')}>
            <thead>
              <tr>
                <SortHeader label={t('Title')} first="title" second="-title" sort={sort} />
                <th>{t('Online')}</th>
                <th className="number wide-only">{t('Version')}</th>
                <th className="number wide-only">{t('Size')}</th>
                <th className="number wide-only">{t('Last change')}</th>
                <SortHeader className="number" label={t('Created')} first="-created" second="created" sort={sort} />
              </tr>
            </thead>
            <tbody>
              {projects.map((project) => (
                <ProjectRow
                  key={project.id}
                  project={project}
                  workspace={
                    workspace === undefined && !(isSimple && project.workspace === DEFAULT_WORKSPACE)
                      ? label(project.workspace)
                      : undefined
                  }
                />
              ))}
            </tbody>
          </table>
        </div>
      )}
      <MoreButton action={loadMore} />
    </div>
  );
}

/** Totals are known only when the list is complete. */
function summary(projects: ProjectInfo[], hasMore: boolean): string {
  if (hasMore) return t('More than {n} projects', { n: projects.length });
  const total = (of: 'size' | 'connections') => projects.reduce((sum, project) => sum + (project[of] ?? 0), 0);
  return [
    t('{n} project|{n} projects', { n: projects.length }),
    formatBytes(total('size')),
    t('{n} online', { n: total('connections') }),
  ].join(' · ');
}

/** `first`, `second`: the orders after one click and after two. `sort`: the current one. */
function SortHeader({
  label,
  first,
  second,
  sort,
  className,
}: {
  label: string;
  first: string;
  second: string;
  sort: string;
  className?: string;
}) {
  const direction = sort.startsWith('-') ? 'descending' : 'ascending';
  const isCurrent = sort === first || sort === second;
  return (
    <th className={className} aria-sort={isCurrent ? direction : undefined}>
      <button onClick={() => setQuery({ sort: sort === first ? second : first })}>
        {label}
        {isCurrent && <Icon name={direction === 'ascending' ? 'up' : 'down'} />}
      </button>
    </th>
  );
}

/** The server returns a path from its own root. A proxy may serve it below another path. */
const onServer = (url: string): string => SERVER + url.slice(url.indexOf('v1/assets/'));

function ProjectRow({ project, workspace }: { project: ProjectInfo; workspace: string | undefined }) {
  const details = [
    workspace,
    project.contract ?? t('own contract'),
    project.by && t('by {user}', { user: nameIn(project, project.by) }),
  ];
  return (
    <tr>
      <td>
        {project.thumbnail && <Preview url={onServer(project.thumbnail)} icon="image" />}
        <a href={href(`projects/${project.id}`)}>{titleOf(project)}</a>{' '}
        {project.public && <span className="badge">{t('public')}</span>}
        <small className={project.problem ? 'error' : 'soft'}>
          {project.problem ?? details.filter(Boolean).join(' · ')}
        </small>
      </td>
      <td>
        <Avatars project={project} />
      </td>
      <td className="number wide-only">{project.version?.toLocaleString()}</td>
      <td className="number wide-only">{project.size !== null && formatBytes(project.size)}</td>
      <td className="number wide-only">{project.updated !== null && formatTime(project.updated)}</td>
      <td className="number">{formatDate(project.created)}</td>
    </tr>
  );
}

function NewProject({ workspace }: { workspace: string | undefined }) {
  const { data, error } = useContracts();
  // `none`, `own`, or `=` and the name of a contract.
  const [choice, setChoice] = useState('none');
  const create = (field: ReadField) => {
    const contract =
      choice === 'own' ? parseObject(field('document')) : choice === 'none' ? undefined : choice.slice(1);
    return projectsClient().create({
      ...readTitleAndName(field),
      workspace: workspace ?? field('workspace'),
      public: field('public') !== '',
      contract,
    });
  };
  return (
    <Form action={t('Create')} onSubmit={create} onSuccess={({ id }) => openProject(id)}>
      <TitleAndName />
      {workspace === undefined && <WorkspaceField />}
      <label>
        {t('Contract')}
        <select value={choice} onChange={({ target }) => setChoice(target.value)}>
          <option value="none">{t('None: create tables with SQL')}</option>
          {data?.contracts.map(({ name, version }) => (
            <option key={name} value={`=${name}`}>
              {name} · {t('Version {n}', { n: version })}
            </option>
          ))}
          <option value="own">{t('Paste a document…')}</option>
        </select>
      </label>
      {choice === 'own' && (
        <label>
          JSON Schema
          <textarea
            name="document"
            className="code"
            rows={9}
            spellCheck={false}
            placeholder='{"type": "object", "properties": { … }}'
          />
        </label>
      )}
      <label className="check">
        <input type="checkbox" name="public" />
        {t('Anyone who knows its ID can read it')}
      </label>
      <ErrorMessage error={error} />
    </Form>
  );
}
