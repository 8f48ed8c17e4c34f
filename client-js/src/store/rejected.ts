/** Rejected edits with their content, kept until the user retries, edits or drops them. */
import type {
  Draft,
  DraftOptions,
  Expectation,
  MutationId,
  Outcome,
  Rejection,
  RejectedEdit,
  RejectedEdits,
  Sent,
  Tree,
  TypedText,
  UndoPush,
  Unsubscribe,
  WriteOptions,
} from '../api.js';
import {
  decodeChange,
  decodeKey,
  decodeMove,
  decodeRow,
  encodeChange,
  withoutOldValues,
  type Json,
  type WireChange,
} from '../capture/wire.js';
import type { Contract } from '../contract/model.js';
import type { Operation, Rename, Writer } from '../core/core-types.js';
import { defined } from '../defined.js';
import { StoreError, invalid } from '../errors.js';
import { Callbacks } from '../callbacks.js';
import type { LoadedProject } from './loaded.js';
import type { WritePath } from './writing.js';
import type { Platform } from '../sync/platform.js';
import type { Outbox, StoredPush } from '../sync/outbox.js';
import type { TypingSeries } from '../sync/unsent-typing.js';
import { cellPath, shown } from './cells.js';
import { typedIn, withWholeTexts } from './typing.js';
import { writeValidPart } from './valid-part.js';

/** A decoded mutation message without its type and id. */
export type Mutation = RejectedEdit['mutation'];

export interface RejectedHost {
  readonly loaded: LoadedProject;
  readonly platform: Platform;
  readonly writing: WritePath;
  readonly localDrafts: {
    reopen(content: { changes: WireChange[]; typed: TypedText[] | undefined }, options: DraftOptions): Draft;
  };
}

/** What the list can do with an upload that the server has refused. */
export interface RejectedUpload {
  retry(): Promise<void>;
  discard(): void;
}

/** The reason for operations that the server has skipped. */
export const ROW_GONE = {
  code: 'not_found',
  message: 'the row was deleted, was moved or left your scope before this edit arrived',
};
/** A retry would replace a whole text, could apply an edit twice, or would write what an undo has only predicted. */
const NEEDS_DECISION = ['text_reset', 'expired_id', 'version_gone', 'not_restored'];

const CHANGES = { i: 'inserted', s: 'inserted', u: 'updated', m: 'moved', d: 'deleted' } as const;

export class Rejected implements RejectedEdits {
  list: readonly RejectedEdit[] = [];
  private readonly uploads = new WeakMap<RejectedEdit, RejectedUpload>();
  private readonly callbacks = new Callbacks<[]>();

  constructor(private readonly host: RejectedHost) {}

  retry(id: string): Sent {
    const edit = this.find(id);
    const { call, args = {} } = edit.mutation;
    if (edit.upload !== undefined) return this.retryUpload(this.uploads.get(edit)!);
    this.host.writing.mustBeWritable();
    if (isRevertible(edit)) {
      const sent = this.resendUndo(edit);
      this.drop(id);
      return sent;
    }
    const operations = this.operationsOf(edit);
    if (this.deletesUnloaded(edit, operations))
      throw new StoreError(
        'not_found',
        'the rows to delete are not loaded; they were deleted or moved, or are outside your scope',
      );
    const sent =
      call === undefined
        ? this.write(edit, (writer) => writer.applyAll(operations))
        : this.host.writing.call(call, args);
    this.drop(id);
    return sent;
  }

  retryValid(ids?: readonly string[]): Sent[] {
    this.host.writing.mustBeWritable();
    const chosen = new Set(ids);
    const rests = new Map<string, RejectedEdit[]>();
    const sent: Sent[] = [];
    try {
      for (const edit of this.list) {
        if ((ids !== undefined && !chosen.has(edit.id)) || NEEDS_DECISION.includes(edit.reason.code)) continue;
        if (isRevertible(edit)) {
          sent.push(this.resendUndo(edit));
          rests.set(edit.id, []);
          continue;
        }
        const operations = this.operationsOf(edit);
        if (this.deletesUnloaded(edit, operations)) continue;
        const part = writeValidPart(this.host.loaded, operations, (apply) => this.write(edit, apply));
        if (part === undefined) continue;
        sent.push(part.sent);
        const rest = { changes: this.encode(part.left), ...defined({ tag: edit.tag }) };
        rests.set(edit.id, part.left.length === 0 ? [] : [this.describe(rest, edit.reason, undefined, edit.typed)]);
      }
    } finally {
      this.show(this.list.flatMap((edit) => rests.get(edit.id) ?? [edit]));
    }
    return sent;
  }

  edit(id: string, options: DraftOptions = {}): Draft {
    const edit = this.find(id);
    if (edit.mutation.changes === undefined)
      throw invalid('an upload or a call of a server function cannot be edited as a draft');
    const changes = this.encode(this.operationsOf(edit)).map(withoutOldValues);
    const draft = this.host.localDrafts.reopen({ changes, typed: edit.typed }, options);
    this.drop(id);
    return draft;
  }

  drop(id: string): void {
    const edit = this.list.find((one) => one.id === id);
    if (edit !== undefined) this.uploads.get(edit)?.discard();
    this.show(this.list.filter((one) => one !== edit));
  }

  subscribe(callback: () => void): Unsubscribe {
    return this.callbacks.add(callback);
  }

  /** Replaces the list. */
  show(list: readonly RejectedEdit[]): void {
    if (list.length === this.list.length && list.every((one, at) => one === this.list[at])) return;
    this.list = Object.freeze([...list]);
    this.callbacks.emit();
  }

  clear(): void {
    this.callbacks.clear();
  }

  add(mutation: Mutation, reason: Rejection, id?: string, typed?: readonly TypedText[]): void {
    const edit = this.describe(mutation, reason, id, typed);
    this.show([...this.list.filter((one) => one.id !== edit.id), edit]);
  }

  /** Lists a mutation of an outbox. A keystroke is listed together with the rest of its `series`, which builds on it. */
  addPush(push: StoredPush, reason: Rejection, series?: TypingSeries): void {
    if (push.undo && wasSkipped(mutationOf(push.body))) return;
    const typed = series?.latest.typed;
    if (series === undefined || typed === undefined)
      return this.add(mutationOf(push.body), reason, idOf(push.id), push.typed);
    // Other content gets another id, because windows and the device keep the first content of each.
    const id = `${push.series} ${idOf(series.latest.id)}`;
    const before = this.list.find((one) => one.id.startsWith(`${push.series} `));
    if (before?.id === id) return;
    const unsaved = [push, ...series.unanswered.values(), series.latest].flatMap(
      ({ body }) => mutationOf(body).changes!,
    );
    const updates = new Map([...(before?.mutation.changes ?? []), ...unsaved].map((one) => [one[2].at(-1), one]));
    // The only reference of an update is that to the row of its text.
    const cause = before?.reason ?? (reason.code === 'reference' ? { ...reason, ...ROW_GONE } : reason);
    const edit = this.describe({ ...mutationOf(push.body), changes: [...updates.values()] }, cause, id, typed);
    this.show([...this.list.filter((one) => one !== before), edit]);
  }

  /**
   * Removes the listed edits that the user has taken back with an undo, unless a redo is waiting. If the undo was itself
   * rejected with `code`, all of its edits must have been so too. Returns whether it has removed any.
   */
  dropUndone({ id, body }: StoredPush, outbox: Outbox, code?: string): boolean {
    if (this.list.length === 0) return false;
    const ids = revertedIds(mutationOf(body).undo!);
    const undone = new Set(
      this.list.filter((edit) => ids.has(edit.id) && edit.reason.code === (code ?? edit.reason.code)),
    );
    if (undone.size < (code === undefined ? 1 : ids.size)) return false;
    if (outbox.stored.some((push) => push.undo && revertedIds(mutationOf(push.body).undo!).has(idOf(id)))) return false;
    this.show(this.list.filter((edit) => !undone.has(edit)));
    return true;
  }

  /** Lists operations of a draft that no longer apply. */
  addLost(operations: readonly Operation[], reason: Rejection, typed: readonly TypedText[]): void {
    this.add({ changes: this.encode(operations) }, reason, undefined, typed);
  }

  /** Lists an asset under its id, until `removeUpload` is called. The assets keep it on the device themselves. */
  addUpload(upload: NonNullable<RejectedEdit['upload']>, reason: Rejection, actions: RejectedUpload): void {
    if (this.list.some(({ id }) => id === upload.id)) return;
    const edit = { ...this.describe({}, reason, upload.id), upload };
    this.uploads.set(edit, actions);
    this.show([...this.list, edit]);
  }

  removeUpload(id: string): void {
    this.show(this.list.filter(({ upload }) => upload?.id !== id));
  }

  private describe(
    mutation: Mutation,
    reason: Rejection,
    id = this.host.platform.randomHex(32),
    texts?: readonly TypedText[],
  ): RejectedEdit {
    const { loaded, platform } = this.host;
    const { contract } = loaded;
    const operations = (mutation.changes ?? []).map(operationOf).map(loaded.present(mutation.contract));
    const typed = typedIn(operations, texts);
    return plain({
      id,
      at: platform.timers.now(),
      reason,
      mutation: mutation.changes ? { contract: contract.stamp, ...mutation } : mutation,
      changes: withWholeTexts(loaded, operations, typed)
        .filter(([op, table]) => (op !== 'd' && mutation.undo === undefined) || !contract.tables.get(table)?.text)
        .map((operation) => changeOf(contract, operation)),
      ...defined({ tag: mutation.tag, typed }),
    });
  }

  /**
   * What a retry writes. Typing is sent as the same updates, which keeps its formatting and what others have typed.
   * Only a text that can no longer take them is written as a whole.
   */
  private operationsOf({ mutation: { changes = [], contract }, typed, reason }: RejectedEdit): Operation[] {
    const { loaded } = this.host;
    const { tables } = loaded.contract;
    const reset = reason.code === 'text_reset' ? reason.errors.map(({ path }) => loaded.find(path ?? '')?.path) : [];
    const needsWhole = ([, table, key, now]: Operation, [, updates]: Operation): boolean =>
      !tables.has(updates) || reset.includes(cellPath(loaded.contract, table, key, Object.keys(now!)[0]));
    const isSaved = ([op, table, key]: Operation): boolean =>
      op === 'i' && tables.get(table)?.text !== undefined && typeof loaded.core.rowBelowDrafts(table, key) === 'object';
    const operations = changes.map(operationOf).map(loaded.present(contract));
    return withWholeTexts(loaded, operations, typed, needsWhole).filter((operation) => !isSaved(operation));
  }

  /** Such a retry would change nothing here, and so look as if it had succeeded. */
  private deletesUnloaded({ reason }: RejectedEdit, operations: readonly Operation[]): boolean {
    const { core, scope } = this.host.loaded;
    const misses = ([op, table, key]: Operation): boolean =>
      op === 'd' && core.rowBelowDrafts(table, key) === undefined;
    const mayLiveOn = scope.signature !== undefined || reason.code === ROW_GONE.code;
    return mayLiveOn && operations.length > 0 && operations.every(misses);
  }

  private write(
    { mutation: { missing, expect, contract }, tag, typed }: RejectedEdit,
    edit: (writer: Writer) => void,
  ): Sent {
    const { loaded, writing } = this.host;
    const present = loaded.present(contract);
    const options: WriteOptions = defined({ tag, missing, expect: expect?.map((one) => expectationOf(one, present)) });
    return writing.write({ origin: 'local', options, edit, typing: { typed } })?.sent ?? writing.noOp();
  }

  /** The server decides again. The former prediction is not applied, and only keeps the undo readable. */
  private resendUndo({ mutation, typed }: RejectedEdit): Sent {
    return this.host.writing.send(mutation, { typed });
  }

  private retryUpload(upload: RejectedUpload): Sent {
    const { id, confirmed } = this.host.writing.noOp();
    const { version } = this.host.loaded.core;
    const refused = ({ code, message, errors }: StoreError): Outcome => ({
      kind: 'rejected',
      id,
      version,
      rejection: { code, message, errors },
    });
    return { id, confirmed: upload.retry().then(() => confirmed, refused) };
  }

  private encode(operations: readonly Operation[]): WireChange[] {
    const { tables } = this.host.loaded.core;
    return operations.map((one) => encodeChange(one, tables.get(one[1])?.types ?? new Map()).slice(0, 4) as WireChange);
  }

  private find(id: string): RejectedEdit {
    const found = this.list.find((one) => one.id === id);
    if (found === undefined) throw new StoreError('not_found', 'this edit is no longer in the list');
    return found;
  }
}

/** Whether it is an undo that the server can still take from its log. */
function isRevertible({ mutation, reason }: RejectedEdit): boolean {
  return mutation.undo !== undefined && reason.code !== 'version_gone';
}

/** Whether the page has told the user at once that an undo does nothing. With a selection, it cannot know. */
function wasSkipped({ changes, only }: Mutation): boolean {
  return changes?.length === 0 && only === undefined;
}

function revertedIds({ reverts }: UndoPush): Set<string> {
  const ids = new Set<string>();
  for (const [client, first, last] of reverts)
    for (let counter = first; counter <= last; counter++) ids.add(idOf([client, counter]));
  return ids;
}

/** All windows use the same id for an edit. */
export function idOf([client, counter]: MutationId): string {
  return `${client}/${counter}`;
}

export function mutationOf(push: string): Mutation {
  const {
    type: _type,
    id: _id,
    acked: _acked,
    ...mutation
  } = JSON.parse(push) as Mutation & { type?: string; id?: MutationId; acked?: number };
  return mutation;
}

/** Old values are not sent. */
export function operationOf([op, table, key, now = null]: WireChange): Operation {
  if (op === 'm') return decodeMove([op, table, key, now]);
  if (op === 's') return ['s', table, decodeKey(key), decodeRow(now)];
  return decodeChange([op, table, key, now, {}]);
}

function expectationOf([kind, name, wireKey, more]: Json[], present: Rename): Expectation {
  const [, table, key, cells] = present(decodeChange(['u', name, wireKey, kind === '=' ? more : {}, {}]));
  if (kind === 'absent') return { kind, table, key };
  if (kind === 'since') return { kind, table, key, version: more as number };
  return { kind: '=', table, key, cells: cells as Extract<Expectation, { kind: '=' }>['cells'] };
}

function changeOf(contract: Contract, [op, table, key, now]: Operation): RejectedEdit['changes'][number] {
  const at = contract.tables.get(table);
  const values = Object.entries(now ?? {}).map(([column, cell]): [string, Tree] => [
    column,
    shown(at, column, cell) ?? null,
  ]);
  return {
    change: CHANGES[op as keyof typeof CHANGES],
    path: cellPath(contract, table, key),
    values: Object.fromEntries(values),
  };
}

/** Converts the edit to plain JSON. Integers that JSON numbers cannot represent become text. */
function plain(edit: RejectedEdit): RejectedEdit {
  return JSON.parse(
    JSON.stringify(edit, (_, value: unknown) => (typeof value === 'bigint' ? String(value) : value)),
  ) as RejectedEdit;
}
