/** The inputs for numbers: a box, a slider, and several boxes for an array. */
'use client';

import { useCallback, useEffect, useRef, type CSSProperties, type KeyboardEvent, type ReactElement } from 'react';
import type { Tree } from '../api.js';
import { numberOf } from '../bindings/typed-text.js';
import type { FieldNode } from '../forms/fields.js';
import { stepOf, unitOf } from '../forms/input-kind.js';
import { canReset, defaultOf } from './layout.js';
import { useLive, usePanel } from './panel-context.js';
import type { PanelTexts } from './panel-texts.js';
import type { Update } from './rows.js';
import { InputError, isComposing, useGesture, useTyping, type InputProps } from './use-gesture.js';

interface NumberProps extends InputProps {
  /** The letter of a vector's component. The unit is then beside the title. */
  axis?: string;
  /** Puts the number into the value of the property. */
  wrap?: (number: Tree) => Update;
}

export function NumberInput({ axis, wrap, ...input }: NumberProps): ReactElement {
  const { texts, language } = usePanel();
  const { property, state } = input;
  const { node } = property;
  const { minimum = -Infinity, maximum = Infinity } = node;
  const { props, type, end } = useTyping(input, formatNumber(state.value, node), (text) => {
    const number = checkNumber(numberOf(text, language) ?? null, node, texts);
    if (number === null && (wrap || !(canReset(property) || property.isKey))) throw new InputError(texts.required);
    return wrap ? wrap(number) : () => number;
  });
  const unit = axis ? undefined : unitOf(node);

  function onKeyDown(event: KeyboardEvent<HTMLInputElement>): void {
    const direction = ARROWS[event.key];
    if (!direction || state.readOnly || isComposing(event.nativeEvent)) return props.onKeyDown(event);
    event.preventDefault();
    // Stepping from 0 would replace the values of all rows.
    if (state.mixed && props.value === '') return;
    // The box may show fewer digits than the value has.
    const current = props.value === formatNumber(state.value, node) ? state.value : numberOf(props.value, language);
    const next = sum(current, direction * keyStep(node) * (event.shiftKey ? 10 : 1));
    const isInRange = next >= minimum && next <= maximum;
    type(String(isInRange ? next : Math.min(maximum, Math.max(minimum, Number(next)))));
  }

  return (
    <label className="sl-box">
      {axis && <i aria-hidden>{axis}</i>}
      {/* Not type="number": that hides what was typed, rejects full-width digits and changes when the page scrolls. */}
      <input
        {...props}
        role="spinbutton"
        // The decimal keyboard of iOS has no minus.
        inputMode={minimum >= 0 ? 'decimal' : undefined}
        placeholder={state.mixed ? texts.mixed : input.placeholder}
        aria-valuemin={node.minimum}
        aria-valuemax={node.maximum}
        aria-valuenow={typeof state.value === 'number' ? state.value : undefined}
        onKeyDown={onKeyDown}
        onKeyUp={({ key }) => key in ARROWS && end()}
      />
      {unit && <i>{unit}</i>}
    </label>
  );
}

const ARROWS: Record<string, number> = { ArrowUp: 1, ArrowDown: -1 };

/** Exact for integers of any size. Otherwise rounded, so that 0.1 + 0.2 is 0.3. */
function sum(value: Tree | undefined, step: number): number | bigint {
  const isWhole = typeof value === 'bigint' || Number.isSafeInteger(value);
  if (isWhole && Number.isInteger(step)) return BigInt(value as number | bigint) + BigInt(step);
  return Number(((Number(value) || 0) + step).toPrecision(15));
}

/** Without a step in the contract, a power of ten that divides the range into 100 to 1000 steps. */
function keyStep(node: FieldNode): number {
  const range = (node.maximum ?? Infinity) - (node.minimum ?? -Infinity);
  return stepOf(node) ?? Math.min(1, Number(`1e${Math.floor(Math.log10(Math.min(range, 100) || 100)) - 2}`));
}

/** A gizmo writes 15 digits. Two more than the step has are shown. */
function formatNumber(value: Tree | undefined, node: FieldNode): string {
  const step = stepOf(node);
  if (typeof value !== 'number' || step === undefined || Number.isInteger(value)) return String(value ?? '');
  return String(Number(value.toFixed(Math.min(20, Math.max(0, Math.ceil(-Math.log10(step))) + 2))));
}

function checkNumber(number: Tree, { kind, minimum, maximum }: FieldNode, texts: PanelTexts): Tree {
  if (number === null) return null;
  if (typeof number !== 'bigint' && !(typeof number === 'number' && Number.isFinite(number)))
    throw new InputError(texts.notANumber);
  if (kind === 'integer' && !Number.isInteger(Number(number))) throw new InputError(texts.notAnInteger);
  if (minimum !== undefined && number < minimum) throw new InputError(texts.atLeast(minimum));
  if (maximum !== undefined && number > maximum) throw new InputError(texts.atMost(maximum));
  return number;
}

export function Slider(input: InputProps): ReactElement {
  const { rows, property, state, attributes } = input;
  const { minimum = 0, maximum = 1 } = property.node;
  // Escape does not end the browser's drag, so the rest of the movement is ignored.
  const drag = useRef<'none' | 'held' | 'cancelled'>('none');
  const onCancel = useCallback(() => {
    if (drag.current === 'held') drag.current = 'cancelled';
  }, []);
  const gesture = useGesture(rows, property, onCancel);
  const ref = useChangeEvent(gesture.end);
  const value = Number(state.value ?? minimum);
  const share = Math.min(1, Math.max(0, (value - minimum) / (maximum - minimum)));
  const release = (): void => {
    drag.current = 'none';
    gesture.end();
  };
  return (
    <div className="sl-slider">
      <input
        {...attributes}
        id={undefined}
        ref={ref}
        type="range"
        min={minimum}
        max={maximum}
        step={keyStep(property.node)}
        value={value}
        disabled={state.readOnly}
        data-empty={(state.value ?? undefined) === undefined || undefined}
        style={{ '--share': share } as CSSProperties}
        onChange={({ target: { valueAsNumber } }) => drag.current !== 'cancelled' && gesture.set(() => valueAsNumber)}
        onPointerDown={() => {
          drag.current = 'held';
        }}
        onPointerUp={release}
        onTouchEnd={release}
        onBlur={release}
      />
      <NumberInput {...input} />
    </div>
  );
}

/** React has no prop for the `change` event, which ends a drag. */
export function useChangeEvent(listener: () => void) {
  const ref = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const input = ref.current!;
    input.addEventListener('change', listener);
    return () => input.removeEventListener('change', listener);
  }, [listener]);
  return ref;
}

/** An array of 2 to 4 numbers. Editing one of them keeps the others of each selected row. */
export function NumbersInput(input: InputProps): ReactElement {
  const { rows, property, state, attributes } = input;
  const length = property.node.dimensions!;
  const itemsOf = (value: Tree | undefined): Tree[] =>
    [value, defaultOf(property)].find(Array.isArray) ?? Array.from({ length }, () => 0);
  const components = useLive(() =>
    Array.from({ length }, (_, index) => {
      const [first, ...others] = rows
        .values(property)
        .map((value) => (Array.isArray(value) ? value[index] : undefined));
      const mixed = others.some((value) => value !== first);
      return { value: mixed ? undefined : first, mixed };
    }),
  );
  return (
    <div className="sl-vector">
      {components.map((component, index) => (
        <NumberInput
          key={index}
          {...input}
          axis={String(index + 1)}
          state={{ ...state, ...component }}
          attributes={{
            ...attributes,
            id: index === 0 ? attributes.id : `${attributes.id}-${index}`,
            'aria-label': `${attributes['aria-label']} ${index + 1}`,
          }}
          wrap={(number) => (old) => itemsOf(old).with(index, number)}
        />
      ))}
    </div>
  );
}
