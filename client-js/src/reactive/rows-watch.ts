/** Watches a very long list: reports which rows have changed, without reading or storing them. */
import type { ListPlace } from '../paths/place.js';
import type { RowReader } from '../paths/read-tree.js';
import { keySegment } from '../paths/key.js';
import { wholeTable } from './path-watch.js';
import type { TouchedRow, Scope, WatchUpdate, Watch } from './watch.js';

export class RowsWatch implements Watch {
  readonly scopes: readonly Scope[];
  readonly value = undefined;

  constructor(
    readonly id: string,
    private readonly place: ListPlace,
  ) {
    this.scopes = wholeTable(place.table, place.parent);
  }

  /** There is nothing to take over: after a reload, any row may differ. */
  inherit(): void {}

  poll(_db: RowReader, hits: readonly TouchedRow[] | undefined): WatchUpdate {
    const paths = hits === undefined ? [this.place.path] : [...new Set(hits.map((hit) => this.pathOf(hit)))];
    return { value: undefined, paths };
  }

  private pathOf({ key }: TouchedRow): string {
    const { parent, table, path } = this.place;
    return `${path}/${keySegment(key.slice(parent.length, parent.length + table.own.length))}`;
  }
}
