/** Opens the scene read-only from its published snapshot, page by page. */
import { openViewer } from 'sharelite/viewer';
import { assertScene, type Opened } from '../open';
import { clientOptions } from '../signIn';
import { ViewStore, type UntypedStore } from './viewStore';

/** What the page shows immediately. Everything else is loaded on demand. */
const PRELOADED_PATHS = ['site', 'layer', 'storey', 'element', 'annotation', 'clip', 'drawing', 'route', 'shot'];
const POLL_SECONDS = 10;

export async function openView(project: string): Promise<Opened> {
  const viewer = await openViewer({ ...clientOptions(project), pollSeconds: POLL_SECONDS });
  assertScene(viewer);
  await Promise.all(PRELOADED_PATHS.map((path) => viewer.fetch(path)));
  const store: UntypedStore = new ViewStore(viewer);
  return { store, viewer, project: project.replace(/^name:/, ''), user: 'Guest' };
}
