/** Files that the user drops onto the page or chooses, and the progress of their uploads. */
import { Plus, RotateCw, Upload, X } from 'lucide-react';
import { useEffect, useState, useSyncExternalStore, type ReactElement } from 'react';
import { filesOf, type AssetUpload } from 'sharelite/assets';
import { useQuery } from 'sharelite/react';
import { useApp, useCanEdit, type App } from '../app/context';
import { Button } from '../app/controls';
import { IconButton } from '../app/IconButton';
import { THUMBNAIL } from '../app/listing';
import { messageOf, report } from '../app/Toasts';
import { t } from '../language';

/** `folder`: the name of the first file or folder, which `filesOf` leaves out of the paths. */
async function add(app: App, input: DataTransfer | FileList, folder: string): Promise<void> {
  if (!app.editing.canWrite('layer')) return report(t('You cannot add files here.'));
  try {
    const [files, { importFiles }] = await Promise.all([filesOf(input), import('./importFiles')]);
    await importFiles(app, new Map(files), folder);
  } catch (error) {
    report(error);
  }
}

export function AddButton({ primary = false }): ReactElement | null {
  const app = useApp();
  function choose(): void {
    const input = Object.assign(document.createElement('input'), { type: 'file', multiple: true });
    input.onchange = () => add(app, input.files!, '');
    input.click();
  }
  if (!useCanEdit('layer')) return null;
  return (
    <Button icon={Plus} primary={primary} onClick={choose}>
      {t('Add files')}
    </Button>
  );
}

const IS_EMPTY = `SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM layer) AND NOT EXISTS (SELECT 1 FROM element)
  AND NOT EXISTS (SELECT 1 FROM annotation) AND NOT EXISTS (SELECT 1 FROM drawing)`;

export function Drops(): ReactElement {
  const app = useApp();
  const [isOver, setOver] = useState(false);
  const isEmpty = useQuery(IS_EMPTY).length > 0;
  const canAdd = useCanEdit('layer');
  const uploads = useSyncExternalStore(
    (changed) => app.assets.onUploads(changed),
    () => app.assets.uploads,
  );
  useEffect(() => {
    function onDrag(event: DragEvent): void {
      const { type, dataTransfer } = event;
      // The file fields of the panel take their own drops.
      const isMine = !event.defaultPrevented && dataTransfer?.types.includes('Files') === true;
      setOver(isMine && type === 'dragover');
      if (isMine) event.preventDefault();
      if (isMine && type === 'drop') void add(app, dataTransfer, dataTransfer.files[0]?.name ?? '');
    }
    const stop = new AbortController();
    for (const type of ['dragover', 'dragleave', 'drop'] as const) addEventListener(type, onDrag, stop);
    return () => stop.abort();
  }, [app]);
  return (
    <>
      {canAdd && (isOver || isEmpty) && (
        <div className="invitation card" data-over={isOver || undefined}>
          <Upload aria-hidden />
          <h2>{t('Drop files or folders here')}</h2>
          <p>{t('Point clouds (COPC, Potree 2), 3D Tiles, glTF, panoramas and GeoJSON')}</p>
          {!isOver && <AddButton primary />}
        </div>
      )}
      <ul className="uploads" data-testid="uploads">
        {uploads.map((upload) => upload.paths[0] !== THUMBNAIL && <Progress key={upload.id} upload={upload} />)}
      </ul>
    </>
  );
}

function Progress({ upload: { id, paths, state, progress, error } }: { upload: AssetUpload }): ReactElement {
  const { assets } = useApp();
  return (
    <li className="row card">
      <label>
        {t('Uploading {name}', { name: paths[0]! })}
        <progress value={progress} />
        {error && <small>{messageOf(error)}</small>}
      </label>
      {state === 'rejected' && (
        <IconButton label={t('Try again')} icon={RotateCw} onClick={() => assets.retry(id).catch(report)} />
      )}
      <IconButton label={t('Cancel the upload')} icon={X} onClick={() => assets.discard(id).catch(report)} />
    </li>
  );
}
