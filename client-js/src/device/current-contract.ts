/** Keeps a newly deployed page from starting with the older contract of its copy on the device (SPEC B4). */
import type { OpenOptions, Store, Tree } from '../api.js';
import { StoreError } from '../errors.js';
import { sameTree } from '../reactive/difference.js';
import type { Http } from '../sync/http.js';
import type { Timers } from '../sync/timers.js';
import { within } from '../sync/timeouts.js';

/** Milliseconds that a silent server delays a page for which the stored contract may well be right. */
const CHECK_TIMEOUT_MS = 3_000;
/** Milliseconds that a page waits if its contract, or that of the server, is known to differ from the stored one. */
const UPDATE_TIMEOUT_MS = 15_000;

/** Resolves when the store has the page's or the server's contract, or when the server fails to deliver it. */
export async function waitForCurrentContract(
  store: Store,
  { contract }: Pick<OpenOptions, 'contract'>,
  http: Http,
  timers: Timers,
): Promise<void> {
  // The store of a role that hides something has only a part of the page's document.
  const hasDocument = typeof contract === 'object' && !store.status.hides;
  if (hasDocument && sameTree(contract as Tree, store.contract.document as Tree)) return;
  const timeout = hasDocument ? UPDATE_TIMEOUT_MS : CHECK_TIMEOUT_MS;
  try {
    // The changefeed may deliver several contracts, one after the other.
    while ((await within(timeout, timers, 'the server', http.contract(store.project))).hash !== store.contract.hash)
      await nextContract(store, timers);
  } catch {
    // The page starts with the stored contract. The connection has the same problem, and reports it in `status`.
  }
}

/** Rejects with StoreError if the store is or goes offline, or if it takes too long. */
function nextContract(store: Store, timers: Timers): Promise<void> {
  const subscriptions: (() => void)[] = [];
  const changed = new Promise<void>((resolve, reject) => {
    const checkConnection = (): void => {
      if (store.status.connection === 'offline') reject(new StoreError('unreachable', 'the store is offline'));
    };
    subscriptions.push(
      store.on('contract', () => resolve()),
      store.on('status', checkConnection),
    );
    checkConnection();
  });
  return within(UPDATE_TIMEOUT_MS, timers, 'the changefeed', changed).finally(() => {
    for (const unsubscribe of subscriptions) unsubscribe();
  });
}
