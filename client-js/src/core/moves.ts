/**
 * Moves of rows to another parent's list. Change capture sees a delete and an insert. Sending those would replace the
 * server's row by this page's copy, so they are turned back into a move.
 */
import type { Expectation } from '../api.js';
import { allEqual, quoted } from '../capture/quote-sql.js';
import type { Db } from '../engine/types.js';
import { keyText, row } from '../capture/wire.js';
import { CannotApply } from './core-errors.js';
import { difference } from './core-rows.js';
import { idOf } from './net-changes.js';
import type { Change, Key, Move, Operation, Row, TableInfo } from './core-types.js';

const PARENT = '_parent.';

/** The cells of a move that name the new parent, in the order of the key. */
export function parentOf([, , , now]: Move): Row {
  return row(Object.entries(now).filter(([column]) => column.startsWith(PARENT)));
}

/** The key of a row after its move. */
export function destination(move: Move): Key {
  const parent = Object.values(parentOf(move)) as Key;
  return [...parent, ...move[2].slice(parent.length)];
}

/** Whether a missing row may have moved: another list has its own key, and `deleted` lacks the key of its parent. */
export function mayHaveMoved(db: Db, table: TableInfo, key: Key, deleted: ReadonlySet<string>): boolean {
  const own = table.key.findIndex((column) => !column.startsWith(PARENT));
  if (own <= 0 || deleted.has(keyText(key.slice(0, own)))) return false;
  return (
    db.get(`SELECT 1 FROM main.${quoted(table.name)} WHERE ${allEqual(table.key.slice(own))}`, key.slice(own)) !==
    undefined
  );
}

export function reversedMove(move: Move): Move {
  const [, table, key] = move;
  return ['m', table, destination(move), row(Object.keys(parentOf(move)).map((column, at) => [column, key[at]!]))];
}

/** Combines consecutive moves of each row. The result is by the `idOf` of the place where the row ends up. */
export function netMoves(moves: readonly Move[]): Map<string, Move> {
  const net = new Map<string, Move>();
  for (const move of moves) {
    const [, table, from] = net.get(idOf(move)) ?? move;
    const to = destination(move);
    net.delete(idOf(move));
    if (keyText(from) !== keyText(to)) net.set(idOf(['m', table, to]), ['m', table, from, move[3]]);
  }
  return net;
}

/** Throws `CannotApply` if a moved row and another one use the same key, because their net changes are then mixed. */
export function checkMoves(changes: readonly Change[], moves: readonly Move[]): void {
  if (moves.length === 0) return;
  const kinds = new Map(changes.map((change) => [idOf(change), change[0]]));
  for (const [to, move] of netMoves(moves)) {
    const [, table, key] = move;
    const [source, target] = [kinds.get(idOf(move)), kinds.get(to)];
    if ((source === 'd' && target === 'u') || (source === 'u' && (target === 'i' || target === 'u'))) {
      const problem = 'one edit cannot move a row and use its old or new key for another row; make two edits';
      throw new CannotApply('exists', `${table} ${keyText(key)}: ${problem}`, table, key);
    }
  }
}

/**
 * The preconditions of an edit that deletes rows which pending moves have emptied. If the server rejects such a move,
 * the delete must not take the row along.
 */
export function expectMovedOut(
  changes: readonly Change[],
  pending: readonly { operations: readonly Operation[] }[],
): Expectation[] {
  const deletes = changes.filter(([op]) => op === 'd');
  if (deletes.length === 0) return [];
  const deleted = new Set(deletes.map(idOf));
  const keyLengths = [...new Map(deletes.map(([, table, key]) => [table, key.length]))];
  const expect: Expectation[] = [];
  for (const { operations } of pending)
    for (const operation of operations) {
      if (operation[0] !== 'm' || deleted.has(idOf(operation))) continue;
      const [, table, key] = operation;
      if (
        keyLengths.some(
          ([name, length]) => table.startsWith(`${name}.`) && deleted.has(idOf(['d', name, key.slice(0, length)])),
        )
      )
        expect.push({ kind: 'absent', table, key });
    }
  return expect;
}

/** Replaces the delete and the insert of each moved row in net changes. `moves` includes the rows of their lists. */
export function withMoves(changes: readonly Change[], moves: readonly Move[] = []): readonly (Change | Move)[] {
  if (moves.length === 0) return changes;
  const rest = new Map<string, Change | Move>(changes.map((change) => [idOf(change), change]));
  const pairs = [...netMoves(moves)].filter(
    ([to, move]) => rest.get(idOf(move))?.[0] === 'd' && rest.get(to)?.[0] === 'i',
  );
  const route = (table: string, move: Move, length?: number): string =>
    table + keyText(move[2].slice(0, length)) + keyText(destination(move).slice(0, length));
  const routes = new Set(pairs.map(([, move]) => route(move[1], move)));
  const tables = [...new Set(pairs.map(([, move]) => move[1]))];
  for (const [to, move] of pairs) {
    const [, table, from, parent] = move;
    const update = difference(table, from, rest.get(idOf(move))![4]!, rest.get(to)![3]!);
    const followsParent = tables.some(
      (other) => table.startsWith(`${other}.`) && routes.has(route(other, move, Object.keys(parent).length)),
    );
    rest.delete(to);
    rest.delete(idOf(move));
    if (!followsParent)
      rest.set(to, ['m', table, from, row(Object.entries({ ...parent, ...update?.[3] })), update?.[4] ?? row()]);
    else if (update) rest.set(to, update);
  }
  // All operations name rows by their former keys. So a row changes or leaves before its parent moves or is deleted.
  const rank = ([op, , key]: Change | Move): number =>
    op === 'm' || op === 'd' ? key.length : Number.MAX_SAFE_INTEGER;
  return [...rest.values()].sort((one, other) => rank(other) - rank(one));
}
