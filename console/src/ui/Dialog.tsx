import { useMutation } from '@tanstack/react-query';
import { createContext, useContext, useId, useLayoutEffect, useRef, useState, type ReactNode } from 'react';
import { createPortal } from 'react-dom';
import { queries } from '../app/api';
import { t } from '../app/text';
import { IconButton } from './Icon';
import { ErrorMessage, notifyError } from './messages';

const CloseContext = createContext<(() => void) | undefined>(undefined);

/** A modal dialog that is open while it is mounted. */
export function Dialog({
  title,
  className,
  onClose,
  children,
}: {
  title: string;
  className?: string;
  onClose: () => void;
  children: ReactNode;
}) {
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = ref.current!;
    dialog.showModal();
    dialog.querySelector<HTMLElement>(':is(input, textarea):read-write, select:enabled')?.focus();
    // Closing returns the focus to where it was.
    return () => dialog.close();
  }, []);
  return createPortal(
    <dialog
      ref={ref}
      className={`dialog ${className ?? ''}`}
      aria-label={title}
      onClose={(event) => event.target === ref.current && onClose()}
    >
      <header className="row spread">
        <h2>{title}</h2>
        <IconButton icon="close" label={t('Close')} onClick={onClose} />
      </header>
      <CloseContext value={onClose}>{children}</CloseContext>
    </dialog>,
    document.body,
  );
}

export function DialogButton({
  title,
  label = title,
  className,
  children,
}: {
  title: string;
  label?: ReactNode;
  className?: string;
  children: ReactNode;
}) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" className={className} title={title} onClick={() => setOpen(true)}>
        {label}
      </button>
      {isOpen && (
        <Dialog title={title} onClose={() => setOpen(false)}>
          {children}
        </Dialog>
      )}
    </>
  );
}

/** Returns the trimmed value of the control with a name. */
export type ReadField = (name: string) => string;

interface FormProps<T> {
  /** The label of the submit button. */
  action: string;
  onSubmit: (field: ReadField) => T | Promise<T>;
  /** Not called if the user has left the form in the meantime. */
  onSuccess?: (result: T) => void;
  disabled?: boolean;
  danger?: boolean;
  children: ReactNode;
}

/** A form that closes its dialog after success. Errors appear in the form, or in a notification if it is gone. */
export function Form<T>({ action, onSubmit, onSuccess, disabled, danger, children }: FormProps<T>) {
  const close = useContext(CloseContext);
  const ref = useRef<HTMLFormElement>(null);
  const { mutate, error, isPending } = useMutation({
    mutationFn: async (data: FormData) => onSubmit((name) => String(data.get(name) ?? '').trim()),
    onSuccess: () => void queries.invalidateQueries(),
    onError: (failure) => ref.current ?? notifyError(failure),
  });
  const finish = (result: T) => {
    close?.();
    onSuccess?.(result);
  };
  return (
    <form
      ref={ref}
      onSubmit={(event) => {
        event.preventDefault();
        mutate(new FormData(event.currentTarget), { onSuccess: finish });
      }}
    >
      <div className="fields">{children}</div>
      <ErrorMessage error={error} />
      <footer className="row">
        {close && (
          <button type="button" onClick={close}>
            {t('Cancel')}
          </button>
        )}
        <button className={danger ? 'primary danger' : 'primary'} disabled={disabled || isPending}>
          {action}
        </button>
      </footer>
    </form>
  );
}

/** A form for an action that cannot be undone. The user must type `confirmation` first. */
export function ConfirmForm<T>({ confirmation, children, ...form }: FormProps<T> & { confirmation: string }) {
  const [typed, setTyped] = useState('');
  // A title may have spaces that the page does not show.
  const words = (text: string) => text.trim().split(/\s+/).join(' ');
  return (
    <Form {...form} danger disabled={words(typed) !== words(confirmation)}>
      {children}
      <label>
        {t('Type “{text}” to confirm', { text: confirmation })}
        <input autoComplete="off" value={typed} onChange={({ target }) => setTyped(target.value)} />
      </label>
    </Form>
  );
}

/** A control with a label and an explanation. `children` gets the attributes that connect them. */
export function Field({
  label,
  hint,
  children,
}: {
  label: string;
  hint: string;
  children: (control: { id: string; 'aria-describedby': string }) => ReactNode;
}) {
  const id = useId();
  return (
    <div className="hinted">
      <label htmlFor={id}>{label}</label>
      {children({ id, 'aria-describedby': `${id}-hint` })}
      <small id={`${id}-hint`} className="soft">
        {hint}
      </small>
    </div>
  );
}
