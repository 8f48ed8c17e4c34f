import { useState } from 'react';
import { request, usePolled } from '../app/api';
import { PageError } from '../app/SignIn';
import { t } from '../app/text';
import { ConfirmForm, DialogButton, Field, Form } from '../ui/Dialog';
import { ErrorMessage, Loading, notify } from '../ui/messages';
import { Usage, type Amounts } from './Usage';
import { Webhooks } from './Webhooks';
import { Breadcrumb } from './WorkspaceList';
import { useWorkspaceLabel } from './workspaces';

interface WorkspaceInfo {
  retention_days: number | null;
  usage: Amounts<number>;
  quotas: Amounts<number | null>;
}

/** The settings of a workspace, for its owners. */
export function WorkspacePage({ name }: { name: string }) {
  const path = `v1/workspaces/${name}`;
  const { data, error } = usePolled<WorkspaceInfo>(path);
  const label = useWorkspaceLabel()(name);
  if (!data) return <div className="page">{error ? <PageError error={error} /> : <Loading />}</div>;
  return (
    <div className="page">
      <title>{`${t('Settings')} · ${label} · Sharelite`}</title>
      <div className="row title">
        <Breadcrumb workspace={name} />
        <h1>{t('Settings')}</h1>
      </div>
      <ErrorMessage error={error} />
      <Usage path={path} usage={data.usage} quotas={data.quotas} />
      <Webhooks path={`${path}/webhooks`} />
      <section className="card settings">
        <div>
          <h2>{t('Retention period')}</h2>
          <p className="soft">
            {data.retention_days === null
              ? t('Projects keep their whole history.')
              : t('History is dropped after {n} day.|History is dropped after {n} days.', { n: data.retention_days })}
          </p>
          <DialogButton label={t('Change')} title={t('Retention period')}>
            <Retention path={path} days={data.retention_days} />
          </DialogButton>
        </div>
        <div>
          <h2>{t('Remove a user')}</h2>
          <p className="soft">
            {t('Removes a user from all projects here, with the links and webhooks they created.')}
          </p>
          <DialogButton label={t('Remove user')} title={t('Remove a user')}>
            <RemoveUser path={path} />
          </DialogButton>
        </div>
        <div>
          <h2>{t('Delete workspace')}</h2>
          <p className="soft">
            {t('This deletes all its projects with their history, members and links. It cannot be undone.')}
          </p>
          <DialogButton className="danger" label={t('Delete')} title={t('Delete “{name}”?', { name: label })}>
            <ConfirmForm
              action={t('Delete')}
              confirmation={label}
              onSubmit={() => request('DELETE', path)}
              onSuccess={() => location.assign('#/')}
            >
              <p>{t('This deletes all its projects with their history, members and links. It cannot be undone.')}</p>
              <p className="notice warning">{t('{n} project|{n} projects', { n: data.usage.projects })}</p>
            </ConfirmForm>
          </DialogButton>
        </div>
      </section>
    </div>
  );
}

function Retention({ path, days }: { path: string; days: number | null }) {
  const [text, setText] = useState(String(days ?? ''));
  const chosen = text === '' ? null : Number(text);
  const isShorter = chosen !== null && chosen < (days ?? Infinity);
  return (
    <Form action={t('Save')} danger={isShorter} onSubmit={() => request('PATCH', path, { retention_days: chosen })}>
      <Field label={t('Days to keep')} hint={t('Leave it empty to keep the whole history.')}>
        {(control) => (
          <input
            {...control}
            type="number"
            min={0}
            step="any"
            value={text}
            onChange={({ target }) => setText(target.value)}
          />
        )}
      </Field>
      {isShorter && (
        <p className="notice warning">
          {t('Older versions of all projects here will be dropped, even if they have a name. It cannot be undone.')}
        </p>
      )}
    </Form>
  );
}

function RemoveUser({ path }: { path: string }) {
  const remove = async (user: string) => {
    await request('DELETE', `${path}/members/${encodeURIComponent(user)}`);
    notify(t('{user} is not a member of any project here now.', { user }));
  };
  return (
    <Form danger action={t('Remove')} onSubmit={(field) => remove(field('user'))}>
      <p>{t('Removes a user from all projects here, with the links and webhooks they created.')}</p>
      <Field label={t('User ID')} hint={t('The “sub” of their token. Roles in that token last until it expires.')}>
        {(control) => (
          <input {...control} name="user" required pattern=".*[^.\s].*" autoComplete="off" autoCapitalize="none" />
        )}
      </Field>
    </Form>
  );
}
