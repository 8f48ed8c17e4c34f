/** The history API over HTTP. A separate module, so that pages that do not use it do not load it. */
import type { Value } from '../api.js';
import { decodeChange, encodeKey, type WireChange } from '../capture/wire.js';
import type { Change, Row } from '../core/core-types.js';
import { defined } from '../defined.js';
import { type Cell, Real } from '../engine/types.js';
import { StoreError } from '../errors.js';
import { projectsOn } from '../projects/projects.js';
import { Http, once, withQuery } from '../sync/http.js';
import { createPlatform, type Platform } from '../sync/platform.js';
import type {
  ChangeGroup,
  History,
  HistoryOptions,
  MergeResult,
  MergeOptions,
  Commit,
  Page,
  PageOptions,
  RollbackOptions,
  RollbackResult,
  RowChange,
  RowDifference,
  RowCommit,
  NamedVersion,
} from './history-api.js';

/** Gives access to the history of a project. */
export function createHistory(options: HistoryOptions, overrides: Partial<Platform> = {}): History {
  const platform = createPlatform(overrides);
  return new ServerHistory(options, new Http(options, platform), platform);
}

type WireCommit = Omit<Commit, 'version' | 'byName'> & { v: number; by_name?: string };
type WireFirstVersion = { first_version: number };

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
    type WireGroup = Omit<ChangeGroup, 'first'> & { first: WireChange };
    type WireInfo = WireCommit & { rows: Record<string, number>; groups: WireGroup[] };
    const page = await this.get<{ commits: WireInfo[]; next: number | null }>('history', { before: from, limit });
    const commits = page.commits.map(({ rows, groups, ...commit }) => ({
      ...commitOf(commit),
      rows,
      groups: groups.map((group) => ({ ...group, first: changeOf(decodeChange(group.first)) })),
    }));
    return pageOf(commits, page.next);
  }

  async namedVersions(): Promise<NamedVersion[]> {
    return (await this.get<{ versions: NamedVersion[] }>('versions')).versions;
  }

  name(name: string, version?: number): Promise<NamedVersion> {
    return this.request('POST', 'versions', version === undefined ? { name } : { name, version });
  }

  rename({ id }: NamedVersion, name: string): Promise<NamedVersion> {
    return this.request('PATCH', `versions/${id}`, { name });
  }

  async removeName({ id }: NamedVersion): Promise<void> {
    await this.request('DELETE', `versions/${id}`);
  }

  async diff(from: number, to?: number, { from: after, limit = 100 }: PageOptions = {}): Promise<Page<RowDifference>> {
    type WireDifference = { change: WireChange; version: number; last: Record<string, number> };
    const page = await this.get<{ rows: WireDifference[]; commits: Record<string, WireCommit>; next: number | null }>(
      'diff',
      { from, to, after, limit },
    );
    const commitAt = (version: number): Commit => commitOf(page.commits[version]!);
    const rows = page.rows.map(({ change, version, last }) => ({
      ...changeOf(decodeChange(change)),
      last: commitAt(version),
      by: Object.fromEntries(Object.entries(last).map(([property, writtenAt]) => [property, commitAt(writtenAt)])),
    }));
    return pageOf(rows, page.next);
  }

  async row(
    table: string,
    key: Value[],
    { from, limit = 20, property }: PageOptions & { property?: string } = {},
  ): Promise<Page<RowCommit>> {
    const query = { table, key: JSON.stringify(encodeKey(key)), property, before: from, limit };
    const page = await this.get<{ commits: (WireCommit & { changes: WireChange[] })[]; next: number | null }>(
      'history',
      query,
    );
    const rowChanges = page.commits.flatMap(({ changes, ...commit }) =>
      changes.reverse().map((change) => {
        const { change: kind, old, new: next } = changeOf(decodeChange(change));
        return { ...commitOf(commit), change: kind, old, new: next };
      }),
    );
    return pageOf(rowChanges, page.next);
  }

  async fork(name: string, version?: number | string): Promise<string> {
    const options = version === undefined ? { name } : { name, version };
    return (await projectsOn(this.http, this.platform).fork(await this.project(), options)).id;
  }

  rollback(to: number | string, options: RollbackOptions = {}): Promise<RollbackResult> {
    // The id makes retries safe, also if another cluster node has to be asked.
    return this.request('POST', 'rollback', { to, ...options, id: [this.platform.randomHex(32), 1] });
  }

  preview(to: number | string, options: RollbackOptions = {}): Promise<RollbackResult> {
    return this.request('POST', 'rollback', { to, ...options, dry_run: true });
  }

  merge(from: string, options: MergeOptions = {}): Promise<MergeResult> {
    return this.request('POST', 'merge', { from, ...options, id: [this.platform.randomHex(32), 1] });
  }

  previewMerge(from: string, options: MergeOptions = {}): Promise<MergeResult> {
    return this.request('POST', 'merge', { from, ...options, dry_run: true });
  }

  async file(version: number): Promise<Uint8Array> {
    const path = `/projects/${encodeURIComponent(await this.project())}/db?version=${version}`;
    return new Uint8Array(await this.http.request('GET', path, (response) => response.arrayBuffer()));
  }

  async firstVersion(): Promise<number> {
    return (await this.get<WireFirstVersion>('history', { limit: 1 })).first_version;
  }

  async drop(before: number | string): Promise<number> {
    // The server would take a name of digits for a version number, and drop other versions than intended.
    const version = typeof before === 'string' && /^\d+$/.test(before) ? await this.versionNamed(before) : before;
    return (await this.request<WireFirstVersion>('DELETE', withQuery('history', { before: version }))).first_version;
  }

  private async versionNamed(name: string): Promise<number> {
    const found = (await this.namedVersions()).find((each) => each.name === name);
    if (!found) throw new StoreError('not_found', `there is no version named "${name}"`);
    return found.version;
  }

  private get<T>(path: string, query: Record<string, string | number | undefined> = {}): Promise<T> {
    return this.request('GET', withQuery(path, query));
  }

  private async request<T>(method: string, path: string, body?: unknown): Promise<T> {
    return this.http.json(method, `/projects/${encodeURIComponent(await this.project())}/${path}`, body);
  }
}

function commitOf({ v, by_name: byName, ...commit }: WireCommit): Commit {
  return { version: v, ...commit, ...defined({ byName }) };
}

function pageOf<T>(items: T[], next: number | null): Page<T> {
  return next === null ? { items } : { items, next };
}

const KINDS = { i: 'inserted', u: 'updated', d: 'deleted' } as const;

function changeOf([op, table, key, next, old]: Change): RowChange {
  return { table, key: key.map(plainValue), change: KINDS[op], old: plainRow(old), new: plainRow(next) };
}

function plainValue(cell: Cell): Value {
  return cell instanceof Real ? cell.value : cell;
}

function plainRow(cells: Row | null | undefined): Record<string, Value> {
  return Object.fromEntries(Object.entries(cells ?? {}).map(([column, cell]) => [column, plainValue(cell)]));
}
