/** Rejected edits with their content, kept until the user retries, edits or drops them. */
import type {
  Draft,
  DraftOptions,
  Expectation,
  Key,
  MutationId,
  Rejection,
  RejectedEdit,
  RejectedEdits,
  Sent,
  Tree,
  Unsubscribe,
  WriteOptions,
} from '../api.js';
import { decodeChange, decodeKey, encodeChange, type Json, type WireChange } from '../capture/wire.js';
import type { Contract } from '../contract/model.js';
import type { UnappliedEdit } from '../core/core-draft.js';
import type { Check, EditResult, Operation } from '../core/core-types.js';
import { defined } from '../defined.js';
import { StoreError, invalid } from '../errors.js';
import { Callbacks } from '../callbacks.js';
import type { LoadedProject } from './loaded.js';
import type { WritePath } from './writing.js';
import type { Platform } from '../sync/platform.js';
import { cellPath, shown } from './cells.js';

/** A decoded mutation message without its type and id. */
export type Mutation = RejectedEdit['mutation'];

export interface RejectedHost {
  readonly loaded: LoadedProject;
  readonly platform: Platform;
  readonly writing: WritePath;
  readonly localDrafts: { reopen(changes: readonly WireChange[], options: DraftOptions): Draft };
}

const CHANGES = { i: 'inserted', u: 'updated', d: 'deleted' } as const;

export class Rejected implements RejectedEdits {
  list: readonly RejectedEdit[] = [];
  private readonly callbacks = new Callbacks<[]>();

  constructor(private readonly host: RejectedHost) {}

  retry(id: string): Sent {
    const { mutation, tag } = this.find(id);
    const { changes = [], call, args = {}, missing, expect } = mutation;
    const options: WriteOptions = defined({ tag, missing, expect: expect?.map(expectationOf) });
    const { loaded, writing } = this.host;
    const edit = (check: Check): EditResult =>
      loaded.core.edit((writer) => writer.applyAll(changes.map(operationOf).map(loaded.present)), check);
    const sent =
      call === undefined ? (writing.write('local', options, edit)?.sent ?? writing.noOp()) : writing.call(call, args);
    this.drop(id);
    return sent;
  }

  edit(id: string, options: DraftOptions = {}): Draft {
    const {
      mutation: { changes },
    } = this.find(id);
    if (changes === undefined) throw invalid('a call of a server function cannot be edited as a draft');
    const draft = this.host.localDrafts.reopen(
      changes.map(([op, table, key, now = null]) => [op, table, key, now, {}]),
      options,
    );
    this.drop(id);
    return draft;
  }

  drop(id: string): void {
    this.show(this.list.filter((one) => one.id !== id));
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

  add(mutation: Mutation, reason: Rejection, id: string = this.host.platform.randomHex(32)): void {
    const { contract } = this.host.loaded;
    const edit: RejectedEdit = {
      id,
      at: this.host.platform.timers.now(),
      reason,
      mutation,
      changes: (mutation.changes ?? []).map((change) => changeOf(contract, operationOf(change))),
      ...defined({ tag: mutation.tag }),
    };
    this.show([...this.list.filter((one) => one.id !== id), plain(edit)]);
  }

  /** Records updates that were skipped because their rows had been deleted (`missing: 'skip'`). */
  skipped(mutation: Mutation, id: MutationId, isGone: (table: string, key: Key) => boolean): void {
    const changes = (mutation.changes ?? []).filter(([op, table, key]) => op === 'u' && isGone(table, decodeKey(key)));
    if (changes.length === 0) return;
    const errors = changes.map(([, table, key]) => ({ message: 'the row was deleted', table, key }));
    this.add(
      { ...mutation, changes },
      { code: 'not_found', message: 'the row was deleted before this edit arrived', errors },
      idOf(id),
    );
  }

  /** Records edits that a draft could not send because they no longer applied. */
  lost(edits: readonly UnappliedEdit[], reason: Rejection): void {
    const { core, contract } = this.host.loaded;
    const changes = edits.map(
      ({ operation }) =>
        encodeChange(operation, core.tables.get(operation[1])?.types ?? new Map()).slice(0, 4) as WireChange,
    );
    this.add({ contract: contract.hash, changes }, reason);
  }

  private find(id: string): RejectedEdit {
    const found = this.list.find((one) => one.id === id);
    if (found === undefined) throw new StoreError('not_found', 'this edit is no longer in the list');
    return found;
  }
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
  return decodeChange([op, table, key, now, {}]);
}

function expectationOf([kind, table, key, more]: Json[]): Expectation {
  const row = { table: table as string, key: decodeKey(key) };
  if (kind === 'absent') return { kind, ...row };
  if (kind === 'since') return { kind, ...row, version: more as number };
  return {
    kind: '=',
    ...row,
    cells: decodeChange(['i', table, key, more])[3] as Extract<Expectation, { kind: '=' }>['cells'],
  };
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
