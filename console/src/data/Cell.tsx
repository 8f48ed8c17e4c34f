import { useRef, useState, type KeyboardEvent } from 'react';
import type { Store, Tree } from 'sharelite';
import type { ErrorLike } from 'sharelite/zh';
import type { Leaf, Table } from '../app/clientInternals';
import { fieldError, formatBytes } from '../app/text';
import { useProject } from '../project/context';
import { attempt } from '../ui/messages';
import { Input, isEditable, useReference } from './Input';
import { equalTo, rowsHref, type Row } from './rows';
import { fromText, isBoolean, propertyPath, toText } from './values';

interface Props { table: Table; leaf: Leaf; row: Row; value: Tree | undefined; store: Store | undefined; at: number | undefined }

export function Cell({ table, leaf, row, value, store, at }: Props) {
  const { project } = useProject();
  const reference = useReference(table, leaf);
  const cell = useRef<HTMLTableCellElement>(null);
  const [edit, setEdit] = useState<{ before: string; text: string; error?: string }>();
  /** Moving the focus back to the cell must not save the input. */
  const isClosing = useRef(false);
  const path = propertyPath(row.path, leaf);
  const canEdit = store !== undefined && isEditable(table, leaf, value) && store.canWrite(path);
  const canType = canEdit && !isBoolean(leaf);

  const begin = () => {
    isClosing.current = false;
    if (canType && !edit) setEdit({ before: toText(value, leaf), text: toText(value, leaf) });
  };
  const save = (): boolean => {
    try {
      if (!store) return false;
      if (edit!.text !== edit!.before) store.set(path, fromText(edit!.text, leaf));
      setEdit(undefined);
      return true;
    } catch (error) {
      const { code, message, errors } = error as ErrorLike;
      setEdit({ ...edit!, error: fieldError({ code, message, ...errors?.[0] }) });
      return false;
    }
  };
  const close = () => {
    isClosing.current = true;
    cell.current!.focus();
    setEdit(undefined);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    // Enter also confirms the characters of an input method. Safari reports that only with the key code.
    if (event.nativeEvent.isComposing || event.keyCode === 229) return;
    if (edit && event.key === 'Escape') close();
    else if (edit && event.key === 'Enter' && !event.shiftKey) { if (save()) close(); }
    else if (!edit && canType && (event.key === 'Enter' || event.key === 'F2')) begin();
    else if (!edit && canEdit && event.key === 'Delete') attempt(() => store.set(path, null));
    else return;
    event.preventDefault();
  };

  const target = reference?.columns.map((column) => (column === leaf.column ? value : row.cells.get(column)));
  return (
    <td ref={cell} data-column={leaf.column} className={edit && 'editing'} aria-readonly={!canEdit} onDoubleClick={begin} onKeyDown={onKeyDown}>
      {isBoolean(leaf) && canEdit ? <input type="checkbox" tabIndex={-1} aria-label={leaf.column} checked={value === true} onChange={() => attempt(() => store.set(path, store.get(path) !== true))} />
        : reference && target?.every((part) => part !== null && part !== undefined) ? <a className="chip" tabIndex={-1} href={rowsHref(project.id, reference.table, equalTo(reference.target, target), at)}>{toText(value)} →</a>
        : <ValueText value={leaf.type === 'BLOB' && typeof value === 'number' ? formatBytes(value) : value} leaf={leaf} />}
      {edit && (
        <div className="cell-editor">
          <Input table={table} leaf={leaf} text={edit.text} error={edit.error} aria-label={leaf.column} autoFocus onText={(text) => setEdit({ before: edit.before, text })} onBlur={() => isClosing.current || save()} />
          {edit.error && <small className="error" role="alert">{edit.error}</small>}
        </div>
      )}
    </td>
  );
}

export function ValueText({ value, leaf, limit = 300 }: { value: Tree | undefined; leaf?: Leaf; limit?: number }) {
  if (value === null || value === undefined) return <span className="null">NULL</span>;
  const text = toText(value, leaf);
  return (
    <span className={typeof value === 'number' || typeof value === 'bigint' ? 'value number' : 'value'}>
      {/^#[0-9a-f]{6}$/i.test(text) && <i className="swatch" style={{ background: text }} />}{text.length > limit ? `${text.slice(0, limit)}…` : text}
    </span>
  );
}
