/** Maps changes to the watches that depend on them: by table, then key or key prefix, then column. */
import { keyText } from '../capture/wire.js';
import { memo } from '../memo.js';
import type { TouchedRow, Scope, Watch } from './watch.js';

interface Bucket {
  /** Watches of all columns. */
  all: Set<Watch>;
  /** Watches of some columns, under each of them; under the empty name if they only depend on the existence of rows. */
  some: Set<Watch>;
  columns: Map<string, Set<Watch>>;
}

/** Buckets of a table, by length of the key prefix, then by prefix. */
type Lengths = Map<number, Map<string, Bucket>>;

export class Scopes {
  private readonly tables = new Map<string, Lengths>();

  add(watch: Watch): void {
    for (const scope of watch.scopes) {
      const bucket = this.bucket(scope);
      if (scope.columns === undefined) bucket.all.add(watch);
      else bucket.some.add(watch);
      for (const column of scope.columns ?? []) memo(bucket.columns, column, () => new Set()).add(watch);
    }
  }

  delete(watch: Watch): void {
    for (const scope of watch.scopes) {
      const bucket = this.bucket(scope);
      bucket.all.delete(watch);
      bucket.some.delete(watch);
      for (const column of scope.columns ?? []) {
        const watches = bucket.columns.get(column);
        watches?.delete(watch);
        if (watches?.size === 0) bucket.columns.delete(column);
      }
      if (bucket.all.size + bucket.some.size === 0) this.drop(scope);
    }
  }

  clear(): void {
    this.tables.clear();
  }

  /** Adds the change to each watch that depends on it. */
  collect(hit: TouchedRow, into: Map<Watch, TouchedRow[]>): void {
    const lengths = this.tables.get(hit.table);
    if (lengths === undefined) return;
    for (const [length, buckets] of lengths) {
      const bucket = buckets.get(keyText(hit.key.slice(0, length)));
      if (bucket !== undefined) collectFrom(bucket, hit, into);
    }
  }

  private bucket({ table, prefix }: Scope): Bucket {
    const buckets = memo(
      memo(this.tables, table, () => new Map() as Lengths),
      prefix.length,
      () => new Map<string, Bucket>(),
    );
    return memo(buckets, keyText(prefix), () => ({ all: new Set(), some: new Set(), columns: new Map() }));
  }

  private drop({ table, prefix }: Scope): void {
    const lengths = this.tables.get(table);
    const buckets = lengths?.get(prefix.length);
    buckets?.delete(keyText(prefix));
    if (buckets?.size === 0) lengths!.delete(prefix.length);
    if (lengths?.size === 0) this.tables.delete(table);
  }
}

function collectFrom(bucket: Bucket, hit: TouchedRow, into: Map<Watch, TouchedRow[]>): void {
  for (const watch of bucket.all) addHit(watch, hit, into);
  if (hit.columns === 'row') for (const watch of bucket.some) addHit(watch, hit, into);
  else for (const column of hit.columns) for (const watch of bucket.columns.get(column) ?? []) addHit(watch, hit, into);
}

function addHit(watch: Watch, hit: TouchedRow, into: Map<Watch, TouchedRow[]>): void {
  const hits = memo(into, watch, (): TouchedRow[] => []);
  if (hits.at(-1) !== hit) hits.push(hit);
}
