/** The panel in its own window with its own store. It follows the selection of the other windows. */
import { useEffect, useState, type ReactElement } from 'react';
import { showDrafts, createUndoManager } from 'sharelite';
import { useCell } from '../cell';
import type { Opened } from '../open';
import { Panel } from '../panel/Panel';
import { Rejected } from '../panel/Rejected';
import { Editing } from '../scene/editing';
import { People } from '../scene/people';
import { PanelProvider, type PanelServices } from './context';
import { UndoButtons } from './Keys';
import { sharePanelSelection } from './selection';
import { themeCell } from './themes';
import { Toasts, ToastList } from './Toasts';
import { StatusPill } from './TopBar';
import { ConnectionEnded, Waiting } from './Waiting';
import { useWords, wordsCell } from './words';

export function PanelWindow({ opening, address }: { opening: Promise<Opened>; address: string }): ReactElement {
  const words = useWords();
  const theme = useCell(themeCell);
  const [toasts] = useState(() => new ToastList());
  const [panel, setPanel] = useState<PanelServices>();
  const [failure, setFailure] = useState<unknown>();
  useEffect(() => {
    opening.then((opened) => setPanel(createServices(opened, address, toasts)), setFailure);
  }, [opening, address, toasts]);
  return (
    <div className="panel-window" data-theme={theme.name}>
      {panel ? (
        <PanelProvider value={panel}>
          <header className="topbar">
            <b>{words.following}</b>
            <span className="spacer" />
            {panel.history && (
              <>
                <UndoButtons history={panel.history} />
                <StatusPill />
              </>
            )}
          </header>
          <Rejected />
          <Panel />
          <ConnectionEnded />
        </PanelProvider>
      ) : (
        <Waiting failure={failure} />
      )}
      <Toasts list={toasts} />
    </div>
  );
}

function createServices({ store, viewer, user }: Opened, address: string, toasts: ToastList): PanelServices {
  const editing = new Editing(
    store,
    (error) => toasts.notify(error instanceof Error ? error.message : String(error), 'problem'),
    !viewer,
  );
  const selection = sharePanelSelection(store, user);
  editing.spread = (path) => selection.group.spread(path);
  store.on('rejected', ({ rejection }) => toasts.notify(wordsCell.get().rejected(rejection), 'problem'));
  if (!viewer) showDrafts(store);
  const people = new People(store, user);
  selection.selected.watch((selected) => people.publish({ selected }));
  return {
    store,
    editing,
    selection,
    people,
    address,
    ...(viewer ? { viewer } : { history: createUndoManager(store) }),
    notify: toasts.notify,
  };
}
