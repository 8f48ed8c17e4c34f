// @vitest-environment jsdom
import { act, createElement as h, StrictMode } from 'react';
import { createRoot, type Root } from 'react-dom/client';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createProjects } from '../../src/projects/index.js';
import { useProjects, type ProjectList } from '../../src/react/index.js';
import { waitForIdle } from '../fake/store.js';

(globalThis as { IS_REACT_ACT_ENVIRONMENT?: boolean }).IS_REACT_ACT_ENVIRONMENT = true;

/** The newest request with each query. */
const requests = new Map<string, (response: Response) => void>();
const projects = createProjects(
  { url: 'http://fake' },
  { fetch: (url) => new Promise((resolve) => requests.set(new URL(url).search, resolve)) },
);
let root: Root;
let list: ProjectList;

beforeEach(() => {
  requests.clear();
  root = createRoot(document.createElement('div'));
});
afterEach(() => act(async () => root.unmount()));

function List({ search }: { search: string }): null {
  list = useProjects(projects, { search });
  return null;
}

async function step(action: () => unknown): Promise<void> {
  await act(async () => void action());
  await act(waitForIdle);
}

const show = (search: string): Promise<void> => step(() => root.render(h(StrictMode, null, h(List, { search }))));
const answer = (query: string, ids: string[], next: string | null = null): Promise<void> =>
  step(() => requests.get(query)!(Response.json({ projects: ids.map((id) => ({ id })), next })));
const shown = (): string[] => list.projects.map(({ id }) => id);

it('useProjects appends pages, and keeps them if one fails', async () => {
  await show('');
  await answer('', ['a', 'b'], 'n');
  await step(list.loadMore);
  await step(() => requests.get('?after=n')!(new Response('', { status: 502 })));
  expect([shown(), list.hasMore, list.error]).toMatchObject([['a', 'b'], true, { code: 'unreachable' }]);
  await step(list.loadMore);
  await answer('?after=n', ['b', 'c']);
  expect([shown(), list.hasMore, list.error]).toEqual([['a', 'b', 'c'], false, undefined]);
});

it('useProjects says that a page has lacked a shard, until it is loaded again', async () => {
  const missing = { shards: [1], slots: '80-ff', message: 'shard 1 is unavailable' };
  await show('');
  await step(() => requests.get('')!(Response.json({ projects: [{ id: 'a' }], next: 'n', missing })));
  await step(list.loadMore);
  await answer('?after=n', ['c']);
  expect([shown(), list.missing]).toEqual([['a', 'c'], missing]);
  await step(list.reload);
  await answer('', ['a', 'b', 'c']);
  expect(list.missing).toBeUndefined();
});

it('useProjects ignores answers and reloads of an earlier search (G9)', async () => {
  await show('old');
  const { reload } = list;
  await show('new');
  await answer('?q=new', ['new']);
  await answer('?q=old', ['old']);
  await step(reload);
  expect([shown(), list.isLoading]).toEqual([['new'], false]);
});
