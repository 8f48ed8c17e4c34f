/** The end of the panel: what is wrong with the draft, and Cancel and OK. */
'use client';

import type { MouseEvent, ReactElement } from 'react';
import { attempt, StoreError } from '../errors.js';
import { fieldsAt, rowLabel, type FieldNode } from '../forms/fields.js';
import { rowPath } from '../paths/build-paths.js';
import { ConflictNote, messageOf } from './field.js';
import { placeAt, propertiesIn, type Layout } from './layout.js';
import { NewRow } from './new-row.js';
import { useLive, usePanel, type Panel } from './panel-context.js';
import type { PropertyPanelProps } from './panel-props.js';
import { GENERAL, INPUT_ERROR } from './panel-session.js';
import { firstError, matcher, type Rows } from './rows.js';

const MAX_NOTICES = 3;

interface FooterProps extends Pick<PropertyPanelProps, 'onDone'> {
  rows: Rows | undefined;
  layout: Layout | undefined;
}

export function Footer({ rows, layout, onDone }: FooterProps): ReactElement {
  const { session, texts } = usePanel();
  const { isOpen, changes, conflicts, readOnly } = useLive(() => ({
    isOpen: (session.draft !== undefined || rows?.isNew === true) && !session.readOnly,
    changes: session.summary.changes.length,
    conflicts: session.summary.conflicts.length,
    readOnly:
      session.options.draft === undefined &&
      !!rows?.paths.length &&
      !layout?.parts.some((part) => [part, ...propertiesIn(part)].some((one) => rows.canWrite(one))),
  }));

  /** The buttons disappear with the draft, and would take the focus with them. */
  const press = (action: (panel: HTMLElement) => void | Promise<void>) => (event: MouseEvent<HTMLElement>) => {
    const panel = event.currentTarget.closest<HTMLElement>('.sharelite-panel')!;
    panel.focus({ preventScroll: true });
    session.run(GENERAL, () => action(panel));
  };

  async function save(panel: HTMLElement): Promise<void> {
    const reading = panel.querySelector<HTMLInputElement>('input[type="file"]:invalid');
    if (reading) throw new StoreError(INPUT_ERROR, reading.validationMessage);
    const isDraftValid = session.summary.errors.length === 0;
    const inserted = isDraftValid && rows instanceof NewRow ? await rows.insert() : undefined;
    if (!isDraftValid || [...session.problems.keys()].some((path) => path !== GENERAL)) {
      panel.querySelector<HTMLElement>('[aria-invalid="true"]')?.focus();
      throw new StoreError(INPUT_ERROR, texts.fixErrors);
    }
    session.save();
    session.changed();
    if (inserted === undefined) onDone?.('saved');
    else onDone?.('saved', inserted);
  }

  function cancel(): void {
    session.cancel();
    onDone?.('cancelled');
  }

  return (
    <>
      <Notices rows={rows} layout={layout} />
      {isOpen ? (
        <div className="sl-footer" data-open>
          <span role="status">
            {(changes > 0 || !rows?.isNew) && texts.changes(changes)}
            {conflicts > 0 && <b> {texts.conflicts(conflicts)}</b>}
          </span>
          <button type="button" className="sl-button" onClick={press(cancel)}>
            {texts.cancel}
          </button>
          <button type="button" className="sl-button" data-primary onClick={press(save)}>
            {texts.ok}
          </button>
        </div>
      ) : (
        readOnly && <div className="sl-footer">{texts.readOnly}</div>
      )}
    </>
  );
}

/** Rejections, lost edits, and the errors and conflicts that have no field in this form. */
function Notices({ rows, layout }: Omit<FooterProps, 'onDone'>): ReactElement {
  const panel = usePanel();
  const { session, texts } = panel;
  const { problem, rejection, errors, conflicts, lost } = useLive(() => {
    const { errors, conflicts, lost } = session.summary;
    const fields = rows && layout ? layout.parts.flatMap(propertiesIn).map((one) => matcher(rows, one)) : [];
    const hasNoField = ({ path }: { path?: string }): boolean => !fields.some((isHere) => isHere(path));
    const general = session.problems.get(GENERAL);
    const rejected = session.draft?.rejection;
    const isSolved = general?.code === INPUT_ERROR && session.problems.size === 1 && errors.length === 0;
    return {
      problem: general && !isSolved ? messageOf(firstError(general), texts) : undefined,
      rejection: rejected && texts.error(firstError(rejected)),
      errors: errors.filter(hasNoField),
      conflicts: conflicts.filter(hasNoField),
      lost,
    };
  });
  const hiddenCount = [errors, conflicts, lost].reduce((sum, { length }) => sum + Math.max(0, length - MAX_NOTICES), 0);
  return (
    <div className="sl-notices">
      {(problem ?? rejection) && (
        <div className="sl-notice" role="alert">
          <p className="sl-error">{texts.notSaved((problem ?? rejection)!)}</p>
          {problem && (
            <button type="button" className="sl-button" onClick={() => session.setProblem(GENERAL, undefined)}>
              {texts.dismiss}
            </button>
          )}
        </div>
      )}
      {errors.slice(0, MAX_NOTICES).map((error, at) => (
        <p key={at} className="sl-error" role="alert">
          {error.path && <b>{describe(panel, error.path)} </b>}
          {texts.error(error)}
        </p>
      ))}
      {conflicts.slice(0, MAX_NOTICES).map((conflict) => (
        <ConflictNote
          key={conflict.path}
          conflicts={[conflict]}
          node={nodeOf(panel, conflict.path)}
          place={describe(panel, conflict.path)}
        />
      ))}
      {lost.slice(0, MAX_NOTICES).map((edit) => (
        <div key={edit.path} className="sl-notice" role="alert">
          <p className="sl-error">
            <b>{describe(panel, edit.path)} </b>
            {edit.code === 'not_found' ? texts.lostRow : texts.error(edit)}
          </p>
          <button
            type="button"
            className="sl-button"
            onClick={() => session.run(GENERAL, () => session.draft?.revert(edit.path))}
          >
            {texts.discard}
          </button>
        </div>
      ))}
      {hiddenCount > 0 && <p className="sl-hint">{texts.more(hiddenCount)}</p>}
    </div>
  );
}

function nodeOf({ document, language }: Panel, path: string): FieldNode | undefined {
  return attempt(() => fieldsAt(document, path, language), true);
}

/** A place in the user's words: the label of its row, and its title. */
function describe(panel: Panel, path: string): string {
  const place = placeAt(panel.document, path);
  if (place === undefined) return path;
  const { title } = nodeOf(panel, path)!;
  if (place.kind === 'list') return title;
  const row = rowPath(place.table, place.key);
  const node = nodeOf(panel, row)!;
  const label =
    rowLabel(
      node,
      attempt(() => panel.session.store.get(row)),
    ) ?? node.title;
  return place.kind === 'row' ? label : `${label} › ${title}`;
}
