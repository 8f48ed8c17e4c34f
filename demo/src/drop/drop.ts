/** Imports dropped files: GeoJSON into this scene, a SQLite file as a new project. */
import { newId } from 'sharelite';
import type { Notify } from '../app/Toasts';
import { wordsCell, type Words } from '../app/words';
import type { Editing } from '../scene/editing';
import { authorization } from '../signIn';
import { read, type Placed } from './geojson';

/** Rows per mutation, so that the first ones appear soon and none is too large to send. */
const AT_ONCE = 500;

/** Accepts dropped files until the returned function is called. */
export function takeDrops(editing: Editing, notify: Notify): () => void {
  const stop = new AbortController();
  const on = (type: 'dragover' | 'drop', act: (event: DragEvent) => void): void => window.addEventListener(type, act, { signal: stop.signal });
  on('dragover', (event) => { if (hasFiles(event)) event.preventDefault(); });
  on('drop', (event) => {
    if (!hasFiles(event)) return;
    event.preventDefault();
    for (const file of event.dataTransfer?.files ?? []) take(file, editing, notify, stop.signal).catch((error: unknown) => notify(words(error), 'problem'));
  });
  return () => stop.abort();
}

function hasFiles(event: DragEvent): boolean {
  return event.dataTransfer?.types.includes('Files') ?? false;
}

async function take(file: File, editing: Editing, notify: Notify, signal: AbortSignal): Promise<void> {
  const imports = await consoleImports();
  if (await imports.isDatabase(file)) return makeProject(file, imports, notify, signal);
  if (!/\.(geo)?json$/i.test(file.name)) throw new Error(fileWords().unknown(file.name));
  const { rows, skipped } = read(await file.text(), file.name, newId);
  for (let start = 0; start < rows.length; start += AT_ONCE) {
    const some = rows.slice(start, start + AT_ONCE);
    if (!editing.transact((t) => some.forEach(({ list, value }) => t.insert<string>(list, value)))) return;
  }
  notify(fileWords().read(file.name, counted(rows), skipped));
}

const LISTS = ['annotation', 'route', 'area'] as const;

function counted(rows: Placed[]): string {
  const lists = LISTS.map((list) => [list, rows.filter((row) => row.list === list).length] as const);
  return lists.filter(([, count]) => count > 0).map(([list, count]) => fileWords()[list](count)).join(fileWords().and) || fileWords().nothing;
}

async function makeProject(file: File, imports: Imports, notify: Notify, signal: AbortSignal): Promise<void> {
  const name = file.name.replace(/\.[^.]+$/, '') || file.name;
  notify(fileWords().importing(file.name));
  const { report } = await imports.importFile(file, name, ask, () => undefined, signal);
  const tables = Object.keys(report.rows).length;
  const rows = Object.values(report.rows).reduce((sum, count) => sum + count, 0);
  notify(fileWords().imported(name, tables, rows));
}

/** Time limit of a request in milliseconds. Uploading a part of a file may take long. */
const REQUEST_MS = 600_000;

async function ask(method: string, path: string, body?: unknown): Promise<Response> {
  const bytes = body instanceof Blob;
  const type = bytes ? 'application/octet-stream' : 'application/json';
  const answer = await fetch(new URL(`../${path}`, document.baseURI), {
    method,
    signal: AbortSignal.timeout(REQUEST_MS),
    headers: { ...authorization(), ...(body === undefined ? {} : { 'Content-Type': type }) },
    ...(body === undefined ? {} : { body: bytes ? body : JSON.stringify(body) }),
  });
  if (answer.ok) return answer;
  const failure = (await answer.json()) as { error?: { message?: string } };
  throw Object.assign(new Error(failure.error?.message ?? fileWords().status(answer.status)), { status: answer.status });
}

interface Imports {
  isDatabase(file: File): Promise<boolean>;
  importFile(file: File, name: string, asking: typeof ask, onProgress: (progress: unknown) => void, signal: AbortSignal): Promise<{ report: { rows: Record<string, number> } }>;
}

/** Loads the import module of the server's console. */
async function consoleImports(): Promise<Imports> {
  const address = new URL('../console/import.js', document.baseURI).href;
  return (await import(/* @vite-ignore */ address)) as Imports;
}

const fileWords = (): Words['files'] => wordsCell.get().files;
const words = (error: unknown): string => (error instanceof Error ? error.message : String(error));
