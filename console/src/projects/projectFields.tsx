/** The fields that describe a project when it is created, imported, copied or edited. */
import { useId } from 'react';
import { useUser } from '../app/api';
import { t } from '../app/text';
import { Field, type ReadField } from '../ui/Dialog';
import {
  canCreateIn,
  DEFAULT_WORKSPACE,
  useWorkspaceLabel,
  useWorkspaces,
  WORKSPACE_PATTERN,
} from '../workspaces/workspaces';

export const readTitleAndName = (field: ReadField) => ({ title: field('title'), name: field('name') || null });

export function TitleAndName({
  title,
  name,
  canName = true,
}: {
  title?: string;
  name?: string | null;
  canName?: boolean;
}) {
  return (
    <>
      <label>
        {t('Title')}
        <input
          name="title"
          required
          autoComplete="off"
          defaultValue={title}
          onFocus={({ target }) => target.select()}
        />
      </label>
      <Field
        label={t('Name')}
        hint={t('Optional. Programs can open the project by this name instead of its ID. It must be unique.')}
      >
        {(control) => (
          <input {...control} name="name" autoComplete="off" defaultValue={name ?? ''} readOnly={!canName} />
        )}
      </Field>
    </>
  );
}

/** The field `workspace` of a new project. It is visible only if the user has a choice. */
export function WorkspaceField({ preferred = DEFAULT_WORKSPACE }: { preferred?: string }) {
  const user = useUser().data;
  const { names, isSimple } = useWorkspaces();
  const label = useWorkspaceLabel();
  const suggestions = useId();
  const choices = Object.keys(user?.workspaces ?? {}).filter((name) => canCreateIn(user, name));
  const initial = canCreateIn(user, preferred) ? preferred : choices[0];
  if (user?.admin ? isSimple : choices.length < 2) return <input type="hidden" name="workspace" value={initial} />;
  return (
    <label>
      {t('Workspace')}
      {user?.admin ? (
        <>
          <input name="workspace" required pattern={WORKSPACE_PATTERN} list={suggestions} defaultValue={initial} />
          <datalist id={suggestions}>
            {names.map((name) => (
              <option key={name} value={name} />
            ))}
          </datalist>
        </>
      ) : (
        <select name="workspace" defaultValue={initial}>
          {choices.map((name) => (
            <option key={name} value={name}>
              {label(name)}
            </option>
          ))}
        </select>
      )}
    </label>
  );
}
