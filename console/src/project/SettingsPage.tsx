import { useState } from 'react';
import { download, nameIn, projectsClient, titleOf, usePolled, useUser, type ProjectInfo } from '../app/api';
import { href, route } from '../app/route';
import { formatBytes, formatList, formatTime, t } from '../app/text';
import { parseObject } from '../data/values';
import { readTitleAndName, TitleAndName } from '../projects/projectFields';
import { ActionButton } from '../ui/controls';
import { ConfirmForm, DialogButton, Field, Form, type ReadField } from '../ui/Dialog';
import { Icon } from '../ui/Icon';
import { ErrorMessage } from '../ui/messages';
import { canCreateIn, roleIn, useWorkspaceLabel } from '../workspaces/workspaces';

const EXPORTS = {
  db: 'Plain SQLite file',
  sql: 'SQL text',
  json: 'JSON tree',
  csv: 'CSV',
  ndjson: 'History (NDJSON)',
} as const;

export function SettingsPage({ project }: { project: ProjectInfo }) {
  const isOwner = project.role === 'owner';
  const label = useWorkspaceLabel();
  return (
    <div className="page">
      <section className="card padded">
        <div className="row">
          <h2 className="grow">{t('Project')}</h2>
          {isOwner && (
            <DialogButton label={t('Edit')} title={t('Edit project')}>
              <EditProject project={project} />
            </DialogButton>
          )}
        </div>
        <dl>
          <dt>{t('Title')}</dt>
          <dd>{titleOf(project)}</dd>
          <dt>{t('Name')}</dt>
          <dd>{project.name ?? <span className="soft">{t('None')}</span>}</dd>
          {project.by !== null && (
            <>
              <dt>{t('Workspace')}</dt>
              <dd>
                <a href={href(`workspaces/${project.workspace}`)}>{label(project.workspace)}</a>
              </dd>
            </>
          )}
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
          <dd>
            {typeof project.public === 'string'
              ? t('Anyone who knows its ID gets the role {role}', { role: project.public })
              : t(project.public ? 'Anyone who knows its ID can read it' : 'Members, links and tokens')}
          </dd>
          <dt>{t('Created')}</dt>
          <dd>
            {[formatTime(project.created), project.by && nameIn(project, project.by)].filter(Boolean).join(' · ')}
          </dd>
          <dt>{t('Version')}</dt>
          <dd>{project.version?.toLocaleString()}</dd>
          <dt>{t('Size')}</dt>
          <dd>{project.size !== null && formatBytes(project.size)}</dd>
          <dt>{t('Online')}</dt>
          <dd>
            {formatList(project.users.map((user) => nameIn(project, user)))}{' '}
            <span className="badge">{t('{n} connection|{n} connections', { n: project.connections })}</span>
          </dd>
          {metaText(project) && (
            <>
              <dt>{t('Metadata')}</dt>
              <dd>
                <code>{JSON.stringify(project.meta)}</code>
              </dd>
            </>
          )}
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
      {project.member && <LeaveProject project={project} />}
      {isOwner && (
        <section className="card padded">
          <div className="row spread">
            <h2>{t('Delete project')}</h2>
            <DialogButton
              className="danger"
              label={t('Delete')}
              title={t('Delete “{name}”?', { name: titleOf(project) })}
            >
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

const metaText = ({ meta }: ProjectInfo): string => (Object.keys(meta).length > 0 ? JSON.stringify(meta, null, 2) : '');

function EditProject({ project }: { project: ProjectInfo }) {
  const [before] = useState(project);
  const user = useUser().data;
  const save = (field: ReadField) => {
    const { title, name } = readTitleAndName(field);
    // Only what the user has changed is sent: an application may have changed the rest in the meantime. The title goes
    // with a new name, because a project without a title shows its name.
    return projectsClient().update(project.id, {
      ...(title !== before.title && { title }),
      ...(name !== before.name && { title, name }),
      ...(field('meta') !== metaText(before) && { meta: parseObject(field('meta') || '{}') }),
    });
  };
  return (
    <Form action={t('Save')} onSubmit={save}>
      <TitleAndName title={before.title} name={before.name} canName={canCreateIn(user, project.workspace)} />
      <Field label={t('Metadata')} hint={t('A JSON object for your application, such as tags or a folder.')}>
        {(control) => (
          <textarea
            {...control}
            name="meta"
            className="code"
            rows={5}
            spellCheck={false}
            defaultValue={metaText(before)}
          />
        )}
      </Field>
    </Form>
  );
}

export function LeaveProject({ project }: { project: ProjectInfo }) {
  const me = useUser().data;
  const user = me?.user;
  // With another role in the workspace, the project would stay in the user's list.
  if (!user || (roleIn(me, project.workspace) ?? 'member') !== 'member') return null;
  const leave = async () => {
    await projectsClient().members(project.id).remove(user);
    // Not in `onSuccess`; see `DeleteProject`.
    if (route.get().path[1] === project.id) location.assign('#/');
  };
  const effect = t(
    'This ends your membership and revokes the links that you created. Only an owner can add you again.',
  );
  return (
    <section className="card padded">
      <div className="row spread">
        <h2>{t('Leave project')}</h2>
        <DialogButton className="danger" label={t('Leave')} title={t('Leave “{name}”?', { name: titleOf(project) })}>
          <Form danger action={t('Leave')} onSubmit={leave}>
            <p>{effect}</p>
          </Form>
        </DialogButton>
      </div>
      <p className="soft">{effect}</p>
    </section>
  );
}

function DeleteProject({ project }: { project: ProjectInfo }) {
  const remove = async () => {
    await projectsClient().remove(project.id);
    // Not in `onSuccess`: the form is gone if the page has noticed the deletion before the answer arrives.
    if (route.get().path[1] === project.id) location.assign('#/');
  };
  return (
    <ConfirmForm action={t('Delete')} confirmation={titleOf(project)} onSubmit={remove}>
      <p>{t('This deletes the project with its whole history and disconnects its users. It cannot be undone.')}</p>
    </ConfirmForm>
  );
}
