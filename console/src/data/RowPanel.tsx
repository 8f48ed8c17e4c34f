/** The form of a row, generated from the contract. */
import { Fragment, useId, useLayoutEffect, useState, type ReactNode } from 'react';
import { newId, StoreError, type Key, type Store, type Tree, type ValidationError } from 'sharelite';
import { useField } from 'sharelite/forms/react';
import { DraftProvider, StoreProvider, useDraft, useRow } from 'sharelite/react';
import { listPath, pointerOf, quoted, type Branch, type Leaf, type Table } from '../app/clientInternals';
import { fieldError, formatBytes, t } from '../app/text';
import { RowHistory } from '../history/changes';
import { useProject } from '../project/context';
import { Switcher } from '../ui/controls';
import { Dialog, Form } from '../ui/Dialog';
import { ErrorMessage, notify } from '../ui/messages';
import { Input, isEditable, type InputProps } from './Input';
import { cellValue, equalTo, rowsHref, type Row } from './rows';
import { fromText, inDisplayOrder, parseJson, propertyPath, toText, typeName } from './values';

export function RowPanel({ table, row, store, onClose }: { table: Table; row: Row; store: Store | undefined; onClose: () => void }) {
  const [tab, setTab] = useState<'Properties' | 'History'>('Properties');
  const canEdit = store && table.root.leaves.some((leaf) => store.canWrite(propertyPath(row.path, leaf)));
  const links = <Backlinks table={table} row={row} onFollow={onClose} />;
  return (
    <Dialog className="panel" title={table.singleton ? table.name : `${table.name} / ${row.key.join(', ')}`} onClose={onClose}>
      <Switcher options={['Properties', 'History']} value={tab} onChange={setTab} />
      <div className="tab" hidden={tab !== 'Properties'}>
        {canEdit ? <StoreProvider store={store}><EditForm table={table} row={row}>{links}</EditForm></StoreProvider>
          : <div className="fields"><Fields table={table} branch={table.root} render={(leaf) => <StoredField table={table} leaf={leaf} row={row} />} />{links}</div>}
      </div>
      {tab === 'History' && <div className="fields"><RowHistory table={table} rowKey={row.key} /></div>}
    </Dialog>
  );
}

function EditForm({ table, row, children }: { table: Table; row: Row; children: ReactNode }) {
  const { draft, begin, save } = useDraft(row.path);
  const exists = useRow(row.path) !== undefined;
  useLayoutEffect(() => void begin(), [begin]);
  return (
    <Form action={t('Save')} disabled={!exists} onSubmit={() => save({ missing: 'reject' })}>
      {!exists && <ErrorMessage error={{ message: t('This row was deleted. You can restore it from its history.') }} />}
      <DraftProvider draft={draft}>
        <Fields table={table} branch={table.root} render={(leaf) => (leaf.type === 'BLOB' ? <StoredField table={table} leaf={leaf} row={row} /> : <DraftField table={table} leaf={leaf} path={propertyPath(row.path, leaf)} />)} />
      </DraftProvider>
      {children}
    </Form>
  );
}

function StoredField({ table, leaf, row }: { table: Table; leaf: Leaf; row: Row }) {
  const cell = row.cells.get(leaf.column);
  const text = leaf.type !== 'BLOB' ? toText(cellValue(leaf, cell), leaf) : typeof cell === 'number' ? formatBytes(cell) : toText(cell);
  return <Field table={table} leaf={leaf} text={text} readOnly />;
}

function DraftField({ table, leaf, path }: { table: Table; leaf: Leaf; path: string }) {
  const [{ value, errors, conflict, readOnly }, field] = useField<Tree>(path);
  const [typed, setTyped] = useState<{ text: string; error?: string }>();
  const error = typed?.error ?? fieldError(errors[0]);
  const onText = (text: string) => {
    try {
      field.set(fromText(text, leaf));
      setTyped({ text });
    } catch (failure) {
      setTyped({ text, error: (failure as Error).message });
    }
  };
  return (
    <Field table={table} leaf={leaf} text={typed?.text ?? toText(value, leaf)} error={error} readOnly={readOnly || !isEditable(table, leaf, value)} onText={onText} onBlur={() => error ?? setTyped(undefined)}>
      {conflict && (
        <p className="notice warning row spread" role="status">
          {t('{user} has changed this to “{value}”.', { user: conflict.by ?? t('Another user'), value: toText(conflict.theirs, leaf) })}
          <button type="button" onClick={() => { field.resolve('theirs'); setTyped(undefined); }}>{t('Use their value')}</button>
        </p>
      )}
    </Field>
  );
}

/** Not a draft, because a row cannot exist before it has its key. */
export function NewRowPanel({ table, parent, store, onClose }: { table: Table; parent: Key; store: Store; onClose: () => void }) {
  const { schema } = useProject();
  const isReference = schema.info.get(table.name)!.references.some(({ columns }) => columns.includes(table.own[0]!));
  const generated = table.own.length === 1 && !isReference ? table.root.leaves.find(({ column }) => column === table.own[0]) : undefined;
  // A right such as `comment@author` applies only to rows that name the user.
  const owners = (store.status.edits ?? []).filter((edit) => edit.startsWith(`${table.name}@`)).map((edit) => edit.slice(table.name.length + 1));
  const [texts, setTexts] = useState(() => new Map(owners.map((column) => [column, store.status.user ?? ''])));
  const [errors, setErrors] = useState<ValidationError[]>([]);
  const [lists, setLists] = useState(new Map<Table, string>());

  const insert = () => store.transact((transaction) => {
    const newKey = ({ column, type }: Leaf) => (type === 'INTEGER' ? transaction.query(`SELECT coalesce(max(${quoted(column)}), 0) + 1 AS id FROM ${quoted(table.name)}`)[0]!.id! : newId());
    const treeOf = (branch: Branch): Record<string, Tree> => Object.fromEntries([...branch.properties].flatMap(([name, node]): [string, Tree][] => {
      if (node.kind === 'branch') return [[name, treeOf(node)]];
      if (node.kind === 'list') return [[name, parseJson(lists.get(node.table) || '[]')]];
      const text = texts.get(node.column);
      if (node === generated && !text) return [[name, newKey(node)]];
      return text === undefined ? [] : [[name, fromText(text, node)]];
    }));
    transaction.insert(listPath(table, parent), treeOf(table.root));
  });
  const submit = () => {
    try {
      insert();
      notify(t('Row added.'));
    } catch (error) {
      if (error instanceof StoreError) setErrors(error.errors);
      throw error;
    }
  };
  const setText = (name: string, text: string) => {
    setTexts(new Map(texts).set(name, text));
    setErrors([]);
  };
  return (
    <Dialog className="panel" title={t('New row in {table}', { table: table.name })} onClose={onClose}>
      <Form action={t('Add row')} onSubmit={submit}>
        <Fields table={table} branch={table.root} render={(leaf) => leaf.column !== table.order && (
          <Field table={table} leaf={leaf} text={texts.get(leaf.column) ?? toText(leaf.default, leaf)} onText={(text) => setText(leaf.column, text)}
            error={fieldError(errors.find(({ pointer }) => pointer === pointerOf(leaf.column)))}>
            {leaf === generated && <small className="soft">{t('Leave it empty to generate a key.')}</small>}
          </Field>
        )} />
        {table.children.filter((list) => list.table.minimum > 0).map(({ name, table: child }) => (
          <label key={child.name}>{t('{list}: at least {n} as a JSON array', { list: name, n: child.minimum })}
            <textarea className="code" rows={4} onChange={({ target }) => setLists(new Map(lists).set(child, target.value))}
              placeholder={`[{${((child.root.schema.required ?? []) as string[]).map((name) => `"${name}": …`).join(', ')}}]`} />
          </label>
        ))}
      </Form>
    </Dialog>
  );
}

function Fields({ table, branch, render }: { table: Table; branch: Branch; render: (leaf: Leaf) => ReactNode }) {
  const nodes = [...branch.properties.values()];
  return (
    <>
      {inDisplayOrder(table, nodes.filter((node) => node.kind === 'leaf')).map((leaf) => <Fragment key={leaf.name}>{render(leaf)}</Fragment>)}
      {nodes.filter((node) => node.kind === 'branch').map((node) => <fieldset key={node.name}><legend>{node.name}</legend><Fields table={table} branch={node} render={render} /></fieldset>)}
    </>
  );
}

function Field({ children, ...input }: InputProps) {
  const id = useId(), { leaf, error } = input;
  const { title, description } = leaf.schema as { title?: string; description?: string };
  const hints = [title?.toLowerCase() !== leaf.name.toLowerCase() && title, typeName(leaf), leaf.required && t('required')];
  return (
    <div className="field">
      <div className="row spread"><label htmlFor={id}>{leaf.name}</label><small className="soft">{hints.filter(Boolean).join(' · ')}</small></div>
      <Input {...input} id={id} aria-describedby={`${id}-hint`} />
      <small id={`${id}-hint`} className={error ? 'error' : 'soft'}>{error ?? description}</small>
      {children}
    </div>
  );
}

function Backlinks({ table, row, onFollow }: { table: Table; row: Row; onFollow: () => void }) {
  const { project, schema } = useProject();
  const links = [...schema.info.values()].flatMap(({ name, references }) => references
    .filter((reference) => reference.table === table.name && !reference.columns[0]!.startsWith('_parent.'))
    .map(({ columns, target }) => ({ label: `${name}.${columns.join(', ')}`, to: rowsHref(project.id, name, equalTo(columns, target.map((column) => row.cells.get(column)))) })));
  return links.length > 0 && <p className="row"><span className="soft">{t('Referenced by')}</span>{links.map(({ label, to }) => <a key={label} className="chip" href={to} onClick={onFollow}>{label} →</a>)}</p>;
}
