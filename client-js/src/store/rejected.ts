/** Rejected edits with their content, kept until the user retries, edits or drops them. */
import type {
  Draft,
  DraftOptions,
  Expectation,
  MutationId,
  Rejection,
  RejectedEdit,
  RejectedEdits,
  Sent,
  Tree,
  Unsubscribe,
  WriteOptions,
} from '../api.js';
import {
  decodeChange,
  decodeKey,
  decodeRow,
  encodeChange,
  withoutOldValues,
  type Json,
  type WireChange,
} from '../capture/wire.js';
import type { Contract } from '../contract/model.js';
import type { UnappliedEdit } from '../core/core-draft.js';
import type { Operation, Rename, Writer } from '../core/core-types.js';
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
  readonly localDrafts: { reopen(changes: WireChange[], contract: string | undefined, options: DraftOptions): Draft };
}

const CHANGES = { i: 'inserted', s: 'inserted', u: 'updated', d: 'deleted' } as const;

export class Rejected implements RejectedEdits {
  list: readonly RejectedEdit[] = [];
  private readonly callbacks = new Callbacks<[]>();

  constructor(private readonly host: RejectedHost) {}

  retry(id: string): Sent {
    const { mutation, tag } = this.find(id);
    const { changes = [], call, args = {}, missing, expect, contract } = mutation;
    const { loaded, writing } = this.host;
    const present = loaded.present(contract);
    const options: WriteOptions = defined({ tag, missing, expect: expect?.map((one) => expectationOf(one, present)) });
    const edit = (writer: Writer): void => writer.applyAll(changes.map(operationOf).map(present));
    const sent =
      call === undefined
        ? (writing.write({ origin: 'local', options, edit })?.sent ?? writing.noOp())
        : writing.call(call, args);
    this.drop(id);
    return sent;
  }

  edit(id: string, options: DraftOptions = {}): Draft {
    const {
      mutation: { changes, contract },
    } = this.find(id);
    if (changes === undefined) throw invalid('a call of a server function cannot be edited as a draft');
    const draft = this.host.localDrafts.reopen(changes.map(withoutOldValues), contract, options);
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
    const present = this.host.loaded.present(mutation.contract);
    const edit: RejectedEdit = {
      id,
      at: this.host.platform.timers.now(),
      reason,
      mutation: mutation.changes ? { contract: contract.stamp, ...mutation } : mutation,
      changes: (mutation.changes ?? []).map((change) => changeOf(contract, present(operationOf(change)))),
      ...defined({ tag: mutation.tag }),
    };
    this.show([...this.list.filter((one) => one.id !== id), plain(edit)]);
  }

  /** Records the operations of a mutation that missed their rows. */
  skipped(mutation: Mutation, id: MutationId): void {
    const present = this.host.loaded.present(mutation.contract);
    const message = 'the row was deleted or left your scope before this edit arrived';
    const errors = mutation.changes!.map(([, table, key]) => ({ message, table: present(['d', table, []])[1], key }));
    this.add(mutation, { code: 'not_found', message, errors }, idOf(id));
  }

  /** Records edits that a draft could not send because they no longer applied. */
  lost(edits: readonly UnappliedEdit[], reason: Rejection): void {
    const { core, contract } = this.host.loaded;
    const changes = edits.map(
      ({ operation }) =>
        encodeChange(operation, core.tables.get(operation[1])?.types ?? new Map()).slice(0, 4) as WireChange,
    );
    this.add({ contract: contract.stamp, changes }, reason);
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
