/** Keeps the title and the thumbnail in the list of sites current. Only owners may change them. */
import { useEffect, useMemo } from 'react';
import { parseAssetRef } from 'sharelite/assets';
import { projects } from '../network';
import { useApp, type App } from './context';
import { namesOf, setTitle } from './siteProjects';

export const THUMBNAIL = 'thumbnail.jpg';
/** A picture costs a frame and an upload, so it waits for a long pause in the work, or for the user to leave. */
const PAUSE_MS = 60_000;
const MAX_WAIT_MS = 3000;

/** Returns a function that updates them at once. It never fails, and resolves soon even if the server is slow. */
export function useListing(): () => Promise<void> {
  const app = useApp();
  const listing = useMemo(() => new Listing(app), [app]);
  useEffect(() => app.store.on('status', () => listing.onStatus()), [app, listing]);
  return () => Promise.race([listing.update(true), new Promise<void>((resolve) => setTimeout(resolve, MAX_WAIT_MS))]);
}

class Listing {
  private names = '';
  private hasEdits = false;
  private timer: ReturnType<typeof setTimeout> | undefined;
  /** Both updates replace all of `meta`, so they take turns. */
  private queue = Promise.resolve();

  constructor(private readonly app: App) {}

  onStatus(): void {
    this.hasEdits ||= this.app.store.status.pending > 0;
    clearTimeout(this.timer);
    if (this.hasEdits) this.timer = setTimeout(() => this.update(true), PAUSE_MS);
    void this.update(false);
  }

  update(withPicture: boolean): Promise<void> {
    // The next edit tries again, and the user has nothing to do about it.
    this.queue = this.queue.then(() => this.write(withPicture)).catch(console.warn);
    return this.queue;
  }

  private async write(withPicture: boolean): Promise<void> {
    const { store, viewer, editing, stage, assets } = this.app;
    const { role, connection, pending } = store.status;
    const isSaved = connection === 'online' && pending === 0 && store.drafts.length === 0;
    if (role !== 'owner' || viewer || !isSaved || editing.pastVersion.get()) return;
    const { name, chineseName } = store.get('site')!;
    const names = JSON.stringify({ name, chineseName });
    if (names !== this.names) {
      const project = await projects.get(store.project);
      if (names !== JSON.stringify(namesOf(project))) await setTitle(project, { name, chineseName });
      this.names = names;
    }
    const picture = withPicture && this.hasEdits && (await stage!.thumbnail());
    if (!picture) return;
    this.hasEdits = false;
    const added = await assets.add(picture, { name: THUMBNAIL });
    await added.uploaded;
    const old = parseAssetRef((await projects.get(store.project)).meta.thumbnail);
    await projects.setThumbnail(store.project, added.ref());
    if (old?.path === THUMBNAIL && old.id !== added.id) await assets.remove(old.id);
  }
}
