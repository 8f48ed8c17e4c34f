import { useRef, useState } from 'react';
import { json, type ServerError } from '../app/api';
import { language } from '../app/state';
import { t } from '../app/text';
import { DialogButton, Form } from '../ui/Dialog';
import { attempt, notify } from '../ui/messages';

interface Target {
  project: string;
  table: string;
}

const PREVIEW_LINES = 4;
const PREVIEW_LENGTH = 1000;
/** The largest file that the server imports. */
const MAX_BYTES = 8 << 20;

/** The label of a Unicode encoding if the bytes are in one. */
function unicodeOf(bytes: Uint8Array): string | undefined {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return 'utf-16le';
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return 'utf-16be';
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(bytes, { stream: true });
    return 'utf-8';
  } catch {
    return undefined;
  }
}

/** The first lines with letters that are not ASCII show best whether the encoding is right. */
function preview(bytes: Uint8Array, encoding: string): string {
  const [header = '', ...rows] = new TextDecoder(encoding).decode(bytes).split(/[\r\n]+/);
  const telling = rows.filter((row) => /\P{ASCII}/u.test(row));
  return [header, ...(telling.length > 0 ? telling : rows)].slice(0, PREVIEW_LINES).join('\n').slice(0, PREVIEW_LENGTH);
}

const newUploadId = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join('');

export function ImportCsv(target: Target) {
  return (
    <DialogButton className="wide-only" title={t('Import CSV')}>
      <ImportForm {...target} />
    </DialogButton>
  );
}

function ImportForm({ project, table }: Target) {
  const [chosen, setChosen] = useState<{ file: File; bytes: Uint8Array; unicode: string | undefined }>();
  const [encoding, setEncoding] = useState('');
  // After a lost response, the next attempt has the same id, so that the rows are added once.
  const uploadId = useRef(newUploadId());
  const choose = async (file: File | undefined) => {
    uploadId.current = newUploadId();
    setChosen(undefined);
    if (file === undefined) return;
    const bytes = new Uint8Array(await file.slice(0, MAX_BYTES).arrayBuffer());
    const unicode = unicodeOf(bytes);
    setChosen({ file, bytes, unicode });
    // Excel saves plain CSV in the encoding of the user's language.
    setEncoding(unicode ? '' : language.get() === 'zh' ? 'gbk' : 'cp1252');
  };
  const send = (field: (name: string) => string) => {
    const query = new URLSearchParams({ table, id: uploadId.current });
    for (const name of ['encoding', 'decimal', 'replace']) {
      if (field(name) !== '') query.set(name, field(name));
    }
    return json<{ rows: number }>('POST', `v1/projects/${project}/csv?${query}`, chosen?.file).catch(
      (error: ServerError) => {
        if (error.status >= 400 && error.status < 500) uploadId.current = newUploadId();
        throw error;
      },
    );
  };
  return (
    <Form
      action={t('Import')}
      disabled={chosen === undefined}
      onSubmit={send}
      onSuccess={({ rows }) => notify(t('Imported {n} row|Imported {n} rows', { n: rows }))}
    >
      <label>
        {t('File with the property names in its first line')}
        <input
          type="file"
          accept=".csv,.tsv,.txt"
          onChange={({ target }) => attempt(() => choose(target.files?.[0]))}
        />
      </label>
      <label>
        {t('Encoding')}
        <select name="encoding" value={encoding} onChange={({ target }) => setEncoding(target.value)}>
          <option value="">{t('UTF-8 or UTF-16')}</option>
          <option value="gbk">{t('Simplified Chinese (GBK)')}</option>
          <option value="big5">{t('Traditional Chinese (Big5)')}</option>
          <option value="shift_jis">{t('Japanese (Shift JIS)')}</option>
          <option value="cp1252">{t('Western European (Windows-1252)')}</option>
        </select>
      </label>
      {chosen && (
        <label>
          {t('Preview: if letters are wrong, choose another encoding')}
          <textarea
            className="code"
            readOnly
            wrap="off"
            rows={PREVIEW_LINES}
            value={preview(chosen.bytes, encoding || (chosen.unicode ?? 'utf-8'))}
          />
        </label>
      )}
      <label>
        {t('Decimal mark')}
        <select name="decimal">
          <option value="">{t('Automatic')}</option>
          <option value="point">1,234.5</option>
          <option value="comma">1.234,5</option>
        </select>
      </label>
      <label className="check">
        <input type="checkbox" name="replace" value="true" />
        {t('Update rows whose key exists')}
      </label>
    </Form>
  );
}
