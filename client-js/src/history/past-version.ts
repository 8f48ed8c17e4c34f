/** Shows a past version in an open store. Only the differences are fetched. */
import type { Store } from '../api.js';
import type { Change } from '../core/core-types.js';
import { createOverlay } from '../drafts/overlay.js';
import { StoreError, report } from '../errors.js';
import { pluginHost } from '../store/plugin-host.js';
import type { History, PastVersion, RowDifference } from './history-api.js';

const PAGE_SIZE = 1000;
/** In milliseconds. Other users may commit many times per second in the meantime. */
const REFRESH_DELAY_MS = 300;

/**
 * Shows all subscribers of this store the project as it was at a version; other users are not affected. New commits
 * stay hidden until you call `stop`. Resolves when the version is shown. Do not allow editing in the meantime, because
 * edits would be hidden below the past version.
 *
 * Rejects with StoreError `outside_selection` if the store holds only a part of the project, because the server cannot
 * select the rows of a past version. For that reason, `select` fails meanwhile. If another window or a new role narrows
 * the store, it returns to the present.
 */
export async function showPastVersion(store: Store, history: History, version: number): Promise<PastVersion> {
  const host = pluginHost(store);
  const { localDrafts: drafts, timers } = host;
  const isWhole = (): boolean => host.loaded.scope.signature === undefined;
  const mustBeWhole = (): void => {
    if (!isWhole())
      throw new StoreError('outside_selection', 'a past version needs the whole project; call select() first');
  };
  const setOverlay = createOverlay(drafts);
  let ended = false;
  let baseVersion = -1;
  let cancelTimer: (() => void) | undefined;
  const showChanges = (changes: Change[] | undefined): void => {
    setOverlay(changes && { kind: 'past', changes });
    drafts.changed.emit();
  };
  const show = async (): Promise<void> => {
    cancelTimer = undefined;
    const now = store.status.version;
    const changes = await fetchChanges(history, now, version);
    if (ended || store.status.connection === 'closed') return;
    mustBeWhole();
    showChanges(changes);
    baseVersion = now;
    scheduleRefresh();
  };
  const scheduleRefresh = (): void => {
    if (!ended && baseVersion >= 0 && store.status.version !== baseVersion)
      cancelTimer ??= timers.after(REFRESH_DELAY_MS, () => void show().catch(report));
  };
  // The server explains it better if the role is the cause.
  if (!store.status.hides) mustBeWhole();
  await show();
  const stop = (): void => {
    if (ended) return;
    ended = true;
    cancelTimer?.();
    unsubscribe();
    if (store.status.connection !== 'closed') showChanges(undefined);
  };
  const unsubscribe = store.on('status', () => (isWhole() ? scheduleRefresh() : stop()));
  return { version, stop };
}

async function fetchChanges(history: History, from: number, to: number): Promise<Change[]> {
  const changes: Change[] = [];
  for (let next: number | undefined = 0; next !== undefined; ) {
    const page: Awaited<ReturnType<History['diff']>> = await history.diff(from, to, {
      limit: PAGE_SIZE,
      ...(next > 0 && { from: next }),
    });
    changes.push(...page.items.map(changeOf));
    next = page.next;
  }
  return changes;
}

function changeOf({ table, key, change, old, new: now }: RowDifference): Change {
  if (change === 'inserted') return ['i', table, key, now];
  return change === 'updated' ? ['u', table, key, now, old] : ['d', table, key, null, old];
}
