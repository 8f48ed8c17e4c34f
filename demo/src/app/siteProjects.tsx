/** Sites as projects of the server. Their `meta` has `chineseTitle`, `thumbnail` and the id of a fork's `origin`. */
import type { ReactElement } from 'react';
import { openStoreOn, type Project } from 'sharelite';
import { t } from '../language';
import { platform, projects } from '../network';
import { clientOptions } from '../signIn';
import type { Names } from '../site/rows';
import { Dialog } from './controls';

export const CONTRACT = 'building-site';

export const namesOf = ({ title, meta }: Project): Names => ({
  name: title,
  chineseName: typeof meta.chineseTitle === 'string' ? meta.chineseTitle : '',
});

export const setTitle = ({ id, meta }: Project, { name, chineseName }: Names): Promise<Project> =>
  projects.update(id, { title: name, meta: { ...meta, chineseTitle: chineseName } });

/** The name is a part of the document. The project's title is a copy of it, for lists. */
export async function rename(project: Project, names: Names): Promise<Project> {
  const store = await openStoreOn({ ...clientOptions, project: project.id }, platform);
  const outcome = await store.set('site', { ...names }).confirmed.finally(() => store.close());
  if (outcome.kind === 'rejected') throw outcome.rejection;
  return setTitle(project, names);
}

export async function fork(origin: string, names: Names, version?: number): Promise<Project> {
  const { meta } = await projects.get(origin);
  const options = { title: names.name, meta: { ...meta, origin }, ...(version && { version }) };
  return rename(await projects.fork(origin, options), names);
}

export const namesOfCopy = ({ name, chineseName }: Names): Names => ({
  name: `${name.slice(0, 190)} (copy)`,
  chineseName: chineseName && `${chineseName.slice(0, 190)}（副本）`,
});

interface Props {
  title: string;
  names?: Names;
  onSubmit(names: Names): Promise<unknown>;
}

export function NameDialog({ title, names, onSubmit }: Props): ReactElement {
  const read = (form: FormData): Names => ({
    name: String(form.get('name')).trim(),
    chineseName: String(form.get('chineseName')).trim(),
  });
  return (
    <Dialog title={title} submit={t('Save')} onSubmit={(form) => onSubmit(read(form))}>
      <label>
        {t('Name')}
        <input className="input" name="name" defaultValue={names?.name} maxLength={200} pattern=".*\S.*" required />
      </label>
      <label>
        {t('Name on Chinese pages (optional)')}
        <input className="input" name="chineseName" defaultValue={names?.chineseName} maxLength={200} />
      </label>
    </Dialog>
  );
}
