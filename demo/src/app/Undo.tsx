/** Undo, redo and delete, with their keys. */
import { Redo2, Undo2 } from 'lucide-react';
import { useEffect, type ReactElement } from 'react';
import type { SkippedPath } from 'sharelite';
import { useUndo } from 'sharelite/react';
import { t } from '../language';
import type { Editor } from '../site/editor';
import { useApp, useCanEdit } from './context';
import { IconButton } from './IconButton';
import { notify, report } from './Toasts';

function reportSkipped(skipped: readonly SkippedPath[]): void {
  if (skipped.length > 0) report(t('Some changes were not undone, because other edits have followed them.'));
}

/** A role that may change only some properties of a row cannot delete it. */
export function canDelete({ store, editing }: Editor, paths: readonly string[]): boolean {
  const isAllowed = (path: string): boolean => path !== 'site' && editing.canWrite(path) && !!store.get(path);
  return paths.length > 0 && paths.every(isAllowed);
}

export function deleteSelection(editor: Editor): void {
  const paths = editor.selection.get();
  if (!canDelete(editor, paths)) return;
  if (!editor.editing.transact((transaction) => paths.forEach((path) => transaction.delete(path)))) return;
  editor.selection.set([]);
  notify(t('Deleted: {count}', { count: paths.length }));
}

/** Text fields have their own keys. */
const TYPING = 'dialog, textarea, [contenteditable], input:not([type=checkbox], [type=range], [type=color])';

export function UndoButtons(): ReactElement {
  const app = useApp();
  const { canUndo, canRedo, manager } = useUndo();
  const canEdit = useCanEdit();
  const step = (direction: 'undo' | 'redo'): void => {
    // During a drag, a drawing or a draft, it would silently undo an earlier edit.
    if (!app.editing.canWrite() || app.editing.isDragging) return;
    if (app.store.drafts.some(({ changes }) => changes.length > 0)) notify(t('Press OK or Cancel in the panel first.'));
    else reportSkipped(manager[direction]().skipped);
  };
  useEffect(() => manager.subscribe(reportSkipped), [manager]);
  useEffect(() => {
    function onKeyDown(event: KeyboardEvent): void {
      const target = event.target as Element;
      if (event.defaultPrevented || target.closest(TYPING)) return;
      const key = `${event.ctrlKey || event.metaKey ? 'ctrl+' : ''}${event.key.toLowerCase()}`;
      if (key === 'ctrl+z' || key === 'ctrl+y') step(key === 'ctrl+y' || event.shiftKey ? 'redo' : 'undo');
      else if (/^(delete|backspace)$/.test(key) && !target.closest('.properties')) deleteSelection(app);
      else return;
      event.preventDefault();
    }
    addEventListener('keydown', onKeyDown);
    return () => removeEventListener('keydown', onKeyDown);
  });
  return (
    <>
      <IconButton
        label={t('Undo')}
        icon={Undo2}
        keys="Ctrl+Z"
        disabled={!canEdit || !canUndo}
        onClick={() => step('undo')}
      />
      <IconButton
        label={t('Redo')}
        icon={Redo2}
        keys="Ctrl+Y"
        disabled={!canEdit || !canRedo}
        onClick={() => step('redo')}
      />
    </>
  );
}
