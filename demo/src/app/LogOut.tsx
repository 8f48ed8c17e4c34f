/** What the user has on this device. They can save unsent edits as a file, and log out with or without deleting it. */
import { useEffect, useState, type ReactElement } from 'react';
import { deviceCopy, type DeviceCopy } from 'sharelite';
import { useStatus } from 'sharelite/react';
import { t } from '../language';
import { saveFile } from '../saveFile';
import { deviceOptions, signOut } from '../signIn';
import { forgetAll } from '../storage';
import { Button, Dialog } from './controls';
import { messageOf } from './Toasts';

const REFRESH_MS = 2000;

/** Reads it repeatedly, because open windows still store and send edits. */
export function useDeviceCopy(): { copy?: DeviceCopy; error?: unknown } {
  const [state, setState] = useState({});
  useEffect(() => {
    const read = (): Promise<void> =>
      deviceCopy(deviceOptions).then(
        (copy) => setState({ copy }),
        (error) => setState({ error }),
      );
    const timer = setTimeout(read, Object.keys(state).length > 0 ? REFRESH_MS : 0);
    return () => clearTimeout(timer);
  }, [state]);
  return state;
}

export function SaveUnsent({ copy }: { copy: DeviceCopy | undefined }): ReactElement | null {
  if (!copy?.unsent.length) return null;
  const save = (): void => saveFile(new Blob([JSON.stringify(copy.unsent, null, 2)]), 'unsent-edits.json');
  return <Button onClick={save}>{t('Download unsent edits')}</Button>;
}

export function LogOut(): ReactElement {
  const { copy, error } = useDeviceCopy();
  // Edits that are only in memory are not in the copy.
  const { pending } = useStatus();
  async function logOut(form: FormData): Promise<void> {
    if (form.has('delete')) await copy!.delete().then(forgetAll);
    signOut();
  }
  return (
    <Dialog title={t('Log out')} submit={t('Log out')} onSubmit={logOut}>
      <p>{t('This browser keeps a copy of your sites for working offline. On a shared computer, delete it.')}</p>
      {pending + (copy?.unsent.length ?? 0) > 0 && (
        <b>{t('Some edits are not on the server yet. They are lost if you delete the copy.')}</b>
      )}
      <SaveUnsent copy={copy} />
      {error !== undefined && <p role="alert">{messageOf(error)}</p>}
      <label className="row">
        <input type="checkbox" name="delete" disabled={!copy} />
        {t('Delete the copy on this device')}
      </label>
    </Dialog>
  );
}
