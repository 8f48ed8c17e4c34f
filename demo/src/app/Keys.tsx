/** Global keyboard shortcuts, and the undo and redo buttons. */
import { useEffect, useSyncExternalStore, type ReactElement } from 'react';
import type { UndoManager } from 'sharelite';
import { commandsOf, dialogCell, keysOf } from './commands';
import { usePanel, useReadOnly, useApp, type AppServices } from './context';
import { ICONS, IconButton } from './IconButton';
import { describeSkipped, reportSkipped } from './removing';
import { useWords, type Words } from './words';

const STEPS: Record<string, readonly [number, number]> = {
  ArrowLeft: [-1, 0],
  ArrowRight: [1, 0],
  ArrowUp: [0, -1],
  ArrowDown: [0, 1],
};

export function Keys(): null {
  const app = useApp();
  const words = useWords();
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent): void => {
      if (!dialogCell.get() && handleKey(app, words, event)) event.preventDefault();
    };
    window.addEventListener('keydown', onKeyDown);
    return () => window.removeEventListener('keydown', onKeyDown);
  }, [app, words]);
  return null;
}

/** Text fields have their own shortcuts, including undo. */
const NON_TEXT_INPUTS = new Set(['checkbox', 'range', 'color']);
function isTextInput(target: EventTarget | null): boolean {
  return (
    target instanceof HTMLTextAreaElement ||
    target instanceof HTMLSelectElement ||
    (target instanceof HTMLInputElement && !NON_TEXT_INPUTS.has(target.type))
  );
}

function handleKey(app: AppServices, words: Words, event: KeyboardEvent): boolean {
  const keys = keysOf(event);
  const command = commandsOf(app, words).find((one) => one.keys === keys);
  if (isTextInput(event.target) && !command?.anywhere) return false;
  if (command) command.run();
  else if (keys === 'Escape') return clearSelection(app, event);
  else return nudge(app, event);
  return true;
}

function nudge({ world }: AppServices, { key, shiftKey, ctrlKey, metaKey, altKey, target }: KeyboardEvent): boolean {
  const step = STEPS[key];
  if (!step || ctrlKey || metaKey || altKey || world.group.all().length === 0 || target instanceof HTMLInputElement)
    return false;
  const distance = shiftKey ? 16 : 2;
  world.nudge(step[0] * distance, step[1] * distance);
  return true;
}

/** Escape first cancels a drag on a control or the map. Only the next one clears the selection. */
function clearSelection({ world }: AppServices, { target, defaultPrevented }: KeyboardEvent): boolean {
  if (defaultPrevented || target instanceof HTMLInputElement) return false;
  world.group.rows.set([]);
  world.selected.set(undefined);
  return true;
}

export function UndoButtons({ history }: { history: UndoManager }): ReactElement {
  const panel = usePanel();
  const words = useWords();
  const readOnly = useReadOnly();
  const [undo, redo] = useSyncExternalStore(
    (listener) => history.subscribe(listener),
    () => `${history.canUndo},${history.canRedo}`,
  ).split(',');
  useEffect(
    () =>
      history.subscribe((late) => {
        if (late.length > 0) panel.notify(describeSkipped(words, late), 'problem');
      }),
    [history, panel, words],
  );
  return (
    <span className="undo-buttons" role="group" aria-label={words.history}>
      <IconButton
        label={words.undo}
        keys="Ctrl+Z"
        icon={ICONS.undo}
        disabled={readOnly || undo === 'false'}
        onClick={() => reportSkipped(panel, words, history.undo())}
        data-testid="undo"
      />
      <IconButton
        label={words.redo}
        keys="Ctrl+Shift+Z"
        icon={ICONS.redo}
        disabled={readOnly || redo === 'false'}
        onClick={() => reportSkipped(panel, words, history.redo())}
        data-testid="redo"
      />
    </span>
  );
}
