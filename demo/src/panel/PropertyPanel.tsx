/**
 * All code between the store and the widgets, for any contract and any number of properties. An editor needs only these
 * lines and its widgets; a test limits their number.
 */
import { memo, type ReactElement } from 'react';
import { useField, useFieldsAt } from 'sharelite/forms/react';
import { useList, useStatus } from 'sharelite/react';
import { usePanel, useReadOnly } from '../app/context';
import { changedIn } from '../scene/fields';
import { Control, Select, type ControlProps } from './controls';
import { ChangedCount, FieldRow, Form, type Filter, type Place } from './Form';

export function PropertyPanel({ path, filter }: { path: string; filter: Filter }): ReactElement | null {
  const node = useFieldsAt(path);
  return node ? <Form node={node} path={path} filter={filter} parts={PARTS} /> : null;
}

const Property = memo(function Property({
  path,
  name,
  changedOnly,
}: Place & { changedOnly: boolean }): ReactElement | null {
  const { editing, people } = usePanel();
  const [state, field] = useField(path, { write: editing.write, presence: people.presence });
  const { user } = useStatus();
  const readOnly = useReadOnly();
  if (!state.node || (changedOnly && !state.changed)) return null;
  const props = { state: readOnly ? { ...state, readOnly } : state, node: state.node, field, name, user, editing };
  return (
    <FieldRow {...props} people={people.among(state.editors)}>
      {state.node.references ? <Reference {...props} /> : <Control {...props} />}
    </FieldRow>
  );
});

function Reference(props: ControlProps): ReactElement {
  return <Select {...props} rows={useList(props.node.references!)} />;
}

const Changed = memo(function Changed({ path }: Place): ReactElement {
  const [{ value, node }] = useField(path);
  return <ChangedCount count={node ? changedIn(node, value) : 0} />;
});

const PARTS = { Property, Changed };
