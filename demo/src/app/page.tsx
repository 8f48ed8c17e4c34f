/** Renders the page, or only its panel, while the project is loading. */
import { createRoot } from 'react-dom/client';
import type { Opened } from '../open';
import { App } from './App';
import { loadAssets } from './globe';
import { PanelWindow } from './PanelWindow';
import './themes';
import { ErrorBoundary } from './Waiting';

export function show(opened: Promise<Opened>, downloading: Promise<void>, project: string, panel: boolean): void {
  const root = createRoot(document.getElementById('root')!);
  if (panel) {
    document.body.dataset.panel = '';
    root.render(
      <ErrorBoundary>
        <PanelWindow opening={opened} address={project} />
      </ErrorBoundary>,
    );
  } else
    root.render(
      <ErrorBoundary>
        <App opening={{ store: opened, downloading, assets: loadAssets(), address: project }} />
      </ErrorBoundary>,
    );
}
