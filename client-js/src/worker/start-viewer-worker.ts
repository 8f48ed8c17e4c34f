/** The script of the viewer's worker. */
import { loadSqlite3 } from '../engine/sqlite-wasm.js';
import { ViewerWorker } from './viewer-worker.js';
import type { ToViewerWorker, FromViewerWorker } from './worker-messages.js';
import { asyncTransport, isUrlValid, transport } from './requests.js';

/** The parts of the worker's global scope that are used. TypeScript's DOM library does not declare them. */
interface Scope {
  onmessage: ((event: { data: ToViewerWorker }) => void) | null;
  postMessage(message: FromViewerWorker, transfer: Transferable[]): void;
}
const scope = globalThis as unknown as Scope;

const viewerWorker = new ViewerWorker(
  {
    sqlite3: (wasmUrl) => loadSqlite3(wasmUrl === undefined ? {} : { wasmUrl }),
    transport,
    asyncTransport,
    sameOrigin: (url) => new URL(url).origin === location.origin,
    isAwaited: isUrlValid,
    now: () => performance.now(),
  },
  (message, transfer) => scope.postMessage(message, transfer),
);
scope.onmessage = ({ data }) => viewerWorker.receive(data);
