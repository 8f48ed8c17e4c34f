/** The history API over HTTP. A separate module, so that pages that do not use it do not load it. */
import type { Value } from '../api.js';
import { decodeChange, encodeKey, type WireChange } from '../capture/wire.js';
import type { Change, Row } from '../core/core-types.js';
import { type Cell, Real } from '../engine/types.js';
import { Http, once } from '../sync/http.js';
import { platform as world, type Platform } from '../sync/platform.js';
import { Servers } from '../sync/servers.js';
import { tokenOf } from '../sync/token.js';
import type { History, HistoryOptions, Merged, MergeOptions, Commit, Page, PageOptions, RollbackOptions, RolledBack, RowDifference, RowCommit, NamedVersion } from './history-api.js';

/** Gives access to the history of a project. */
export function createHistory(options: HistoryOptions, given: Partial<Platform> = {}): History {
  const platform = world(given);
  return new ServerHistory(options, new Http(new Servers(options.url), platform.fetch, tokenOf(options.token, platform.timers)), platform);
}

type Head = Omit<Commit, 'version'> & { v: number };

class ServerHistory implements History {
  private readonly project: () => Promise<string>;

  constructor(
    options: HistoryOptions,
    private readonly http: Http,
    private readonly platform: Platform,
  ) {
    this.project = once(() => http.project(options));
  }

  async commits({ from, limit = 50 }: PageOptions = {}): ReturnType<History['commits']> {
    const page = await this.get<{ commits: (Head & { rows: Record<string, number> })[]; next: number | null }>('history', { before: from, limit });
    return pageOf(page.commits.map(({ rows, ...head }) => ({ ...commitOf(head), rows })), page.next);
  }

  async namedVersions(): Promise<NamedVersion[]> {
    return (await this.get<{ versions: NamedVersion[] }>('versions')).versions;
  }

  name(name: string, version?: number): Promise<NamedVersion> {
    return this.ask('POST', 'versions', version === undefined ? { name } : { name, version });
  }

  rename({ id }: NamedVersion, name: string): Promise<NamedVersion> {
    return this.ask('PATCH', `versions/${id}`, { name });
  }

  async forget({ id }: NamedVersion): Promise<void> {
    await this.ask('DELETE', `versions/${id}`);
  }

  async diff(from: number, to?: number, { from: after, limit = 100 }: PageOptions = {}): Promise<Page<RowDifference>> {
    type WireDifference = { change: WireChange; version: number; last: Record<string, number> };
    const page = await this.get<{ rows: WireDifference[]; commits: Record<string, Head>; next: number | null }>('diff', { from, to, after, limit });
    const who = (version: number): Commit => commitOf(page.commits[version]!);
    const rows = page.rows.map(({ change, version, last }) => ({
      ...changeOf(decodeChange(change)),
      last: who(version),
      by: Object.fromEntries(Object.entries(last).map(([property, wrote]) => [property, who(wrote)])),
    }));
    return pageOf(rows, page.next);
  }

  async row(table: string, key: Value[], { from, limit = 20, property }: PageOptions & { property?: string } = {}): Promise<Page<RowCommit>> {
    const about = { table, key: JSON.stringify(encodeKey(key)), property, before: from, limit };
    const page = await this.get<{ commits: (Head & { changes: WireChange[] })[]; next: number | null }>('history', about);
    const rowChanges = page.commits.flatMap(({ changes, ...head }) =>
      changes.reverse().map((change) => {
        const { change: kind, old, new: next } = changeOf(decodeChange(change));
        return { ...commitOf(head), change: kind, old, new: next };
      }),
    );
    return pageOf(rowChanges, page.next);
  }

  async fork(name: string, version?: number | string): Promise<string> {
    const from = { project: await this.project(), ...(version === undefined ? {} : { version }) };
    const made = await this.http.request('POST', '/projects', (response) => response.json() as Promise<{ id: string }>, JSON.stringify({ name, from }));
    return made.id;
  }

  rollback(to: number | string, options: RollbackOptions = {}): Promise<RolledBack> {
    // The id makes retries safe, also if another cluster node has to be asked.
    return this.ask('POST', 'rollback', { to, ...options, id: [this.platform.randomHex(32), 1] });
  }

  preview(to: number | string, options: RollbackOptions = {}): Promise<RolledBack> {
    return this.ask('POST', 'rollback', { to, ...options, dry_run: true });
  }

  merge(from: string, options: MergeOptions = {}): Promise<Merged> {
    return this.ask('POST', 'merge', { from, ...options, id: [this.platform.randomHex(32), 1] });
  }

  previewMerge(from: string, options: MergeOptions = {}): Promise<Merged> {
    return this.ask('POST', 'merge', { from, ...options, dry_run: true });
  }

  async file(version: number): Promise<Uint8Array> {
    const path = `/projects/${encodeURIComponent(await this.project())}/db?version=${version}`;
    return new Uint8Array(await this.http.request('GET', path, (response) => response.arrayBuffer()));
  }

  private get<T>(what: string, query: Record<string, string | number | undefined> = {}): Promise<T> {
    const given = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]]));
    return this.ask('GET', given.length ? `${what}?${new URLSearchParams(given).toString()}` : what);
  }

  private async ask<T>(method: string, path: string, body?: unknown): Promise<T> {
    const project = encodeURIComponent(await this.project());
    const read = (response: Response): Promise<T> => (response.status === 204 ? Promise.resolve(undefined as T) : (response.json() as Promise<T>));
    return this.http.request(method, `/projects/${project}/${path}`, read, body === undefined ? undefined : JSON.stringify(body));
  }
}

function commitOf({ v, ...head }: Head): Commit {
  return { version: v, ...head };
}

function pageOf<T>(items: T[], next: number | null): Page<T> {
  return next === null ? { items } : { items, next };
}

const KINDS = { i: 'inserted', u: 'updated', d: 'deleted' } as const;

function changeOf([op, table, key, next, old]: Change): Pick<RowDifference, 'table' | 'key' | 'change' | 'old' | 'new'> {
  return { table, key: key.map(shownValue), change: KINDS[op], old: shownRow(old), new: shownRow(next) };
}

function shownValue(cell: Cell): Value {
  return cell instanceof Real ? cell.value : cell;
}

function shownRow(cells: Row | null | undefined): Record<string, Value> {
  return Object.fromEntries(Object.entries(cells ?? {}).map(([column, cell]) => [column, shownValue(cell)]));
}
