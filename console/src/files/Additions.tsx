/** Adds files and folders to a project, and shows their progress. */
import { useRef, type ChangeEvent } from 'react';
import { newId, type Store } from 'sharelite';
import { createAssets, type AddProgress } from 'sharelite/assets';
import { queries } from '../app/api';
import { shared } from '../app/state';
import { t } from '../app/text';
import { useProject } from '../project/context';
import { DropZone } from '../ui/DropZone';
import { Icon } from '../ui/Icon';
import { ErrorMessage } from '../ui/messages';
import { trackUpload } from './uploads';

interface Addition {
  id: string;
  project: string;
  name: string;
  /** Stops the upload, and removes its card. */
  close: () => void;
  progress?: AddProgress;
  error?: Error;
}

/** Uploads continue while the user is on another page of the console. */
const additions = shared<Addition[]>([]);

async function add(store: Store, source: File[] | DataTransfer): Promise<void> {
  const id = newId();
  const controller = new AbortController();
  const update = (change: Partial<Addition>) =>
    additions.set(additions.get().map((each) => (each.id === id ? { ...each, ...change } : each)));
  const remove = () => additions.set(additions.get().filter((each) => each.id !== id));
  const close = () => {
    controller.abort();
    remove();
  };
  const [first] = source instanceof DataTransfer ? source.files : source;
  const name = first?.webkitRelativePath.split('/')[0] || first?.name || t('Files');
  additions.set([{ id, project: store.project, name, close }, ...additions.get()]);
  const uploaded = createAssets(store)
    .add(source, { signal: controller.signal, onProgress: (progress) => update({ progress }) })
    .then((added) => added.uploaded);
  trackUpload(store, uploaded);
  try {
    await uploaded;
    await queries.invalidateQueries({ queryKey: ['files', store.project] });
    remove();
  } catch (error) {
    update({ error: error as Error });
  }
}

export function AddButtons({ store }: { store: Store }) {
  const file = useRef<HTMLInputElement>(null);
  const folder = useRef<HTMLInputElement>(null);
  const onChange = ({ target }: ChangeEvent<HTMLInputElement>) => {
    if (target.files!.length > 0) void add(store, [...target.files!]);
    target.value = '';
  };
  return (
    <>
      <input ref={file} type="file" hidden onChange={onChange} />
      <input ref={folder} type="file" hidden onChange={onChange} {...{ webkitdirectory: '' }} />
      <button onClick={() => folder.current!.click()}>
        <Icon name="workspace" />
        {t('Add folder')}
      </button>
      <button className="primary" onClick={() => file.current!.click()}>
        <Icon name="upload" />
        {t('Add file')}
      </button>
      <DropZone label={t('Drop a file or a folder to add it')} onDrop={(dropped) => void add(store, dropped)} />
    </>
  );
}

export function Additions() {
  const { project } = useProject();
  const own = additions.use().filter((addition) => addition.project === project.id);
  return own.map(({ id, name, close, progress, error }) => (
    <section key={id} className="card padded" aria-label={name}>
      <div className="row">
        <b>{name}</b>
        <span className="soft grow" role="status">
          {!error && t(progress?.phase === 'uploading' ? 'Uploading…' : 'Reading…')}
        </span>
        <button onClick={close}>{t(error ? 'Close' : 'Cancel')}</button>
      </div>
      {!error && <progress aria-label={name} value={progress?.bytes} max={progress?.total} />}
      <ErrorMessage error={error} />
    </section>
  ));
}
