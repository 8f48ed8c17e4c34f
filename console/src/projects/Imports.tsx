import { useRef, useState } from 'react';
import { newId } from 'sharelite';
import { queries, request } from '../app/api';
import { shared } from '../app/state';
import { t } from '../app/text';
import { Dialog, Form } from '../ui/Dialog';
import { DropZone } from '../ui/DropZone';
import { Icon } from '../ui/Icon';
import { ErrorMessage } from '../ui/messages';
import { useWorkspaces } from '../workspaces/workspaces';
import { importFile, isDatabase, type Progress, type Report, type Target } from './importFile';
import { readTitleAndName, TitleAndName, WorkspaceField } from './projectFields';

interface Upload {
  id: string;
  name: string;
  cancel: () => void;
  progress?: Progress;
  report?: Report;
  error?: Error;
}

/** Imports continue while the user is on another page of the console. */
export const uploads = shared<Upload[]>([]);

const stemOf = ({ name }: File): string => name.replace(/\.[^.]+$/, '') || name;

async function start(file: File, target: Target): Promise<void> {
  const id = newId();
  const controller = new AbortController();
  const update = (change: Partial<Upload>) =>
    uploads.set(uploads.get().map((upload) => (upload.id === id ? { ...upload, ...change } : upload)));
  const cancel = () => {
    controller.abort();
    uploads.set(uploads.get().filter((upload) => upload.id !== id));
  };
  uploads.set([{ id, name: file.name, cancel }, ...uploads.get()]);
  try {
    if (!(await isDatabase(file)))
      throw new Error(
        t('This is not a SQLite file. To import a CSV file, open a table of a project and select “Import CSV”.'),
      );
    const { report } = await importFile(file, target, request, (progress) => update({ progress }), controller.signal);
    update({ report });
    await queries.invalidateQueries();
  } catch (error) {
    update({ error: error as Error });
  }
}

/**
 * Also accepts files that are dropped anywhere on the page. Without workspaces, they are imported at once under their
 * own names; otherwise a dialog asks for each file.
 */
export function ImportButton({ workspace }: { workspace: string | undefined }) {
  const { isSimple } = useWorkspaces();
  const [waiting, setWaiting] = useState<{ id: string; file: File }[]>([]);
  const [next] = waiting;
  const accept = (files: FileList) => {
    const added = [...files].map((file) => ({ id: newId(), file }));
    if (isSimple && workspace === undefined) added.forEach(({ file }) => void start(file, { name: stemOf(file) }));
    else setWaiting((before) => [...before, ...added]);
  };
  const input = useRef<HTMLInputElement>(null);
  return (
    <>
      <input
        ref={input}
        type="file"
        accept=".db,.sqlite,.sqlite3,.db3,.gpkg,.mbtiles,application/vnd.sqlite3"
        multiple
        hidden
        onChange={({ target }) => {
          accept(target.files!);
          target.value = '';
        }}
      />
      <button title={t('Drop SQLite files to import them')} onClick={() => input.current!.click()}>
        <Icon name="upload" />
        {t('Import a file')}
      </button>
      {next && (
        <Dialog
          key={next.id}
          title={t('Import “{name}”', { name: next.file.name })}
          onClose={() => setWaiting((before) => before.filter((each) => each !== next))}
        >
          <Form
            action={t('Import')}
            onSubmit={(field) =>
              void start(next.file, { workspace: workspace ?? field('workspace'), ...readTitleAndName(field) })
            }
          >
            <TitleAndName title={stemOf(next.file)} />
            {workspace === undefined && <WorkspaceField />}
          </Form>
        </Dialog>
      )}
      <DropZone label={t('Drop SQLite files to import them')} onDrop={({ files }) => accept(files)} />
    </>
  );
}

export function Imports() {
  return uploads.use().map(({ id, name, cancel, progress, report, error }) => (
    <section key={id} className="card padded import" aria-label={name}>
      <div className="row">
        <b>{name}</b>
        <span className="soft grow" role="status">
          {report
            ? summary(report)
            : !error && t(progress && progress.phase !== 'sending' ? 'Importing…' : 'Uploading…')}
        </span>
        <button onClick={cancel}>{t(report || error ? 'Close' : 'Cancel')}</button>
      </div>
      {!report && !error && (
        <progress aria-label={name} value={progress?.total ? progress.done / progress.total : undefined} />
      )}
      <ErrorMessage error={error} />
      {report && report.skipped.length > 0 && (
        <details>
          <summary>{t('{n} not imported exactly', { n: report.skipped.length })}</summary>
          <ul>
            {report.skipped.map((item, index) => (
              <li key={index}>
                {item.kind} {item.name}: {item.reason}
              </li>
            ))}
          </ul>
        </details>
      )}
    </section>
  ));
}

function summary({ rows }: Report): string {
  const counts = Object.values(rows);
  return `${t('{n} table|{n} tables', { n: counts.length })} · ${t('{n} row|{n} rows', { n: counts.reduce((sum, count) => sum + count, 0) })}`;
}
