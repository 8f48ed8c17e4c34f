/**
 * Undo steps: which writes belong to a step, and how to reverse it.
 *
 * Plain data without clock or database. A step has the actual old and new values of its rows, so that undo can tell
 * which of them have changed since.
 */
import { sameCell } from '../capture/capture.js';
import { isSameId, keyText } from '../capture/wire.js';
import type { Contract } from '../contract/model.js';
import { renamed } from '../contract/renames.js';
import { idOf, NetChanges, reversed } from '../core/net-changes.js';
import type { Change, MutationId } from '../core/core-types.js';

/** One mutation of a step. */
export interface StepMutation {
  /** undefined if it was answered before the step was stored or sent to this window. */
  id: MutationId | undefined;
  changes: readonly Change[];
  /** The contract that the changes were made for. Of a stored step, only its stamp is known. */
  contract: Contract | string;
}

export interface Step {
  tag?: string;
  /** Time of its last write, in milliseconds. */
  at: number;
  writes: StepMutation[];
  /** The newest selection, as JSON, that is known to include all its rows. */
  selection?: string | undefined;
  /** The step that this one has undone or redone. */
  reverses?: Step;
}

export function isFor(write: StepMutation, { stamp }: Contract): boolean {
  return (typeof write.contract === 'string' ? write.contract : write.contract.stamp) === stamp;
}

export function translateWrite(write: StepMutation, contract: Contract): Change[] {
  return write.changes.map((change) => renamed(contract, change, write.contract));
}

/** The net changes of a step, at most one for each row, for this contract. */
export function changesOf(step: Step, contract: Contract): Change[] {
  const all = new NetChanges();
  for (const change of step.writes.flatMap((write) => translateWrite(write, contract))) {
    dropOverwritten(all, change);
    addInOrder(all, change);
  }
  return all.changes();
}

/** Net changes with each update where its row was last written, so that the effects of triggers follow their causes. */
export function netInOrder(changes: readonly Change[]): Change[] {
  const all = new NetChanges();
  for (const change of changes) addInOrder(all, change);
  return all.changes();
}

function addInOrder(all: NetChanges, change: Change): void {
  all.add(change);
  const id = idOf(change);
  const entry = all.entries.get(id);
  if (entry?.before && all.entries.delete(id)) all.entries.set(id, entry);
}

/** If another client wrote in between, the value that this change found becomes the old value. */
function dropOverwritten({ entries }: NetChanges, change: Change): void {
  const entry = entries.get(idOf(change));
  if (entry === undefined || entry.whole || change[0] !== 'u') return;
  for (const column of Object.keys(change[3])) {
    if (!(column in entry.now) || sameCell(entry.now[column]!, change[4][column] ?? null)) continue;
    delete entry.now[column];
    delete entry.old[column];
  }
}

/** The changes that reverse a step, in an order in which they can be applied. */
export function reverse(step: Step, contract: Contract): Change[] {
  return changesOf(step, contract).reverse().map(reversed);
}

/**
 * Replaces the changes of a write with those that the server applied. Their old values differ if another client's
 * commit came first. Under another `selection`, the commit may lack rows, and show an update as an insert.
 */
export function confirm(
  steps: readonly Step[],
  id: MutationId,
  changes: readonly Change[],
  contract: Contract,
  selection?: string,
): void {
  for (const { writes, selection: own } of steps.toReversed()) {
    const write = writes.findLast((one) => isSameId(one.id, id));
    // If the contract has changed since the write, the commit may have been made for either one.
    if (write !== undefined && isFor(write, contract) && own === selection) write.changes = netInOrder(changes);
    if (write !== undefined) return;
  }
}

/**
 * Removes a rejected write. The next write to the same value recorded the rejected one as its old value, and gets that
 * write's old value instead. Returns the step if it is empty now.
 */
export function removeWrite(steps: readonly Step[], id: MutationId): Step | undefined {
  const writes = steps.flatMap((step) => step.writes.map((write) => ({ step, write })));
  const at = writes.findIndex(({ write }) => isSameId(write.id, id));
  if (at < 0) return undefined;
  const { step, write } = writes[at]!;
  const later = writes.slice(at + 1).map((one) => one.write);
  for (const change of write.changes) if (change[0] === 'u') passOldValues(change, later);
  step.writes = step.writes.filter((one) => one !== write);
  return step.writes.length === 0 ? step : undefined;
}

type Update = Extract<Change, ['u', ...unknown[]]>;

function passOldValues([, table, key, now, old]: Update, later: StepMutation[]): void {
  for (const column of Object.keys(now)) {
    const next = later
      .flatMap((write) => write.changes)
      .find(
        (change): change is Update =>
          change[0] === 'u' && change[1] === table && keyText(change[2]) === keyText(key) && column in change[3],
      );
    if (next !== undefined) next[4][column] = old[column] ?? null;
  }
}
