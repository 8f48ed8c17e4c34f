import { useLayoutEffect, useRef, useState } from 'react';
import { newId } from 'sharelite';
import { queries, request } from '../app/api';
import { shared } from '../app/state';
import { t } from '../app/text';
import { Icon } from '../ui/Icon';
import { ErrorMessage } from '../ui/messages';
import { importFile, isDatabase, type Progress, type Report } from './importFile';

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

async function start(file: File): Promise<void> {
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
    const { report } = await importFile(
      file,
      file.name.replace(/\.[^.]+$/, '') || file.name,
      request,
      (progress) => update({ progress }),
      controller.signal,
    );
    update({ report });
    await queries.invalidateQueries();
  } catch (error) {
    update({ error: error as Error });
  }
}

/** Also accepts files that are dropped anywhere on the page. */
export function ImportButton() {
  const input = useRef<HTMLInputElement>(null);
  const [depth, setDepth] = useState(0);
  useLayoutEffect(() => {
    const controller = new AbortController();
    const handle = (event: DragEvent) => {
      if (!event.dataTransfer?.types.includes('Files')) return;
      event.preventDefault();
      if (event.type === 'dragenter') setDepth((before) => before + 1);
      if (event.type === 'dragleave') setDepth((before) => before - 1);
      if (event.type !== 'drop') return;
      setDepth(0);
      [...event.dataTransfer.files].forEach(start);
    };
    for (const type of ['dragenter', 'dragover', 'dragleave', 'drop'] as const)
      addEventListener(type, handle, { signal: controller.signal });
    return () => controller.abort();
  }, []);
  return (
    <>
      <input
        ref={input}
        type="file"
        accept=".db,.sqlite,.sqlite3,.db3,.gpkg,.mbtiles,application/vnd.sqlite3"
        multiple
        hidden
        onChange={({ target }) => {
          [...target.files!].forEach(start);
          target.value = '';
        }}
      />
      <button title={t('Drop SQLite files to import them')} onClick={() => input.current!.click()}>
        <Icon name="upload" />
        {t('Import a file')}
      </button>
      {depth > 0 && <div className="drop-zone">{t('Drop SQLite files to import them')}</div>}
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
