/** Counts the traffic of queries and limits it. */
import { StoreError } from '../errors.js';

/** Requests and bytes. */
export interface Traffic {
  /** Bytes received over the network, whether or not they were useful. */
  bytes: number;
  requests: number;
}

/** The maximum traffic of a single query. */
export type Budget = Traffic;

/** Counts the traffic of a query and stops it before it exceeds its budget. */
export class Meter implements Traffic {
  bytes = 0;
  requests = 0;

  constructor(private readonly budget?: Budget) {}

  /** Throws StoreError `budget`. */
  checkBudget(bytes: number): void {
    const { budget } = this;
    if (budget === undefined || (this.bytes + bytes <= budget.bytes && this.requests < budget.requests)) return;
    throw new StoreError(
      'budget',
      `this needs more than ${kib(budget.bytes)} or ${budget.requests} requests of the project's file` +
        ` (${kib(this.bytes)} and ${this.requests} so far); ask for less, use an index, raise \`budget\`, or join()`,
    );
  }

  count(bytes: number): void {
    this.bytes += bytes;
    this.requests += 1;
  }

  get spent(): Traffic {
    return { bytes: this.bytes, requests: this.requests };
  }
}

function kib(bytes: number): string {
  return `${Math.round(bytes / 1024).toLocaleString('en')} KiB`;
}
