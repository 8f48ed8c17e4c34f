/** The form of a row, generated from the contract. */
import {
  Fragment,
  lazy,
  Suspense,
  useEffect,
  useId,
  useLayoutEffect,
  useMemo,
  useRef,
  useState,
  type ReactNode,
} from 'react';
import { StoreError, type Key, type Tree, type ValidationError } from 'sharelite';
import type { Field as BoundField } from 'sharelite/forms';
import { useField } from 'sharelite/forms/react';
import { DraftProvider, StoreProvider, useDraft, useRow } from 'sharelite/react';
import { listPath, pointerOf, quoted, type Branch, type Leaf, type OnDemandStore, type Table } from 'sharelite/tables';
import { runSql } from '../app/api';
import { fieldError, t, userLabel } from '../app/text';
import { RowHistory } from '../history/changes';
import { useProject } from '../project/context';
import { Switcher } from '../ui/controls';
import { Dialog, Form } from '../ui/Dialog';
import { attempt, ErrorMessage, Loading, notify } from '../ui/messages';
import { Binary, isBinary, sizeOf } from './Binary';
import { insertsOf, updateOf, useLoadedRows } from './editing';
import { Input, type InputProps } from './Input';
import { keyGenerator } from './newKeys';
import { cellValue, equalTo, rowsHref, whereKey, type Row } from './rows';
import { fromText, inDisplayOrder, isAsset, parseJson, propertyPath, toText, typeName } from './values';

const FileInput = lazy(async () => ({ default: (await import('../files/FileInput')).FileInput }));

interface RowProps {
  table: Table;
  row: Row;
}

export function RowPanel({
  table,
  row,
  onDemand,
  at,
  onClose,
}: RowProps & { onDemand: OnDemandStore | undefined; at: number | undefined; onClose: () => void }) {
  const [tab, setTab] = useState<'Properties' | 'History'>('Properties');
  // biome-ignore lint/correctness/useExhaustiveDependencies: `row.id` is the key as text, which survives a refetch.
  const keys = useMemo(() => [row.key], [row.id]);
  const loadError = useLoadedRows(onDemand, table, keys);
  // The form keeps its draft while the store loads the row again.
  const [editor, setEditor] = useState<OnDemandStore>();
  if (
    !editor &&
    onDemand?.has(table.name, row.key) &&
    table.root.leaves.some((leaf) => onDemand.store.canWrite(propertyPath(row.path, leaf)))
  )
    setEditor(onDemand);
  const links = <Backlinks table={table} row={row} at={at} onFollow={onClose} />;
  return (
    <Dialog
      className="panel"
      title={table.singleton ? table.name : `${table.name} / ${row.key.join(', ')}`}
      onClose={onClose}
    >
      <Switcher options={['Properties', 'History']} value={tab} onChange={setTab} />
      <ErrorMessage error={loadError} />
      <div className="tab" hidden={tab !== 'Properties'}>
        {editor ? (
          <StoreProvider store={editor.store}>
            <EditForm table={table} row={row} onDemand={editor}>
              {links}
            </EditForm>
          </StoreProvider>
        ) : (
          <div className="fields">
            <Fields
              table={table}
              branch={table.root}
              render={(leaf) => <StoredField table={table} leaf={leaf} row={row} at={at} />}
            />
            {links}
          </div>
        )}
      </div>
      {tab === 'History' && (
        <div className="fields">
          <RowHistory table={table} rowKey={row.key} />
        </div>
      )}
    </Dialog>
  );
}

function EditForm({ table, row, onDemand, children }: RowProps & { onDemand: OnDemandStore; children: ReactNode }) {
  const { draft, begin, save } = useDraft(row.path);
  const isDeleted = useRow(row.path) === undefined && onDemand.has(table.name, row.key);
  const [fields] = useState(new Set<BoundField<Tree>>());
  useLayoutEffect(() => void begin(), [begin]);
  const submit = async () => {
    // Inputs may still wait for the rows that they refer to.
    await onDemand.loadRows(table.name, [row.key]);
    const [error] = [...fields].flatMap((field) => field.get().errors);
    if (error) throw new StoreError(error.code ?? 'invalid', error.message, [error]);
    save({ missing: 'reject' });
  };
  return (
    <Form action={t('Save')} disabled={isDeleted} onSubmit={submit}>
      {isDeleted && (
        <ErrorMessage error={{ message: t('This row was deleted. You can restore it from its history.') }} />
      )}
      <DraftProvider draft={draft}>
        <Fields
          table={table}
          branch={table.root}
          render={(leaf) => <DraftField table={table} leaf={leaf} row={row} onDemand={onDemand} fields={fields} />}
        />
      </DraftProvider>
      {children}
    </Form>
  );
}

function StoredField({ table, leaf, row, at }: RowProps & { leaf: Leaf; at: number | undefined }) {
  const cell = row.cells.get(leaf.column);
  const binary = isBinary(leaf, cell) && (
    <Binary table={table} leaf={leaf} size={sizeOf(cell)} stored={{ key: row.key, at }} />
  );
  return <Field table={table} leaf={leaf} text={toText(cellValue(leaf, cell), leaf)} binary={binary} readOnly />;
}

function DraftField({
  table,
  leaf,
  row,
  onDemand,
  fields,
}: RowProps & { leaf: Leaf; onDemand: OnDemandStore; fields: Set<BoundField<Tree>> }) {
  const [{ value, errors, conflict, drafted, readOnly }, field] = useField<Tree>(propertyPath(row.path, leaf));
  /** `isWaiting`: for the rows that decide whether the text is valid. */
  const [typed, setTyped] = useState<{ text: string; error?: string; isWaiting?: boolean }>();
  const latest = useRef<string>(undefined);
  useEffect(() => {
    fields.add(field);
    return () => void fields.delete(field);
  }, [fields, field]);
  const error = typed?.isWaiting ? undefined : (typed?.error ?? fieldError(errors[0]));
  // Without its draft, a field would write into the store.
  const set = (next: Tree) => fields.has(field) && field.set(next);
  const onText = (text: string) =>
    attempt(async () => {
      latest.current = text;
      let next: Tree;
      try {
        next = fromText(text, leaf);
      } catch (failure) {
        return setTyped({ text, error: (failure as Error).message });
      }
      setTyped({ text, isWaiting: true });
      await onDemand.prepare([updateOf(table, row.key, leaf, next)]).finally(() => {
        if (latest.current !== text) return;
        set(next);
        setTyped({ text });
      });
    });
  const isLocked = readOnly || table.key.includes(leaf.column);
  const binary = isBinary(leaf, value) && (
    <Binary
      table={table}
      leaf={leaf}
      size={sizeOf(value)}
      stored={drafted ? undefined : { key: row.key, at: undefined }}
      onUpload={isLocked ? undefined : set}
    />
  );
  return (
    <Field
      table={table}
      leaf={leaf}
      text={typed?.text ?? toText(value, leaf)}
      error={error}
      readOnly={isLocked}
      binary={binary}
      onText={onText}
      onBlur={() => error ?? typed?.isWaiting ?? setTyped(undefined)}
    >
      {conflict && (
        <p className="notice warning row spread" role="status">
          {t('{user} has changed this to “{value}”.', {
            user: conflict.by ? userLabel(conflict.by, conflict.byName) : t('Another user'),
            value: binary ? '…' : toText(conflict.theirs, leaf),
          })}
          <button
            type="button"
            onClick={() => {
              field.resolve('theirs');
              setTyped(undefined);
            }}
          >
            {t('Use their value')}
          </button>
        </p>
      )}
    </Field>
  );
}

/** Not a draft, because a row cannot exist before it has its key. */
export function NewRowPanel({
  table,
  parent,
  onDemand,
  onClose,
}: {
  table: Table;
  parent: Key;
  onDemand: OnDemandStore;
  onClose: () => void;
}) {
  const { project, schema } = useProject();
  const { store } = onDemand;
  const isReference = schema.info.get(table.name)!.references.some(({ columns }) => columns.includes(table.own[0]!));
  const generated =
    table.own.length === 1 && !isReference
      ? table.root.leaves.find(
          (leaf) => leaf.column === table.own[0] && (leaf.type === 'INTEGER' || keyGenerator(leaf)),
        )
      : undefined;
  // A rule such as `"write": {"author": "$user"}` allows only rows that name the user.
  const owners = (store.status.rules?.[table.name]?.write[0] ?? []).flatMap((test) =>
    'in' in test && test.in.length === 1 && test.in[0] === store.status.user ? [test.column] : [],
  );
  const [texts, setTexts] = useState(() => new Map(owners.map((column) => [column, store.status.user ?? ''])));
  const [files, setFiles] = useState(new Map<string, Tree>());
  const [errors, setErrors] = useState<ValidationError[]>([]);
  const [lists, setLists] = useState(new Map<Table, string>());

  const newKey = async (leaf: Leaf): Promise<Tree> => {
    const { column, type } = leaf;
    if (type !== 'INTEGER') return keyGenerator(leaf)!();
    const sql = `SELECT coalesce(max(${quoted(column)}), 0) + 1 FROM ${quoted(table.name)} ${parent.length > 0 ? whereKey(table, parent) : ''}`;
    return (await runSql(project.id, [{ sql, params: parent }])).results[0]!.rows[0]![0]!;
  };
  const insert = async () => {
    const key = generated && !texts.get(generated.column) ? await newKey(generated) : undefined;
    const treeOf = (branch: Branch): Record<string, Tree> =>
      Object.fromEntries(
        [...branch.properties].flatMap(([name, node]): [string, Tree][] => {
          if (node.kind === 'branch') return [[name, treeOf(node)]];
          if (node.kind === 'list') return [[name, parseJson(lists.get(node.table) || '[]')]];
          const text = texts.get(node.column);
          const value =
            node === generated && key !== undefined
              ? key
              : text === undefined
                ? files.get(node.column)
                : fromText(text, node);
          return value === undefined ? [] : [[name, value]];
        }),
      );
    const tree = treeOf(table.root);
    await onDemand.prepare(insertsOf(table, parent, tree));
    store.transact((transaction) => void transaction.insert(listPath(table, parent), tree));
  };
  const submit = async () => {
    try {
      await insert();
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
  const binary = (leaf: Leaf) =>
    leaf.type === 'BLOB' && (
      <Binary
        table={table}
        leaf={leaf}
        size={sizeOf(files.get(leaf.column))}
        onUpload={(bytes) => setFiles((before) => new Map(before).set(leaf.column, bytes))}
      />
    );
  return (
    <Dialog className="panel" title={t('New row in {table}', { table: table.name })} onClose={onClose}>
      <Form action={t('Add row')} onSubmit={submit}>
        <Fields
          table={table}
          branch={table.root}
          render={(leaf) =>
            leaf.column !== table.order && (
              <Field
                table={table}
                leaf={leaf}
                text={texts.get(leaf.column) ?? toText(leaf.default ?? leaf.storedDefault, leaf)}
                binary={binary(leaf)}
                onText={(text) => setText(leaf.column, text)}
                error={fieldError(errors.find(({ pointer }) => pointer === pointerOf(leaf.column)))}
              >
                {leaf === generated && <small className="soft">{t('Leave it empty to generate a key.')}</small>}
              </Field>
            )
          }
        />
        {table.children
          .filter((list) => list.table.minimum > 0)
          .map(({ name, table: child }) => (
            <label key={child.name}>
              {t('{list}: at least {n} as a JSON array', { list: name, n: child.minimum })}
              <textarea
                className="code"
                rows={4}
                onChange={({ target }) => setLists(new Map(lists).set(child, target.value))}
                placeholder={`[{${((child.root.schema.required ?? []) as string[]).map((name) => `"${name}": …`).join(', ')}}]`}
              />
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
      {inDisplayOrder(
        table,
        nodes.filter((node) => node.kind === 'leaf'),
      ).map((leaf) => (
        <Fragment key={leaf.name}>{render(leaf)}</Fragment>
      ))}
      {nodes
        .filter((node) => node.kind === 'branch')
        .map((node) => (
          <fieldset key={node.name}>
            <legend>{node.name}</legend>
            <Fields table={table} branch={node} render={render} />
          </fieldset>
        ))}
    </>
  );
}

/** `binary` replaces the input. */
function Field({ children, binary, ...input }: InputProps & { binary: ReactNode }) {
  const id = useId();
  const { onDemand } = useProject();
  const { leaf, error } = input;
  const { title, description } = leaf.schema as { title?: string; description?: string };
  const hints = [
    title?.toLowerCase() !== leaf.name.toLowerCase() && title,
    typeName(leaf),
    leaf.required && t('required'),
  ];
  return (
    <div className="field">
      <div className="row spread">
        <label htmlFor={id}>{leaf.name}</label>
        <small className="soft">{hints.filter(Boolean).join(' · ')}</small>
      </div>
      {isAsset(leaf) && onDemand ? (
        <Suspense fallback={<Loading />}>
          <FileInput {...input} store={onDemand.store} aria-describedby={`${id}-hint`} />
        </Suspense>
      ) : (
        binary || <Input {...input} id={id} aria-describedby={`${id}-hint`} />
      )}
      <small id={`${id}-hint`} className={error ? 'error' : 'soft'}>
        {error ?? description}
      </small>
      {children}
    </div>
  );
}

function Backlinks({ table, row, at, onFollow }: RowProps & { at: number | undefined; onFollow: () => void }) {
  const { project, schema } = useProject();
  const links = [...schema.info.values()].flatMap(({ name, references }) =>
    references
      .filter((reference) => reference.table === table.name && !reference.columns[0]!.startsWith('_parent.'))
      .map(({ columns, target }) => ({
        label: `${name}.${columns.join(', ')}`,
        to: rowsHref(
          project.id,
          name,
          equalTo(
            columns,
            target.map((column) => row.cells.get(column)),
          ),
          at,
        ),
      })),
  );
  return (
    links.length > 0 && (
      <p className="row">
        <span className="soft">{t('Referenced by')}</span>
        {links.map(({ label, to }) => (
          <a key={label} className="chip" href={to} onClick={onFollow}>
            {label} →
          </a>
        ))}
      </p>
    )
  );
}
