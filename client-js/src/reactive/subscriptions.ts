/** Subscriptions to paths, queries and lists, and which watch each of them uses. */
import type { ChangeInfo, SubscribeOptions, Tree, Unsubscribe, Value } from '../api.js';
import { encodeKey } from '../capture/wire.js';
import type { Db } from '../engine/types.js';
import { invalid } from '../errors.js';
import type { Place } from '../paths/place.js';
import { MissingWatch } from './missing-watch.js';
import { ListWatch } from './list-watch.js';
import { PathWatch } from './path-watch.js';
import { QueryWatch, type QueryRows } from './query-watch.js';
import { RowsWatch } from './rows-watch.js';
import { Frames } from './frames.js';
import { Reactive, guarded, type DescribeChange, type Callback } from './reactive.js';
import type { TouchedRow, Watch } from './watch.js';

/** The current state of the project, which is replaced after a reload. */
export interface Observable {
  readonly db: Db;
  /** undefined: the contract has no such place (any more). */
  findOrWarn(path: string): Place | undefined;
}

export type When = SubscribeOptions['when'];
export type QueryCallback = (rows: QueryRows, info: ChangeInfo) => void;
export type RowsCallback = (value: undefined, info: ChangeInfo) => void;
export type PathCallback = (value: Tree | undefined, info: ChangeInfo) => void;

export class Subscriptions {
  readonly reactive = new Reactive();
  /** How to create the watch of each id again. */
  private readonly makers = new Map<string, () => Watch>();

  private readonly frames: Frames;

  /** `frame` calls back before the next animation frame. */
  constructor(
    private observable: () => Observable,
    frame: (fn: () => void) => unknown,
  ) {
    this.frames = new Frames(frame);
  }

  /** If the contract has no such place, calls back when an upgrade adds it. */
  path(path: string, callback: PathCallback, when?: When): Unsubscribe {
    const id = `path ${this.observable().findOrWarn(path)?.path ?? path}`;
    return this.subscribe(
      id,
      () => this.watchPath(id, path),
      callback as Callback,
      when,
      () => undefined,
    );
  }

  /** Also calls back immediately. Throws StoreError if the engine cannot prepare the query. */
  query(sql: string, params: Value[], callback: QueryCallback, when?: When): Unsubscribe {
    const id = `query ${JSON.stringify([sql, encodeKey(params)])}`;
    const make = (): Watch => new QueryWatch(this.observable().db, id, sql, params);
    return this.subscribe(id, make, callback as Callback, when, (rows) =>
      callback(rows as QueryRows, { origin: 'load', paths: [] }),
    );
  }

  /** Reports changed rows of a list. Throws if the path is something else. */
  rows(path: string, callback: RowsCallback, when?: When): Unsubscribe {
    const place = this.observable().findOrWarn(path);
    if (place && place.kind !== 'list') throw invalid(`${path} is not a list`);
    const id = `rows ${place?.path ?? path}`;
    return this.subscribe(id, () => this.watchRows(id, path), callback as Callback, when);
  }

  /** The current value at a path, if it has subscribers. */
  shown(path: string): { value: Tree | undefined } | undefined {
    return this.reactive.value(`path ${path}`) as { value: Tree | undefined } | undefined;
  }

  notify(hits: Iterable<TouchedRow>, describe: DescribeChange): void {
    this.reactive.notify(this.observable().db, hits, describe);
  }

  renew(describe: DescribeChange): void {
    this.reactive.renew(this.observable().db, (id) => this.makers.get(id)?.(), describe);
  }

  clear(): void {
    this.reactive.clear();
    this.frames.clear();
    this.makers.clear();
  }

  /** `first` is called with the current value. It is missing for subscriptions without a value. */
  private subscribe(
    id: string,
    make: () => Watch,
    callback: Callback,
    when?: When,
    first?: (value: unknown) => void,
  ): Unsubscribe {
    const deferred = when === 'frame' ? this.frames.paced(callback as never, guarded) : undefined;
    const onFirst =
      first &&
      ((value: unknown): void => {
        first(value);
        deferred?.first(value);
      });
    const unsubscribe = this.reactive.subscribe(
      id,
      make,
      (deferred?.later as Callback | undefined) ?? callback,
      onFirst,
    );
    this.makers.set(id, make);
    return () => {
      unsubscribe();
      deferred?.end();
      if (!this.reactive.observes(id)) this.makers.delete(id);
    };
  }

  private watchPath(id: string, path: string): Watch {
    const { db } = this.observable();
    return this.watch(id, path, (place) =>
      place.kind === 'list' ? new ListWatch(db, id, place) : new PathWatch(db, id, place),
    );
  }

  private watchRows(id: string, path: string): Watch {
    return this.watch(id, path, (place) => (place.kind === 'list' ? new RowsWatch(id, place) : new MissingWatch(id)));
  }

  private watch(id: string, path: string, make: (place: Place) => Watch): Watch {
    const place = this.observable().findOrWarn(path);
    return place === undefined ? new MissingWatch(id) : make(place);
  }
}
