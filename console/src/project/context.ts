/**
 * The open project. The server filters, sorts and counts rows, so a project of any size opens at once. Edits go through
 * a store like those of any other client, with its validation, rights and undo. It loads only the rows that it needs.
 */
import { queryOptions, useQuery } from '@tanstack/react-query';
import { createContext, useContext, useEffect, useMemo, useRef, useState } from 'react';
import type { History, Store } from 'sharelite';
import { openOnDemandStore, readContract, type Contract, type OnDemandStore } from 'sharelite/tables';
import { clientOptions, json, queries, type ProjectInfo } from '../app/api';
import { unfinishedUploads } from '../files/uploads';
import { notifyError } from '../ui/messages';

export interface Reference {
  columns: string[];
  table: string;
  target: string[];
}
interface TableInfo {
  name: string;
  fulltext: string[];
  references: Reference[];
}
export interface Schema extends Contract {
  info: Map<string, TableInfo>;
}

interface OpenProject {
  project: ProjectInfo;
  /** Of the version that is shown. */
  schema: Schema;
  history: History;
  /** Undefined while it opens. */
  onDemand: OnDemandStore | undefined;
  /** Whether the user may change all of the content. */
  isEditor: boolean;
}

export const ProjectContext = createContext<OpenProject | undefined>(undefined);
export const useProject = (): OpenProject => useContext(ProjectContext)!;

/** The key of a query that runs again after each commit. */
export const liveKey = (project: string, ...rest: unknown[]): unknown[] => ['live', project, ...rest];

/** `at`: an earlier version. */
export function schemaQuery(id: string, at?: number) {
  const queryKey = at ? ['schema', id, at] : liveKey(id, 'schema');
  const version = at ? `?version=${at}` : '';
  const queryFn = async (): Promise<Schema> => {
    const { contract, tables } = await json<{ contract: string; tables: TableInfo[] }>(
      'GET',
      `v1/projects/${id}/tables${version}`,
    );
    const cached = queries.getQueryData<Schema>(queryKey);
    if (cached?.hash === contract) return cached;
    const { document, hash, changes } = await json<Store['contract'] & Pick<Contract, 'changes'>>(
      'GET',
      `v1/projects/${id}/contract${version}`,
    );
    if (hash !== contract) return queryFn();
    const model = readContract(document, hash, changes);
    // A shared text is shown and edited as a string, not as its Yjs updates.
    return {
      ...model,
      tables: new Map([...model.tables].filter(([, table]) => !table.text)),
      info: new Map(tables.map((table) => [table.name, table])),
    };
  };
  return queryOptions({ queryKey, queryFn, structuralSharing: false });
}

export const useSchema = (id: string, at?: number) => useQuery(schemaQuery(id, at));

const RETRY_MS = 2000;

/** Opens a store for the project while `isEnabled`, and tries again after errors. */
export function useOnDemandStore(id: string, isEnabled: boolean): { onDemand?: OnDemandStore; error?: Error } {
  const [state, setState] = useState({});
  useEffect(() => {
    if (!isEnabled) return undefined;
    let isOpen = true;
    const open = async (): Promise<(() => void) | undefined> => {
      while (isOpen) {
        try {
          const onDemand = await openOnDemandStore(clientOptions(id));
          if (isOpen) setState({ onDemand });
          return protectEdits(onDemand.store);
        } catch (error) {
          if (isOpen) setState({ error });
          await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
        }
      }
      return undefined;
    };
    const opening = open();
    return () => {
      isOpen = false;
      setState({});
      void opening.then((close) => close?.());
    };
  }, [id, isEnabled]);
  return state;
}

/** Warns before the tab is closed with unsent edits or files. Returns a function that closes the store after them. */
function protectEdits(store: Store): () => void {
  const warn = (event: Event) => {
    if (store.status.pending > 0 || unfinishedUploads(store).length > 0) event.preventDefault();
  };
  addEventListener('beforeunload', warn);
  const close = () => {
    const closeIfSent = () => {
      if (store.status.pending > 0) return;
      unsubscribe();
      removeEventListener('beforeunload', warn);
      // After the callbacks for the last answer, which may be a rejection.
      setTimeout(() => store.close());
    };
    const unsubscribe = store.on('status', closeIfSent);
    closeIfSent();
  };
  return () => {
    store.on('rejected', ({ rejection }) => notifyError(rejection));
    void Promise.all(unfinishedUploads(store).map((upload) => upload.catch(notifyError))).then(close);
  };
}

const PAUSE_MS = 250;

/** Runs the live queries again when the store or the polled `version` shows a new commit. */
export function useLiveQueries(id: string, version: number | null, store: Store | undefined): void {
  const refresh = useMemo(() => {
    const filter = { queryKey: liveKey(id) };
    let isRunning = false;
    let isStale = false;
    return async () => {
      isStale = true;
      if (isRunning) return;
      isRunning = true;
      while (isStale) {
        // Running queries are not cancelled, or a slow one would never finish in a busy project. They run once more.
        isStale = queries.isFetching(filter) > 0;
        const started = performance.now();
        await queries.invalidateQueries(filter, { cancelRefetch: false });
        await new Promise((resolve) => setTimeout(resolve, Math.max(PAUSE_MS, performance.now() - started)));
      }
      isRunning = false;
    };
  }, [id]);
  const polled = useRef(version);
  useEffect(() => {
    if (version !== null && version !== polled.current) void refresh();
    polled.current = version;
  }, [refresh, version]);
  useEffect(() => {
    let seen = polled.current;
    return store?.on('status', (status) => {
      if (status.version !== seen) void refresh();
      seen = status.version;
    });
  }, [refresh, store]);
}
