import { useUser } from '../app/api';
import { href } from '../app/route';
import { t } from '../app/text';
import { MoreButton } from '../ui/controls';
import { DialogButton, Form } from '../ui/Dialog';
import { Icon } from '../ui/Icon';
import { ErrorMessage, MissingNotice } from '../ui/messages';
import { useWorkspaceLabel, useWorkspaces, WORKSPACE_PATTERN } from './workspaces';

/** Switches between workspaces. It is hidden while there is nothing to choose. */
export function WorkspaceSidebar({ current }: { current: string | undefined }) {
  const { names, isSimple, loadMore } = useWorkspaces();
  const label = useWorkspaceLabel();
  if (isSimple && current === undefined) return null;
  const shown = current === undefined || names.includes(current) ? names : [current, ...names];
  return (
    <aside className="workspaces">
      <nav aria-label={t('Workspaces')}>
        <a href="#/" aria-current={current === undefined}>
          <Icon name="table" />
          {t('All projects')}
        </a>
        <small className="soft wide-only">{t('Workspaces')}</small>
        {shown.map((name) => (
          <a key={name} href={href(`workspaces/${name}`)} title={name} aria-current={name === current}>
            <Icon name="workspace" />
            <span>{label(name)}</span>
          </a>
        ))}
        <MoreButton action={loadMore} />
        <OpenWorkspace className="plain" />
      </nav>
    </aside>
  );
}

/** Stands before the heading of a page that belongs to a workspace. */
export function Breadcrumb({ workspace }: { workspace: string }) {
  const label = useWorkspaceLabel();
  return (
    <span className="breadcrumb">
      <a href={href(`workspaces/${workspace}`)}>{label(workspace)}</a>
      <Icon name="right" />
    </span>
  );
}

/** On the page of the server: the way to the workspaces while the sidebar is hidden. */
export function WorkspacesCard() {
  const { names, error, missing, loadMore } = useWorkspaces();
  const label = useWorkspaceLabel();
  return (
    <section className="card padded" aria-label={t('Workspaces')}>
      <div className="row spread">
        <h2>{t('Workspaces')}</h2>
        <OpenWorkspace />
      </div>
      <p className="soft">{t('A workspace holds the projects of one customer, team or person.')}</p>
      <ErrorMessage error={error} />
      <MissingNotice missing={missing} />
      {names.length > 0 && (
        <div className="row">
          {names.map((name) => (
            <a key={name} className="chip" href={href(`workspaces/${name}`)}>
              {label(name)}
            </a>
          ))}
        </div>
      )}
      <MoreButton action={loadMore} />
    </section>
  );
}

/** Lets an admin reach a workspace that is far down the list, or a new one. */
function OpenWorkspace({ className }: { className?: string }) {
  if (!useUser().data?.admin) return null;
  return (
    <DialogButton
      className={className}
      title={t('Open or create a workspace')}
      label={
        <>
          <Icon name="plus" />
          {t('Open or create')}
        </>
      }
    >
      <Form
        action={t('Open')}
        onSubmit={(field) => field('name')}
        onSuccess={(name) => location.assign(href(`workspaces/${name}`))}
      >
        <label>
          {t('Name')}
          <input name="name" required pattern={WORKSPACE_PATTERN} autoComplete="off" autoCapitalize="none" />
        </label>
        <p className="soft">
          {t('Use lowercase letters, digits, “-” and “_”. A new workspace exists as soon as it has a project.')}
        </p>
      </Form>
    </DialogButton>
  );
}
