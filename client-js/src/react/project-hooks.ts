/** React hooks for lists of projects, members and links. They need no store. */
'use client';

import { useCallback, useEffect, useRef, useState } from 'react';
import type {
  Link,
  Links,
  ListOptions,
  Member,
  Members,
  MissingShards,
  Project,
  Projects,
} from '../projects/projects-api.js';

/** The state of a list that is loaded from the server. */
export interface ListState {
  isLoading: boolean;
  /** Why the last attempt to load failed; usually a StoreError. */
  error: Error | undefined;
  /** Loads the list again. The old one stays visible meanwhile. */
  reload(): Promise<void>;
}

/** The result of `useProjects`. */
export interface ProjectList extends ListState {
  projects: readonly Project[];
  hasMore: boolean;
  /** Set if the list may lack projects, because a shard of the server has not answered. */
  missing: MissingShards | undefined;
  /** Appends the next page. Does nothing while the list is loading. */
  loadMore(): Promise<void>;
}

/** The result of `useMembers`. `set` and `remove` reject if they fail, and update the list. */
export interface MemberList extends ListState, Omit<Members, 'list'> {
  members: readonly Member[];
}

/** The result of `useLinks`. `create` and `revoke` reject if they fail, and update the list. */
export interface LinkList extends ListState, Omit<Links, 'list'> {
  links: readonly Link[];
}

const EMPTY: readonly never[] = [];

/**
 * The user's projects, page by page. The list starts again with the first page when an option changes, and when you call
 * `reload`. Call `createProjects` once, not on every render.
 */
export function useProjects(
  projects: Projects,
  { workspace, search, sort, limit }: Omit<ListOptions, 'after'> = {},
): ProjectList {
  const list = useCallback(
    (after?: string) => projects.list({ workspace, search, sort, limit, after }),
    [projects, workspace, search, sort, limit],
  );
  const { value, replace, state } = useLoaded(list);
  async function loadMore(): Promise<void> {
    if (state.isLoading || value?.next === undefined) return;
    await replace(async () => {
      const page = await list(value.next);
      // A project that was renamed meanwhile can be on two pages.
      const ids = new Set(page.projects.map(({ id }) => id));
      const all = [...value.projects.filter(({ id }) => !ids.has(id)), ...page.projects];
      return { projects: all, next: page.next, missing: page.missing ?? value.missing };
    });
  }
  return {
    ...state,
    projects: value?.projects ?? EMPTY,
    hasMore: value?.next !== undefined,
    missing: value?.missing,
    loadMore,
  };
}

/** The members of a project that the user owns. */
export function useMembers(projects: Projects, project: string): MemberList {
  const { value, state } = useLoaded(useCallback(() => projects.members(project).list(), [projects, project]));
  return {
    ...state,
    members: value ?? EMPTY,
    set: (user, member) => projects.members(project).set(user, member).finally(state.reload),
    remove: (user) => projects.members(project).remove(user).finally(state.reload),
  };
}

/** The links of a project that the user owns. */
export function useLinks(projects: Projects, project: string): LinkList {
  const { value, state } = useLoaded(useCallback(() => projects.links(project).list(), [projects, project]));
  return {
    ...state,
    links: value ?? EMPTY,
    create: (link) => projects.links(project).create(link).finally(state.reload),
    revoke: (id) => projects.links(project).revoke(id).finally(state.reload),
  };
}

type Load<T> = () => Promise<T>;

/** Calls `load` whenever it changes. Only the newest request counts, whichever is answered last. */
export function useLoaded<T>(load: Load<T>): {
  value: T | undefined;
  state: ListState;
  replace(request: Load<T>): Promise<void>;
} {
  type Result = { load: Load<T>; value?: T | undefined; error?: Error; isLoading: boolean };
  const [result, setResult] = useState<Result>({ load, isLoading: true });
  const newest = useRef<{ load: Load<T> } | undefined>(undefined);
  const replace = useCallback(
    async (request: Load<T>) => {
      if (newest.current?.load !== load) return;
      const attempt = { load };
      newest.current = attempt;
      setResult((before) => ({ load, value: before.load === load ? before.value : undefined, isLoading: true }));
      const answer = await request().then(
        (value) => ({ value }),
        (error: Error) => ({ error }),
      );
      if (newest.current === attempt) setResult((before) => ({ ...before, ...answer, isLoading: false }));
    },
    [load],
  );
  const reload = useCallback(() => replace(load), [replace, load]);
  useEffect(() => {
    newest.current = { load };
    void reload();
    return () => {
      newest.current = undefined;
    };
  }, [load, reload]);
  const { value, error, isLoading }: Result = result.load === load ? result : { load, isLoading: true };
  return { value, replace, state: { isLoading, error, reload } };
}
