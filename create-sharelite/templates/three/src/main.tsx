/** Chooses the page: the login, the list of projects, or the editor of `?project=ID` or of a guest's link. */
import { Box } from 'lucide-react';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { showDrafts, StoreError } from 'sharelite';
// The same as `openStore` of 'sharelite', with an inspector that production builds leave out.
import { openStore } from 'sharelite/devtools';
import { StoreProvider } from 'sharelite/react';
import { Editor } from './Editor';
import { addSample, warnOfUnsentEdits } from './edits';
import { home, isLoggedIn, logIn } from './login';
import { Notice, report } from './Notice';
import { ProjectList } from './ProjectList';
import { connection, link, projects } from './server';
import { texts } from './texts';

async function page() {
  if (!link && !(await isLoggedIn())) return <Welcome />;
  const id = link?.project ?? new URLSearchParams(location.search).get('project');
  if (!id) return <ProjectList me={await projects.me()} />;

  const [project, store] = await Promise.all([projects.get(id), openStore({ ...connection, project: id })]);
  // A new project is at version 1.
  if (store.status.version === 1 && store.canWrite()) addSample(store);
  showDrafts(store);
  // Other users see who is here only once a page has published a state.
  store.presence.set({});
  warnOfUnsentEdits(store);
  document.title = project.title;
  return (
    <StoreProvider store={store}>
      <Editor title={project.title} />
    </StoreProvider>
  );
}

function Welcome({ error }: { error?: Error }) {
  const isMissing = error instanceof StoreError && error.code === 'not_found';
  return (
    <main className="welcome">
      <Box className="logo" />
      <h1>{texts.title}</h1>
      {error ? <p role="alert">{isMissing ? texts.noProject : texts.error(error)}</p> : <p>{texts.welcome}</p>}
      {!link && (
        <button className="primary" onClick={() => logIn().catch(report)}>
          {texts.logIn}
        </button>
      )}
      {error && <a href={home}>{texts.projects}</a>}
    </main>
  );
}

const content = await page().catch((error: Error) => <Welcome error={error} />);
createRoot(document.getElementById('app')!).render(
  <StrictMode>
    {content}
    <Notice />
  </StrictMode>,
);
