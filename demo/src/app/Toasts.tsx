/** Short messages that disappear automatically, mainly for rejected mutations. */
import { useEffect, useState, type ReactElement } from 'react';
import { Cell, useCell } from '../cell';

export interface Action {
  label: string;
  run: () => void;
}
export interface Toast {
  id: number;
  message: string;
  kind: 'info' | 'problem';
  action?: Action | undefined;
}
/** Returns a function that removes the message. Of the messages with an action, only the newest is shown. */
export type Notify = (message: string, kind?: Toast['kind'], action?: Action) => () => void;

/** In milliseconds. Messages with an action stay longer, so that users can reach it, also with the keyboard. */
const DURATION_MS = 6000;
const WITH_ACTION_MS = 20_000;
const MAX_TOASTS = 4;

export class ToastList {
  readonly toasts = new Cell<Toast[]>([]);
  private next = 1;

  readonly notify: Notify = (message, kind = 'info', action) => {
    const id = this.next++;
    const others = this.toasts.get().filter((toast) => !action || !toast.action);
    this.toasts.set([...others, { id, message, kind, action }].slice(-MAX_TOASTS));
    return () => this.dismiss(id);
  };

  dismiss(id: number): void {
    this.toasts.set(this.toasts.get().filter((toast) => toast.id !== id));
  }
}

export function Toasts({ list }: { list: ToastList }): ReactElement {
  const toasts = useCell(list.toasts);
  return (
    <div className="toasts" aria-live="polite">
      {toasts.map((toast) => (
        <ToastItem key={toast.id} toast={toast} list={list} />
      ))}
    </div>
  );
}

function ToastItem({ toast, list }: { toast: Toast; list: ToastList }): ReactElement {
  const [isPaused, setPaused] = useState(false);
  useEffect(() => {
    if (isPaused) return undefined;
    const timer = setTimeout(() => list.dismiss(toast.id), toast.action ? WITH_ACTION_MS : DURATION_MS);
    return () => clearTimeout(timer);
  }, [isPaused, list, toast]);
  const { id, message, kind, action } = toast;
  const hover = {
    onMouseEnter: () => setPaused(true),
    onMouseLeave: () => setPaused(false),
    onFocus: () => setPaused(true),
    onBlur: () => setPaused(false),
  };
  return (
    <div className={`toast ${kind}`} {...hover} data-testid="toast">
      <button type="button" onClick={() => list.dismiss(id)}>
        {message}
      </button>
      {action && (
        <button
          type="button"
          className="toast-action"
          onClick={() => {
            list.dismiss(id);
            action.run();
          }}
          data-testid="toast-action"
        >
          {action.label}
        </button>
      )}
    </div>
  );
}
