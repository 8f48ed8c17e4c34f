/**
 * The laws of editing (SPEC.md) for random histories, as far as the server's log shows them. Each number is written by one
 * edit only, so it can be traced. Law 5 needs a retry, and `findDivergence` checks law 6.
 */
import type { Change } from '../../src/core/core-types.js';
import type { Editor, ReceivedCommit } from './editors.js';

/** The numbers among some values, each with its row: `note/x/points/p 17`. */
function numbersAt(path: string, values: object | null | undefined): string[] {
  return Object.values(values ?? {}).flatMap((value) => (typeof value === 'number' ? [`${path} ${value}`] : []));
}

const pathOf = ([, , key]: Change): string => `note/${key.join('/points/')}`;
const writtenBy = (change: Change): string[] => numbersAt(pathOf(change), change[3]);
const removedBy = (change: Change): string[] => numbersAt(pathOf(change), change[4]);

/** Call it when all mutations are answered. */
export function findBrokenLaws(editors: readonly Editor[], history: readonly ReceivedCommit[]): string[] {
  return editors.flatMap((editor, at) => [...check(editor, history)].map((text) => `editor ${at}, ${text}`));
}

function* check({ store, undos, edits, undone }: Editor, history: readonly ReceivedCommit[]): Iterable<string> {
  const sent = new Set([...edits.values()].flat().flatMap(writtenBy));
  // Its undo replaces an edit, also one that the server then rejects (SPEC U8).
  const replaced = new Set([...undone].flatMap((counter) => edits.get(counter) ?? []).flatMap(writtenBy));
  const saved = new Set<string>();
  const removed = new Set<string>();
  for (const { id, changes } of history) {
    if (id?.[0] !== store.status.client) continue;
    for (const value of changes.flatMap(writtenBy)) {
      if (undos.has(id.join(' '))) {
        if (!removed.has(value)) yield `law 1: an undo wrote ${value}, which this user had not removed`;
      } else {
        if (saved.has(value) || !sent.has(value)) yield `law 3: an edit revived ${value}`;
        saved.add(value);
      }
    }
    for (const value of changes.flatMap(removedBy)) removed.add(value);
  }
  const listed = store.rejected.list
    .filter(({ id }) => !undos.has(id.replace('/', ' ')))
    .flatMap(({ changes }) => changes.flatMap(({ path, values }) => numbersAt(path, values)));
  for (const value of sent) {
    if (!saved.has(value) && !listed.includes(value) && !replaced.has(value))
      yield `law 2: ${value} is neither saved nor listed`;
    if (saved.has(value) && listed.includes(value)) yield `law 4: ${value} is saved and listed`;
  }
}
