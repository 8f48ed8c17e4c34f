/** What the components of a window with a project have in common. */
import { createContext, useContext, type ComponentType } from 'react';
import { createSharedValue, showDrafts } from 'sharelite';
import { fieldsAt, type FieldNode } from 'sharelite/forms';
import { StoreProvider, useCanWrite, useRow, useStatus } from 'sharelite/react';
import { address, userName } from '../address';
import { Cell, useCell } from '../cell';
import { language, t } from '../language';
import type { Opened } from '../open';
import { createEditor, type Editor } from '../site/editor';
import { nameOf, type Names } from '../site/rows';
import { readStored, writeStored } from '../storage';
import type { Stage } from '../view/stage';
import { DENIED_CODES, Failure } from './Failure';
import { report } from './Toasts';

/** The panel's own window has no `stage`. */
export type App = Editor & Opened & { stage: Stage | undefined };

const AppContext = createContext<App | undefined>(undefined);
export const useApp = (): App => useContext(AppContext)!;

/** The tab of the sidebar; on a phone, the open sheet. */
export const sheet = new Cell<'scene' | 'versions' | 'panel' | undefined>(undefined);

export function createApp({ store, viewer }: Opened, stage?: Stage): App {
  const user = address.has('as') ? t('{name} (preview)', { name: userName }) : userName;
  const editor = createEditor(store, user, report, viewer);
  if (!viewer) showDrafts(store);
  if (!address.has('wall')) shareSelection(editor, user);
  // After the editor's listener, which needs the open store to cancel a drag.
  addEventListener('pagehide', ({ persisted }) => persisted || store.close());
  addEventListener('beforeunload', (event) => {
    const { storage, pending } = store.status;
    const hasEdits = storage === 'memory' && (pending > 0 || store.drafts.some(({ changes }) => changes.length > 0));
    if (hasEdits || editor.assets.uploads.some((upload) => upload.storage === 'memory')) event.preventDefault();
  });
  return { ...editor, stage, ...(viewer && { viewer }) };
}

/** All windows of a user have the same selection, and a reloaded one keeps it. */
function shareSelection({ store, selection }: Editor, user: string): void {
  const name = `sharelite demo selection ${store.project} ${user}`;
  const stored: readonly string[] = JSON.parse(readStored(name, 'sessionStorage') ?? '[]');
  const shared = createSharedValue(store, name, stored);
  selection.set(stored);
  shared.subscribe((paths) => selection.set(paths));
  selection.watch((paths) => {
    if (paths !== shared.get()) shared.set(paths);
    writeStored(name, JSON.stringify(paths), 'sessionStorage');
  });
}

/** A page that provides the app, and says so if the user loses access while it is open. */
export function pageOf(app: App, Content: ComponentType): ComponentType {
  function LostAccess() {
    const { connection, error } = useStatus();
    return connection !== 'online' && error && DENIED_CODES.includes(error.code) && <Failure error={error} />;
  }
  return () => (
    <StoreProvider store={app.store}>
      <AppContext value={app}>
        <Title />
        <Content />
        <LostAccess />
      </AppContext>
    </StoreProvider>
  );
}

const Title = () => <title>{nameOf(useSiteNames())}</title>;

export function useSiteNames(): Names {
  return { name: useRow<string>('site/name') ?? '', chineseName: useRow<string>('site/chineseName') ?? '' };
}

/** False also while a past version is shown. */
export function useCanEdit(path?: string): boolean {
  const pastVersion = useCell(useApp().editing.pastVersion);
  return useCanWrite(path) && !pastVersion;
}

/** The contract's words for a place, in the language of the page. */
export const fieldOf = ({ store }: Editor, path: string): FieldNode =>
  fieldsAt(store.contract.document, path, language.get());
