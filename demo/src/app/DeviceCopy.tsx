/** What the user has on this device. They can save unsent edits as a file, and log out with or without deleting it. */
import { useEffect, useState, type ReactElement } from 'react';
import { deviceCopy, type DeviceCopy } from 'sharelite';
import { useStatus } from 'sharelite/react';
import { saveFile } from '../saveFile';
import { deviceOptions, signOut } from '../signIn';
import { useWords } from './words';

const REFRESH_MS = 2000;

/** `copy` is undefined at first. It is read repeatedly, because open windows still store and send edits. */
function useDeviceCopy(): { copy?: DeviceCopy; error?: string } {
  const [state, setState] = useState<ReturnType<typeof useDeviceCopy>>({});
  useEffect(() => {
    let isMounted = true;
    const read = async (): Promise<void> => {
      if (!isMounted) return;
      setState(
        await deviceCopy(deviceOptions()).then(
          (copy) => ({ copy }),
          (error: Error) => ({ error: error.message }),
        ),
      );
      setTimeout(() => void read(), REFRESH_MS);
    };
    void read();
    return () => {
      isMounted = false;
    };
  }, []);
  return state;
}

function SaveButton({ copy }: { copy: DeviceCopy | undefined }): ReactElement | null {
  const words = useWords();
  if (!copy?.unsent.length) return null;
  const save = (): void =>
    saveFile(new Blob([JSON.stringify(copy.unsent, null, 2)], { type: 'application/json' }), 'unsent-edits.json');
  return (
    <button type="button" className="bar-button" onClick={save} data-testid="save-unsent">
      {words.device.download(copy.unsent.length)}
    </button>
  );
}

/** For a user who has lost access. Shows nothing if the device has no edits that can be read. */
export function SaveUnsent(): ReactElement {
  return <SaveButton copy={useDeviceCopy().copy} />;
}

export function LogOut(): ReactElement {
  const { device: words } = useWords();
  const { copy, error } = useDeviceCopy();
  // Edits that are only in memory are not in the copy.
  const { pending } = useStatus();
  const [failure, setFailure] = useState<string>();
  const remove = (): void => void copy!.delete().then(signOut, (failed: Error) => setFailure(failed.message));
  return (
    <div>
      <h2>{words.logOut}</h2>
      <p>{words.explanation}</p>
      {copy && <p data-testid="unsent">{copy.unsent.length + pending > 0 ? <b>{words.unsent}</b> : words.allSaved}</p>}
      <SaveButton copy={copy} />
      {(failure ?? error) && (
        <p role="alert">
          {words.failed} <small>{failure ?? error}</small>
        </p>
      )}
      <footer>
        <button type="button" className="bar-button" onClick={signOut} data-testid="keep-copy">
          {words.keep}
        </button>
        <button
          type="button"
          className="bar-button primary"
          disabled={!copy}
          onClick={remove}
          data-testid="delete-copy"
        >
          {words.remove}
        </button>
      </footer>
    </div>
  );
}
