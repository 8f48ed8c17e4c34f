/** Collects what the inspector shows. */
import type { Store } from '../api.js';
import type { Operation, Row } from '../core/core-types.js';
import { Real } from '../engine/types.js';
import { columnSegments, rowPath } from '../paths/build-paths.js';
import { pluginHost, type PluginHost } from '../store/plugin-host.js';
import { mutationOf, operationOf } from '../store/rejected.js';

/** Maximum number of rows in a table, and of lines in a cell. */
export const MAX_ROWS = 100;
const MAX_LINES = 12;
const MAX_VALUE_LENGTH = 80;

interface RecordedCommit {
  version: number;
  at: number;
  by: string;
  label: string;
  changes: string;
}
/** Times are in milliseconds. */
interface Cost {
  reads: number;
  readTime: number;
  calls: number;
  callTime: number;
}

const NO_COST: Cost = { reads: 0, readTime: 0, calls: 0, callTime: 0 };

export class Recorder {
  /** Newest first. */
  commits: RecordedCommit[] = [];
  private costs = new WeakMap<object, Cost>();
  private readonly host: PluginHost;

  constructor(store: Store) {
    this.host = pluginHost(store);
    const { subscriptions, timers } = this.host;
    this.host.onCommits((commits) => {
      const fresh = commits.slice(-MAX_ROWS).map(({ v, by = '', by_name, tag, kind, changes }) => ({
        version: v,
        at: timers.now(),
        by: by_name ?? by,
        label: tag ?? kind,
        changes: summary(changes, (change) => this.describe(change)),
      }));
      this.commits = [...fresh.reverse(), ...this.commits].slice(0, MAX_ROWS);
    });
    subscriptions.reactive.run = (observed, step, work) => {
      const cost = this.costs.get(observed) ?? { ...NO_COST };
      this.costs.set(observed, cost);
      const start = timers.elapsed();
      try {
        return work();
      } finally {
        cost[`${step}s` as const]++;
        cost[`${step}Time` as const] += timers.elapsed() - start;
      }
    };
  }

  /** The oldest unanswered mutations. */
  get pending(): { counter: number; tag: string; changes: string }[] {
    return this.host.outbox.stored.slice(0, MAX_ROWS).map(({ id, body }) => {
      const { changes = [], tag = '', call, args } = mutationOf(body);
      return {
        counter: id[1],
        tag,
        changes: call ? `${call}(${preview(args)})` : summary(changes, (change) => this.describe(operationOf(change))),
      };
    });
  }

  /** The most expensive first. */
  get subscriptions(): (Cost & { target: string; subscribers: number })[] {
    return [...this.host.subscriptions.reactive.observed]
      .map(([target, observed]) => ({
        target,
        subscribers: observed.subscriptions.size,
        ...(this.costs.get(observed) ?? NO_COST),
      }))
      .sort((a, b) => b.readTime + b.callTime - a.readTime - a.callTime);
  }

  clear(): void {
    this.commits = [];
    this.costs = new WeakMap();
  }

  private describe(operation: Operation): string {
    const [kind, name, key, values] = operation;
    const old = operation.at(4) as Row | undefined;
    const table = this.host.model.tables.get(name);
    const path = table ? rowPath(table, key) : `${name}/${key.join()}`;
    if (kind === 'd') return `− ${path}`;
    if (kind !== 'u') return `+ ${path} ${preview(values)}`;
    return Object.entries(values ?? {})
      .map(
        ([column, value]) =>
          `${[path, ...columnSegments(column)].join('/')}: ${old && column in old ? `${preview(old[column])} → ` : ''}${preview(value)}`,
      )
      .join('\n');
  }
}

/** One line for each of the first items, and the number of the others. */
export function summary<T>(items: readonly T[], describe: (item: T) => string): string {
  return [
    ...items.slice(0, MAX_LINES).map(describe),
    ...(items.length > MAX_LINES ? [`… +${items.length - MAX_LINES}`] : []),
  ].join('\n');
}

/** The beginning of a value as JSON. */
export function preview(value: unknown): string {
  const text = JSON.stringify(value ?? null, (_, part: unknown) => {
    if (part instanceof Uint8Array) return `<${part.length} B>`;
    if (part instanceof Real) return part.value;
    return typeof part === 'bigint' ? String(part) : part;
  });
  return text.length > MAX_VALUE_LENGTH ? `${text.slice(0, MAX_VALUE_LENGTH)}…` : text;
}
