/**
 * Undo steps as plain data. The server needs only the ids of a step's mutations. Their changes let the page predict
 * the result.
 */
import type { UndoPush } from '../api.js';
import { sameCell } from '../capture/capture.js';
import { isSameId, keyText } from '../capture/wire.js';
import type { Contract } from '../contract/model.js';
import { renamed } from '../contract/renames.js';
import { reversedMove, withMoves } from '../core/moves.js';
import { idOf, NetChanges, reversed } from '../core/net-changes.js';
import type { Change, Move, MutationId } from '../core/core-types.js';

/** One mutation of a step. */
export interface StepMutation {
  /** undefined if it was answered before the step was stored or sent to this window. */
  id: MutationId | undefined;
  changes: readonly Change[];
  moves: readonly Move[];
  /** The contract that the changes were made for. Of a stored step, only its stamp is known. */
  contract: Contract | string;
}

export interface Step {
  tag?: string;
  /** Time of its last write, in milliseconds. */
  at: number;
  ids: UndoPush['reverts'];
  writes: StepMutation[];
  /** Only if the step is itself an undo or a redo: the paths that the page has reported as skipped. */
  skipped?: string[];
}

export function addWrite(step: Step, write: StepMutation & { id: MutationId }): void {
  const [client, counter] = write.id;
  const last = step.ids.at(-1);
  if (last?.[0] === client && last[2] === counter - 1) last[2] = counter;
  else step.ids.push([client, counter, counter]);
  step.writes.push(write);
}

/**
 * The step that the next undo or redo reverts, and its parts. An undo that has skipped everything waits
 * on the stack for the server's answer. The user saw no effect, so it goes together with the step below.
 */
export function nextStep(stack: readonly Step[]): [step: Step | undefined, parts: Step[]] {
  const isVisible = ({ skipped, writes }: Step): boolean =>
    !skipped?.length || writes.some(({ changes }) => changes.length > 0);
  const steps = stack.slice(Math.max(0, stack.findLastIndex(isVisible)));
  if (steps.length < 2) return [steps[0], steps];
  return [{ ...steps[0]!, ids: steps.flatMap(({ ids }) => ids), writes: steps.flatMap(({ writes }) => writes) }, steps];
}

export function isFor(write: StepMutation, { stamp }: Contract): boolean {
  return (typeof write.contract === 'string' ? write.contract : write.contract.stamp) === stamp;
}

/** Combines writes into one for this contract, with at most one change for each row. */
export function combined(writes: readonly StepMutation[], contract: Contract): StepMutation {
  const all = new NetChanges();
  for (const change of writes.flatMap((write) => write.changes.map((one) => renamed(contract, one, write.contract)))) {
    dropOverwritten(all, change);
    all.add(change);
  }
  const moves = writes.flatMap((write) => write.moves.map((one) => renamed(contract, one, write.contract)));
  return { id: undefined, changes: all.changes(), moves, contract };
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
export function reverse(step: Step, contract: Contract): readonly (Change | Move)[] {
  const { changes, moves } = combined(step.writes, contract);
  return withMoves(changes.toReversed().map(reversed), moves.toReversed().map(reversedMove));
}

/**
 * Removes a rejected write. The next write to the same value recorded the rejected one as its old value, and gets that
 * write's old value instead.
 */
export function removeWrite(steps: readonly Step[], step: Step, id: MutationId): void {
  const at = step.writes.findIndex((write) => isSameId(write.id, id));
  const [write] = step.writes.splice(at, 1);
  const later = [step.writes.slice(at), ...steps.slice(steps.indexOf(step) + 1).map(({ writes }) => writes)];
  for (const change of write!.changes)
    if (change[0] === 'u') for (const column of Object.keys(change[3])) passOldValue(change, column, later);
}

function passOldValue([, table, key, , old]: Change, column: string, later: readonly StepMutation[][]): void {
  for (const writes of later)
    for (const { changes } of writes) {
      const next = changes.find(
        (one) => one[0] === 'u' && one[1] === table && keyText(one[2]) === keyText(key) && column in one[3],
      );
      if (next === undefined) continue;
      next[4]![column] = old![column] ?? null;
      return;
    }
}
