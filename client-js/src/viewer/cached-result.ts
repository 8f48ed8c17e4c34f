/** Cached results of a snapshot, by path and query, and their subscribers. */
import type { ChangeInfo, Tree } from '../api.js';
import { freeze } from '../contract/rows-to-trees.js';
import { report } from '../errors.js';
import type { Place } from '../paths/place.js';
import { merge, mergeList, sameTree } from '../reactive/difference.js';
import type { QueryRows } from '../reactive/query-watch.js';
import { Callbacks } from '../callbacks.js';
import type { Snapshot } from './snapshot.js';

/** The current value, which is the same object if nothing differs, and the paths of all differences. */
export interface Comparison<T> {
  value: T;
  paths: string[];
}

export class CachedResult<T> {
  value: T | undefined;
  isLoaded = false;
  readonly watchers = new Callbacks<[value: T, info: ChangeInfo]>();
  private isLoading = false;

  constructor(
    private readonly read: () => Promise<T>,
    private readonly compare: (before: T | undefined, now: T) => Comparison<T>,
    /** The snapshot that queries currently use. */
    private readonly snapshot: () => Snapshot,
  ) {}

  /** Starts loading the value unless it is loaded or loading. Subscribers are called when it arrives. */
  ensureLoaded(): void {
    if (this.isLoaded || this.isLoading) return;
    this.isLoading = true;
    this.reload()
      .catch(report)
      .finally(() => (this.isLoading = false));
  }

  /**
   * Loads the value again and announces differences. Repeats this if the viewer has switched to another snapshot in the
   * meantime. Rejects with StoreError.
   */
  async reload(): Promise<T> {
    for (;;) {
      const { hash } = this.snapshot();
      const now = await this.read();
      if (hash === this.snapshot().hash) return this.update(now);
    }
  }

  private update(now: T): T {
    const first = !this.isLoaded;
    const { value, paths } = this.compare(this.value, freeze(now as Tree) as T);
    this.isLoaded = true;
    const same = value === this.value;
    this.value = value;
    if (first ? value !== undefined : !same)
      this.watchers.emit(value, { origin: 'load', version: this.snapshot().version, paths });
    return value;
  }
}

/** `find`: the place in the current contract, which may not have it. */
export function comparePlace(
  find: () => Place | undefined,
  path: string,
): (before: Tree | undefined, now: Tree | undefined) => Comparison<Tree | undefined> {
  return (before, now) => {
    const place = find();
    const paths: string[] = [];
    if (place === undefined || before === undefined || now === undefined)
      return { value: now, paths: before === now ? [] : [place?.path ?? path] };
    const value =
      place.kind === 'list'
        ? mergeList(place.table, before as Tree[], now as Tree[], place.path, paths)
        : merge(place.node, before, now, place.path, paths);
    return { value: value && freeze(value), paths };
  };
}

export function compareRows(before: QueryRows | undefined, now: QueryRows): Comparison<QueryRows> {
  return { value: before !== undefined && sameTree(before as Tree, now as Tree) ? before : now, paths: [] };
}
