/** Watches a place that the contract does not have (any more). Its value is undefined until an upgrade adds it. */
import type { WatchUpdate, Watch } from './watch.js';

export class MissingWatch implements Watch {
  readonly scopes = [];
  value: unknown;

  constructor(readonly id: string) {}

  inherit(before: Watch): void {
    this.value = before.value;
  }

  poll(): WatchUpdate | undefined {
    if (this.value === undefined) return undefined;
    this.value = undefined;
    return { value: undefined, paths: [] };
  }
}
