/** The React context that all parts of the page use. */
import { createContext, useContext, type ReactElement, type ReactNode } from 'react';
import type { Store, UndoManager } from 'sharelite';
import { DraftProvider, StoreProvider, useStatus } from 'sharelite/react';
import type { Viewer } from 'sharelite/viewer';
import { useCell, type Cell } from '../cell';
import type { Editing } from '../scene/editing';
import type { People } from '../scene/people';
import type { Theme } from '../scene/theme';
import type { World } from '../scene/world';
import type { SharedSelection } from './selection';
import type { Notify } from './Toasts';

/** What a panel needs, in the main window or in its own. */
export interface PanelServices {
  store: Store;
  editing: Editing;
  selection: SharedSelection;
  /** Missing in the read-only view. */
  history?: UndoManager;
  /** The project as the page's URL names it. */
  address: string;
  /** Set in the read-only view. */
  viewer?: Viewer;
  people: People;
  notify: Notify;
}

/** The main window, which also has the map. */
export interface AppServices extends PanelServices {
  world: World;
  theme: Cell<Theme>;
  project: string;
  /** Called when the viewer has become a live store. */
  onJoined: (store: Store) => void;
}

const Context = createContext<PanelServices | AppServices | undefined>(undefined);

/** Makes all components below write into the edit session if one is open. */
export function PanelProvider({
  value,
  children,
}: {
  value: PanelServices | AppServices;
  children: ReactNode;
}): ReactElement {
  const session = useCell(value.editing.session);
  return (
    <Context.Provider value={value}>
      <StoreProvider store={value.store}>
        <DraftProvider draft={session}>{children}</DraftProvider>
      </StoreProvider>
    </Context.Provider>
  );
}

export function usePanel(): PanelServices {
  const panel = useContext(Context);
  if (!panel) throw new Error('PanelProvider is missing');
  return panel;
}

export function useApp(): AppServices {
  const panel = usePanel();
  if (!('world' in panel)) throw new Error('only available in the main window');
  return panel as AppServices;
}

/** Whether the user may not write at a path, or anywhere. */
export function useReadOnly(path?: string): boolean {
  const { editing, store } = usePanel();
  const pastVersion = useCell(editing.pastVersion);
  useStatus(); // the user's rights may change
  return !store.canWrite(path) || pastVersion !== undefined;
}
