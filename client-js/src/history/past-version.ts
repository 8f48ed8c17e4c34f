/** Shows a past version in an open store. Only the differences are fetched. */
import type { Store } from '../api.js';
import type { Change } from '../core/core-types.js';
import { overlay, pastOverlays } from '../drafts/overlay.js';
import { report } from '../errors.js';
import { internalsOf } from '../store/internals.js';
import type { History, LookBack, RowDifference } from './history-api.js';

const ROWS = 1000;
/** In milliseconds. Other users may commit many times per second in the meantime. */
const AGAIN_AFTER = 300;

/**
 * Shows all subscribers of this store the project as it was at a version; other users are not affected. New commits
 * stay hidden until you call `stop`. Resolves when the version is shown. Do not allow editing in the meantime, because
 * edits would be hidden below the past version.
 */
export async function lookBack(store: Store, history: History, version: number): Promise<LookBack> {
  const { drafts, timers } = internalsOf(store);
  let overlayId: number | undefined, ended = false, shown = -1, waiting: (() => void) | undefined;
  const showChanges = (changes: Change[]): void => {
    pastOverlays.set(drafts, (overlayId = overlay(drafts, overlayId, changes)));
    drafts.changed.emit();
  };
  const show = async (): Promise<void> => {
    waiting = undefined;
    const now = store.status.version;
    const changes = await differences(history, now, version);
    if (ended || store.status.connection === 'closed') return;
    showChanges(changes);
    shown = now;
    later();
  };
  const later = (): void => {
    if (!ended && shown >= 0 && store.status.version !== shown) waiting ??= timers.after(AGAIN_AFTER, () => void show().catch(report));
  };
  await show();
  const leave = store.on('status', later);
  return {
    version,
    stop: () => {
      if (ended) return;
      ended = true;
      waiting?.();
      leave();
      if (store.status.connection !== 'closed') showChanges([]);
    },
  };
}

async function differences(history: History, from: number, to: number): Promise<Change[]> {
  const changes: Change[] = [];
  for (let next: number | undefined = 0; next !== undefined;) {
    const page: Awaited<ReturnType<History['diff']>> = await history.diff(from, to, { limit: ROWS, ...(next > 0 && { from: next }) });
    changes.push(...page.items.map(changeOf));
    next = page.next;
  }
  return changes;
}

function changeOf({ table, key, change, old, new: now }: RowDifference): Change {
  if (change === 'inserted') return ['i', table, key, now];
  return change === 'updated' ? ['u', table, key, now, old] : ['d', table, key, null, old];
}
