/** Removes selected objects, and shows the results of undo. */
import type { SkippedPath, UndoResult } from 'sharelite';
import { idIn, rowOf } from '../scene/paths';
import type { PanelServices } from './context';
import type { Words } from './words';

const REMOVE = 'remove';

/** Removes all given rows as one undo step. After a route point, its route is selected. The message offers undo. */
export function remove(panel: PanelServices, words: Words, rows: readonly string[]): boolean {
  const { selection, editing } = panel;
  const paths = rows.filter((path) => !path.startsWith('scene') && !path.startsWith('layer/'));
  const [first] = paths;
  if (first === undefined) return false;
  if (!editing.transact((t) => paths.forEach((path) => t.delete(path)), REMOVE)) return true;
  selection.group.rows.set([]);
  selection.selected.set(paths.length > 1 || rowOf(first) === first ? undefined : rowOf(first));
  if (!editing.session.get()) offerUndo(panel, words, words.youRemoved(paths.length), REMOVE);
  return true;
}

/** Shows a message with an undo button while this is the last step. After that, undo would revert another step. */
export function offerUndo(panel: PanelServices, words: Words, message: string, tag: string): void {
  const { history, notify } = panel;
  if (!history) return;
  const dismiss = notify(message, 'info', {
    label: words.undo,
    run: () => reportSkipped(panel, words, history.undo()),
  });
  const stop = history.subscribe(() => {
    if (history.undoTag !== tag) {
      dismiss();
      stop();
    }
  });
}

/** Shows what could not be undone, and why. */
export function reportSkipped({ notify }: PanelServices, words: Words, { skipped }: UndoResult): void {
  if (skipped.length > 0) notify(describeSkipped(words, skipped), 'problem');
}

export function describeSkipped(words: Words, skipped: readonly SkippedPath[]): string {
  const [{ path, reason }] = skipped as [SkippedPath];
  const more = skipped.length > 1 ? ` ${words.andMore(skipped.length - 1)}` : '';
  return `${words.notUndone(idIn(path) ?? path)} ${words.why[reason]}${more}`;
}
