/** Makes a store follow a selection that a user interface declares. */
import type { RowSelection, Store, Unsubscribe } from '../api.js';
import { sameTree } from './same.js';

/** How far the store is with a selection. It shows the former rows until the new ones are loaded. */
export interface SelectionState {
  isLoading: boolean;
  /** Why the selection was not loaded. If the store was offline, it tries again when it is back online. */
  error?: Error;
}

export const LOADED: SelectionState = Object.freeze({ isLoading: false });
const LOADING: SelectionState = Object.freeze({ isLoading: true });

/** The newest call of `select` that has not settled. React runs effects twice in development. */
const running = new WeakMap<Store, { only: RowSelection; loaded: Promise<void> }>();

/** Selects unless the store has these rows, and reports each state until you call the returned function. */
export function applySelection(
  store: Store,
  only: RowSelection | undefined,
  report: (state: SelectionState) => void,
): Unsubscribe {
  let isActive = true;
  let hasFailed = false;
  let wasOffline = false;
  const attempt = (): void => {
    hasFailed = false;
    const loaded = select(store, only);
    report(loaded === undefined ? LOADED : LOADING);
    loaded?.then(
      () => isActive && report(LOADED),
      (error: Error) => {
        hasFailed = true;
        if (isActive) report({ isLoading: false, error });
      },
    );
  };
  const unsubscribe = store.on('status', ({ connection }) => {
    wasOffline ||= connection === 'offline';
    if (connection !== 'online' || !wasOffline) return;
    wasOffline = false;
    // After the store has finished connecting.
    if (hasFailed) queueMicrotask(() => isActive && attempt());
  });
  attempt();
  return () => {
    isActive = false;
    unsubscribe();
  };
}

/** Undefined if there is nothing to load. */
function select(store: Store, only: RowSelection | undefined): Promise<void> | undefined {
  const last = running.get(store);
  if (sameTree(only ?? {}, last?.only ?? store.status.only ?? {})) return last?.loaded;
  const loaded = store.select(only).finally(() => running.get(store)?.loaded === loaded && running.delete(store));
  running.set(store, { only: only ?? {}, loaded });
  return loaded;
}
