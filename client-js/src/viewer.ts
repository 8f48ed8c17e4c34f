/** Entry point `sharelite/viewer`: reads a published snapshot page by page, from a server or a static file host. */
import type { OpenViewer, ViewerOptions } from './viewer/viewer-api.js';
import type { Port } from './viewer/worker-calls.js';
import { openViewerOn } from './viewer/open-viewer.js';

export type * from './api.js';
export type * from './viewer/viewer-api.js';
export { StoreError } from './errors.js';
export { openViewerOn, type ViewerEnvironment } from './viewer/open-viewer.js';

/** Opens the newest snapshot. Rejects with StoreError if that fails. */
export const openViewer: OpenViewer = (options) =>
  openViewerOn(options, {
    platform: {},
    port: portOf,
    sign,
    seen: () => globalThis.document?.visibilityState !== 'hidden',
  });

function portOf({ worker = defaultWorker }: ViewerOptions): Port {
  const instance = worker();
  const port: Port = {
    send: (message) => instance.postMessage(message),
    onMessage: () => undefined,
    broken: () => undefined,
    close: () => instance.terminate(),
  };
  instance.onmessage = ({ data }) => port.onMessage(data);
  instance.onerror = (event) => port.broken(event.message || 'its script could not be loaded');
  instance.onmessageerror = () => port.broken('its message could not be deserialized');
  return port;
}

function defaultWorker(): Worker {
  return new Worker(new URL('./worker/start-viewer-worker.js', import.meta.url), {
    type: 'module',
    name: 'sharelite viewer',
  });
}

function sign(): { token: string; end(): void } {
  const token = URL.createObjectURL(new Blob());
  return { token, end: () => URL.revokeObjectURL(token) };
}
