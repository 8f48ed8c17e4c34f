/** What the user can do with the site as a whole. An action is false where they lack the right or the means. */
import {
  AppWindow,
  ChartBarBig,
  Download,
  Eye,
  FileSearch,
  HardHat,
  History,
  Link,
  LogOut as LogOutIcon,
  Tv,
  Users,
  Wifi,
  WifiOff,
} from 'lucide-react';
import type { ReactElement } from 'react';
import { linkUrl } from 'sharelite';
import { ShareDialog, useStatus } from 'sharelite/react';
import { address, addressWith, NAMES, userName } from '../address';
import { useCell } from '../cell';
import { t } from '../language';
import { isCut, network, projects } from '../network';
import { saveFile } from '../saveFile';
import { hasToken } from '../signIn';
import { nameOf } from '../site/rows';
import { sheet, useApp, useSiteNames } from './context';
import { closeDialog, dialog, type Action } from './controls';
import { LogOut } from './LogOut';
import { canOpenPanelWindow, openPanelWindow } from './Panel';
import { Report } from './Report';
import { report } from './Toasts';
import { ViewAs } from './ViewAs';

export function useActions() {
  const app = useApp();
  const { store, viewer, selection, people } = app;
  const { role, hides } = useStatus();
  const isOffline = useCell(isCut);
  const name = nameOf(useSiteNames());
  const isOwner = role === 'owner' && !viewer;

  function openColleague(): void {
    const taken = [userName, ...people.others.get().map((other) => other.name)];
    const user = NAMES.find((each) => !taken.includes(each)) ?? t('Guest');
    open(addressWith({ user }), '_blank', `popup,width=${Math.max(920, screen.width / 2)},height=700`);
  }
  async function tryPanelWindow(): Promise<void> {
    openPanelWindow();
    const [first] = await store.query('SELECT id FROM annotation LIMIT 1');
    selection.set([first ? `annotation/${encodeURIComponent(String(first.id))}` : 'site']);
  }
  async function download(): Promise<void> {
    saveFile(new Blob([(await store.export()) as Uint8Array<ArrayBuffer>]), `${name}.db`);
  }
  const share = (
    <ShareDialog
      projects={projects}
      project={store.project}
      open
      onClose={closeDialog}
      linkUrl={(token) => linkUrl(token, location.origin + location.pathname)}
      guestRole="guest"
      roleTitles={{ guest: t('Guest'), contractor: t('Contractor') }}
    />
  );
  const action = (icon: Action['icon'], label: string, run: Action['run'], hint = ''): Action => ({
    icon,
    label,
    run,
    hint,
  });
  const showing = (element: ReactElement) => () => dialog.set(element);
  return {
    // With a login, a second window would be the same user.
    colleague:
      !hasToken &&
      !viewer &&
      action(Users, t('Open a colleague’s window'), openColleague, t('Drag something, and watch it move there.')),
    panel:
      canOpenPanelWindow(app) &&
      action(AppWindow, t('Open the panel in a window'), tryPanelWindow, t('Move a slider there, then cancel.')),
    offline:
      !viewer &&
      action(
        isOffline ? Wifi : WifiOff,
        isOffline ? t('Go online') : t('Go offline'),
        () => network.set({ isOffline: !isOffline }),
        t('Keep editing. Your changes are sent later.'),
      ),
    versions:
      !viewer &&
      !hides &&
      action(History, t('Browse the versions'), () => sheet.set('versions'), t('Compare, restore, fork and merge.')),
    viewAs:
      isOwner &&
      action(HardHat, t('View as…'), showing(<ViewAs />), t('A contractor edits one storey and sees no costs.')),
    share: isOwner && action(Link, t('Share'), showing(share), t('Give a role to anyone who has the link.')),
    report: action(ChartBarBig, t('Report'), showing(<Report />), t('Progress from a live SQL query.')),
    wall: action(Tv, t('Wall display'), () => open(addressWith({ wall: '', view: null }))),
    view: viewer
      ? action(Eye, t('Open the editor'), () => location.assign(addressWith({ view: null })))
      : !hides && action(FileSearch, t('Read-only view'), () => open(addressWith({ view: '' }))),
    download: action(Download, t('Download as a SQLite file'), () => download().catch(report)),
    // In a preview, it would delete the link's copy, and leave that of the user.
    logOut: !address.has('as') && action(LogOutIcon, t('Log out'), showing(<LogOut />)),
  };
}

/** Fills the panel while nothing is selected. */
export function TryThis(): ReactElement {
  const { colleague, panel, offline, versions, viewAs, share, report } = useActions();
  return (
    <section className="try-this">
      <h2>{t('Try this')}</h2>
      <p>{t('Select something to see its properties. Or see what Sharelite adds to an editor:')}</p>
      {[colleague, panel, offline, versions, viewAs, share, report].map(
        (action, index) =>
          action && (
            <button key={index} type="button" onClick={action.run}>
              <action.icon aria-hidden />
              <b>{action.label}</b>
              <small>{action.hint}</small>
            </button>
          ),
      )}
    </section>
  );
}
