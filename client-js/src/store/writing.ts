/**
 * The write path of the client: applies one edit at a time, validates it and adds it to the outbox before subscribers
 * are called.
 */
import type { Outcome, Sent, WriteOptions, MutationId } from '../api.js';
import type { Change, Check, EditResult, Writer } from '../core/core-types.js';
import { defined } from '../defined.js';
import { StoreError, invalid } from '../errors.js';
import { withPaths } from '../paths/error-paths.js';
import type { DescribeChange } from '../reactive/reactive.js';
import type { Outbox } from '../sync/outbox.js';
import type { Platform } from '../sync/platform.js';
import { textOf } from '../sync/text.js';
import { Callbacks } from '../callbacks.js';
import type { LoadedProject } from './loaded.js';
import { pushBody, validateOptions } from './push.js';
import type { Rights } from './rights.js';
import type { SharedRevision } from '../sync/revision.js';
import { TransactionBody, asStoreError } from './transaction.js';

/** What writing needs from its store. */
export interface WritingHost {
  readonly loaded: LoadedProject;
  readonly closed: boolean;
  readonly rights: Rights;
  readonly platform: Pick<Platform, 'randomHex'>;
  /** The outbox has a new mutation to send. */
  added(): void;
  /** Notifies subscribers of an edit. */
  notify(edited: EditResult, about: DescribeChange): void;
}

export class WritePath {
  readonly onWritten = new Callbacks<[AddedMutation]>();
  /** True while an edit runs. Its intermediate state must not be read, stored or changed by others. */
  busy = false;

  constructor(
    private readonly host: WritingHost,
    private readonly outbox: Outbox,
  ) {}

  /**
   * The message is encoded while the edit can still be rolled back, so a mutation that cannot be sent leaves no
   * changes. `draft`: the one that this closes.
   */
  write(
    origin: AddedMutation['origin'],
    options: WriteOptions,
    edit: (check: Check) => EditResult,
    draft?: SharedRevision,
  ): { sent: Sent; changes: Change[] } | undefined {
    this.mustBeWritable(options);
    const {
      rights,
      loaded: { core, contract, validator, db },
    } = this.host;
    let body: string | undefined;
    const edited = this.guarded(() =>
      edit(({ changes, touched }) => {
        rights.check(changes);
        validator.check(db, touched);
        if (changes.length > 0 || options.expect?.length)
          body = textOf(pushBody(contract.stamp, changes, core.tables, options));
      }),
    );
    const { changes } = edited;
    const source = { origin, ...defined({ tag: options.tag }) };
    const sent = body === undefined ? undefined : this.send(body, changes, options, origin === 'undo', draft);
    if (sent !== undefined) this.onWritten.emit({ ...source, id: sent.id, changes });
    this.host.notify(edited, () => source);
    return sent && { sent, changes };
  }

  call(name: string, args: Record<string, unknown>): Sent {
    this.mustBeWritable();
    const sent = this.outbox.add(textOf({ call: name, args }));
    this.host.added();
    return sent;
  }

  /** The result of a mutation that changes nothing. It is not sent and has no counter. */
  noOp(): Sent {
    const id: Sent['id'] = [this.outbox.client, 0];
    return { id, confirmed: Promise.resolve<Outcome>({ kind: 'no_op', id, version: this.host.loaded.core.version }) };
  }

  body(writer: Writer): TransactionBody {
    return new TransactionBody(this.host.loaded, writer, () => this.host.platform.randomHex(16));
  }

  /** Runs an edit and prevents nested ones. Converts errors to StoreError with the path of each validation error. */
  guarded<T>(fn: () => T): T {
    this.busy = true;
    try {
      return fn();
    } catch (error) {
      throw this.withPaths(asStoreError(error));
    } finally {
      this.busy = false;
    }
  }

  mustBeWritable(options: WriteOptions = {}): void {
    this.mustNotBeWriting();
    if (!this.host.rights.any) throw new StoreError('forbidden', 'this requires the role editor; you are a reader');
    validateOptions(options);
  }

  mustNotBeWriting(): void {
    this.mustBeOpen();
    if (this.busy) throw invalid('a transaction is running; write through its `t`');
  }

  mustBeOpen(): void {
    if (this.host.closed) throw new StoreError('closed', 'the store is closed');
  }

  private send(
    body: string,
    changes: Change[],
    { missing }: WriteOptions,
    undo: boolean,
    draft: SharedRevision | undefined,
  ): Sent {
    const sent = this.outbox.add(body, undo, draft);
    this.host.loaded.core.addPending(sent.id, changes, { missing, order: this.outbox.order });
    this.host.added();
    return sent;
  }

  private withPaths(error: unknown): unknown {
    if (!(error instanceof StoreError) || error.errors.length === 0) return error;
    return new StoreError(error.code, error.message, withPaths(this.host.loaded.contract, error.errors));
  }
}

/** A mutation of this store that was just added to the outbox. */
export interface AddedMutation {
  id: MutationId;
  origin: 'local' | 'draft' | 'undo';
  tag?: string;
  /** Its net changes. */
  changes: Change[];
}
