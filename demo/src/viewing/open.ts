/** Opens a site read-only from its published snapshot, page by page. */
import { openViewer } from 'sharelite/viewer';
import { assertSite, TABLES, type Opened } from '../open';
import { clientOptions } from '../signIn';
import { ViewStore, type UntypedStore } from './viewStore';

const POLL_SECONDS = 10;

export async function openView(project: string): Promise<Opened> {
  const viewer = await openViewer({ ...clientOptions, project, pollSeconds: POLL_SECONDS });
  assertSite(viewer);
  await Promise.all(TABLES.map((table) => viewer.fetch(table)));
  const store: UntypedStore = new ViewStore(viewer);
  return { store, viewer };
}
