/** Global keyboard shortcuts, and the undo and redo buttons. */
import { useEffect, useSyncExternalStore, type ReactElement } from 'react';
import type { UndoManager } from 'sharelite';
import { commandsOf, dialogCell, keysOf } from './commands';
import { usePanel, useReadOnly, useApp, type AppServices } from './context';
import { ICONS, IconButton } from './IconButton';
import { leftWords, reportSkipped } from './removing';
import { useWords, type Words } from './words';

const STEPS: Record<string, readonly [number, number]> = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

export function Keys(): null {
  const app = useApp();
  const words = useWords();
  useEffect(() => {
    const pressed = (event: KeyboardEvent): void => { if (!dialogCell.get() && act(app, words, event)) event.preventDefault(); };
    window.addEventListener('keydown', pressed);
    return () => window.removeEventListener('keydown', pressed);
  }, [app, words]);
  return null;
}

/** Text fields have their own shortcuts, including undo. */
const NO_TEXT = new Set(['checkbox', 'range', 'color']);
function typing(target: EventTarget | null): boolean {
  return target instanceof HTMLTextAreaElement || target instanceof HTMLSelectElement || (target instanceof HTMLInputElement && !NO_TEXT.has(target.type));
}

function act(app: AppServices, words: Words, event: KeyboardEvent): boolean {
  const keys = keysOf(event);
  const command = commandsOf(app, words).find((one) => one.keys === keys);
  if (typing(event.target) && !command?.anywhere) return false;
  if (command) command.run();
  else if (keys === 'Escape') return leave(app, event);
  else return nudge(app, event);
  return true;
}

function nudge({ world }: AppServices, { key, shiftKey, ctrlKey, metaKey, altKey, target }: KeyboardEvent): boolean {
  const step = STEPS[key];
  if (!step || ctrlKey || metaKey || altKey || world.group.all().length === 0 || target instanceof HTMLInputElement) return false;
  const far = shiftKey ? 16 : 2;
  world.nudge(step[0] * far, step[1] * far);
  return true;
}

/** Escape first cancels a drag on a control or the map. Only the next one clears the selection. */
function leave({ world }: AppServices, { target, defaultPrevented }: KeyboardEvent): boolean {
  if (defaultPrevented || target instanceof HTMLInputElement) return false;
  world.group.rows.set([]);
  world.selected.set(undefined);
  return true;
}

export function UndoButtons({ history }: { history: UndoManager }): ReactElement {
  const panel = usePanel();
  const words = useWords();
  const readOnly = useReadOnly();
  const [undo, redo] = useSyncExternalStore((listener) => history.subscribe(listener), () => `${history.canUndo},${history.canRedo}`).split(',');
  useEffect(() => history.subscribe((late) => { if (late.length > 0) panel.notify(leftWords(words, late), 'problem'); }), [history, panel, words]);
  return (
    <span className="undo-buttons" role="group" aria-label={words.history}>
      <IconButton label={words.undo} keys="Ctrl+Z" icon={ICONS.undo} disabled={readOnly || undo === 'false'} onClick={() => reportSkipped(panel, words, history.undo())} data-testid="undo" />
      <IconButton label={words.redo} keys="Ctrl+Shift+Z" icon={ICONS.redo} disabled={readOnly || redo === 'false'} onClick={() => reportSkipped(panel, words, history.redo())} data-testid="redo" />
    </span>
  );
}
