/** The search API over HTTP. A separate module, so that pages that do not use it do not load it. */
import { decodeKey } from '../capture/wire.js';
import { Http, once } from '../sync/http.js';
import { createPlatform, type Platform } from '../sync/platform.js';
import type { Hit, Hits, Search, SearchTarget } from './search-api.js';

/** Returns a search function for a project. */
export function createSearch(where: SearchTarget, overrides: Partial<Platform> = {}): Search {
  const http = new Http(where, createPlatform(overrides));
  const id = once(() => http.project(where));
  return async (text, { table, within, limit, version } = {}) => {
    const query = { text: text || undefined, table, within: within?.join(','), limit, at_least: version };
    const parameters = Object.entries(query).flatMap(([name, value]) =>
      value === undefined ? [] : [[name, String(value)]],
    );
    const project = encodeURIComponent(await id());
    return http.request('GET', `/projects/${project}/search?${new URLSearchParams(parameters).toString()}`, read);
  };
}

async function read(response: Response): Promise<Hits> {
  const { rows, ...hits } = (await response.json()) as Omit<Hits, 'rows'> & {
    rows: (Omit<Hit, 'key'> & { key: unknown })[];
  };
  return { ...hits, rows: rows.map((row) => ({ ...row, key: decodeKey(row.key) })) };
}
