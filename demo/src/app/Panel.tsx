/** The properties of the selection, and the edits that the server has rejected. */
import { AppWindow, Focus, Trash2, X } from 'lucide-react';
import type { ReactElement, ReactNode } from 'react';
import { PropertyPanel } from 'sharelite/panel';
import { RejectedEditList } from 'sharelite/react';
import { addressWith } from '../address';
import { useCell } from '../cell';
import { language, t } from '../language';
import { useApp, useCanEdit, type App } from './context';
import { IconButton } from './IconButton';
import { canDelete, deleteSelection } from './Undo';

/** Windows share their drafts through the copy on the device. */
export const canOpenPanelWindow = ({ store, viewer }: App): boolean => !viewer && store.status.storage !== 'memory';

export function openPanelWindow(): void {
  open(addressWith({ panel: '' }), `panel ${location.search}`, 'popup,width=380,height=760');
}

export function Panel({ children }: { children: ReactNode }): ReactElement {
  const app = useApp();
  const { stage, people, selection } = app;
  const paths = useCell(selection);
  const canEdit = useCanEdit();
  // A line is in a draft until it is finished, so OK could not save changes to it.
  const isDrawing = ['draw', 'measure', 'route'].includes(useCell(app.tool));
  const actions = (
    <>
      {stage && <IconButton label={t('Zoom to selection')} icon={Focus} onClick={() => stage.frameRows(paths)} />}
      {canDelete(app, paths) && <IconButton label={t('Delete')} icon={Trash2} onClick={() => deleteSelection(app)} />}
      {stage && canOpenPanelWindow(app) && (
        <IconButton className="wide" label={t('Open in its own window')} icon={AppWindow} onClick={openPanelWindow} />
      )}
      <IconButton label={t('Clear the selection')} icon={X} onClick={() => selection.set([])} />
    </>
  );
  return (
    <aside className="properties" aria-label={t('Properties')}>
      <RejectedEditList className="rejected" data-testid="rejected" />
      <PropertyPanel
        path={paths}
        confirm
        readOnly={!canEdit || isDrawing}
        language={language.get()}
        presence={people.presence}
        actions={actions}
      >
        {children}
      </PropertyPanel>
    </aside>
  );
}
