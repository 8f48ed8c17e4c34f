/** One line of the form: title, input, reset button, other editors and messages. */
'use client';

import { memo, useEffect, useId, type CSSProperties, type ReactElement } from 'react';
import type { Conflict, Tree } from '../api.js';
import { sameTree } from '../bindings/same.js';
import type { Editor } from '../forms/bind-field.js';
import type { FieldNode } from '../forms/fields.js';
import type { ErrorLike } from '../zh.js';
import { IconButton } from './icon.js';
import { PropertyInput } from './inputs.js';
import { unitOf } from '../forms/input-kind.js';
import { propertiesIn, type Property, type Vector } from './layout.js';
import { NumberInput } from './number-inputs.js';
import { useLive, usePanel } from './panel-context.js';
import type { PanelTexts } from './panel-texts.js';
import { isWithin, pathOf, setValue, stateOf, type Rows } from './rows.js';
import { INPUT_ERROR } from './panel-session.js';

/** These inputs need the whole width. */
const WIDE = new Set(['numbers', 'file', 'bytes', 'json', 'sharedText', 'textarea']);

const PICKED = new Set(['switch', 'choice', 'reference', 'file', 'bytes']);

export const Field = memo(function Field({
  rows,
  part,
  placeholder,
}: {
  rows: Rows;
  part: Property | Vector;
  placeholder?: string | undefined;
}): ReactElement {
  const { session, texts } = usePanel();
  const id = useId();
  const { node } = part;
  const properties = propertiesIn(part);
  const states = useLive(() => properties.map((property) => stateOf(rows, property)));
  const path = pathOf(rows, part);
  const isVector = part.kind === 'vector';
  const resettable = properties.filter((_, at) => states[at]!.changed && !states[at]!.readOnly);
  const canReset = resettable.length > 0 && properties[0]!.input !== 'sharedText';
  const errors = states.flatMap((state) => state.errors);
  const unit = isVector || part.input === 'numbers' ? (unitOf(node) ?? unitOf(properties[0]!.node)) : undefined;
  // Browsers report no blur for an element that is removed.
  useEffect(() => () => void (isWithin(session.focused ?? '', path) && session.focus(undefined)), [session, path]);

  const inputOf = (at: number) => ({
    rows,
    property: properties[at]!,
    state: states[at]!,
    placeholder,
    attributes: {
      id: `${id}-${at}`,
      'aria-label': isVector ? `${node.title} ${properties[at]!.node.title}` : node.title,
      'aria-invalid': states[at]!.errors.length > 0,
      'aria-describedby': `${id}-notes`,
    },
  });

  function onBlur(): void {
    session.focus(undefined);
    // These show the stored value again, so the user has nothing to correct before OK.
    if (!rows.isNew && !isVector && PICKED.has(part.input)) session.setProblem(path, undefined);
  }

  function reset(): void {
    const initial = ({ leaf }: Property): Tree => leaf.storedDefault ?? null;
    for (const state of states) session.setProblem(state.path, undefined);
    setValue(rows, part, () =>
      isVector ? Object.fromEntries(resettable.map((one) => [one.node.name, initial(one)])) : initial(part),
    );
    // The button disappears.
    document.getElementById(`${id}-0`)?.focus();
  }

  return (
    <div
      className="sl-field"
      data-path={path}
      data-wide={isVector || WIDE.has(part.input) || undefined}
      data-pair={(isVector && properties.length === 2) || undefined}
      data-changed={states.some((state) => state.changed) || undefined}
      data-drafted={states.some((state) => state.drafted) || undefined}
      onFocus={isVector ? undefined : () => session.focus(path)}
      onBlur={onBlur}
    >
      <div className="sl-title">
        <label htmlFor={`${id}-0`} title={node.description ?? node.title}>
          {node.title}
        </label>
        {unit && <span className="sl-hint">{unit}</span>}
        {rows.isNew && !isVector && node.required && part.leaf.default === undefined && !placeholder && (
          <span aria-hidden>*</span>
        )}
        {states
          .flatMap((state) => state.editors)
          .map((editor) => (
            <EditorBadge key={editor.client} editor={editor} />
          ))}
      </div>
      <div className="sl-input">
        {isVector ? (
          <div className="sl-vector">
            {properties.map((axis, at) => (
              <div
                key={axis.name}
                data-path={states[at]!.path}
                title={axis.node.title}
                onFocus={() => session.focus(states[at]!.path)}
              >
                <NumberInput {...inputOf(at)} axis={axis.node.name.toUpperCase()} />
              </div>
            ))}
          </div>
        ) : (
          <PropertyInput {...inputOf(0)} />
        )}
      </div>
      {canReset && <IconButton icon="reset" label={texts.reset(node.title)} title={texts.resetHint} onClick={reset} />}
      <div className="sl-notes" id={`${id}-notes`}>
        {node.description && <span hidden>{node.description}</span>}
        {errors[0] && (
          <p className="sl-error" role="alert">
            {messageOf(errors[0], texts)}
          </p>
        )}
        {states.map(
          ({ path: at, conflicts }, index) =>
            conflicts.length > 0 && (
              <ConflictNote
                key={at}
                conflicts={conflicts}
                node={properties[index]!.node}
                place={isVector ? properties[index]!.node.title : undefined}
              />
            ),
        )}
      </div>
    </div>
  );
});

export function messageOf(error: ErrorLike, texts: PanelTexts): string {
  return error.code === INPUT_ERROR ? error.message : texts.error(error);
}

function EditorBadge({ editor }: { editor: Editor }): ReactElement {
  const { texts } = usePanel();
  const name = editor.name ?? editor.user ?? texts.anotherUser;
  const label = texts.isEditing(name);
  const style: CSSProperties = editor.color ? { background: editor.color, color: contrastTo(editor.color) } : {};
  return (
    <b className="sl-editor" role="img" aria-label={label} title={label} style={style}>
      {[...name][0]?.toUpperCase()}
    </b>
  );
}

/** Black or white, by the relative luminance of WCAG 2. */
function contrastTo(color: string): string {
  const channel = (at: number): number => (parseInt(color.slice(at, at + 2), 16) / 255) ** 2.2;
  return 0.2126 * channel(1) + 0.7152 * channel(3) + 0.0722 * channel(5) > 0.18 ? '#000' : '#fff';
}

const MAX_VALUE_LENGTH = 80;

/** Another user has changed what the draft changes. With several rows, it shows the first value and resolves all. */
export function ConflictNote({
  conflicts,
  node,
  place,
}: {
  conflicts: readonly Conflict[];
  node: FieldNode | undefined;
  place?: string | undefined;
}): ReactElement {
  const { session, texts } = usePanel();
  const { theirs, by, byName } = conflicts[0]!;
  const name = byName ?? by ?? texts.anotherUser;
  const text =
    node?.choices?.find((choice) => sameTree(choice.value, theirs))?.title ??
    (typeof theirs === 'object' && theirs !== null ? '…' : String(theirs ?? texts.none));
  const value = text.length > MAX_VALUE_LENGTH ? `${text.slice(0, MAX_VALUE_LENGTH)}…` : text;
  const paths = conflicts.map(({ path }) => path);
  const isOwn = by !== undefined && by === session.store.status.user;
  const button = (which: 'mine' | 'theirs', label: string): ReactElement => (
    <button
      type="button"
      className="sl-button"
      onClick={({ currentTarget }) => {
        const field = currentTarget.closest('.sl-field')?.querySelector<HTMLElement>('input, select, textarea');
        (field ?? currentTarget.closest<HTMLElement>('.sharelite-panel'))?.focus();
        session.run(conflicts[0]!.path, () => session.draft?.resolve(paths, which));
      }}
    >
      {label}
    </button>
  );
  return (
    <div className="sl-conflict" role="status">
      <p>
        {place && <b>{place} </b>}
        {node?.kind === 'object'
          ? texts.theyChangedRow(name)
          : isOwn
            ? texts.youChanged(value)
            : texts.theyChanged(name, value)}
      </p>
      {button('mine', texts.keepMine)}
      {button('theirs', texts.takeTheirs)}
    </div>
  );
}
