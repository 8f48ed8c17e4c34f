/** Entry point. Requests the project at once, and loads the page that the address asks for in parallel. */
import { address } from './address';
import { openProject } from './open';
import { link } from './signIn';
import '@fontsource-variable/inter/wght.css';
import './style.css';
import './app/app.css';

const project = link?.project ?? address.get('project');
if (project) {
  const opened = openProject(project);
  const isPanel = address.has('panel');
  if (!isPanel) document.head.append(document.querySelector<HTMLTemplateElement>('#preload')?.content ?? '');
  const page = isPanel ? import('./app/PanelWindow') : import('./app/Workspace');
  const loaded = Promise.all([page, opened]).then(([{ createPage }, opened]) => createPage(opened));
  // A failure may come before the code that shows it.
  loaded.catch(() => undefined);
  void import('./app/Root').then(({ show }) => show(loaded));
} else {
  void import('./app/Root').then(({ show }) => show(import('./app/Sites').then(({ Sites }) => Sites)));
}

// Pasting a link into the address bar changes only the fragment.
addEventListener('hashchange', () => location.reload());
