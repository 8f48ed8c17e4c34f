/** Inputs that `@formily/antd-v5` lacks, or whose own would change a value. */
'use client';

import {
  ArrayBase,
  ArrayCards as BaseArrayCards,
  Input as BaseInput,
  NumberPicker as BaseNumberPicker,
} from '@formily/antd-v5';
import { observer, type SchemaReactComponents } from '@formily/react';
import {
  Button,
  ColorPicker as AntdColorPicker,
  Input,
  Slider as AntdSlider,
  theme,
  Upload,
  type CardProps,
  type InputNumberProps,
  type InputProps,
} from 'antd';
import { createElement as h, useRef, useState, type ChangeEvent, type ReactElement } from 'react';
import { sameTree } from '../../bindings/same.js';
import { numberOf, withAlphaOf } from '../../bindings/typed-text.js';
import { toBase64 } from '../../capture/base64.js';
import { textsOf } from '../language.js';
import { Vector } from './decorators.js';

/** The props that formily and the schema give to every input. */
export interface FormilyInputProps<T> {
  value?: T | null;
  onChange(value: T | null): void;
  onFocus(): void;
  onBlur(): void;
  disabled?: boolean;
  readOnly?: boolean;
  'aria-label'?: string;
}

type NumberProps = Omit<InputNumberProps<number>, keyof FormilyInputProps<never>>;

const ROW = { display: 'flex', alignItems: 'center', gap: 12 };

/** The cards of the component set. An empty list has only its button, without a large picture. */
export const ArrayCards = ArrayBase.mixin(
  observer(({ value, ...props }: CardProps & { value?: unknown[] }) =>
    h(BaseArrayCards, { ...props, style: value?.length ? props.style : { display: 'none' } }),
  ),
);

function TextLine({ suffix, ...props }: Pick<InputProps, 'value' | 'suffix'>): ReactElement {
  // An <input> would remove the line breaks from the value.
  const [hadLines, setHadLines] = useState(false);
  if (!hadLines && String(props.value).includes('\n')) setHadLines(true);
  return hadLines ? h(BaseInput.TextArea, { ...props, autoSize: true }) : h(BaseInput, { ...props, suffix });
}

export const TextInput: SchemaReactComponents[string] = Object.assign(TextLine, { TextArea: BaseInput.TextArea });

/** Ant Design's own parser drops the characters that it does not know, and so reads "2,5" as 25. */
function parseNumber(text = ''): string {
  const number = numberOf(text);
  return typeof number === 'string' ? 'NaN' : String(number ?? '');
}

/** If the user leaves a text that is not a number, the earlier value returns: "1.234" of "1.234,5" must not stay. */
export function NumberPicker(props: FormilyInputProps<number> & NumberProps): ReactElement {
  const { value = null, onChange, onBlur } = props;
  const typing = useRef<{ before: number | null; text: string }>(undefined);
  function endTyping(): void {
    if (typing.current && Number.isNaN(Number((props.parser ?? parseNumber)(typing.current.text))))
      onChange(typing.current.before);
    typing.current = undefined;
  }
  return h(BaseNumberPicker, {
    parser: parseNumber,
    ...(props as InputNumberProps),
    value,
    onInput(text) {
      typing.current = { before: value, ...typing.current, text };
    },
    onStep(...step) {
      typing.current = undefined;
      (props as InputNumberProps).onStep?.(...step);
    },
    onPressEnter(event) {
      endTyping();
      props.onPressEnter?.(event);
    },
    onBlur() {
      endTyping();
      onBlur();
    },
  });
}

/** A slider with its number. */
export function Slider({ style, ...props }: FormilyInputProps<number> & NumberProps): ReactElement {
  const { value, min = 0, max = 100, onChange, onFocus, onBlur } = props;
  // The default is the power of ten that gives 100 to 1,000 steps.
  const step = Number(props.step ?? Number(`1e${Math.floor(Math.log10(max - min || 1)) - 2}`));
  return h(
    'div',
    { style: { ...ROW, ...style } },
    h(AntdSlider, {
      value: value ?? min,
      min,
      max,
      step,
      disabled: props.disabled || props.readOnly,
      ariaLabelForHandle: props['aria-label'],
      tooltip: { formatter: null },
      style: { flex: 1 },
      onChange: (next: number) => onChange(next),
      onFocus,
      onBlur,
    }),
    h(NumberPicker, { ...props, step, style: { flex: 'none', width: 112 } }),
  );
}

/** An array of 2, 3 or 4 numbers. */
export function NumberArray({
  length,
  value,
  onChange,
  ...props
}: FormilyInputProps<(number | null)[]> & NumberProps & { length: number }): ReactElement {
  const numbers = Array.from({ length }, (_, index) => (Array.isArray(value) ? (value[index] ?? null) : null));
  const inputs = numbers.map((number, index) => {
    const name = 'XYZW'[index];
    return h(NumberPicker, {
      ...props,
      key: index,
      value: number,
      prefix: name,
      controls: false,
      'aria-label': `${props['aria-label']} ${name}`,
      onChange(next) {
        const changed = numbers.with(index, next);
        onChange(changed.every((one) => one === null) ? null : changed);
      },
    });
  });
  return h(Vector, null, inputs);
}

/** A colour as `#rrggbb`, to pick or to type. */
export function ColorPicker({
  allowClear,
  ...props
}: FormilyInputProps<string> & { allowClear?: boolean }): ReactElement {
  const { value, onChange } = props;
  const { token } = theme.useToken();
  const disabled = props.disabled || props.readOnly;
  const swatch = h(Button, {
    disabled,
    'aria-label': textsOf().chooseColor(props['aria-label'] ?? ''),
    style: { flex: 'none', width: token.controlHeight, padding: 0, backgroundColor: value ?? undefined },
  });
  return h(
    'div',
    { style: { ...ROW, gap: token.marginXS } },
    h(
      AntdColorPicker,
      {
        value: value ?? null,
        disabled,
        disabledAlpha: true,
        onChange: (color) => onChange(withAlphaOf(value, color.toHexString().slice(0, 7))),
      },
      swatch,
    ),
    h(Input, {
      ...props,
      value: value ?? '',
      allowClear: allowClear && !disabled,
      spellCheck: false,
      onChange: ({ target }: ChangeEvent<HTMLInputElement>) => onChange(target.value || null),
    }),
  );
}

/** Any JSON value, as text. Text that is not JSON becomes an Error, which `bindForm` shows and does not store. */
export function JsonInput({ value, onChange, ...props }: FormilyInputProps<unknown>): ReactElement {
  const { token } = theme.useToken();
  const [typed, setTyped] = useState<{ text: string; value: unknown }>();
  const isTyped = typed?.value instanceof Error ? typed.value === value : sameTree(typed?.value ?? null, value ?? null);
  return h(Input.TextArea, {
    ...props,
    value: typed && isTyped ? typed.text : formatJson(value),
    autoSize: { minRows: 1, maxRows: 16 },
    spellCheck: false,
    style: { fontFamily: token.fontFamilyCode },
    onChange({ target: { value: text } }: ChangeEvent<HTMLTextAreaElement>) {
      const parsed = parseJson(text);
      setTyped({ text, value: parsed });
      // As an event, because formily would take a value with a property `target` for one.
      onChange({ target: { value: parsed } });
    },
  });
}

function formatJson(value: unknown): string {
  if (typeof value === 'bigint') return String(value);
  if (value instanceof Error || value === undefined || value === null) return '';
  const line = JSON.stringify(value);
  return line.length <= 40 ? line : JSON.stringify(value, null, 2);
}

function parseJson(text: string): unknown {
  try {
    return text.trim() === '' ? null : JSON.parse(text);
  } catch (cause) {
    return new Error(textsOf().notJson, { cause });
  }
}

/** Bytes as base64 text, to type or to load from a file. */
export function BytesInput(props: FormilyInputProps<string>): ReactElement {
  const { value, onChange } = props;
  const { token } = theme.useToken();
  const disabled = props.disabled || props.readOnly;
  async function load(file: File): Promise<false> {
    onChange(toBase64(new Uint8Array(await file.arrayBuffer())));
    return false;
  }
  return h(
    'div',
    { style: { ...ROW, gap: token.marginXS } },
    h(Input, {
      ...props,
      value: value ?? '',
      placeholder: 'Base64',
      spellCheck: false,
      style: { fontFamily: token.fontFamilyCode },
      onChange: ({ target }: ChangeEvent<HTMLInputElement>) => onChange(target.value || null),
    }),
    h(Upload, { disabled, showUploadList: false, beforeUpload: load }, h(Button, { disabled }, textsOf().loadFile)),
  );
}
