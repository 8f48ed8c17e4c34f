/** What writing trees needs from the database. */
import type { Operation } from '../core/core-types.js';
import type { RowReader } from './read-tree.js';

/** Where changes are written, and what is read on the way. */
export interface Target {
  db: RowReader;
  apply(operation: Operation): void;
  /** Creates a key for a list with hidden keys. */
  newId(): string;
  /** The last order value of lists to which rows were just added. Cleared by any other write. */
  lastOrders: Map<string, string | null>;
}
