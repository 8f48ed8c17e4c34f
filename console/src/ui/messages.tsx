import { Component, useEffect, type ReactNode } from 'react';
import type { MissingShards } from 'sharelite';
import type { ErrorLike } from 'sharelite/zh';
import { shared } from '../app/state';
import { errorText, t } from '../app/text';
import { Icon, IconButton, type IconName } from './Icon';

export function ErrorMessage({ error }: { error: ErrorLike | null | undefined }) {
  return (
    error && (
      <p className="notice bad" role="alert">
        {errorText(error)}
      </p>
    )
  );
}

/** Says that a list lacks what is on some shards. */
export function MissingNotice({ missing }: { missing: MissingShards | undefined }) {
  return (
    missing && (
      <p className="notice warning" role="status">
        {missing.shards.length > 0
          ? t('This list may be incomplete. Shards that do not answer: {shards}', { shards: missing.shards.join(', ') })
          : t('This list may be incomplete while workspaces move to another shard.')}
      </p>
    )
  );
}

/** Shows an error that occurred while rendering, so that the rest of the console stays usable. */
export class ErrorBoundary extends Component<{ children: ReactNode }, { error?: Error }> {
  override state: { error?: Error } = {};
  static getDerivedStateFromError = (error: Error) => ({ error });

  override render() {
    return this.state.error ? <ErrorMessage error={this.state.error} /> : this.props.children;
  }
}

export function Empty({ icon, title, children }: { icon: IconName; title: string; children?: ReactNode }) {
  return (
    <div className="empty">
      <Icon name={icon} />
      <h2>{title}</h2>
      {children}
    </div>
  );
}

export const Loading = () => <p className="loading soft">{t('Loading…')}</p>;

const toast = shared<{ text: string; isError: boolean } | undefined>(undefined);

export const notify = (text: string): void => toast.set({ text, isError: false });
export const notifyError = (error: ErrorLike): void => toast.set({ text: errorText(error), isError: true });

/** Runs an action that has no place of its own for an error. */
export function attempt(action: () => Promise<unknown>): void {
  action().catch(notifyError);
}

/** The latest notification. An error stays until it is closed. */
export function Toast() {
  const current = toast.use();
  useEffect(() => {
    const timer = current && !current.isError ? setTimeout(() => toast.set(undefined), 6000) : undefined;
    return () => clearTimeout(timer);
  }, [current]);
  return (
    <div aria-live="polite">
      {current && (
        <div className={current.isError ? 'toast bad' : 'toast'}>
          {current.text}
          <IconButton icon="close" label={t('Close')} onClick={() => toast.set(undefined)} />
        </div>
      )}
    </div>
  );
}
