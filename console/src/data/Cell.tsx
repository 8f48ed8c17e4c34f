import { useRef, useState, type KeyboardEvent } from 'react';
import type { Tree, Value } from 'sharelite';
import type { ErrorLike } from 'sharelite/zh';
import type { Leaf, OnDemandStore, Table } from 'sharelite/tables';
import { fieldError, t } from '../app/text';
import { useProject } from '../project/context';
import { attempt, notify, notifyError } from '../ui/messages';
import { Binary, isBinary, sizeOf } from './Binary';
import { CellInput } from './CellInput';
import { changeKey, setProperty } from './editing';
import { equalTo, rowsHref, type Row } from './rows';
import { columnField, columnTitle } from './titles';
import { PropertyValue, referencedRow } from './Value';
import { fromText, isBoolean, propertyPath, toText } from './values';

interface Props {
  table: Table;
  leaf: Leaf;
  row: Row;
  value: Tree | undefined;
  onDemand: OnDemandStore | undefined;
  at: number | undefined;
}

export function Cell({ table, leaf, row, value, onDemand, at }: Props) {
  const { project, schema, isEditor } = useProject();
  const title = columnTitle(table, leaf.column);
  const choices = columnField(table, leaf.column)?.choices;
  const cell = useRef<HTMLTableCellElement>(null);
  const [edit, setEdit] = useState<{ before: string; text: string; error?: string }>();
  /** While it is set, moving the focus must not save the input. */
  const isClosing = useRef(false);
  const isKey = table.key.includes(leaf.column);
  const hasBytes = isBinary(leaf, value);
  const canEdit =
    onDemand !== undefined &&
    leaf.schema.readOnly !== true &&
    (isKey ? isEditor && !hasBytes : onDemand.store.canWrite(propertyPath(row.path, leaf)));
  const isCheckbox = canEdit && isBoolean(leaf) && !isKey;
  const canType = canEdit && !isCheckbox && !hasBytes;

  const write = async (next: Tree) => {
    if (!onDemand) throw new Error(t('The contract is changing. Try again.'));
    if (!isKey) return setProperty(onDemand, table, row.key, leaf, next);
    await changeKey(project.id, schema, table, row.key, leaf.column, next as Value);
    notify(t('Changed the key and all references to it. To undo this, enter the old key.'));
  };
  const begin = () => {
    if (!canType || edit) return;
    isClosing.current = false;
    setEdit({ before: toText(value, leaf), text: toText(value, leaf) });
  };
  const save = async () => {
    if (isClosing.current) return;
    isClosing.current = true;
    try {
      if (edit!.text !== edit!.before) await write(fromText(edit!.text, leaf, choices));
      close();
    } catch (error) {
      const { code, message, errors } = error as ErrorLike;
      isClosing.current = false;
      if (cell.current) setEdit({ ...edit!, error: fieldError({ code, message, ...errors?.[0] }) });
      else notifyError(error as ErrorLike);
    }
  };
  const close = () => {
    isClosing.current = true;
    if (cell.current?.contains(document.activeElement)) cell.current.focus();
    setEdit(undefined);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    // Enter also confirms the characters of an input method. Safari reports that only with the key code.
    if (event.nativeEvent.isComposing || event.keyCode === 229) return;
    if (edit && event.key === 'Escape') close();
    else if (edit && event.key === 'Enter' && !event.shiftKey) void save();
    else if (!edit && canType && (event.key === 'Enter' || event.key === 'F2')) begin();
    else if (!edit && canEdit && !isKey && event.key === 'Delete') attempt(() => write(null));
    else return;
    event.preventDefault();
  };

  const target = referencedRow(schema, table, leaf.column, (column) =>
    column === leaf.column ? value : row.cells.get(column),
  );
  const shown = <PropertyValue table={table} leaf={leaf} value={value} target={target} at={at} />;
  return (
    <td
      ref={cell}
      data-column={leaf.column}
      className={edit && 'editing'}
      aria-readonly={!canEdit}
      onDoubleClick={begin}
      onKeyDown={onKeyDown}
    >
      {hasBytes ? (
        <Binary
          table={table}
          leaf={leaf}
          size={sizeOf(value)}
          stored={{ key: row.key, at }}
          onUpload={canEdit ? write : undefined}
          tabIndex={-1}
        />
      ) : isCheckbox ? (
        <input
          type="checkbox"
          tabIndex={-1}
          aria-label={title}
          checked={value === true}
          ref={(box) => {
            if (box) box.indeterminate = leaf.nullable && typeof value !== 'boolean';
          }}
          onChange={() => attempt(() => write(value !== true))}
        />
      ) : target ? (
        <a
          className="chip"
          tabIndex={-1}
          href={rowsHref(project.id, target.table.name, equalTo(target.columns, target.values), at)}
        >
          {shown} →
        </a>
      ) : (
        shown
      )}
      {edit && (
        <div className="cell-editor">
          <CellInput
            table={table}
            leaf={leaf}
            text={edit.text}
            aria-invalid={edit.error !== undefined}
            aria-label={title}
            onText={(text) => setEdit({ before: edit.before, text })}
            onBlur={save}
          />
          {edit.error && (
            <small className="error" role="alert">
              {edit.error}
            </small>
          )}
        </div>
      )}
    </td>
  );
}
