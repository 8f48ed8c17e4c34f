/** An owner tries a role of the contract. The page opens through a real link, so the server enforces the role. */
import { HardHat } from 'lucide-react';
import { useState, type ReactElement } from 'react';
import { createProjects } from 'sharelite';
import { PANEL_DRAFT } from 'sharelite/panel';
import { useDraft, useList, useStatus } from 'sharelite/react';
import { address, addressWith, siteAddress } from '../address';
import { t } from '../language';
import { projects } from '../network';
import { ownOptions } from '../signIn';
import { nameOf } from '../site/rows';
import { useApp } from './context';
import { Button, Dialog } from './controls';
import { report } from './Toasts';

const LINK_MS = 3_600_000;

export function ViewAs(): ReactElement {
  const { store } = useApp();
  const storeys = useList('storey');
  const [role, setRole] = useState(storeys.length > 0 ? 'contractor' : 'guest');
  async function view(form: FormData): Promise<void> {
    const parameters = role === 'contractor' ? { storeys: form.getAll('storey') } : {};
    const { id, token } = await projects
      .links(store.project)
      .create({ role, parameters, expires: Date.now() + LINK_MS });
    location.assign(addressWith({ as: id }, `link=${token}`));
  }
  const choice = (value: string, title: string, hint: string): ReactElement => (
    <label className="choice">
      <input type="radio" name="role" checked={role === value} onChange={() => setRole(value)} />
      <b>{title}</b>
      <small>{hint}</small>
    </label>
  );
  return (
    <Dialog title={t('View as…')} submit={t('View')} onSubmit={view}>
      <p>{t('The server sends only what the role may read, and rejects what it may not write. Edits are real.')}</p>
      {choice('contractor', t('Contractor'), t('Edits the elements of one storey. Sees no costs.'))}
      {choice('guest', t('Guest'), t('Edits nothing. Sees no costs.'))}
      <label>
        {t('Storey of the contractor')}
        <select
          className="input"
          name="storey"
          disabled={role !== 'contractor'}
          defaultValue={storeys.at(-1)?.id}
          required
        >
          {storeys.map((storey) => (
            <option key={storey.id} value={storey.id}>
              {nameOf(storey)}
            </option>
          ))}
        </select>
      </label>
    </Dialog>
  );
}

/** Tells a user with a role of the contract what they may do, and leads an owner back. */
export function RoleBanner(): ReactElement | null {
  const { store } = useApp();
  const { role, rules, pending } = useStatus();
  const { changes } = useDraft([], { name: PANEL_DRAFT });
  const storeys = useList('storey');
  const linkId = address.get('as');
  if (role !== 'contractor' && role !== 'guest') return null;
  const own = rules?.element?.write.flat().flatMap((test) => ('in' in test ? test.in : [])) ?? [];
  const names = storeys
    .filter(({ id }) => own.includes(id))
    .map(nameOf)
    .join(', ');
  async function leave(): Promise<void> {
    if (pending > 0 || changes.length > 0)
      return report(t('Save or cancel your changes first, and wait until they are sent.'));
    // The link expires soon anyway.
    await createProjects(ownOptions).links(store.project).revoke(linkId!).catch(console.warn);
    location.replace(siteAddress(store.project));
  }
  return (
    <div className="banner" role="status" data-testid="role">
      <HardHat aria-hidden />
      <span>
        {role === 'guest'
          ? t('You are a guest: you cannot edit, and costs are hidden.')
          : t('You are the contractor of {names}: you edit its elements, and costs are hidden.', { names })}
      </span>
      {linkId && <Button onClick={leave}>{t('Back to my own view')}</Button>}
    </div>
  );
}
