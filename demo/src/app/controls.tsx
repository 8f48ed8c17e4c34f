/** Buttons, menus and dialogs. The browser places them, traps the focus and closes them with Escape. */
import { Ellipsis, Languages, Moon, Sun, X, type LucideIcon } from 'lucide-react';
import { useId, useState, type ComponentProps, type FormEvent, type ReactElement, type ReactNode } from 'react';
import { Cell, useCell } from '../cell';
import { language, t } from '../language';
import { theme } from '../theme';
import { IconButton } from './IconButton';
import { messageOf } from './Toasts';

type ButtonProps = ComponentProps<'button'> & { icon?: LucideIcon; primary?: boolean };

export function Button({ icon: Icon, primary, className = '', children, ...rest }: ButtonProps): ReactElement {
  return (
    <button type="button" className={`button ${primary ? 'primary' : ''} ${className}`} {...rest}>
      {Icon && <Icon aria-hidden />}
      {children}
    </button>
  );
}

export interface Action {
  label: string;
  icon: LucideIcon;
  run(): unknown;
  /** What it shows about Sharelite. */
  hint?: string;
}

export function useAppearanceActions(): Action[] {
  const isDark = useCell(theme) === 'dark';
  const isChinese = language.get() === 'zh';
  return [
    { label: isChinese ? 'English' : '中文', icon: Languages, run: () => language.set(isChinese ? 'en' : 'zh') },
    {
      label: isDark ? t('Light theme') : t('Dark theme'),
      icon: isDark ? Sun : Moon,
      run: () => theme.set(isDark ? 'light' : 'dark'),
    },
  ];
}

export function Menu({ label, actions }: { label: string; actions: (Action | false | undefined)[] }): ReactElement {
  const id = useId();
  const [place, setPlace] = useState({});
  function placeAt(button: Element): void {
    const { top, bottom, right } = button.getBoundingClientRect();
    const vertical = bottom < innerHeight * 0.7 ? { top: bottom + 6 } : { bottom: innerHeight - top + 6 };
    setPlace({ ...vertical, right: innerWidth - right });
  }
  return (
    <>
      <IconButton label={label} icon={Ellipsis} popoverTarget={id} onClick={(event) => placeAt(event.currentTarget)} />
      <div id={id} className="menu card" popover="auto" style={place}>
        {actions.map(
          (action) =>
            action && (
              <Button
                key={action.label}
                icon={action.icon}
                popoverTarget={id}
                popoverTargetAction="hide"
                onClick={action.run}
              >
                {action.label}
              </Button>
            ),
        )}
      </div>
    </>
  );
}

/** The open dialog. */
export const dialog = new Cell<ReactNode>(undefined);
export const closeDialog = (): void => dialog.set(undefined);

interface DialogProps {
  title: string;
  /** The label of the main button. The dialog closes when `onSubmit` has succeeded, and otherwise shows its error. */
  submit?: string | undefined;
  onSubmit?(form: FormData): Promise<unknown>;
  className?: string;
  children: ReactNode;
}

function showModal(element: HTMLDialogElement | null): void {
  element?.showModal();
  // The first control gets the focus, and may be at the end.
  element?.scrollTo(0, 0);
}

export function Dialog({ title, submit, onSubmit, className = '', children }: DialogProps): ReactElement {
  const [state, setState] = useState<{ isBusy?: boolean; error?: string }>({});
  function send(event: FormEvent<HTMLFormElement>): void {
    event.preventDefault();
    const element = event.currentTarget.closest('dialog')!;
    setState({ isBusy: true });
    onSubmit?.(new FormData(event.currentTarget)).then(
      () => element.close(),
      (error) => setState({ error: messageOf(error) }),
    );
  }
  return (
    <dialog className={`dialog card ${className}`} aria-label={title} ref={showModal} onClose={closeDialog}>
      <form onSubmit={send}>
        <h2>{title}</h2>
        {children}
        {state.error && <p role="alert">{state.error}</p>}
        {submit && (
          <footer>
            <Button primary type="submit" disabled={state.isBusy}>
              {submit}
            </Button>
          </footer>
        )}
      </form>
      <IconButton label={t('Close')} icon={X} onClick={(event) => event.currentTarget.closest('dialog')!.close()} />
    </dialog>
  );
}
