/** Connects a textarea to a plain shared text. */
import * as Y from 'yjs';
import type { Registered, Store, Unsubscribe } from '../api.js';
import { sqlOf } from '../contract/contract-schema.js';
import { invalid } from '../errors.js';
import { leafAt } from '../store/plugin-host.js';
import { plainOf, replaceText } from './content.js';
import { OpenText, type TextOptions, type TextPath } from './shared-text.js';

/**
 * Lets the user edit a plain shared text in a textarea, and controls its `value` and `readOnly`. The selection stays in
 * place while others type, and Ctrl+Z undoes only this user's typing. Throws StoreError for a rich text.
 */
export function bindTextarea<P = Registered, K extends string = string>(
  store: Store<P>,
  path: TextPath<P, K>,
  element: HTMLTextAreaElement,
  options: TextOptions<P> = {},
): Unsubscribe {
  if (sqlOf(leafAt(store as Store, path)?.schema ?? {}).sharedText === 'rich')
    throw invalid(`${path} is a rich text; connect an editor with openText`);
  const text = new OpenText(store as Store, path, options as TextOptions, 'plain');
  element.readOnly = text.readOnly;
  text.subscribe(() => {
    element.readOnly = text.readOnly;
  });
  text.bind((doc) => connect(text, doc, element));
  return () => text.close();
}

function connect(text: OpenText, doc: Y.Doc, element: HTMLTextAreaElement): Unsubscribe {
  const content = plainOf(doc);
  const history = new Y.UndoManager(content, { trackedOrigins: new Set([element]) });
  let isComposing = false;

  const show = (delta: Y.YTextEvent['delta']): void => {
    const { selectionStart, selectionEnd, selectionDirection, scrollTop } = element;
    // A textarea cannot hold carriage returns.
    element.value = content.toString().replaceAll('\r', '');
    element.setSelectionRange(
      shiftPosition(selectionStart, delta, selectionStart < selectionEnd),
      shiftPosition(selectionEnd, delta, false),
      selectionDirection,
    );
    element.scrollTop = scrollTop;
  };
  const changed = (event: Y.YTextEvent, { origin }: Y.Transaction): void => {
    if (origin === element) return;
    show(event.delta);
    if (origin !== history) return;
    const end = event.delta.reduce((at, { retain = 0, insert = '' }) => at + retain + String(insert).length, 0);
    element.setSelectionRange(end, end);
  };
  const write = (): void =>
    doc.transact(() => {
      for (const { index } of [...content.toString().matchAll(/\r/g)].reverse()) content.delete(index, 1);
      replaceText(content, element.value, element.selectionEnd);
    }, element);
  // Setting the value would cancel the composition of an input method, so the edits of others wait for its end.
  const compose = (isActive: boolean): void => {
    if (isComposing === isActive) return;
    isComposing = isActive;
    if (!isActive) write();
    text.pause(isActive);
  };
  const undo = (event: Event, isRedo: boolean): void => {
    if (isComposing || text.readOnly) return;
    event.preventDefault();
    event.stopPropagation();
    if (isRedo) history.redo();
    else history.undo();
  };
  const on = <T extends keyof HTMLElementEventMap>(
    type: T,
    listener: (event: HTMLElementEventMap[T]) => unknown,
  ): Unsubscribe => {
    element.addEventListener(type, listener);
    return () => element.removeEventListener(type, listener);
  };

  const cleanup = [
    on('input', () => isComposing || write()),
    on('compositionstart', () => compose(true)),
    on('compositionend', () => compose(false)),
    on(
      'beforeinput',
      (event) => event.inputType.startsWith('history') && undo(event, event.inputType === 'historyRedo'),
    ),
    on('keydown', (event) => {
      const key = (event.ctrlKey || event.metaKey) && !event.altKey && event.key.toLowerCase();
      if (key === 'z' || (key === 'y' && event.ctrlKey)) undo(event, key === 'y' || event.shiftKey);
    }),
  ];
  content.observe(changed);
  show([]);
  return () => {
    cleanup.forEach((one) => one());
    compose(false);
    content.unobserve(changed);
    history.destroy();
  };
}

/** A position after a change. `isPushed`: whether an insertion at the position itself moves it. */
function shiftPosition(position: number, delta: Y.YTextEvent['delta'], isPushed: boolean): number {
  let at = 0;
  for (const { retain = 0, insert = '', delete: deleted = 0 } of delta) {
    if (at > position || (at === position && !isPushed)) break;
    position += String(insert).length - Math.min(deleted, position - at);
    at += retain + String(insert).length;
  }
  return position;
}
