/** The input for a shared text. This file needs the package yjs. */
'use client';

import { useEffect, useRef, type ReactElement } from 'react';
import type { Store, Unsubscribe } from '../api.js';
import { trimmed } from '../text/diff.js';
import { bindTextarea, type TextOptions } from '../text/index.js';
import { OpenText } from '../text/shared-text.js';
import { usePanel } from './panel-context.js';
import type { InputProps } from './use-gesture.js';

export default function SharedTextInput({ property, state: { path }, attributes }: InputProps): ReactElement {
  const { session, texts } = usePanel();
  const ref = useRef<HTMLTextAreaElement>(null);
  const isRich = property.node.sharedText === 'rich';
  useEffect(() => {
    const element = ref.current!;
    // The first keystroke opens the draft. Binding again then would move the caret and end an input method's composition.
    const options = {
      get draft() {
        return session.draft;
      },
    };
    const openDraft = (): void => void session.openDraft();
    element.addEventListener('beforeinput', openDraft);
    const unbind = (isRich ? bindRichText : bindTextarea)(session.store, path as never, element, options);
    return () => {
      element.removeEventListener('beforeinput', openDraft);
      unbind();
    };
  }, [session, path, isRich]);
  return (
    <>
      <textarea {...attributes} ref={ref} rows={2} />
      {isRich && <span className="sl-hint">{texts.richText}</span>}
    </>
  );
}

/** Edits the words of a rich text. The others keep their formatting. */
function bindRichText(store: Store, path: never, element: HTMLTextAreaElement, options: TextOptions): Unsubscribe {
  const text = new OpenText(store, path, options);
  let shown: string | undefined;
  let isWriting = false;
  let isComposing = false;
  const show = (): void => {
    element.readOnly = text.readOnly;
    if (isWriting || text.value === shown) return;
    const { selectionStart, selectionEnd } = element;
    shown = text.value;
    const change = trimmed(element.value, { start: 0, end: element.value.length, text: shown });
    const shifted = (at: number): number =>
      at <= change.start ? at : change.start + change.text.length + Math.max(0, at - change.end);
    element.value = shown;
    element.setSelectionRange(shifted(selectionStart), shifted(selectionEnd));
  };
  const write = (): void => {
    isWriting = true;
    try {
      text.set(element.value);
      shown = text.value;
    } finally {
      isWriting = false;
    }
  };
  // Setting the value would cancel the composition of an input method, so the edits of others wait for its end.
  const compose = (isActive: boolean): void => {
    if (isComposing === isActive) return;
    isComposing = isActive;
    if (!isActive && !text.readOnly) write();
    text.pause(isActive);
  };
  const listeners = Object.entries({
    input: () => isComposing || write(),
    compositionstart: () => compose(true),
    compositionend: () => compose(false),
  });
  for (const [type, listener] of listeners) element.addEventListener(type, listener);
  text.subscribe(show);
  show();
  return () => {
    for (const [type, listener] of listeners) element.removeEventListener(type, listener);
    compose(false);
    text.close();
  };
}
