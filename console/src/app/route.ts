/** Routes are in the fragment (`#/projects/ID/data?table=todo`), so they also work below the path of a proxy. */
import { shared } from './state';

type Parameters = Record<string, string | number | undefined>;
interface Route {
  path: string[];
  query: Partial<Record<string, string>>;
}

function parse(): Route {
  const [path = '', ...query] = location.hash.slice(2).split('?');
  return { path: path.split('/'), query: Object.fromEntries(new URLSearchParams(query.join('?'))) };
}

export const route = shared(parse());
addEventListener('hashchange', () => route.set(parse()));

export function href(path: string, parameters: Parameters = {}): string {
  const entries = Object.entries(parameters).flatMap(([name, value]) => (value ? [[name, String(value)]] : []));
  return `#/${path}${entries.length > 0 ? `?${new URLSearchParams(entries)}` : ''}`;
}

/** Changes the route without a new entry in the browser's history. */
export function replaceRoute(path: string, parameters?: Parameters): void {
  history.replaceState(null, '', href(path, parameters));
  route.set(parse());
}

export function setQuery(parameters: Parameters): void {
  const { path, query } = parse();
  replaceRoute(path.join('/'), { ...query, ...parameters });
}
