import { useState } from 'react';
import { download, request, usePolled, type ProjectInfo } from '../app/api';
import { formatBytes, formatTime, t } from '../app/text';
import { ActionButton } from '../ui/controls';
import { DialogButton, Form, NameField, PublicField } from '../ui/Dialog';
import { Icon } from '../ui/Icon';
import { ErrorMessage } from '../ui/messages';

const EXPORTS = {
  db: 'Plain SQLite file',
  sql: 'SQL text',
  json: 'JSON tree',
  csv: 'CSV',
  ndjson: 'History (NDJSON)',
} as const;

export function SettingsPage({ project }: { project: ProjectInfo }) {
  const isOwner = project.role === 'owner';
  const update = (change: object) => request('PATCH', `v1/projects/${project.id}`, change);
  return (
    <div className="page">
      <section className="card padded">
        <div className="row">
          <h2 className="grow">{t('Project')}</h2>
          {isOwner && (
            <DialogButton title={t('Rename')}>
              <Form action={t('Rename')} onSubmit={(field) => update({ name: field('name') })}>
                <NameField value={project.name} />
              </Form>
            </DialogButton>
          )}
          {isOwner && (
            <DialogButton title={t('Change access')}>
              <Form action={t('Save')} onSubmit={(field) => update({ public: field('public') !== '' })}>
                <PublicField value={project.public} />
              </Form>
            </DialogButton>
          )}
        </div>
        <dl>
          <dt>ID</dt>
          <dd>
            <code>{project.id}</code>
          </dd>
          <dt>{t('Contract')}</dt>
          <dd>
            {project.contract ?? t('own contract')}{' '}
            {project.outdated && <span className="badge warning">{t('outdated')}</span>}
          </dd>
          <dt>{t('Access')}</dt>
          <dd>{t(project.public ? 'Anyone can read it' : 'As set by tokens and the server')}</dd>
          <dt>{t('Created')}</dt>
          <dd>
            {formatTime(project.created)} · {project.by}
          </dd>
          <dt>{t('Version')}</dt>
          <dd>{project.version?.toLocaleString()}</dd>
          <dt>{t('Size')}</dt>
          <dd>{project.size !== null && formatBytes(project.size)}</dd>
          <dt>{t('Online')}</dt>
          <dd>
            {project.users.join(', ')}{' '}
            <span className="badge">{t('{n} connection|{n} connections', { n: project.connections })}</span>
          </dd>
        </dl>
      </section>
      <section className="card padded">
        <h2>{t('Export')}</h2>
        <div className="row">
          <ActionButton action={() => download(project, 'db', 'db')}>
            <Icon name="download" />
            {t('Download .db')}
          </ActionButton>
          {Object.entries(EXPORTS).map(([format, label]) => (
            <ActionButton key={format} action={() => download(project, `export?format=${format}`, format)}>
              {t(label)}
            </ActionButton>
          ))}
          <ActionButton action={() => download(project, 'export?format=csv&excel=true', 'csv')}>
            {t('CSV for Excel')}
          </ActionButton>
        </div>
      </section>
      <Snapshots project={project} />
      {isOwner && (
        <section className="card padded">
          <div className="row spread">
            <h2>{t('Delete project')}</h2>
            <DialogButton className="danger" label={t('Delete')} title={t('Delete “{name}”?', { name: project.name })}>
              <DeleteProject project={project} />
            </DialogButton>
          </div>
          <p className="soft">
            {t('This deletes the project with its whole history and disconnects its users. It cannot be undone.')}
          </p>
        </section>
      )}
    </div>
  );
}

function Snapshots({ project }: { project: ProjectInfo }) {
  const { data, error } = usePolled<{ snapshots: { version: number; hash: string }[] }>(
    `v1/projects/${project.id}/snapshots`,
  );
  return (
    <section className="card padded" aria-label={t('Snapshots')}>
      <h2>
        {t('Snapshots')} {data && <span className="badge">{data.snapshots.length}</span>}
      </h2>
      <p className="soft">
        {t(
          'Read-only SQLite files that the server publishes after changes. You can download any other version from the history.',
        )}
      </p>
      <ErrorMessage error={error} />
      <div className="row">
        {data?.snapshots.slice(0, 12).map(({ version, hash }) => (
          <ActionButton key={hash} title={hash} action={() => download(project, `db?version=${version}`, 'db')}>
            <Icon name="download" />
            {t('Version {n}', { n: version })}
          </ActionButton>
        ))}
      </div>
    </section>
  );
}

function DeleteProject({ project }: { project: ProjectInfo }) {
  const [typed, setTyped] = useState('');
  return (
    <Form
      danger
      action={t('Delete')}
      disabled={typed !== project.name}
      onSubmit={() => request('DELETE', `v1/projects/${project.id}`)}
      onSuccess={() => location.assign('#/')}
    >
      <p>{t('This deletes the project with its whole history and disconnects its users. It cannot be undone.')}</p>
      <label>
        {t('Type its name to confirm')}
        <input autoComplete="off" value={typed} onChange={({ target }) => setTyped(target.value)} />
      </label>
    </Form>
  );
}
