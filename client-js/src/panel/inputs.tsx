/** Chooses the input of a property. The simple ones are in this file. */
'use client';

import {
  Component,
  lazy,
  Suspense,
  useRef,
  useState,
  type ComponentType,
  type ReactElement,
  type ReactNode,
} from 'react';
import type { Tree } from '../api.js';
import { numberOf, withAlphaOf, withLineBreaksOf } from '../bindings/typed-text.js';
import { sameTree } from '../bindings/same.js';
import { fromBase64 } from '../capture/base64.js';
import { Icon } from './icon.js';
import { componentOf, type InputKind } from '../forms/input-kind.js';
import { canReset, defaultOf, type Property } from './layout.js';
import { NumberInput, NumbersInput, Slider, useChangeEvent } from './number-inputs.js';
import { usePanel } from './panel-context.js';
import type { PropertyInputProps } from './panel-props.js';
import { ReferenceInput } from './reference-input.js';
import { setValue } from './rows.js';
import { InputError, useGesture, useTyping, type InputProps } from './use-gesture.js';

// Loaded on demand, so that a page without such properties downloads neither the code for assets nor Yjs.
const FileInput = lazy(() => import('./file-input.js'));
const SharedTextInput = lazy(() => import('./shared-text-input.js'));

const INPUTS: Record<InputKind, ComponentType<InputProps>> = {
  text: TextInput,
  textarea: TextInput,
  date: TextInput,
  number: NumberInput,
  slider: Slider,
  switch: Switch,
  color: ColorInput,
  choice: Select,
  reference: ReferenceInput,
  numbers: NumbersInput,
  file: FileInput,
  bytes: BytesInput,
  sharedText: SharedText,
  json: JsonInput,
};

export function PropertyInput(input: InputProps): ReactElement {
  const { inputs, texts } = usePanel();
  const { name, node, input: kind } = input.property;
  const key = [name, node.extra['x-component'], componentOf(node), node.format].find(
    (one) => typeof one === 'string' && Object.hasOwn(inputs, one),
  );
  const Input = input.state.value instanceof Uint8Array ? BytesInput : INPUTS[kind];
  return (
    <InputBoundary describe={texts.cannotShow}>
      <Suspense fallback={<span className="sl-hint">{texts.loading}</span>}>
        {key ? <CustomInput {...input} Input={inputs[key as string]!} /> : <Input {...input} />}
      </Suspense>
    </InputBoundary>
  );
}

/** An input whose code cannot be loaded, for example offline, must not take the page down with it. */
class InputBoundary extends Component<{ describe: (reason: string) => string; children: ReactNode }> {
  override state: { error?: Error } = {};

  static getDerivedStateFromError(error: Error): { error: Error } {
    return { error };
  }

  override render(): ReactNode {
    const { error } = this.state;
    return error ? <span className="sl-error">{this.props.describe(error.message)}</span> : this.props.children;
  }
}

function CustomInput({
  Input,
  rows,
  property,
  state: { path, value, mixed, readOnly },
  attributes,
}: InputProps & { Input: ComponentType<PropertyInputProps> }): ReactElement {
  const gesture = useGesture(rows, property);
  const onPreview = (next: Tree): void => gesture.set(() => next);
  const onChange = (next: Tree): void => {
    onPreview(next);
    gesture.end();
  };
  return <Input node={property.node} {...{ path, value, mixed, readOnly, attributes, onPreview, onChange }} />;
}

function TextInput(input: InputProps): ReactElement {
  const { texts } = usePanel();
  const { property, state } = input;
  const text = String(state.value ?? '');
  const { props } = useTyping(input, text, (typed) => (old) => scalarOf(withLineBreaksOf(old, typed), property));
  // An <input> would remove the line breaks from the value.
  const [hadLines, setHadLines] = useState(false);
  if (!hadLines && text.includes('\n')) setHadLines(true);
  const placeholder = state.mixed ? texts.mixed : input.placeholder;
  if (hadLines || property.input === 'textarea' || property.input === 'sharedText')
    return <textarea {...props} placeholder={placeholder} rows={2} />;
  return <input {...props} placeholder={placeholder} type={property.input === 'date' ? 'date' : 'text'} />;
}

/** Empty text is a value only where the property cannot be missing. Where numbers are allowed too, "007" stays text. */
function scalarOf(text: string, { leaf, node }: Property): Tree {
  if (text === '') return leaf.kinds.has('string') && (node.required || leaf.default !== undefined) ? '' : null;
  if (leaf.kinds.has('boolean') && (text === 'true' || text === 'false')) return text === 'true';
  const number = node.kind !== 'string' && (leaf.kinds.has('number') || leaf.kinds.has('integer')) && numberOf(text);
  return number !== false && String(number) === text ? number! : text;
}

function SharedText(input: InputProps): ReactElement {
  const { texts } = usePanel();
  const { rows, state } = input;
  // An `OnDemandStore` has the text as a string, without its Yjs updates.
  if (rows.isNew || state.readOnly || rows.session.options.onDemand) return <TextInput {...input} />;
  if (rows.paths.length > 1) return <span className="sl-hint">{texts.oneRowOnly}</span>;
  return <SharedTextInput {...input} />;
}

function JsonInput(input: InputProps): ReactElement {
  const { texts } = usePanel();
  const { value, mixed } = input.state;
  const { props } = useTyping(input, value === undefined ? '' : formatJson(value), (text) => {
    try {
      const parsed = text.trim() === '' ? null : (JSON.parse(text) as Tree);
      return () => parsed;
    } catch {
      throw new InputError(texts.notJson);
    }
  });
  const rows = Math.min(8, props.value.split('\n').length);
  return (
    <textarea
      {...props}
      className="sl-code"
      rows={rows}
      spellCheck={false}
      placeholder={mixed ? texts.mixed : 'JSON'}
    />
  );
}

function formatJson(value: Tree): string {
  const stringify = (indent: number): string =>
    JSON.stringify(value, (_, inner: unknown) => (typeof inner === 'bigint' ? Number(inner) : inner), indent);
  const line = stringify(0);
  return line.length <= 40 ? line : stringify(2);
}

function Switch({ rows, property, state, attributes }: InputProps): ReactElement {
  return (
    <input
      {...attributes}
      ref={(element) => {
        if (element) element.indeterminate = state.mixed;
      }}
      type="checkbox"
      className="sl-switch"
      checked={state.value === true}
      disabled={state.readOnly}
      onChange={({ target: { checked } }) => setValue(rows, property, () => checked)}
    />
  );
}

function Select({ rows, property, state, attributes }: InputProps): ReactElement {
  const { texts } = usePanel();
  const choices = property.node.choices!;
  const { value, mixed } = state;
  const selected = choices.findIndex((choice) => sameTree(choice.value, value));
  const canBeEmpty = canReset(property) && (property.leaf.nullable || defaultOf(property) === undefined);
  // Values are the texts themselves where they can be, so that tests and scripts can select an option by its value.
  const idOf = (one: Tree): string => (typeof one === 'string' && /^\w/.test(one) ? one : `=${formatJson(one)}`);
  const isEmpty = !mixed && (value ?? null) === null;
  const current = selected >= 0 ? idOf(choices[selected]!.value) : isEmpty && canBeEmpty ? '' : '?';
  return (
    <div className="sl-select">
      <select
        {...attributes}
        value={current}
        disabled={state.readOnly}
        data-empty={selected < 0 || undefined}
        onChange={({ target }) => {
          const choice = choices.find((one) => idOf(one.value) === target.value);
          setValue(rows, property, () => choice?.value ?? null);
        }}
      >
        {current === '?' && (
          <option value="?" disabled>
            {mixed ? texts.mixed : String(value ?? '')}
          </option>
        )}
        {canBeEmpty && <option value="">{texts.none}</option>}
        {choices.map((choice) => (
          <option key={idOf(choice.value)} value={idOf(choice.value)}>
            {choice.title}
          </option>
        ))}
      </select>
      <Icon name="expand" />
    </div>
  );
}

const HEX_COLOR = /^#[0-9a-f]{6}([0-9a-f]{2})?$/i;

function ColorInput(input: InputProps): ReactElement {
  const { texts } = usePanel();
  const { rows, property, state, attributes } = input;
  const gesture = useGesture(rows, property);
  const ref = useChangeEvent(gesture.end);
  const text = String(state.value ?? '');
  const { props } = useTyping(input, text, (typed) => {
    const color = typed
      .trim()
      .toLowerCase()
      .replace(/^(?=[0-9a-f]{6}$)/, '#');
    if (color === '' && canReset(property)) return () => null;
    // Other notations, such as names or an alpha channel, are left to the contract.
    if (/^#?[0-9a-f]{0,5}$/.test(color) && !/^#...$/.test(color)) throw new InputError(texts.notAColor);
    return () => color;
  });
  return (
    <div className="sl-color">
      <input
        ref={ref}
        type="color"
        aria-label={texts.pickColor(attributes['aria-label'])}
        value={HEX_COLOR.test(text) ? text.slice(0, 7) : '#808080'}
        disabled={state.readOnly}
        data-empty={!HEX_COLOR.test(text) || undefined}
        onChange={({ target: { value } }) => gesture.set((old) => withAlphaOf(old, value))}
        onBlur={gesture.end}
      />
      <input {...props} type="text" spellCheck={false} placeholder={state.mixed ? texts.mixed : texts.none} />
    </div>
  );
}

function BytesInput({ rows, property, state, attributes }: InputProps): ReactElement {
  const { texts, session } = usePanel();
  const picker = useRef<HTMLInputElement>(null);
  const bytes = typeof state.value === 'string' ? fromBase64(state.value) : (state.value as Uint8Array | undefined);

  function download(): void {
    const link = document.createElement('a');
    link.href = URL.createObjectURL(new Blob([bytes as Uint8Array<ArrayBuffer>], { type: 'application/octet-stream' }));
    link.download = property.node.name;
    link.click();
    URL.revokeObjectURL(link.href);
  }

  function read(file: File): void {
    file.arrayBuffer().then(
      // The field is gone if its draft was cancelled in the meantime.
      (buffer) => picker.current && setValue(rows, property, () => new Uint8Array(buffer)),
      (error: Error) => session.setProblem(state.path, { message: error.message }),
    );
  }

  return (
    <div {...attributes} aria-invalid={undefined} role="group" className="sl-buttons">
      <span className="sl-hint">{state.mixed ? texts.mixed : bytes ? texts.bytes(bytes.length) : texts.none}</span>
      {bytes && (
        <button type="button" className="sl-button" onClick={download}>
          {texts.download}
        </button>
      )}
      {!state.readOnly && (
        <button type="button" className="sl-button" onClick={() => picker.current!.click()}>
          {texts.upload}
        </button>
      )}
      <input
        ref={picker}
        type="file"
        hidden
        onChange={({ target }) => {
          if (target.files?.[0]) read(target.files[0]);
          target.value = '';
        }}
      />
    </div>
  );
}
