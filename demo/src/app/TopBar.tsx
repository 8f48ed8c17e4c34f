import { ArrowLeft } from 'lucide-react';
import type { ReactElement } from 'react';
import { siteAddress } from '../address';
import { useCell } from '../cell';
import { t } from '../language';
import { isCut } from '../network';
import { link } from '../signIn';
import { nameOf } from '../site/rows';
import { useActions } from './actions';
import { useApp, useSiteNames } from './context';
import { Button, Menu, useAppearanceActions } from './controls';
import { IconButton } from './IconButton';
import { useListing } from './listing';
import { Status } from './Status';
import { UndoButtons } from './Undo';

const MAX_FACES = 4;

export function TopBar(): ReactElement {
  const { viewer, selection } = useApp();
  const { colleague, offline, report, viewAs, share, wall, view, download, logOut } = useActions();
  const appearance = useAppearanceActions();
  const isOffline = useCell(isCut);
  const updateListing = useListing();
  const leave = (): Promise<void> => updateListing().then(() => location.assign(siteAddress(null)));
  return (
    <header className="topbar">
      {!link && <IconButton label={t('All sites')} icon={ArrowLeft} onClick={leave} />}
      <h1>
        <button type="button" onClick={() => selection.set(['site'])}>
          {nameOf(useSiteNames())}
        </button>
      </h1>
      {!viewer && <UndoButtons />}
      <span className="spacer" />
      {!viewer && <Faces />}
      <Status />
      <span className="row wide">
        {offline && <IconButton label={offline.label} icon={offline.icon} pressed={isOffline} onClick={offline.run} />}
        {appearance.map(({ label, icon, run }, index) => (
          <IconButton key={index} label={label} icon={icon} onClick={run} />
        ))}
        {[report, viewAs, share].map(
          (action) =>
            action && (
              <Button key={action.label} icon={action.icon} primary={action === share} onClick={action.run}>
                {action.label}
              </Button>
            ),
        )}
        <Menu label={t('More')} actions={[colleague, wall, view, download, logOut]} />
      </span>
      <span className="narrow">
        <Menu
          label={t('More')}
          actions={[share, viewAs, report, offline, ...appearance, wall, view, download, logOut]}
        />
      </span>
    </header>
  );
}

/** Clicking a colleague shows what they have selected. */
function Faces(): ReactElement {
  const { people, stage } = useApp();
  const everyone = [people.me, ...useCell(people.others)];
  return (
    <span className="faces">
      {everyone.slice(0, MAX_FACES).map(({ client, name, color, selected }) => (
        <button
          key={client}
          type="button"
          style={{ background: color }}
          title={name}
          aria-label={name}
          onClick={() => selected && stage!.frameRows([selected])}
        >
          {[...name][0]}
        </button>
      ))}
      {everyone.length > MAX_FACES && `+${everyone.length - MAX_FACES}`}
    </span>
  );
}
