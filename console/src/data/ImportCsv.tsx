import { useState } from 'react';
import { json } from '../app/api';
import { t } from '../app/text';
import { DialogButton, Form } from '../ui/Dialog';
import { notify } from '../ui/messages';

interface Target {
  project: string;
  table: string;
}

export function ImportCsv(target: Target) {
  return (
    <DialogButton className="wide-only" title={t('Import CSV')}>
      <ImportForm {...target} />
    </DialogButton>
  );
}

function ImportForm({ project, table }: Target) {
  const [file, setFile] = useState<File>();
  const send = (field: (name: string) => string) => {
    const query = new URLSearchParams({ table });
    for (const name of ['encoding', 'decimal', 'replace']) {
      if (field(name) !== '') query.set(name, field(name));
    }
    return json<{ rows: number }>('POST', `v1/projects/${project}/csv?${query}`, file);
  };
  return (
    <Form
      action={t('Import')}
      disabled={file === undefined}
      onSubmit={send}
      onSuccess={({ rows }) => notify(t('Imported {n} row|Imported {n} rows', { n: rows }))}
    >
      <label>
        {t('File with the property names in its first line')}
        <input type="file" accept=".csv,.tsv,.txt" onChange={({ target }) => setFile(target.files?.[0])} />
      </label>
      <label>
        {t('Encoding')}
        <select name="encoding">
          <option value="">{t('UTF-8 or UTF-16')}</option>
          <option value="gbk">{t('Simplified Chinese (GBK)')}</option>
          <option value="big5">{t('Traditional Chinese (Big5)')}</option>
          <option value="shift_jis">{t('Japanese (Shift JIS)')}</option>
          <option value="cp1252">{t('Western European (Windows-1252)')}</option>
        </select>
      </label>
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
