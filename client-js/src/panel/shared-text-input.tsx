/** The input for a shared text. This file needs the package yjs. */
'use client';

import { useEffect, useRef, type ReactElement } from 'react';
import type { Store, Unsubscribe } from '../api.js';
import { bindTextarea, openText, type TextOptions } from '../text/index.js';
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
  const text = openText(store, path, options);
  let shown: string | undefined;
  let isWriting = false;
  const show = (): void => {
    element.readOnly = text.readOnly;
    if (isWriting || text.value === shown) return;
    const { selectionStart, selectionEnd } = element;
    shown = text.value;
    element.value = shown;
    element.setSelectionRange(selectionStart, selectionEnd);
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
  element.addEventListener('input', write);
  text.subscribe(show);
  show();
  return () => {
    element.removeEventListener('input', write);
    text.close();
  };
}
