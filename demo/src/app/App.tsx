/** The page: the globe in the background, with panels above it. */
import { useEffect, useRef, useState, type ReactElement } from 'react';
import { flushSync } from 'react-dom';
import { useCell } from '../cell';
import { showDrafts, createUndoManager, type Store } from 'sharelite';
import { acceptDrops } from '../drop/drop';
import { userName, type Opened } from '../open';
import { Panel } from '../panel/Panel';
import { Rejected } from '../panel/Rejected';
import { Editing } from '../scene/editing';
import { People } from '../scene/people';
import { World } from '../scene/world';
import { createGlobe, prepare, type Assets } from './globe';
import { PanelProvider, type AppServices } from './context';
import { versionsCell } from './commands';
import { Dialogs } from './Dialogs';
import { Keys } from './Keys';
import { FreeView, MapControls, Tooltip } from './MapControls';
import { expose } from './probe';
import { shareMapSelection } from './selection';
import { Sidebar } from './Sidebar';
import { themeCell } from './themes';
import { Toasts, ToastList } from './Toasts';
import { TopBar } from './TopBar';
import { PastVersionBar, Versions } from '../versions/Versions';
import { ConnectionEnded, reasonOf, Waiting } from './Waiting';
import { wordsCell } from './words';

const LOADING_DELAY_MS = 400;

/** `downloading` never resolves if the project is read from the device. */
export interface PendingProject {
  store: Promise<Opened>;
  downloading: Promise<void>;
  assets: Promise<Assets>;
  address: string;
}

export function App({ opening: first }: { opening: PendingProject }): ReactElement {
  const [opening, setOpening] = useState(first);
  const host = useRef<HTMLDivElement>(null);
  const [toasts] = useState(() => new ToastList());
  const [app, setApp] = useState<AppServices>();
  const [hasScene, setHasScene] = useState(false);
  const [failure, setFailure] = useState<unknown>();
  useEffect(() => {
    const cleanups: (() => void)[] = [];
    let open = true;
    const reopen = (next: Opened): void => {
      setApp(undefined);
      setHasScene(false);
      setOpening({ ...opening, store: Promise.resolve(next) });
    };
    const run = async (): Promise<void> => {
      const { services, prepared } = await start(host.current!, opening, toasts, cleanups, reopen);
      // Without a GPU, the first frame blocks the page. So the panels come first, then the icons, then the labels.
      flushSync(() => setApp(services));
      await Promise.all([prepared, nextFrame()]);
      if (!open) return;
      await services.world.open();
      if (!open) return;
      setHasScene(true);
      await nextFrame();
      if (open)
        await services.world.annotations.openLabels().catch((error: unknown) => {
          if (open) toasts.notify(reason(error), 'problem');
        });
    };
    run().catch((error: unknown) => {
      if (!open) return; // the user has switched from the viewer to editing, which closes the viewer
      setApp(undefined);
      setFailure(error);
    });
    return () => {
      open = false;
      cleanups.reverse().forEach((cleanup) => cleanup());
    };
  }, [opening, toasts]);
  return (
    <>
      <div className="stage" ref={host} />
      {app && (
        <PanelProvider value={app}>
          <Chrome hasScene={hasScene} />
        </PanelProvider>
      )}
      {!hasScene && <Waiting failure={failure} />}
      <Toasts list={toasts} />
    </>
  );
}

function Chrome({ hasScene }: { hasScene: boolean }): ReactElement {
  const versions = useCell(versionsCell);
  const theme = useCell(themeCell);
  return (
    <div className="chrome" data-theme={theme.name} aria-busy={!hasScene} data-testid={hasScene ? 'ready' : undefined}>
      <FreeView />
      <TopBar />
      {versions ? <Versions /> : <Sidebar />}
      <PastVersionBar />
      <Panel />
      <MapControls />
      <Tooltip />
      <Keys />
      <Dialogs />
      <ConnectionEnded />
      <Rejected />
    </div>
  );
}

/** `prepared` resolves when the scene can be drawn. */
interface Started {
  services: AppServices;
  prepared: Promise<unknown>;
}

/** Shows the globe while the project is still loading. Cleanup functions are added to `cleanups`. */
async function start(
  host: HTMLElement,
  opening: PendingProject,
  toasts: ToastList,
  cleanups: (() => void)[],
  reopen: (next: Opened) => void,
): Promise<Started> {
  const globe = createGlobe(host, themeCell.get());
  // A download leaves time to prepare the GPU. If the project comes from the device, the panels are shown first.
  const idle = Promise.race([opening.downloading, opening.store.then(nextFrame)]);
  const prepared = idle.then(() => prepare(globe, opening.assets));
  prepared.catch(() => undefined); // the error surfaces when it is awaited below
  // Do not leave the page empty during a long download. But if the project is about to arrive, drawing a frame now
  // would only delay it.
  const delay = setTimeout(
    () =>
      void Promise.all([prepared, opening.downloading]).then(
        () => globe.stage.open(),
        () => undefined,
      ),
    LOADING_DELAY_MS,
  );
  cleanups.push(
    () => clearTimeout(delay),
    () => globe.stage.dispose(),
  );
  // A canvas is not redrawn when a font arrives. If loading fails, the system font is used.
  const fontLoaded = document.fonts.load("13px 'Inter Variable'", 'Aāạ').catch(() => []);
  const { store, viewer, user, project } = await opening.store;
  clearTimeout(delay);
  const editing = new Editing(store, (error) => toasts.notify(reason(error), 'problem'), !viewer);
  const people = new People(store, user);
  const world = new World(globe.stage, globe.ground, store, editing, people, themeCell);
  cleanups.push(
    () => people.close(),
    () => world.close(),
    confirmBeforeUnload(editing),
  );
  if (!viewer) {
    const remoteDrafts = showDrafts(store);
    cleanups.push(() => remoteDrafts.stop(), acceptDrops(editing, toasts.notify));
  }
  cleanups.push(
    store.on('rejected', ({ rejection }) => toasts.notify(wordsCell.get().rejected(rejection), 'problem')),
    expose(world),
  );
  const undo = viewer ? undefined : createUndoManager(store);
  if (undo) cleanups.push(() => undo.close());
  const onJoined = (live: Store): void => {
    history.replaceState(null, '', editAddress());
    reopen({ store: live, project, user: userName() });
    viewer?.close();
  };
  const selection = shareMapSelection(world.selection, store, user);
  cleanups.push(() => selection.stop());
  const services = {
    store,
    editing,
    people,
    world,
    selection,
    theme: themeCell,
    project,
    address: opening.address,
    ...(viewer && { viewer }),
    ...(undo && { history: undo }),
    onJoined,
    notify: toasts.notify,
  };
  return { services, prepared: Promise.all([fontLoaded, prepared]) };
}

/** Resolves after the next frame. */
const nextFrame = (): Promise<void> => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));

function editAddress(): string {
  const address = new URL(location.href);
  address.searchParams.delete('view');
  return address.href;
}

function confirmBeforeUnload(editing: Editing): () => void {
  const onBeforeUnload = (event: BeforeUnloadEvent): void => {
    if (editing.unsaved) event.preventDefault();
  };
  window.addEventListener('beforeunload', onBeforeUnload);
  return () => window.removeEventListener('beforeunload', onBeforeUnload);
}

function reason(error: unknown): string {
  return reasonOf(error, wordsCell.get());
}
