/** Turns the events of an input into gestures. */
'use client';

import { useEffect, useMemo, useState, type ChangeEvent, type KeyboardEvent } from 'react';
import type { PropertyInputProps } from './panel-props.js';
import type { LayoutPart, Property } from './layout.js';
import { INPUT_ERROR } from './panel-session.js';
import { pathOf, type Gesture, type PropertyState, type Rows, type Update } from './rows.js';

export interface InputProps {
  rows: Rows;
  property: Property;
  state: PropertyState;
  attributes: PropertyInputProps['attributes'];
  placeholder?: string | undefined;
}

/** Thrown by a parser for text that is not a value of its property. */
export class InputError extends Error {}

/** Whether a key belongs to an input method. Safari ends a composition before it reports the key that ended it. */
export const isComposing = (event: globalThis.KeyboardEvent): boolean => event.isComposing || event.keyCode === 229;

interface GestureControl {
  /** Begins a gesture, or continues it. */
  set(update: Update): void;
  /** Like `set` for input that is not valid. The beginning of a number ("1" of "12") must not stay in its place. */
  fail(message: string): void;
  end(): void;
}

/** Escape cancels the gesture and calls `onCancel`, which must not change. Unmounting ends it. */
export function useGesture(rows: Rows, part: LayoutPart, onCancel?: () => void): GestureControl {
  const control = useMemo(() => {
    const { session } = rows;
    let gesture: Gesture | undefined;
    let path = '';
    const finish = (how: 'end' | 'cancel'): void => {
      const finished = gesture;
      gesture = undefined;
      removeEventListener('keydown', onKeyDown, true);
      removeEventListener('pagehide', end);
      finished?.[how]();
    };
    const end = (): void => finish('end');
    const cancel = (): void => {
      finish('cancel');
      session.run(path, () => session.setProblem(path, undefined));
      onCancel?.();
    };
    // On the window, because Safari does not focus a slider that is dragged.
    const onKeyDown = (event: globalThis.KeyboardEvent): void => {
      if (event.key !== 'Escape' || isComposing(event)) return;
      event.preventDefault();
      event.stopPropagation();
      cancel();
    };
    const begin = (): Gesture => {
      addEventListener('keydown', onKeyDown, true);
      // Otherwise the user's other windows would keep the unfinished gesture.
      addEventListener('pagehide', end);
      path = pathOf(rows, part);
      gesture ??= rows.begin(part);
      return gesture;
    };
    return {
      set: (update: Update) => begin().set(update),
      fail(message: string) {
        begin().restore();
        session.run(path, () => session.setProblem(path, { code: INPUT_ERROR, message }));
      },
      end,
      unmount() {
        end();
        if (path) session.run(path, () => session.setProblem(path, undefined));
      },
    };
  }, [rows, part, onCancel]);
  useEffect(() => control.unmount, [control]);
  return control;
}

type TextElement = HTMLInputElement | HTMLTextAreaElement;

/**
 * The props of an input that shows `text`, or what the user is typing. Each valid text is written at once. An invalid
 * one stays with its message until it is corrected or the user presses Escape. `parse` throws InputError.
 */
export function useTyping(
  { rows, property, state, attributes }: InputProps,
  text: string,
  parse: (text: string) => Update,
) {
  const [typed, setTyped] = useState<{ text: string; isActive: boolean }>();
  const forget = useMemo(() => () => setTyped(undefined), []);
  const gesture = useGesture(rows, property, forget);
  const { session } = rows;
  const hasProblem = session.problems.has(state.path);
  // After a reset, the text must not return with the problem of another input of the same field.
  if (typed?.isActive === false && !hasProblem) setTyped(undefined);

  function type(next: string): void {
    setTyped({ text: next, isActive: true });
    try {
      gesture.set(parse(next));
    } catch (error) {
      if (!(error instanceof InputError)) throw error;
      gesture.fail(error.message);
    }
  }

  function end(): void {
    gesture.end();
    setTyped((last) => last && { ...last, isActive: false });
  }

  function onKeyDown(event: KeyboardEvent<TextElement>): void {
    if (isComposing(event.nativeEvent)) return;
    if (event.key === 'Enter' && event.currentTarget.tagName === 'INPUT') end();
    if (event.key === 'Escape' && hasProblem) {
      event.preventDefault();
      event.stopPropagation();
      session.setProblem(state.path, undefined);
    }
  }

  return {
    type,
    end,
    props: {
      ...attributes,
      value: typed?.text ?? text,
      readOnly: state.readOnly,
      autoComplete: 'off',
      onChange: (event: ChangeEvent<TextElement>) => type(event.target.value),
      onBlur: end,
      onKeyDown,
    },
  };
}
