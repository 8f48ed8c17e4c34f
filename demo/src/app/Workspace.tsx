/** The editor: the views in the middle, the tree and the panel beside them, or in sheets on a phone. */
import { Expand, History, ListTree, SlidersHorizontal } from 'lucide-react';
import type { ComponentType, ReactElement } from 'react';
import { PANEL_DRAFT } from 'sharelite/panel';
import { useDraft, useStatus } from 'sharelite/react';
import { address } from '../address';
import { useCell } from '../cell';
import { Drops } from '../drop/Drops';
import { t } from '../language';
import type { Opened } from '../open';
import { Storyboard } from '../story/Storyboard';
import { PastBanner, Versions } from '../versions/Versions';
import { Stage } from '../view/stage';
import { Views } from '../view/Views';
import { TryThis } from './actions';
import { createApp, pageOf, sheet, useApp } from './context';
import { Button, dialog } from './controls';
import { IconButton } from './IconButton';
import { Panel } from './Panel';
import { Status } from './Status';
import { report } from './Toasts';
import { TopBar } from './TopBar';
import { Tree } from './Tree';
import { RoleBanner } from './ViewAs';

export function createPage(opened: Opened): ComponentType {
  // On a phone, the panel that lists them may be closed.
  opened.store.on('rejected', () => sheet.set('panel'));
  const app = createApp(opened, new Stage());
  if (address.has('wall')) return pageOf(app, Wall);
  // Only in the editor: a click into the panel's window must not end a line that is being drawn.
  addEventListener('focus', () => app.editing.cancelOtherDrags());
  return pageOf(app, Workspace);
}

function Workspace(): ReactElement {
  const app = useApp();
  const open = useCell(sheet);
  return (
    <div className="workspace" data-sheet={open} data-testid="ready">
      <TopBar />
      <nav className="sidebar" aria-label={t('Scene')}>
        {open === 'versions' ? <Versions /> : <Tree />}
      </nav>
      <Tabs />
      <main>
        <RoleBanner />
        {!app.viewer && <PastBanner />}
        <div className="scene">
          <Views stage={app.stage!} editor={app} />
          <Drops />
        </div>
        <Storyboard stage={app.stage!} editor={app} />
      </main>
      <Panel>
        <TryThis />
      </Panel>
      {useCell(dialog)}
    </div>
  );
}

function Tabs(): ReactElement {
  const { viewer, selection } = useApp();
  const { hides } = useStatus();
  const isUnsaved = useDraft([], { name: PANEL_DRAFT }).changes.length > 0;
  const open = useCell(sheet);
  const tab = (name: typeof open, icon: typeof History, label: string): ReactElement => (
    <Button
      icon={icon}
      data-tab={name}
      data-unsaved={(name === 'panel' && isUnsaved) || undefined}
      aria-pressed={open === name}
      onClick={() => sheet.set(open === name ? undefined : name)}
    >
      {label}
    </Button>
  );
  const hasSelection = useCell(selection).length > 0;
  return (
    <div className="tabs">
      {tab('scene', ListTree, t('Scene'))}
      {!viewer && !hides && tab('versions', History, t('Versions'))}
      {tab('panel', SlidersHorizontal, hasSelection ? t('Properties') : t('Try this'))}
    </div>
  );
}

/** For a screen that no one operates: plays the storyboard in a loop, and follows all changes. */
function Wall(): ReactElement {
  const app = useApp();
  const fill = (): Promise<void> => document.documentElement.requestFullscreen().catch(report);
  return (
    <main className="wall" data-testid="ready">
      <Views stage={app.stage!} editor={app} hasTools={false} />
      <Storyboard stage={app.stage!} editor={app} isWall />
      <div className="row card">
        <Status />
        {document.fullscreenEnabled && <IconButton label={t('Full screen')} icon={Expand} onClick={fill} />}
      </div>
    </main>
  );
}
