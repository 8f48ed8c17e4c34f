/** The panel in its own window. It has its own store, with the draft and the selection of the user's other windows. */
import type { ComponentType, ReactElement } from 'react';
import { t } from '../language';
import type { Opened } from '../open';
import { createApp, pageOf } from './context';
import { Panel } from './Panel';
import { Status } from './Status';
import { UndoButtons } from './Undo';

export const createPage = (opened: Opened): ComponentType => pageOf(createApp(opened), PanelWindow);

function PanelWindow(): ReactElement {
  return (
    <div className="panel-window" data-testid="ready">
      <header className="topbar">
        <Status />
        <span className="spacer" />
        <UndoButtons />
      </header>
      <Panel>
        <p className="note">{t('Select something in the other window. This panel follows it.')}</p>
      </Panel>
    </div>
  );
}
