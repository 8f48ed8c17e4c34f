/** The user's projects, by workspace. The server lists only those that the user may open. */
import { Box, Plus } from 'lucide-react';
import type { CurrentUser } from 'sharelite/projects';
import { useProjects } from 'sharelite/react';
import { logOut } from './login';
import { report } from './Notice';
import { projects } from './server';
import { language, texts } from './texts';

const date = new Intl.DateTimeFormat(language, { dateStyle: 'medium' });

export function ProjectList({ me }: { me: CurrentUser }) {
  const list = useProjects(projects, { sort: '-created' });
  const roles = me.personalWorkspace ? { ...me.workspaces, [me.personalWorkspace]: 'owner' } : me.workspaces;
  const workspaces = new Set([...Object.keys(roles), ...list.projects.map(({ workspace }) => workspace)]);
  const canCreate = (workspace: string) => ['owner', 'editor', 'member'].some((role) => role === roles[workspace]);
  return (
    <>
      <header>
        <Box className="logo" />
        <h1>{texts.title}</h1>
        <span>{me.name ?? me.user}</span>
        <button onClick={() => logOut().catch(report)}>{texts.logOut}</button>
      </header>
      <main className="projects">
        {list.error && <p role="alert">{texts.error(list.error)}</p>}
        {workspaces.size === 0 && !list.isLoading && <p>{texts.noWorkspace}</p>}
        {[...workspaces].map((workspace) => (
          <section key={workspace}>
            <h2>{workspace === me.personalWorkspace ? texts.personal : workspace}</h2>
            {canCreate(workspace) && <NewProject workspace={workspace} />}
            {list.projects
              .filter((project) => project.workspace === workspace)
              .map(({ id, title, created, updated }) => (
                <a key={id} className="card" href={`?project=${id}`}>
                  <Box style={{ filter: `hue-rotate(${Number.parseInt(id.slice(-2), 16) - 128}deg)` }} />
                  <b>{title}</b>
                  <small>{date.format(updated ?? created)}</small>
                </a>
              ))}
          </section>
        ))}
        {list.hasMore && <button onClick={list.loadMore}>{texts.more}</button>}
      </main>
    </>
  );
}

function NewProject({ workspace }: { workspace: string }) {
  async function create(form: FormData) {
    const { id } = await projects.create({ workspace, title: String(form.get('title')), contract: 'scene' });
    location.search = `?project=${id}`;
  }
  return (
    <form className="card" action={(form) => create(form).catch(report)}>
      <input name="title" aria-label={texts.newProject} placeholder={texts.newProject} autoComplete="off" required />
      <button className="primary">
        <Plus /> {texts.create}
      </button>
    </form>
  );
}
