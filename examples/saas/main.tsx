/** The page of a small SaaS: log in, list and create projects, edit one, and share it. See docs/saas.md. */
import { useState, type ReactNode } from 'react';
import { createRoot } from 'react-dom/client';
import { newId, openStore } from 'sharelite';
import { createAssets } from 'sharelite/assets';
import { createProjects, readLink, type CurrentUser, type Project } from 'sharelite/projects';
import { ShareDialog, StoreProvider, useList, useProjects, useStatus, useStore } from 'sharelite/react';

declare module 'sharelite' {
  interface Register {
    project: { todo: { id: string; title: string; done?: boolean; order?: string }[] };
  }
}

const requestToken = () => fetch('/token', { method: 'POST' });
const link = readLink();
const connection = { url: location.origin, token: link?.token ?? (async () => (await requestToken()).text()) };
const projects = createProjects(connection);

/** A form that shows the error of its action. */
function Form({ action, children }: { action(fields: Record<string, string>): unknown; children: ReactNode }) {
  const [problem, setProblem] = useState('');
  async function submit(form: FormData) {
    try {
      await action(Object.fromEntries(form) as Record<string, string>);
      setProblem('');
    } catch (error) {
      setProblem((error as Error).message);
    }
  }
  return (
    <form action={submit}>
      {children}
      {problem && <p role="alert">{problem}</p>}
    </form>
  );
}

function Login() {
  async function logIn(fields: Record<string, string>) {
    const response = await fetch('/login', { method: 'POST', body: JSON.stringify(fields) });
    if (!response.ok) throw new Error(await response.text());
    location.reload();
  }
  return (
    <>
      <h1>Lists</h1>
      <Form action={logIn}>
        <input name="user" placeholder="User" required />
        <input name="password" placeholder="Password" type="password" required />
        <button>Log in</button>
      </Form>
    </>
  );
}

function ProjectList({ me }: { me: CurrentUser }) {
  const [search, setSearch] = useState('');
  const list = useProjects(projects, { search, sort: '-created' });
  const workspace = Object.keys(me.workspaces)[0] ?? 'default';
  async function create({ title = '' }: Record<string, string>) {
    const project = await projects.create({ workspace, title, contract: 'todo' });
    location.search = `?project=${project.id}`;
  }
  return (
    <>
      <header>
        <h1>Lists of {me.name}</h1>
        <input type="search" placeholder="Search" onChange={(event) => setSearch(event.target.value)} />
      </header>
      <Form action={create}>
        <input name="title" placeholder="Title of a new list" required />
        <button>Create</button>
      </Form>
      {list.error && <p role="alert">{list.error.message}</p>}
      <ul>
        {list.projects.map((project) => (
          <li key={project.id}>
            <a href={`?project=${project.id}`}>
              {project.thumbnail && <img src={project.thumbnail} alt="" />}
              {project.title}
            </a>
            <small>{project.workspace === workspace ? project.role : `shared by ${project.workspace}`}</small>
          </li>
        ))}
      </ul>
      {list.hasMore && <button onClick={list.loadMore}>More</button>}
    </>
  );
}

/** Sets the thumbnail of the project. */
function PictureForm() {
  const store = useStore();
  async function save({ picture }: Record<string, unknown>) {
    const added = await createAssets(store).add(picture as File);
    await added.uploaded;
    await projects.setThumbnail(store.project, added.ref());
  }
  return (
    <details>
      <summary>Picture in the overview</summary>
      <Form action={save}>
        <input name="picture" type="file" accept="image/*" aria-label="Picture file" required />
        <button>Upload</button>
      </Form>
    </details>
  );
}

function Editor({ project }: { project: Project }) {
  const store = useStore();
  const { role, error } = useStatus();
  const [isSharing, setSharing] = useState(false);
  const add = ({ title = '' }: Record<string, string>) =>
    store.transact((t) => t.insert('todo', { id: newId(), title }));
  return (
    <>
      {!link && <a href="./">All lists</a>}
      <header>
        <h1>{project.title}</h1>
        {role === 'owner' && <button onClick={() => setSharing(true)}>Share</button>}
      </header>
      {error && <p role="alert">{error.message}</p>}
      {role !== 'reader' && (
        <Form action={add}>
          <input name="title" placeholder="What needs to be done?" required />
          <button>Add</button>
        </Form>
      )}
      <ul>
        {useList('todo').map(({ id, title, done }) => (
          <li key={id}>
            <label>
              <input
                type="checkbox"
                checked={done ?? false}
                disabled={role === 'reader'}
                onChange={(event) => store.set(`todo/${id}/done`, event.target.checked)}
              />
              {title}
            </label>
          </li>
        ))}
      </ul>
      {role === 'owner' && <PictureForm />}
      <ShareDialog projects={projects} project={project.id} open={isSharing} onClose={() => setSharing(false)} />
    </>
  );
}

async function page(): Promise<ReactNode> {
  if (!link && !(await requestToken()).ok) return <Login />;
  const id = link?.project ?? new URLSearchParams(location.search).get('project');
  if (id === null) return <ProjectList me={await projects.me()} />;
  const [project, store] = await Promise.all([projects.get(id), openStore({ ...connection, project: id })]);
  return (
    <StoreProvider store={store}>
      <Editor project={project} />
    </StoreProvider>
  );
}

const content = await page().catch((error: Error) => <p role="alert">{error.message}</p>);
createRoot(document.getElementById('root')!).render(content);
