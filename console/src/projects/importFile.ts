/** Imports a file: uploads it in pieces, then polls the server until the project is ready. */
const POLL_MS = 300;
const RETRY_MS = 1000;
const RETRIES = 6;
/** Maximum size in bytes of files that are hashed, because hashing needs the whole file in memory. */
const MAX_HASHED = 256 * 1024 * 1024;
const MAGIC = 'SQLite format 3\0';

/** Sends a request. Rejects with an error that has the HTTP `status`. */
export type Send = (method: string, path: string, body?: unknown) => Promise<Response>;
/** `total` is 0 if it is unknown. */
export interface Progress {
  phase: string;
  done: number;
  total: number;
}
export interface Report {
  rows: Record<string, number>;
  skipped: { kind: string; name: string; reason: string }[];
}
/** The project to create. Without a workspace, it is in the default one. */
export interface Target {
  workspace?: string;
  title?: string;
  name: string | null;
}
interface Import extends Required<Target> {
  id: string;
  state: string;
  size: number;
  piece: number;
  received: number;
  progress?: Progress;
  problem?: string;
  report: Report;
}

export async function isDatabase(file: Blob): Promise<boolean> {
  return (await file.slice(0, MAGIC.length).text()) === MAGIC;
}

/** Creates a project from a file. `signal` cancels the import. */
export async function importFile(
  file: Blob,
  { workspace = 'default', title = '', name }: Target,
  send: Send,
  onProgress: (progress: Progress) => void,
  signal: AbortSignal,
): Promise<Import> {
  const hash = await hashOf(file);
  signal.throwIfAborted();
  // Resume only with a hash: without one, an edit since the interruption would go unnoticed.
  const interrupted = hash === undefined ? undefined : await findInterrupted(file, { workspace, title, name }, send);
  let current: Import =
    interrupted ?? (await json(send('POST', `v1/workspaces/${workspace}/imports`, { title, name, size: file.size })));
  const path = `v1/imports/${current.id}`;
  const cancel = () =>
    send('DELETE', path).catch((error: unknown) => console.warn('The cancelled import was not removed:', error));
  if (signal.aborted) await cancel();
  signal.throwIfAborted();
  signal.addEventListener('abort', cancel, { once: true });
  for (let failures = 0; current.received < current.size; ) {
    signal.throwIfAborted();
    onProgress({ phase: 'sending', done: current.received, total: current.size });
    try {
      current = await json(
        send(
          'PUT',
          `${path}?offset=${current.received}`,
          file.slice(current.received, current.received + current.piece),
        ),
      );
      failures = 0;
    } catch (error) {
      await backOff(++failures, error);
      current = await readState(path, send);
    }
  }
  current = await json(send('POST', `${path}/finish`, { hash }));
  while (current.state === 'working') {
    onProgress(current.progress ?? { phase: 'working', done: 0, total: 0 });
    await wait(POLL_MS);
    signal.throwIfAborted();
    current = await readState(path, send);
  }
  signal.removeEventListener('abort', cancel);
  if (current.state !== 'ready') throw new Error(current.problem);
  return current;
}

async function findInterrupted(file: Blob, target: Required<Target>, send: Send): Promise<Import | undefined> {
  const { imports } = await json<{ imports: Import[] }>(send('GET', 'v1/imports'));
  const isSame = (one: Import) =>
    one.workspace === target.workspace && one.title === target.title && one.name === target.name;
  return imports.find((one) => isSame(one) && one.size === file.size && one.state === 'receiving');
}

/** Retries if the server is unavailable for a moment. */
async function readState(path: string, send: Send): Promise<Import> {
  for (let failures = 0; ; ) {
    try {
      return await json(send('GET', path));
    } catch (error) {
      await backOff(++failures, error);
    }
  }
}

/** Waits before the next attempt. Throws the error if retrying cannot help. */
async function backOff(failures: number, error: unknown): Promise<void> {
  const { status = 0 } = error as { status?: number };
  if (failures > RETRIES || (status >= 400 && status < 500 && ![409, 421, 429].includes(status))) throw error;
  await wait(RETRY_MS * failures);
}

/** Undefined if the file is too large, or if the page has no secure context and therefore no `crypto.subtle`. */
async function hashOf(file: Blob): Promise<string | undefined> {
  if (file.size > MAX_HASHED || !globalThis.crypto?.subtle) return undefined;
  const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', await file.arrayBuffer()));
  return [...digest].map((byte) => byte.toString(16).padStart(2, '0')).join('');
}

const wait = (milliseconds: number) => new Promise((resolve) => setTimeout(resolve, milliseconds));

async function json<T = Import>(response: Promise<Response>): Promise<T> {
  return (await response).json() as Promise<T>;
}
