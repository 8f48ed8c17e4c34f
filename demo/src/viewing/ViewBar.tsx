/** The top bar of the read-only view: version, traffic, newer versions and a button to start editing. */
import { useEffect, useState, type ReactElement } from 'react';
import type { Traffic, Viewer } from 'sharelite/viewer';
import { useStatus } from 'sharelite/react';
import { deviceOptions } from '../signIn';
import { useApp } from '../app/context';
import { useWords } from '../app/words';

export function ViewBar({ viewer }: { viewer: Viewer }): ReactElement {
  return (
    <>
      <Newer viewer={viewer} />
      <TrafficMeter viewer={viewer} />
      <Edit viewer={viewer} />
    </>
  );
}

const megabytes = (bytes: number, language: string): string =>
  (bytes / 1e6).toLocaleString(language, {
    maximumFractionDigits: bytes < 1e7 ? 1 : 0,
    minimumFractionDigits: bytes < 1e7 ? 1 : 0,
  });

function TrafficMeter({ viewer }: { viewer: Viewer }): ReactElement {
  const status = useStatus();
  const [traffic, setTraffic] = useState<Traffic>(viewer.traffic);
  useEffect(() => {
    setTraffic(viewer.traffic);
    return viewer.on('traffic', setTraffic);
  }, [viewer]);
  const { size } = viewer.snapshot;
  const words = useWords();
  const title =
    status.error?.message ??
    words.takenHint(traffic.bytes.toLocaleString(words.language), size.toLocaleString(words.language));
  return (
    <span
      className="status"
      data-testid="status"
      data-connection={status.connection}
      data-version={status.version}
      data-engine={status.engine}
      data-bytes={traffic.bytes}
      data-requests={traffic.requests}
      data-size={size}
      title={title}
    >
      <i />
      <b>{words.readOnly}</b>
      <span>v{status.version.toLocaleString(words.language)}</span>
      <span
        className="taken"
        style={{ '--share': `${Math.min(100, (traffic.bytes / size) * 100)}%` } as React.CSSProperties}
      >
        <u />
      </span>
      <span>
        {words.taken(megabytes(traffic.bytes, words.language), megabytes(size, words.language), traffic.requests)}
      </span>
    </span>
  );
}

function Newer({ viewer }: { viewer: Viewer }): ReactElement | null {
  const { notify } = useApp();
  const words = useWords();
  const [newer, setNewer] = useState(viewer.newer);
  const [busy, setBusy] = useState(false);
  useEffect(() => {
    const update = (): void => setNewer(viewer.newer);
    update();
    const stops = [viewer.on('newer', update), viewer.on('status', update)];
    return () => stops.forEach((stop) => stop());
  }, [viewer]);
  if (!newer) return null;
  const go = (): void => {
    setBusy(true);
    viewer
      .refresh()
      .catch((error: Error) => notify(error.message, 'problem'))
      .finally(() => {
        setBusy(false);
        setNewer(viewer.newer);
      });
  };
  return (
    <button type="button" className="bar-button" disabled={busy} onClick={go} data-testid="newer">
      {words.showVersion(newer.version.toLocaleString(words.language))}
    </button>
  );
}

/**
 * Switches from the snapshot to the live project: loads the rest of the file and follows the changefeed from its
 * version.
 */
function Edit({ viewer }: { viewer: Viewer }): ReactElement {
  const { notify, onJoined } = useApp();
  const words = useWords();
  const [percent, setPercent] = useState<number>();
  const join = (): void => {
    setPercent(0);
    viewer
      .join({ ...deviceOptions(), progress: (loaded, total) => setPercent(Math.floor((loaded / total) * 100)) })
      .then(onJoined, (error: Error) => {
        notify(words.cannotEdit(error.message), 'problem');
        setPercent(undefined);
      });
  };
  return (
    <button
      type="button"
      className="bar-button"
      disabled={percent !== undefined}
      onClick={join}
      title={words.editHint}
      data-testid="join"
    >
      {percent === undefined ? words.edit : words.loading(percent)}
    </button>
  );
}
