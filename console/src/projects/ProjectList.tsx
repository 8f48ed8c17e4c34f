import { useState } from 'react';
import { json, statusOf, useContracts, useProjects, useUser, type ProjectInfo } from '../app/api';
import { href } from '../app/route';
import { PageError } from '../app/SignIn';
import { formatBytes, formatTime, t } from '../app/text';
import { parseJson } from '../data/values';
import { Avatars } from '../ui/controls';
import { DialogButton, Form, NameField, PublicField } from '../ui/Dialog';
import { Icon } from '../ui/Icon';
import { Empty, ErrorMessage, Loading } from '../ui/messages';
import { ImportButton, Imports } from './Imports';

const PAGE_SIZE = 100;
const SAMPLE = `import { openStore } from 'sharelite';
const store = await openStore({ project: 'name:plan', contract: 'todo' });`;

export const openProject = (id: string): void => location.assign(href(`projects/${id}`));

export function ProjectList() {
  const { data, error } = useProjects();
  const canCreate = useUser().data?.can_create;
  const [filter, setFilter] = useState('');
  const [limit, setLimit] = useState(PAGE_SIZE);
  if (statusOf(error) === 401)
    return (
      <main>
        <PageError error={error} />
      </main>
    );
  const projects = data?.projects ?? [];
  const matches = projects
    .filter(({ name }) => name.toLowerCase().includes(filter.trim().toLowerCase()))
    .sort((a, b) => a.name.localeCompare(b.name));
  const total = (of: 'size' | 'connections') => projects.reduce((sum, project) => sum + (project[of] ?? 0), 0);
  return (
    <main>
      <div className="page">
        <div className="row">
          <div className="grow">
            <h1>{t('Projects')}</h1>
            {data && (
              <p className="soft">
                {t('{n} project|{n} projects', { n: projects.length })} · {formatBytes(total('size'))} ·{' '}
                {t('{n} online', { n: total('connections') })}
              </p>
            )}
          </div>
          <input
            type="search"
            placeholder={t('Filter by name')}
            aria-label={t('Filter by name')}
            value={filter}
            onChange={({ target }) => setFilter(target.value)}
          />
          {canCreate && <ImportButton />}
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
              <NewProject />
            </DialogButton>
          )}
        </div>
        <Imports />
        <ErrorMessage error={error} />
        {!data && !error && <Loading />}
        {data?.projects.length === 0 && (
          <Empty icon="table" title={t('No projects yet')}>
            {canCreate && (
              <>
                <p>
                  {t(
                    'A project is one SQLite database with its full history. Create one here, drop a SQLite file, or use code:',
                  )}
                </p>
                <pre>{SAMPLE}</pre>
              </>
            )}
          </Empty>
        )}
        {projects.length > 0 && (
          <div className="card">
            <table className="list projects" aria-label={t('Projects')}>
              <thead>
                <tr>
                  <th>{t('Name')}</th>
                  <th>{t('Online')}</th>
                  <th className="number wide-only">{t('Version')}</th>
                  <th className="number">{t('Size')}</th>
                  <th className="number wide-only">{t('Last change')}</th>
                </tr>
              </thead>
              <tbody>
                {matches.slice(0, limit).map((project) => (
                  <ProjectRow key={project.id} project={project} />
                ))}
              </tbody>
            </table>
          </div>
        )}
        {matches.length > limit && (
          <button className="more" onClick={() => setLimit(limit + PAGE_SIZE)}>
            {t('Show more')}
          </button>
        )}
      </div>
    </main>
  );
}

function ProjectRow({ project }: { project: ProjectInfo }) {
  const source = project.contract ?? t('own contract');
  return (
    <tr>
      <td>
        <a href={href(`projects/${project.id}`)}>{project.name}</a>{' '}
        {project.public && <span className="badge">{t('public')}</span>}
        <small className={project.problem ? 'error' : 'soft'}>
          {project.problem ?? `${source} · ${t('by {user}', { user: project.by })}`}
        </small>
      </td>
      <td>
        <Avatars users={project.users} />
      </td>
      <td className="number wide-only">{project.version?.toLocaleString()}</td>
      <td className="number">{project.size !== null && formatBytes(project.size)}</td>
      <td className="number wide-only">{project.updated !== null && formatTime(project.updated)}</td>
    </tr>
  );
}

function NewProject() {
  const { data, error } = useContracts();
  // `none`, `own`, or `=` and the name of a contract.
  const [choice, setChoice] = useState('none');
  const create = (field: (name: string) => string) => {
    const contract = choice === 'own' ? parseJson(field('document')) : choice === 'none' ? undefined : choice.slice(1);
    return json<ProjectInfo>('POST', 'v1/projects', { name: field('name'), public: field('public') !== '', contract });
  };
  return (
    <Form action={t('Create')} onSubmit={create} onSuccess={({ id }) => openProject(id)}>
      <NameField />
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
      <PublicField />
      <ErrorMessage error={error} />
    </Form>
  );
}
