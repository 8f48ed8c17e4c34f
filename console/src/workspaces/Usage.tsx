import { useState } from 'react';
import { request, useUser } from '../app/api';
import { formatBytes, t } from '../app/text';
import { DialogButton, Form, type ReadField } from '../ui/Dialog';

/** `unit`: what 1 means in the form. */
const QUOTAS = [
  { name: 'projects', label: 'Projects', unit: 1 },
  { name: 'bytes', label: 'Storage', unit: 1024 * 1024 },
  { name: 'open_projects', label: 'Open projects', unit: 1 },
  { name: 'connections', label: 'Connections', unit: 1 },
] as const;
const NEARLY_FULL = 0.8;

type Quota = (typeof QUOTAS)[number];
export type Amounts<T> = Record<Quota['name'], T>;

/** A quota of null is unlimited. */
export function Usage({
  path,
  usage,
  quotas,
}: {
  path: string;
  usage: Amounts<number>;
  quotas: Amounts<number | null>;
}) {
  const isAdmin = useUser().data?.admin;
  return (
    <section className="card padded" aria-label={t('Usage')}>
      <div className="row spread">
        <h2>{t('Usage')}</h2>
        {isAdmin && (
          <DialogButton title={t('Change quotas')}>
            <EditQuotas path={path} quotas={quotas} />
          </DialogButton>
        )}
      </div>
      <div className="usage">
        {QUOTAS.map(({ name, label }) => (
          <Bar
            key={name}
            label={t(label)}
            used={usage[name]}
            quota={quotas[name]}
            format={name === 'bytes' ? formatBytes : (count) => count.toLocaleString()}
          />
        ))}
      </div>
    </section>
  );
}

function Bar({
  label,
  used,
  quota,
  format,
}: {
  label: string;
  used: number;
  quota: number | null;
  format: (count: number) => string;
}) {
  const share = quota === null ? 0 : used >= quota ? 1 : used / quota;
  const limit = quota === null ? t('no limit') : t('of {quota}', { quota: format(quota) });
  return (
    <div>
      <span className="soft">{label}</span>
      <p>
        <b>{format(used)}</b> <span className="soft">{limit}</span>
      </p>
      <meter
        aria-label={label}
        aria-valuetext={`${format(used)} ${limit}`}
        data-level={share === 1 ? 'full' : share >= NEARLY_FULL ? 'high' : undefined}
        value={share}
      />
    </div>
  );
}

function EditQuotas({ path, quotas }: { path: string; quotas: Amounts<number | null> }) {
  const [before] = useState(quotas);
  const initial = ({ name, unit }: Quota) => (before[name] === null ? '' : String(before[name] / unit));
  const save = (field: ReadField) => {
    // A quota that is not sent keeps following the server's default.
    const changed = QUOTAS.filter((quota) => field(quota.name) !== initial(quota));
    const entries = changed.map(({ name, unit }) => [
      name,
      field(name) ? Math.round(Number(field(name)) * unit) : null,
    ]);
    return request('PATCH', path, { quotas: Object.fromEntries(entries) });
  };
  return (
    <Form action={t('Save')} onSubmit={save}>
      {QUOTAS.map((quota) => (
        <label key={quota.name}>
          {t(quota.name === 'bytes' ? 'Storage in MB' : quota.label)}
          <input
            name={quota.name}
            type="number"
            min={0}
            step={quota.unit === 1 ? 1 : 'any'}
            defaultValue={initial(quota)}
          />
        </label>
      ))}
      <p className="soft">{t('Clear a field to use the default of the server.')}</p>
    </Form>
  );
}
