import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import type { AssetInfo, Assets } from 'sharelite/assets';
import { projectsClient, queries } from '../app/api';
import { formatBytes, formatDate, t } from '../app/text';
import { useProject } from '../project/context';
import { Preview, SearchBox } from '../ui/controls';
import { Dialog, DialogButton, Form } from '../ui/Dialog';
import { Icon, IconButton } from '../ui/Icon';
import { attempt, ErrorMessage, Loading, notify } from '../ui/messages';

const IMAGE = /\.(avif|gif|jpe?g|png|svg|webp)$/i;
/** A preview is the whole image, because the server does not scale any. */
const MAX_PREVIEW_BYTES = 8 * 2 ** 20;
const MAX_LISTED_PATHS = 200;

const urlOf = ({ url }: AssetInfo, path: string): string | undefined =>
  url && url + path.split('/').map(encodeURIComponent).join('/');

export function AssetCard({ assets, asset }: { assets: Assets; asset: AssetInfo }) {
  const { project } = useProject();
  const { id, path, size, fileCount } = asset;
  const isFolder = fileCount > 1;
  const name = path || t('Unknown file');
  const hasPreview = IMAGE.test(path) && size <= MAX_PREVIEW_BYTES;
  const facts = [isFolder && t('{n} file|{n} files', { n: fileCount }), formatBytes(size)];
  return (
    <li className="card" aria-label={name}>
      <Preview
        url={hasPreview ? urlOf(asset, path) : undefined}
        icon={isFolder ? 'workspace' : IMAGE.test(path) ? 'image' : 'file'}
      />
      <div>
        <b title={name}>{isFolder ? `${name}, …` : name}</b>
        <small className="soft">{facts.filter(Boolean).join(' · ')}</small>
        <small className="soft">{formatDate(asset.added)}</small>
        {asset.state === 'missing' && (
          <span className="badge warning">
            {t('On its way')} · {size && Math.floor((100 * asset.received) / size)}%
          </span>
        )}
      </div>
      <footer>
        {isFolder ? (
          <DialogButton className="plain" label={t('Show the files')} title={t('{n} file|{n} files', { n: fileCount })}>
            <Paths assets={assets} id={id} />
          </DialogButton>
        ) : (
          path && <FileButtons asset={asset} path={path} />
        )}
        {project.role === 'owner' && (
          <DialogButton
            className="plain square danger"
            label={<Icon name="trash" />}
            title={t('Remove “{name}”?', { name })}
          >
            <Form action={t('Remove')} danger onSubmit={() => assets.remove(id)}>
              {isFolder && <p className="soft">{facts.join(' · ')}</p>}
              <p>
                {t(
                  'All versions of this project lose it, even if rows refer to it. Forks keep it. It cannot be undone.',
                )}
              </p>
            </Form>
          </DialogButton>
        )}
      </footer>
    </li>
  );
}

function FileButtons({ asset, path }: { asset: AssetInfo; path: string }) {
  const { project } = useProject();
  const [isShown, setShown] = useState(false);
  const ref = `asset:${asset.id}/${path}`;
  const url = urlOf(asset, path);
  const isThumbnail = project.meta.thumbnail === ref;
  const download = t('Download {name}', { name: path });
  const copy = async () => {
    // Pages without HTTPS have no clipboard.
    if (!navigator.clipboard) return setShown(true);
    await navigator.clipboard.writeText(ref);
    notify(t('Copied.'));
  };
  const toggleThumbnail = async () => {
    await projectsClient().setThumbnail(project.id, isThumbnail ? null : ref);
    await queries.invalidateQueries();
  };
  return (
    <>
      <IconButton icon="copy" label={t('Copy the reference to {name}', { name: path })} onClick={() => attempt(copy)} />
      {url && (
        <a
          className="button square"
          href={url}
          download={path.split('/').at(-1)}
          title={download}
          aria-label={download}
        >
          <Icon name="download" />
        </a>
      )}
      {url && project.role === 'owner' && IMAGE.test(path) && (
        <IconButton
          icon="image"
          label={t('Use {name} as the thumbnail of the project', { name: path })}
          aria-pressed={isThumbnail}
          onClick={() => attempt(toggleThumbnail)}
        />
      )}
      {isShown && (
        <Dialog title={t('Copy this reference')} onClose={() => setShown(false)}>
          <div className="fields">
            <input readOnly aria-label={path} value={ref} onFocus={({ target }) => target.select()} />
          </div>
        </Dialog>
      )}
    </>
  );
}

/** The files of a folder. */
function Paths({ assets, id }: { assets: Assets; id: string }) {
  const { project } = useProject();
  const [search, setSearch] = useState('');
  const { data, error } = useQuery({ queryKey: ['asset', project.id, id], queryFn: () => assets.get(id), gcTime: 0 });
  const found = data?.files.filter(([path]) => path.toLowerCase().includes(search.trim().toLowerCase())) ?? [];
  return (
    <div className="fields">
      <SearchBox label={t('Search by path')} value={search} onChange={setSearch} />
      <ErrorMessage error={error} />
      {!data && !error && <Loading />}
      {data && (
        <ul className="paths">
          {found.slice(0, MAX_LISTED_PATHS).map(([path, size]) => (
            <li key={path}>
              <span>{path}</span>
              <small className="soft">{formatBytes(size)}</small>
              <FileButtons asset={data} path={path} />
            </li>
          ))}
        </ul>
      )}
      {found.length > MAX_LISTED_PATHS && (
        <p className="soft">{t('and {n} more', { n: found.length - MAX_LISTED_PATHS })}</p>
      )}
    </div>
  );
}
