/** Where the rows of a store come from. The changefeed then keeps them up to date. */
import type { RowSelection } from '../api.js';
import type { Clients, ServerCommit } from '../core/core-types.js';
import type { FileScope } from '../sync/http.js';
import type { Identity } from '../sync/server-messages.js';
import type { LoadedProject } from './loaded.js';

/** Rows at one position of the changefeed, and the user for whom they were loaded. */
export interface OpenedProject {
  loaded: LoadedProject;
  identity: Identity;
}

/**
 * `WholeFile` downloads all rows of the user's scope, `Device` also keeps them on the device, and `RowsOnDemand` holds only those that were
 * asked for.
 */
export interface RowSource {
  /**
   * Loads the current rows from the server. The store calls it again for another selection, and whenever its rows no
   * longer match the server's.
   */
  load(project: string, only?: RowSelection): Promise<OpenedProject>;
  /**
   * Removes the changes of rows that the store does not hold. `own`: the clients of this user. If it throws, the rows are
   * loaded again. Default: the store holds all rows.
   */
  filter?(commits: ServerCommit[], own: Clients): ServerCommit[];
  /** Whether the rows and edits may be used with a connection of this user. Default: true. */
  accepts?(identity: Identity): boolean;
  /** Called after connecting, and whenever the user's rights change. */
  keepIdentity?(identity: Identity): void;
  /** Called with each message of the server whose commits the store has applied. */
  keepCommits?(text: string, scope: FileScope): void;
}
