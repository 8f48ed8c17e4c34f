/** The assets of a project. */
import { useInfiniteQuery, useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import type { Store } from 'sharelite';
import { createAssets, type AssetInfo, type Assets } from 'sharelite/assets';
import { formatBytes, t } from '../app/text';
import { useProject } from '../project/context';
import { More } from '../ui/controls';
import { DialogButton, Field, Form } from '../ui/Dialog';
import { Empty, ErrorMessage, Loading, notify } from '../ui/messages';
import { AddButtons, Additions } from './Additions';
import { AssetCard } from './AssetCard';

/** Longer than for other lists, because the server asks its store about each asset. */
const POLL_MS = 10_000;
const KEEP_DAYS = 30;

export function FilesPage() {
  const { onDemand, isEditor } = useProject();
  if (!isEditor)
    return (
      <Empty icon="file" title={t('Only editors can list the files')}>
        <p>{t('Open a row to see the files that it refers to.')}</p>
      </Empty>
    );
  return onDemand ? <Files store={onDemand.store} /> : <Loading />;
}

function Files({ store }: { store: Store }) {
  const assets = createAssets(store);
  const { project } = useProject();
  const list = useInfiniteQuery({
    queryKey: ['files', project.id],
    queryFn: ({ pageParam }) => assets.list({ after: pageParam }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next,
    refetchInterval: ({ state }) => POLL_MS * (state.data?.pages.length ?? 1),
  });
  // The server lists by id. Each page is sorted on its own, so that the next one appears at the end.
  const all = list.data?.pages.flatMap((page) => page.assets.toSorted((a, b) => b.added - a.added));
  return (
    <div className="page">
      <div className="row">
        <div className="grow heading">
          <h2>{t('Files')}</h2>
          {all && all.length > 0 && <p className="soft">{summary(all, list.hasNextPage)}</p>}
        </div>
        {project.role === 'owner' && (
          <DialogButton label={t('Prune')} title={t('Remove unused files')}>
            <Prune assets={assets} />
          </DialogButton>
        )}
        <AddButtons store={store} />
      </div>
      <Additions />
      {all?.length === 0 && (
        <Empty icon="file" title={t('No files yet')}>
          <p>
            {t(
              'Drop a file or a folder here: a model, a point cloud, a panorama. A property with "format": "asset" refers to it.',
            )}
          </p>
        </Empty>
      )}
      {all && all.length > 0 && (
        <ul className="files" aria-label={t('Files')}>
          {all.map((asset) => (
            <AssetCard key={asset.id} assets={assets} asset={asset} />
          ))}
        </ul>
      )}
      <More query={list} />
    </div>
  );
}

/** Totals are known only when the list is complete. */
function summary(all: AssetInfo[], hasMore: boolean): string {
  if (hasMore) return t('More than {n} files and folders', { n: all.length });
  const folders = all.filter(({ fileCount }) => fileCount > 1).length;
  return [
    all.length > folders && t('{n} file|{n} files', { n: all.length - folders }),
    folders > 0 && t('{n} folder|{n} folders', { n: folders }),
    formatBytes(all.reduce((sum, { size }) => sum + size, 0)),
  ]
    .filter(Boolean)
    .join(' · ');
}

/** Shows the result of a dry run before it removes anything. */
function Prune({ assets }: { assets: Assets }) {
  const { project } = useProject();
  const [days, setDays] = useState(`${KEEP_DAYS}`);
  const keepDays = Number(days);
  const isValid = /^\d+$/.test(days);
  const { data, error } = useQuery({
    queryKey: ['prune', project.id, days],
    queryFn: () => assets.prune({ keepDays, dryRun: true }),
    enabled: isValid,
    gcTime: 0,
  });
  return (
    <Form
      action={t('Remove')}
      danger
      disabled={!data?.removed.length}
      onSubmit={() => assets.prune({ keepDays })}
      onSuccess={({ bytes }) => notify(t('Removed {size}.', { size: formatBytes(bytes) }))}
    >
      <p>{t('Removes the files that no version of this project refers to. Forks keep theirs. It cannot be undone.')}</p>
      <Field
        label={t('Keep files that were added in the last days')}
        hint={t('Edits that are not sent yet, and open drafts, may refer to new files.')}
      >
        {(control) => (
          <input
            {...control}
            type="number"
            min={0}
            required
            value={days}
            onChange={({ target }) => setDays(target.value)}
          />
        )}
      </Field>
      <ErrorMessage error={error} />
      {isValid && !error && (
        <p className={data?.removed.length ? 'notice warning' : 'notice'} role="status">
          {!data
            ? t('Loading…')
            : data.removed.length === 0
              ? t('There is nothing to remove.')
              : t('This removes {n} file or folder with {size}.|This removes {n} files and folders with {size}.', {
                  n: data.removed.length,
                  size: formatBytes(data.bytes),
                })}
        </p>
      )}
    </Form>
  );
}
