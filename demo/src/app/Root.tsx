/** Shows a page once it has loaded, or why it failed and what the user can do. */
import { Component, type ComponentType, type ReactElement, type ReactNode } from 'react';
import { createRoot } from 'react-dom/client';
import { useCell } from '../cell';
import { language, t } from '../language';
import '../theme';
import { Failure } from './Failure';
import { Toasts } from './Toasts';

export async function show(page: Promise<ComponentType>): Promise<void> {
  const root = createRoot(document.getElementById('root')!);
  root.render(<Root Page={Opening} />);
  root.render(<Root Page={await page.catch((error) => () => <Failure error={error} />)} />);
  await installServiceWorker();
}

function Root({ Page }: { Page: ComponentType }): ReactElement {
  useCell(language);
  return (
    <>
      <ErrorBoundary>
        <Page />
      </ErrorBoundary>
      <Toasts />
    </>
  );
}

const Opening = (): ReactElement => <p className="opening">{t('Opening…')}</p>;

/** It downloads the whole demo, so it waits for the page. It needs HTTPS or localhost. */
async function installServiceWorker(): Promise<void> {
  try {
    if (import.meta.env.PROD) await navigator.serviceWorker.register('service-worker.js');
  } catch (error) {
    console.warn('The demo will not start offline:', error);
  }
}

class ErrorBoundary extends Component<{ children: ReactNode }, { error?: unknown }> {
  override state: { error?: unknown } = {};

  static getDerivedStateFromError(error: unknown): { error: unknown } {
    return { error };
  }

  override render(): ReactNode {
    return this.state.error === undefined ? this.props.children : <Failure error={this.state.error} />;
  }
}
