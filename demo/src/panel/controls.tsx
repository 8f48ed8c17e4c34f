/**
 * A control for each type of property. All of them call `beginInteraction` first, `set` for each value and
 * `endInteraction` last.
 */
import { useEffect, useRef, type CSSProperties, type ReactElement, type RefObject } from 'react';
import type { Tree } from 'sharelite';
import type { Field, FieldNode, FieldState } from 'sharelite/forms';
import { useWords } from '../app/words';
import { controlOf } from '../scene/fields';

/** Groups the edits of one interaction. */
export interface InteractionHandler {
  beginInteraction(): void;
  endInteraction(): void;
  cancelInteraction(): void;
}

export interface ControlProps {
  state: FieldState;
  node: FieldNode;
  field: Field;
  name: string;
  editing: InteractionHandler;
}

type InputElement = HTMLInputElement | HTMLTextAreaElement;

/**
 * Browsers send `input` events during an interaction and `change` at its end. All values in between form one commit.
 * `parse` returns undefined for invalid or incomplete input; the control keeps showing it, and the property returns to
 * its previous value.
 */
function useInteraction<E extends InputElement>(
  { field, editing, state }: ControlProps,
  parse: (entry: E) => Tree | undefined,
): { ref: RefObject<E | null> } {
  const words = useWords();
  const ref = useRef<E>(null);
  const latest = useRef({ parse, value: state.value, words });
  latest.current = { parse, value: state.value, words };
  useEffect(() => {
    const entry = ref.current!;
    let held = false;
    let before: Tree | undefined;
    // Escape does not end a slider's drag, so the rest of the movement is ignored.
    let dropped = false;
    const input = (): void => {
      if (dropped) {
        entry.dispatchEvent(new FocusEvent('blur'));
        return;
      }
      const { parse, value, words } = latest.current;
      const typed = parse(entry);
      entry.setCustomValidity(typed === undefined ? words.notValid : '');
      entry.title = entry.validationMessage;
      if (typed === undefined && !held) return;
      if (!held) {
        editing.beginInteraction();
        before = value;
      }
      held = true;
      field.set(typed === undefined ? before : typed);
    };
    const end = (commit: boolean) => (): void => {
      if (held) {
        if (commit) editing.endInteraction();
        else editing.cancelInteraction();
      }
      held = false;
      if (document.activeElement !== entry) {
        entry.setCustomValidity('');
        entry.title = '';
      }
    };
    const resetDropped = (): void => {
      dropped = false;
    };
    const onKeyDown = (event: Event): void => {
      if ((event as KeyboardEvent).key !== 'Escape') return resetDropped();
      dropped = held && entry.type === 'range';
      end(false)();
      entry.blur();
    };
    const done = end(true);
    const pointerEvents = ['pointerdown', 'pointerup'] as const;
    pointerEvents.forEach((type) => entry.addEventListener(type, resetDropped));
    entry.addEventListener('input', input);
    entry.addEventListener('change', done);
    entry.addEventListener('blur', done);
    entry.addEventListener('keydown', onKeyDown);
    return () => {
      done();
      pointerEvents.forEach((type) => entry.removeEventListener(type, resetDropped));
      entry.removeEventListener('input', input);
      entry.removeEventListener('change', done);
      entry.removeEventListener('blur', done);
      entry.removeEventListener('keydown', onKeyDown);
    };
  }, [field, editing]);
  return { ref };
}

/** Shows the stored value, except while the user types, because incomplete input may not be a valid number. */
function useSyncedValue<E extends InputElement>(ref: RefObject<E | null>, value: string): void {
  useEffect(() => {
    const entry = ref.current!;
    if (document.activeElement !== entry || entry.type === 'range' || entry.type === 'color') entry.value = value;
    const blur = (): void => {
      entry.value = value;
    };
    entry.addEventListener('blur', blur);
    return () => entry.removeEventListener('blur', blur);
  });
}

function Slider(props: ControlProps): ReactElement {
  const {
    state: { value },
    node,
    name,
  } = props;
  const { minimum = 0, maximum = 1 } = node;
  const { ref } = useInteraction<HTMLInputElement>(props, (entry) => entry.valueAsNumber);
  const shown = Number(value ?? node.default ?? minimum);
  useSyncedValue(ref, String(shown));
  const share = ((shown - minimum) / (maximum - minimum)) * 100;
  return (
    <span className="slider">
      <input
        ref={ref}
        type="range"
        min={minimum}
        max={maximum}
        step={stepOf(node)}
        defaultValue={shown}
        aria-label={useWords().title(node.title)}
        style={{ '--share': `${share}%` } as CSSProperties}
        data-testid={`slider:${name}`}
      />
      <NumberEntry {...props} />
    </span>
  );
}

function stepOf({ extra, step }: FieldNode): number | 'any' {
  const preferred = extra['x-step'];
  return typeof preferred === 'number' ? preferred : (step ?? 'any');
}

function NumberEntry(props: ControlProps): ReactElement {
  const {
    state: { value },
    node,
    name,
  } = props;
  const { minimum, maximum, kind, extra } = node;
  const parse = (entry: HTMLInputElement): number | null | undefined => {
    if (entry.value === '' && !entry.validity.badInput && !node.required) return null;
    const number = entry.valueAsNumber;
    if (
      !Number.isFinite(number) ||
      (minimum !== undefined && number < minimum) ||
      (maximum !== undefined && number > maximum)
    )
      return undefined;
    return kind === 'integer' ? Math.round(number) : number;
  };
  const { ref } = useInteraction<HTMLInputElement>(props, parse);
  useSyncedValue(ref, value === undefined || value === null ? '' : String(round(Number(value))));
  return (
    <span className="number">
      <input
        ref={ref}
        type="number"
        min={minimum}
        max={maximum}
        step="any"
        aria-label={useWords().title(node.title)}
        data-testid={`number:${name}`}
      />
      {typeof extra['x-unit'] === 'string' && <i>{extra['x-unit']}</i>}
    </span>
  );
}

const round = (number: number): number => Math.round(number * 1e6) / 1e6;

function TextEntry(props: ControlProps): ReactElement {
  const {
    state: { value },
    node,
    name,
  } = props;
  const { ref } = useInteraction<HTMLInputElement>(props, (entry) =>
    entry.value === '' && node.required ? undefined : entry.value,
  );
  useSyncedValue(ref, String(value ?? ''));
  return (
    <input
      ref={ref}
      type="text"
      maxLength={node.maxLength}
      aria-label={useWords().title(node.title)}
      data-testid={`text:${name}`}
    />
  );
}

function TextArea(props: ControlProps): ReactElement {
  const {
    state: { value },
    node,
    name,
  } = props;
  const { ref } = useInteraction<HTMLTextAreaElement>(props, (entry) => entry.value);
  useSyncedValue(ref, String(value ?? ''));
  return (
    <textarea
      ref={ref}
      rows={2}
      maxLength={node.maxLength}
      aria-label={useWords().title(node.title)}
      data-testid={`text:${name}`}
    />
  );
}

function ColorEntry(props: ControlProps): ReactElement {
  const {
    state: { value },
    node,
    name,
  } = props;
  const words = useWords();
  const { ref } = useInteraction<HTMLInputElement>(props, (entry) => entry.value);
  useSyncedValue(ref, String(value ?? '#808080'));
  const automatic = value === undefined || value === null;
  return (
    <label className="color">
      <input
        ref={ref}
        type="color"
        aria-label={words.title(node.title)}
        data-testid={`color:${name}`}
        data-automatic={automatic || undefined}
      />
      <span>{automatic ? words.automatic : String(value)}</span>
    </label>
  );
}

function Checkbox({ state, node, field, name }: ControlProps): ReactElement {
  return (
    <label className="switch">
      <input
        type="checkbox"
        checked={state.value === true}
        onChange={(event) => field.set(event.target.checked)}
        aria-label={useWords().title(node.title)}
        data-testid={`checkbox:${name}`}
      />
      <b />
    </label>
  );
}

/** A choice from the contract, or from the rows that the property may refer to. */
export function Select({
  state,
  node,
  field,
  name,
  rows,
}: ControlProps & { rows?: readonly { [property: string]: Tree }[] }): ReactElement {
  const words = useWords();
  const choices =
    rows?.map(({ id, title, name: rowName }) => [String(id), String(title ?? rowName ?? id)]) ??
    (node.choices ?? []).map((choice) => [String(choice), String(choice)]);
  return (
    <select
      value={String(state.value ?? '')}
      onChange={(event) => field.set(event.target.value === '' ? null : event.target.value)}
      aria-label={words.title(node.title)}
      data-testid={`select:${name}`}
    >
      {node.default === undefined && !node.required && <option value="">{words.none}</option>}
      {choices.map(([key, title]) => (
        <option key={key} value={key}>
          {title}
        </option>
      ))}
    </select>
  );
}

export function Control(props: ControlProps): ReactElement {
  switch (controlOf(props.node)) {
    case 'slider':
      return <Slider {...props} />;
    case 'number':
      return <NumberEntry {...props} />;
    case 'checkbox':
      return <Checkbox {...props} />;
    case 'select':
      return <Select {...props} />;
    case 'color':
      return <ColorEntry {...props} />;
    case 'textarea':
      return <TextArea {...props} />;
    default:
      return <TextEntry {...props} />;
  }
}
