/** Short messages that disappear by themselves. */
import { X } from 'lucide-react';
import type { ReactElement } from 'react';
import { errorMessage } from 'sharelite/zh';
import { Cell, useCell } from '../cell';
import { language, t } from '../language';
import { IconButton } from './IconButton';

interface Toast {
  message: string;
  isProblem?: boolean;
  action?: { label: string; run(): void };
}

const DURATION_MS = 10_000;
const MAX_TOASTS = 3;
const toasts = new Cell<Toast[]>([]);

/** Returns a function that removes the message. */
export function notify(message: string, options: Omit<Toast, 'message'> = {}): () => void {
  const toast = { message, ...options };
  toasts.set([...toasts.get().filter((other) => other.message !== message), toast].slice(-MAX_TOASTS));
  setTimeout(() => dismiss(toast), DURATION_MS);
  return () => dismiss(toast);
}

const dismiss = (toast: Toast): void => toasts.set(toasts.get().filter((other) => other !== toast));

export const report = (error: unknown): void => void notify(messageOf(error), { isProblem: true });

/** Errors of the client have a code and an English message. Those of the demo are already translated. */
export function messageOf(error: unknown): string {
  const { code, message = String(error) } = Object(error) as { code?: unknown; message?: string };
  if (code === 'unreachable') return t('The server does not answer. Check your connection, then try again.');
  return typeof code === 'string' && language.get() === 'zh' ? errorMessage(error as Error) : message;
}

export function Toasts(): ReactElement {
  return (
    <div className="toasts" aria-live="polite">
      {useCell(toasts).map((toast) => (
        <div key={toast.message} className="toast card" data-problem={toast.isProblem} data-testid="toast">
          <span>{toast.message}</span>
          {toast.action && (
            <button type="button" className="button" onClick={toast.action.run}>
              {toast.action.label}
            </button>
          )}
          <IconButton label={t('Close')} icon={X} onClick={() => dismiss(toast)} />
        </div>
      ))}
    </div>
  );
}
