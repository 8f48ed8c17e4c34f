/** The write path of the client. Every edit and every saved draft passes through `WritePath.write`, one at a time. */
import type { Outcome, RejectedEdit, Sent, UndoPush, WriteOptions, MutationId } from '../api.js';
import type { Change, Check, DraftId, EditResult, Move, Operation, Writer } from '../core/core-types.js';
import { expectMovedOut, withMoves } from '../core/moves.js';
import { defined } from '../defined.js';
import { StoreError, invalid } from '../errors.js';
import { withPaths } from '../paths/error-paths.js';
import type { DescribeChange } from '../reactive/reactive.js';
import type { Outbox } from '../sync/outbox.js';
import type { Platform } from '../sync/platform.js';
import { textOf } from '../sync/text.js';
import type { Typing } from '../sync/unsent-typing.js';
import { Callbacks } from '../callbacks.js';
import type { LoadedProject } from './loaded.js';
import { pushBody, validateOptions, withUpserts } from './push.js';
import type { Rights } from './rights.js';
import type { SharedRevision } from '../sync/revision.js';
import { TransactionBody, asStoreError } from './transaction.js';

/** An edit to apply below all drafts and to send as one mutation. */
export interface WriteRequest {
  /** Undo records `local` edits as steps. */
  origin: 'local' | 'undo';
  /** Read after `edit` has run, so that it can add expectations. */
  options: WriteOptions;
  /** Changes the rows. */
  edit(writer: Writer): void;
  /**
   * Is sent instead of the edit, which only predicts its result.
   * @internal
   */
  undo?: UndoPush | undefined;
  /** @internal */
  typing?: Typing;
}

/** A draft to send as one mutation. */
interface SaveRequest {
  origin: 'draft';
  options: WriteOptions;
  draft: DraftId;
  typing: Typing;
  /** Stored with the mutation, so that other windows and later pages know that the draft is closed. */
  revision: SharedRevision | undefined;
  /** Called as soon as the draft is closed, before any subscriber. */
  closed(): void;
}

/** A mutation that was applied and is being sent. */
export interface WriteResult {
  sent: Sent;
  /** Its net changes. */
  changes: Change[];
  /** The rows among them that it has moved, rather than deleted and inserted. */
  moves: readonly Move[];
}

/** What writing needs from its store. */
export interface WritingHost {
  readonly loaded: LoadedProject;
  readonly closed: boolean;
  readonly rights: Rights;
  readonly platform: Pick<Platform, 'randomHex'>;
  /** Sends the mutations that wait in the outbox, and reports their number in the status. */
  flush(): void;
  /** Removes the effects of rejected mutations that a backlog still shows, so that no edit builds on them. */
  refreshStale(): void;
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

  /** Returns undefined if nothing has changed. If it throws, the rows are unchanged and a draft stays open. */
  write(request: WriteRequest | SaveRequest): WriteResult | undefined {
    const { origin, options } = request;
    const isDraft = origin === 'draft';
    this.mustBeWritable(options);
    const { core, contract, selection } = this.host.loaded;

    // 1. Apply the edit in a savepoint. Validate and encode it there, so that an error still rolls it back.
    let body: string | undefined;
    let operations: readonly Operation[] = [];
    const undo = isDraft ? undefined : request.undo;
    const validateAndEncode: Check = (result) => {
      this.validate(result);
      const meant = result.changes.filter((change) => !result.cascades?.has(change));
      operations = withUpserts(withMoves(meant, result.moves), result.upserts);
      const expect = [...(options.expect ?? []), ...expectMovedOut(result.changes, core.stack.layers)];
      if (operations.length > 0 || expect.length > 0 || undo)
        body = textOf({
          ...pushBody(contract.stamp, operations, core.tables, { ...options, expect }, selection),
          undo,
        });
    };
    const edited = this.guarded(() =>
      isDraft
        ? core.saveDraft(request.draft, validateAndEncode)
        : core.edit((writer) => request.edit(writer), validateAndEncode),
    );
    if (isDraft) request.closed();
    const { changes, moves = [] } = edited;
    const source = { origin, ...defined({ tag: options.tag }) };
    if (body === undefined) {
      // There is nothing to send, but a draft may have been closed or applied again.
      this.host.notify(edited, () => source);
      return undefined;
    }

    // 2. Keep it until the server answers: the outbox stores and resends it, and the core reapplies it after each commit.
    const sent = this.outbox.add(body, undo !== undefined, {
      ...request.typing,
      draft: isDraft ? request.revision : undefined,
    });
    core.addPending(sent.id, operations, { effects: changes, missing: options.missing, order: this.outbox.order });

    // 3. Send it.
    this.host.flush();

    // 4. Tell plugins and subscribers. This comes last, so that the mutations that subscribers write follow this one.
    this.onWritten.emit({ ...source, id: sent.id, changes, moves });
    this.host.notify(edited, () => source);
    return { sent, changes, moves };
  }

  /** Throws StoreError if the server would reject an edit that was just applied. */
  validate({ changes, touched }: EditResult): void {
    const { rights, loaded } = this.host;
    rights.check(changes);
    loaded.validator.check(loaded.db, touched);
  }

  call(name: string, args: Record<string, unknown>): Sent {
    return this.send({ call: name, args });
  }

  /** Sends a mutation whose changes appear only with its commit. */
  send(mutation: RejectedEdit['mutation'], typing?: Typing): Sent {
    this.mustBeWritable();
    const sent = this.outbox.add(textOf(mutation), mutation.undo !== undefined, typing);
    this.host.flush();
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
      throw this.explained(asStoreError(error));
    } finally {
      this.busy = false;
    }
  }

  mustBeWritable(options: WriteOptions = {}): void {
    this.mustNotBeWriting();
    this.host.rights.mustAllowAny();
    validateOptions(options);
    this.host.refreshStale();
    // A subscriber may have closed the store.
    this.mustBeOpen();
  }

  mustNotBeWriting(): void {
    this.mustBeOpen();
    if (this.busy) throw invalid('a transaction is running; write through its `t`');
  }

  mustBeOpen(): void {
    if (this.host.closed) throw new StoreError('closed', 'the store is closed');
  }

  private explained(error: unknown): unknown {
    if (!(error instanceof StoreError) || error.errors.length === 0) return error;
    const { contract, selection } = this.host.loaded;
    const mayBeUnselected = selection !== undefined && /^(not_found|reference)$/.test(error.code);
    const message = mayBeUnselected ? `${error.message} (the store holds only the selected rows)` : error.message;
    return new StoreError(error.code, message, withPaths(contract, error.errors));
  }
}

/** A mutation of this store that was just added to the outbox. */
export interface AddedMutation {
  id: MutationId;
  origin: 'local' | 'draft' | 'undo';
  tag?: string;
  /** Its net changes. */
  changes: Change[];
  /** The rows among them that it has moved, rather than deleted and inserted. */
  moves: readonly Move[];
}
