/** Imports dropped files: GeoJSON into this scene, a SQLite file as a new project. */
import { newId } from 'sharelite';
import type { Notify } from '../app/Toasts';
import { wordsCell, type Words } from '../app/words';
import type { Editing } from '../scene/editing';
import { authorization } from '../signIn';
import { readGeoJson, type ImportedRow } from './geojson';

/** Rows per mutation, so that the first ones appear soon and none is too large to send. */
const BATCH_SIZE = 500;

/** Accepts dropped files until the returned function is called. */
export function acceptDrops(editing: Editing, notify: Notify): () => void {
  const stop = new AbortController();
  const on = (type: 'dragover' | 'drop', listener: (event: DragEvent) => void): void =>
    window.addEventListener(type, listener, { signal: stop.signal });
  on('dragover', (event) => {
    if (hasFiles(event)) event.preventDefault();
  });
  on('drop', (event) => {
    if (!hasFiles(event)) return;
    event.preventDefault();
    for (const file of event.dataTransfer?.files ?? [])
      importDropped(file, editing, notify, stop.signal).catch((error: unknown) => notify(messageOf(error), 'problem'));
  });
  return () => stop.abort();
}

function hasFiles(event: DragEvent): boolean {
  return event.dataTransfer?.types.includes('Files') ?? false;
}

async function importDropped(file: File, editing: Editing, notify: Notify, signal: AbortSignal): Promise<void> {
  const imports = await consoleImports();
  if (await imports.isDatabase(file)) return importDatabase(file, imports, notify, signal);
  if (!/\.(geo)?json$/i.test(file.name)) throw new Error(fileWords().unknown(file.name));
  const { rows, skipped } = readGeoJson(await file.text(), file.name, newId);
  for (let start = 0; start < rows.length; start += BATCH_SIZE) {
    const batch = rows.slice(start, start + BATCH_SIZE);
    if (!editing.transact((t) => batch.forEach(({ list, value }) => t.insert<string>(list, value)))) return;
  }
  notify(fileWords().read(file.name, describeCounts(rows), skipped));
}

const LISTS = ['annotation', 'route', 'area'] as const;

function describeCounts(rows: ImportedRow[]): string {
  const lists = LISTS.map((list) => [list, rows.filter((row) => row.list === list).length] as const);
  return (
    lists
      .filter(([, count]) => count > 0)
      .map(([list, count]) => fileWords()[list](count))
      .join(fileWords().and) || fileWords().nothing
  );
}

async function importDatabase(file: File, imports: Imports, notify: Notify, signal: AbortSignal): Promise<void> {
  const name = file.name.replace(/\.[^.]+$/, '') || file.name;
  notify(fileWords().importing(file.name));
  const { report } = await imports.importFile(file, { name }, request, () => undefined, signal);
  const tables = Object.keys(report.rows).length;
  const rows = Object.values(report.rows).reduce((sum, count) => sum + count, 0);
  notify(fileWords().imported(name, tables, rows));
}

/** Time limit of a request in milliseconds. Uploading a part of a file may take long. */
const REQUEST_TIMEOUT_MS = 600_000;

async function request(method: string, path: string, body?: unknown): Promise<Response> {
  const bytes = body instanceof Blob;
  const type = bytes ? 'application/octet-stream' : 'application/json';
  const response = await fetch(new URL(`../${path}`, document.baseURI), {
    method,
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    headers: { ...authorization(), ...(body === undefined ? {} : { 'Content-Type': type }) },
    ...(body === undefined ? {} : { body: bytes ? body : JSON.stringify(body) }),
  });
  if (response.ok) return response;
  const failure = (await response.json()) as { error?: { message?: string } };
  throw Object.assign(new Error(failure.error?.message ?? fileWords().status(response.status)), {
    status: response.status,
  });
}

interface Imports {
  isDatabase(file: File): Promise<boolean>;
  importFile(
    file: File,
    target: { name: string },
    send: typeof request,
    onProgress: (progress: unknown) => void,
    signal: AbortSignal,
  ): Promise<{ report: { rows: Record<string, number> } }>;
}

/** Loads the import module of the server's console. */
async function consoleImports(): Promise<Imports> {
  const address = new URL('../console/import.js', document.baseURI).href;
  return (await import(/* @vite-ignore */ address)) as Imports;
}

const fileWords = (): Words['files'] => wordsCell.get().files;
const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));
