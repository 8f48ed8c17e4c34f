/** Requests to the server. /openapi.json describes the responses. */
import { keepPreviousData, QueryClient, useInfiniteQuery, useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import {
  createProjects,
  type CurrentUser,
  type MissingShards,
  type Project,
  type Role,
  type ValidationError,
  type Value,
} from 'sharelite';
import { decodeValue, encodeValue, NDJSON, readSqlLines, Real } from 'sharelite/tables';
import { token } from './state';
import { t, userLabel } from './text';

export const SERVER = new URL('.', document.baseURI).href;
const POLL_MS = 2000;
const PAGE_SIZE = 50;
/** Writes may copy a whole project, and downloads may export one. */
const READ_TIMEOUT_MS = 30_000;
const LONG_TIMEOUT_MS = 600_000;

// A server on this machine is also reachable while the browser is offline.
export const queries = new QueryClient({
  defaultOptions: { queries: { retry: false, networkMode: 'always' }, mutations: { networkMode: 'always' } },
});

export interface User {
  user: string | null;
  name: string | null;
  admin: boolean;
  workspaces: CurrentUser['workspaces'];
  personal_workspace: string | null;
  can_create: boolean;
}

export type ProjectInfo = Project & { role: Role };

export const titleOf = ({ title }: { title: string }): string => title || t('Untitled');

/** The display name of the project's creator, or of a user who is online. */
export const nameIn = ({ names }: ProjectInfo, user: string): string =>
  userLabel(user, Object.hasOwn(names, user) ? names[user] : undefined);

export class ServerError extends Error {
  /** `status` is 0 if there was no response. */
  constructor(
    readonly status: number,
    message: string,
    readonly code?: string,
    readonly errors: ValidationError[] = [],
  ) {
    super(message);
  }
}

export const statusOf = (error: Error | null): number | undefined =>
  error instanceof ServerError ? error.status : undefined;

/** Whether what was loaded earlier must no longer be shown. */
const isDenied = (error: Error | null): boolean => [401, 403, 404].includes(statusOf(error) ?? 0);

export async function request(
  method: string,
  path: string,
  body?: unknown,
  { bearer = token.get(), timeout = method === 'GET' ? READ_TIMEOUT_MS : LONG_TIMEOUT_MS, accept = '*/*' } = {},
): Promise<Response> {
  const headers = new Headers({ Accept: accept, ...(bearer && { Authorization: `Bearer ${bearer}` }) });
  if (body !== undefined)
    headers.set('Content-Type', body instanceof Blob ? 'application/octet-stream' : 'application/json');
  const options = {
    method,
    headers,
    signal: AbortSignal.timeout(timeout),
    body: body instanceof Blob ? body : JSON.stringify(body),
  };
  const response = await fetch(SERVER + path, options).catch(() =>
    Promise.reject(new ServerError(0, t('The server does not answer.'))),
  );
  if (response.ok) return response;
  // The error page of a proxy is not JSON.
  const { error } = (await response.json().catch(() => ({}))) as {
    error?: { message?: string; code?: string; errors?: ValidationError[] };
  };
  throw new ServerError(
    response.status,
    error?.message ?? t('The server answered with status {status}.', { status: response.status }),
    error?.code,
    error?.errors,
  );
}

export async function json<T>(method: string, path: string, body?: unknown): Promise<T> {
  return (await request(method, path, body)).json() as Promise<T>;
}

/** A resource that is read again every two seconds while the page is visible. */
export function usePolled<T>(path: string) {
  // A query without data forgets its error while it runs again, so the message would flicker. Errors are data here.
  type Result = { data: T | undefined; error: Error | null };
  const read = (): Promise<Result> =>
    json<T>('GET', path).then(
      (data) => ({ data, error: null }),
      (error: Error) => ({
        data: isDenied(error) ? undefined : queries.getQueryData<Result>([path])?.data,
        error,
      }),
    );
  return (
    useQuery({ queryKey: [path], queryFn: read, refetchInterval: POLL_MS }).data ?? { data: undefined, error: null }
  );
}

/**
 * A list that the server sends in pages. Only the pages that the user has asked for are read again, at one page every
 * two seconds on average. `loadMore` is undefined after the last page.
 */
export function usePolledPages<Page>(path: string, parameters: Record<string, string> = {}) {
  const query = useInfiniteQuery({
    queryKey: ['pages', path, parameters],
    queryFn: ({ pageParam }) => {
      const search = new URLSearchParams({
        ...parameters,
        limit: `${PAGE_SIZE}`,
        ...(pageParam && { after: pageParam }),
      });
      return json<Page & { next: string | null; missing?: MissingShards }>('GET', `${path}?${search}`);
    },
    initialPageParam: '',
    getNextPageParam: ({ next }) => next,
    placeholderData: keepPreviousData,
    refetchInterval: ({ state }) => POLL_MS * (state.data?.pages.length ?? 1),
  });
  // Keeps the error while the query runs again; see `usePolled`.
  const [error, setError] = useState(query.error);
  if (!query.isFetching && query.error !== error) setError(query.error);
  const pages: Page[] | undefined = isDenied(error) ? undefined : query.data?.pages;
  const missing = pages && query.data?.pages.find((page) => page.missing)?.missing;
  return { pages, error, missing, loadMore: pages && query.hasNextPage ? () => query.fetchNextPage() : undefined };
}

/** The projects of one workspace, or all projects of the user. `q`: a part of the title. */
export function useProjects(workspace: string | undefined, q: string, sort = 'title') {
  const path = workspace === undefined ? 'v1/projects' : `v1/workspaces/${workspace}/projects`;
  const { pages, ...list } = usePolledPages<{ projects: ProjectInfo[] }>(path, { q, sort });
  return { ...list, projects: pages?.flatMap(({ projects }) => projects) };
}

export const useContracts = () => usePolled<{ contracts: { name: string; version: number }[] }>('v1/contracts');
export const useUser = () => usePolled<User>('v1/me');

/** Options for the functions of the client. */
export const clientOptions = (project: string) => ({ url: SERVER, project, token: token.get() || undefined });

export const projectsClient = () => createProjects({ url: SERVER, token: token.get() || undefined });

export interface Statement {
  sql: string;
  params?: Value[];
}
export interface SqlResult {
  columns: string[];
  rows: Value[][];
  affected?: number;
  ms: number;
}

/** Runs statements in one transaction on the server. `at`: the version to read. */
export async function runSql(
  project: string,
  statements: Statement[],
  at?: number,
): Promise<{ version: number; results: SqlResult[] }> {
  const body = {
    statements: statements.map(({ sql, params }) => ({ sql, params: params?.map((value) => encodeValue(value)) })),
    at,
  };
  const { version, results } = await json<{ version: number; results: Partial<SqlResult>[] }>(
    'POST',
    `v1/projects/${project}/sql`,
    body,
  );
  const decode = (row: unknown[]) => row.map(decodeValue).map((cell) => (cell instanceof Real ? cell.value : cell));
  return {
    version,
    results: results.map(({ columns = [], rows = [], ms = 0, affected }) => ({
      columns,
      rows: rows.map(decode),
      ms,
      affected,
    })),
  };
}

/** The first value that a query returns, however large it is. */
export async function readValue(project: string, { sql, params = [] }: Statement, at?: number): Promise<unknown> {
  const body = { statements: [{ sql, params: params.map((value) => encodeValue(value)) }], at };
  const { rows } = await readSqlLines(await request('POST', `v1/projects/${project}/sql`, body, { accept: NDJSON }), 1);
  return decodeValue(rows[0]![0]?.[0] ?? null);
}

export function saveFile(content: Blob, name: string): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(content);
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

export const requestFile = (project: string, path: string): Promise<Response> =>
  request('GET', `v1/projects/${project}/${path}`, undefined, { timeout: LONG_TIMEOUT_MS });

/** Saves a file of a project as `TITLE-VERSION.EXTENSION`. A link could not send the token. */
export async function download(project: ProjectInfo, path: string, extension: string): Promise<void> {
  const response = await requestFile(project.id, path);
  const isArchive = response.headers.get('Content-Type')?.includes('zip');
  saveFile(
    await response.blob(),
    `${titleOf(project)}-${response.headers.get('Sharelite-Version')}.${extension}${isArchive ? '.zip' : ''}`,
  );
}
