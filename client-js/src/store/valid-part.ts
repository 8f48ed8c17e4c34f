/** Writes the part of a rejected edit that is still valid (SPEC E13). */
import type { Sent, ValidationError } from '../api.js';
import { decodeKey, encodeKey } from '../capture/wire.js';
import { pointerOf } from '../contract/trees-to-rows.js';
import { CannotApply } from '../core/core-errors.js';
import type { Operation, Writer } from '../core/core-types.js';
import { idOf, pick } from '../core/net-changes.js';
import { StoreError } from '../errors.js';
import { memo } from '../memo.js';
import type { LoadedProject } from './loaded.js';

/**
 * Tries the operations, and leaves out the values and rows that the errors name, until the rest is accepted. Returns
 * undefined if nothing remains.
 */
export function writeValidPart(
  loaded: LoadedProject,
  operations: readonly Operation[],
  write: (edit: (writer: Writer) => void) => Sent,
): { sent: Sent; left: Operation[] } | undefined {
  let kept = operations;
  while (kept.length > 0) {
    try {
      const sent = write((writer) => applyOrExplain(loaded, writer, kept));
      return { sent, left: remainder(operations, kept) };
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      kept = without(kept, error.errors);
    }
  }
  return undefined;
}

/** Throws StoreError with all failures and dangling references at once, so that a large edit needs few attempts. */
function applyOrExplain({ core }: LoadedProject, writer: Writer, operations: readonly Operation[]): void {
  const errors: ValidationError[] = [];
  const collided: Operation[] = [];
  for (const operation of operations) {
    const [, table, key] = operation;
    const blame = (message: string, column?: string): void => {
      errors.push({ message, table, key: encodeKey(key), ...(column && { pointer: pointerOf(column) }) });
    };
    const columns = core.tables.get(table)?.types;
    const unknown = columnsOf(operation).filter((column) => columns?.has(column) === false);
    for (const column of unknown) blame('is not in the contract', column);
    try {
      if (unknown.length === 0) writer.apply(operation);
    } catch (error) {
      if (!(error instanceof CannotApply)) throw error;
      if (error.code === 'unique') collided.push(operation);
      else blame(error.message);
    }
  }
  if (errors.length > 0) throw new StoreError('invalid', errors[0]!.message, errors);
  // Rows that swap unique values apply only together.
  writer.applyAll(collided);
  for (const operation of operations) {
    const [op, table, key] = operation;
    const cells = core.row(table, key);
    for (const { columns } of cells === undefined ? [] : core.references.dangling(table, key, cells)) {
      const written = columns.find((column) => columnsOf(operation).includes(column));
      if (written !== undefined || op !== 'u')
        errors.push({
          message: 'refers to a missing row',
          table,
          key: encodeKey(key),
          pointer: pointerOf(written ?? columns[0]!),
        });
    }
  }
  if (errors.length > 0) throw new StoreError('reference', errors[0]!.message, errors);
}

/** Removes the values that the errors name, or else their rows. Nothing remains if they name none of the rows. */
function without(operations: readonly Operation[], errors: readonly ValidationError[]): Operation[] {
  const pointers = new Map<string, (string | undefined)[]>();
  for (const { table, key, pointer } of errors)
    if (table !== undefined && key !== undefined)
      memo(pointers, idOf(['u', table, decodeKey(key)]), (): (string | undefined)[] => []).push(pointer);
  if (!operations.some((operation) => pointers.has(idOf(operation)))) return [];
  return operations.flatMap((operation) => {
    // A delete may rely on the rest of its edit, which replaces the row or moves its content.
    if (operation[0] === 'd') return [];
    const blamed = pointers.get(idOf(operation));
    if (blamed === undefined) return [operation];
    const columns = columnsOf(operation);
    const valid = columns.filter(
      (column) => !blamed.some((pointer) => `${pointer}/`.startsWith(`${pointerOf(column)}/`)),
    );
    if (operation[0] === 'm' || valid.length === columns.length || (valid.length === 0 && operation[0] === 'u'))
      return [];
    return [[...operation.slice(0, 3), pick(operation[3], valid), ...operation.slice(4)] as Operation];
  });
}

function remainder(operations: readonly Operation[], kept: readonly Operation[]): Operation[] {
  const written = new Map(kept.map((operation) => [operation[0] + idOf(operation), new Set<string>()]));
  for (const operation of kept)
    for (const column of columnsOf(operation)) written.get(operation[0] + idOf(operation))!.add(column);
  return operations.flatMap((operation): Operation[] => {
    const [op, table, key, now] = operation;
    const done = written.get(op + idOf(operation));
    if (done === undefined) return [operation];
    const left = columnsOf(operation).filter((column) => !done.has(column));
    return left.length === 0 ? [] : [['u', table, key, pick(now!, left)]];
  });
}

function columnsOf([, , , now]: Operation): string[] {
  return Object.keys(now ?? {});
}
