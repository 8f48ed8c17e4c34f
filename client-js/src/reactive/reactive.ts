/**
 * Notifies subscribers. Subscriptions share watches; changed values are mapped to watches, and their differences to
 * callbacks.
 *
 * All watches are updated before the first callback runs, so all callbacks of a step see the same state. Changes made
 * by a callback are announced afterwards. Exceptions in callbacks are reported and do not stop the others.
 */
import type { ChangeInfo, Unsubscribe } from '../api.js';
import { report } from '../errors.js';
import type { RowReader } from '../paths/read-tree.js';
import { Scopes } from './scopes.js';
import type { TouchedRow, Watch } from './watch.js';

export type Callback = (value: never, info: ChangeInfo) => void;
/** Returns the origin of a difference, given the changes that caused it (undefined if everything was read again). */
export type DescribeChange = (hits: readonly TouchedRow[] | undefined) => Omit<ChangeInfo, 'paths'>;

interface Subscription {
  callback: Callback;
  open: boolean;
}
interface Observed {
  watch: Watch;
  subscriptions: Set<Subscription>;
}
interface Notification {
  observed: Observed;
  subscriptions: Subscription[];
  value: unknown;
  info: ChangeInfo;
}

export class Reactive {
  /** Reads a value again or calls a subscriber. The inspector replaces it to measure both. */
  run = <T>(_observed: Observed, _step: 'read' | 'call', work: () => T): T => work();
  readonly observed = new Map<string, Observed>();
  private readonly byWatch = new Map<Watch, Observed>();
  private readonly scopes = new Scopes();
  private readonly waiting: Notification[] = [];
  private busy = false;

  /** `make` is called only if there is no such watch yet. `first` is called with the current value. */
  subscribe(id: string, make: () => Watch, callback: Callback, first?: (value: unknown) => void): Unsubscribe {
    const observed = this.observed.get(id) ?? this.observe(make());
    const subscription = { callback, open: true };
    observed.subscriptions.add(subscription);
    if (first !== undefined) guarded(() => first(observed.watch.value));
    return () => this.remove(observed, subscription);
  }

  observes(id: string): boolean {
    return this.observed.has(id);
  }

  value(id: string): { value: unknown } | undefined {
    return this.observed.get(id)?.watch;
  }

  /** Updates all watches that depend on the changes and calls their subscribers if they differ. */
  notify(db: RowReader, hits: Iterable<TouchedRow>, describe: DescribeChange): void {
    if (this.observed.size === 0) return;
    const affected = new Map<Watch, TouchedRow[]>();
    for (const hit of hits) this.scopes.collect(hit, affected);
    for (const [watch, watchHits] of affected) this.poll(watch, db, watchHits, describe);
    this.flush();
  }

  /** Updates everything after a reload or a contract upgrade. `renew` creates each watch again. */
  renew(db: RowReader, renew: (id: string) => Watch | undefined, describe: DescribeChange): void {
    this.scopes.clear();
    for (const observed of this.observed.values()) {
      const fresh = guarded(() => renew(observed.watch.id));
      if (fresh === undefined) continue;
      this.byWatch.delete(observed.watch);
      fresh.inherit(observed.watch);
      observed.watch = fresh;
      this.byWatch.set(fresh, observed);
      this.scopes.add(fresh);
      this.poll(fresh, db, undefined, describe);
    }
    this.flush();
  }

  clear(): void {
    for (const { subscriptions } of this.observed.values())
      for (const subscription of subscriptions) subscription.open = false;
    this.observed.clear();
    this.byWatch.clear();
    this.scopes.clear();
  }

  private observe(watch: Watch): Observed {
    const observed = { watch, subscriptions: new Set<Subscription>() };
    this.observed.set(watch.id, observed);
    this.byWatch.set(watch, observed);
    this.scopes.add(watch);
    return observed;
  }

  private remove(observed: Observed, subscription: Subscription): void {
    subscription.open = false;
    observed.subscriptions.delete(subscription);
    const { watch } = observed;
    if (observed.subscriptions.size > 0 || this.observed.get(watch.id) !== observed) return;
    this.observed.delete(watch.id);
    this.byWatch.delete(watch);
    this.scopes.delete(watch);
  }

  private poll(watch: Watch, db: RowReader, hits: readonly TouchedRow[] | undefined, describe: DescribeChange): void {
    const observed = this.byWatch.get(watch)!;
    const update = guarded(() => this.run(observed, 'read', () => watch.poll(db, hits)));
    if (update === undefined) return;
    const subscriptions = [...observed.subscriptions];
    this.waiting.push({
      observed,
      subscriptions,
      value: update.value,
      info: { ...describe(hits), paths: update.paths },
    });
  }

  private flush(): void {
    if (this.busy) return;
    this.busy = true;
    try {
      for (let notification = this.waiting.shift(); notification !== undefined; notification = this.waiting.shift())
        this.deliver(notification);
    } finally {
      this.busy = false;
    }
  }

  private deliver({ observed, subscriptions, value, info }: Notification): void {
    for (const subscription of subscriptions)
      if (subscription.open)
        guarded(() => this.run(observed, 'call', () => subscription.callback(value as never, info)));
  }
}

export function guarded<T>(fn: () => T): T | undefined {
  try {
    return fn();
  } catch (error) {
    report(error);
    return undefined;
  }
}
