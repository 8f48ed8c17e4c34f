/** Entry point. Requests the project immediately and loads the page in parallel. */
import { openFromAddress } from './open';
import '@fontsource-variable/inter/wght.css';
import './style.css';

/**
 * Building the page keeps the processor busy, so the project's file is requested first, but the page does not wait
 * longer than this.
 */
const TIMEOUT_MS = 150;

const address = new URLSearchParams(location.search);
let onRequested = (): void => undefined;
const downloading = new Promise<void>((resolve) => {
  onRequested = resolve;
});
const page = Promise.race([downloading, new Promise((resolve) => setTimeout(resolve, TIMEOUT_MS))]).then(
  () => import('./app/page'),
);
const opened = openFromAddress(address, onRequested);
opened.then(
  ({ store }) =>
    window.addEventListener('pagehide', (event) => {
      if (!event.persisted) store.close();
    }),
  () => undefined,
); // App shows the error
if (import.meta.env.PROD && 'serviceWorker' in navigator)
  // available only with HTTPS or on localhost
  void page
    .then(() => navigator.serviceWorker.register('service-worker.js'))
    .catch((error: unknown) => console.warn('The demo will not start offline:', error));
void page.then(({ show }) => show(opened));
