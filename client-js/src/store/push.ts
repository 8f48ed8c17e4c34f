/** Encodes mutations for the server. */
import type { Expectation, UndoPush, RowSelection, WriteOptions } from '../api.js';
import { sameCell } from '../capture/capture.js';
import { encodeChange, encodeKey, row, type Json } from '../capture/wire.js';
import type { Operation, TableInfo, Upsert } from '../core/core-types.js';
import { idOf, pick } from '../core/net-changes.js';
import { defined } from '../defined.js';
import { invalid } from '../errors.js';
import type { LoadedProject } from './loaded.js';

type Tables = ReadonlyMap<string, TableInfo>;

const MAX_TAG_LENGTH = 256;

export function pushBody(
  contract: string,
  changes: readonly Operation[],
  tables: Tables,
  options: WriteOptions,
  only?: RowSelection,
): Record<string, unknown> {
  const { tag, missing, expect } = options;
  return {
    contract,
    only,
    changes: changes.map((change) => encodeChange(withoutOldValues(change), tables.get(change[1])!.types)),
    expect: expect?.length ? expect.map((item) => encodeExpectation(item, tables)) : undefined,
    missing,
    tag,
  };
}

/** `typing`: the updates that undo edits of shared texts, which the server cannot compute. */
export function undoBody(
  reverts: UndoPush['reverts'],
  typing: readonly Operation[],
  { contract, core }: LoadedProject,
  tag: string | undefined,
): UndoPush {
  const changes = typing.map((change) => encodeChange(change, core.tables.get(change[1])!.types));
  return { reverts, ...defined({ tag }), ...(changes.length > 0 && { contract: contract.stamp, changes }) };
}

/** Replaces the inserts that upserts have caused, so that they also apply if the row exists by then. */
export function withUpserts(operations: readonly Operation[], upserts: readonly Upsert[] = []): readonly Operation[] {
  if (upserts.length === 0) return operations;
  const byRow = new Map(upserts.map((upsert) => [idOf(upsert), upsert]));
  return operations.map((operation) => {
    const upsert = byRow.get(idOf(operation));
    if (operation[0] !== 'i' || upsert === undefined) return operation;
    const [, table, key, named, ifNew = row()] = upsert;
    const now = operation[3];
    // Later writes of the transaction may have set further columns.
    const columns = Object.keys({ ...named, ...now, ...ifNew }).filter(
      (column) => column in named || !sameCell(now[column] ?? null, ifNew[column] ?? null),
    );
    return ['s', table, key, pick(now, columns), ifNew];
  });
}

export function validateOptions({ tag, missing }: WriteOptions): void {
  if (tag !== undefined && (typeof tag !== 'string' || tag.length > MAX_TAG_LENGTH))
    throw invalid(`a tag must be a text of at most ${MAX_TAG_LENGTH} characters`);
  if (missing !== undefined && missing !== 'reject' && missing !== 'skip')
    throw invalid('`missing` must be reject or skip');
}

/** Old values are not sent. */
function withoutOldValues(change: Operation): Operation {
  const [op, table, key, now] = change;
  return op === 'd' ? ['d', table, key] : [op, table, key, now];
}

function encodeExpectation(item: Expectation, tables: Tables): Json[] {
  const table = tables.get(item.table);
  if (table === undefined) throw invalid(`there is no table ${item.table}`);
  const key = encodeKey(item.key);
  if (item.kind === 'absent') return ['absent', item.table, key];
  if (item.kind === 'since') {
    if (!Number.isSafeInteger(item.version)) throw invalid('`since` must be a version');
    return ['since', item.table, key, item.version];
  }
  const [, , , cells] = encodeChange(['s', item.table, item.key, row(Object.entries(item.cells))], table.types);
  return ['=', item.table, key, cells!];
}
