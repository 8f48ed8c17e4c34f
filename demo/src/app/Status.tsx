/** The connection; in the read-only view, how much of the file was downloaded. Tests read the `data-` attributes. */
import { useEffect, useState, type ReactElement } from 'react';
import { SyncStatus, useStatus } from 'sharelite/react';
import type { Viewer } from 'sharelite/viewer';
import { t } from '../language';
import { useApp } from './context';
import { report } from './Toasts';

export function Status(): ReactElement {
  const { viewer } = useApp();
  const { version, pending, connection, engine, storage } = useStatus();
  return (
    <span
      className="status"
      data-testid="status"
      data-version={version}
      data-pending={pending}
      data-connection={connection}
      data-engine={engine}
      data-storage={storage}
    >
      {viewer ? <Traffic viewer={viewer} /> : <SyncStatus />}
    </span>
  );
}

function Traffic({ viewer }: { viewer: Viewer }): string {
  const [{ bytes }, setTraffic] = useState(viewer.traffic);
  useEffect(() => viewer.on('traffic', setTraffic), [viewer]);
  useEffect(() => viewer.on('newer', () => void viewer.refresh().catch(report)), [viewer]);
  const [read, size] = [bytes, viewer.snapshot.size].map((count) => Math.ceil(count / 1000)) as [number, number];
  return t('Read only · {read} of {size} kB loaded', { read, size });
}
