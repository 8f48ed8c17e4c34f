/** Shows what a role sees: the file that the server would give to such a user, opened in the page. */
import { useQuery } from '@tanstack/react-query';
import { useEffect, useMemo, useState } from 'react';
import { parameterText, readParameter, type ContractRole, type GrantedRole } from 'sharelite/projects';
import { openDatabaseFile, quoted, type DatabaseFile } from 'sharelite/tables';
import { projectsClient, requestFile, type SqlResult } from '../app/api';
import { formatList, formatTime, t, userLabel } from '../app/text';
import { SqlEditor } from '../sql/SqlEditor';
import { MAX_ROWS, Result } from '../sql/SqlPage';
import { requestsOf } from '../sql/statements';
import { Empty, ErrorMessage, Loading } from '../ui/messages';
import { useProject } from './context';
import { roleLabel } from './roles';

/** With an empty `user`, no row matches `$user`. */
interface Viewpoint extends GrantedRole {
  user: string;
}
/** An existing member or link. */
interface Holder extends Viewpoint {
  id: string;
  label: string;
}

export function ViewAsPage() {
  const { project, schema } = useProject();
  const roles = useQuery({
    queryKey: ['roles', project.id, schema.hash],
    queryFn: () => projectsClient().roles(project.id),
  });
  const holders = useQuery({
    queryKey: ['holders', project.id],
    queryFn: () => loadHolders(project.id),
    enabled: project.role === 'owner',
  });
  const [viewpoint, setViewpoint] = useState<Viewpoint>();
  if (!roles.data) return roles.error ? <ErrorMessage error={roles.error} /> : <Loading />;
  if (roles.data.length === 0 && !holders.data?.some(({ role }) => typeof role !== 'string')) {
    return (
      <Empty icon="eye" title={t('This contract has no roles')}>
        <p>{t('Roles in x-access let users see and edit only a part of a project.')}</p>
      </Empty>
    );
  }
  return (
    <div className="page full">
      <ViewpointForm key={schema.hash} roles={roles.data} holders={holders.data ?? []} onShow={setViewpoint} />
      <ErrorMessage error={holders.error} />
      {viewpoint && <Preview viewpoint={viewpoint} />}
    </div>
  );
}

async function loadHolders(project: string): Promise<Holder[]> {
  const projects = projectsClient();
  const [members, links] = await Promise.all([projects.members(project).list(), projects.links(project).list()]);
  return [
    ...members.map((member) => ({
      ...member,
      id: `member ${member.user}`,
      label: userLabel(member.user, member.name),
    })),
    ...links.map((link) => ({ ...link, user: '', label: t('Link of {time}', { time: formatTime(link.created) }) })),
  ];
}

function ViewpointForm({
  roles,
  holders,
  onShow,
}: {
  roles: ContractRole[];
  holders: Holder[];
  onShow: (viewpoint: Viewpoint) => void;
}) {
  const [role, setRole] = useState(roles[0]);
  const [holder, setHolder] = useState<Holder>();
  const [user, setUser] = useState('');
  const [typed, setTyped] = useState(new Map<string, string>());
  const [error, setError] = useState<Error>();
  const pick = (picked: Holder | undefined) => {
    setHolder(picked);
    setError(undefined);
    if (!picked) return;
    onShow({ ...picked });
    // The form starts from these values when the user goes back to choosing a role.
    const found = roles.find(({ name }) => name === picked.role);
    if (!found) return;
    setRole(found);
    setUser(picked.user);
    setTyped(new Map(found.parameters.map((each) => [each.name, parameterText(each, picked.parameters[each.name])])));
  };
  const chosen = ({ name, parameters }: ContractRole): Viewpoint => {
    const values = parameters.map((each) => [each.name, readParameter(each, typed.get(each.name) ?? '')]);
    return { role: name, parameters: Object.fromEntries(values), user: user.trim() };
  };
  const show = () => {
    try {
      onShow(holder ? { ...holder } : chosen(role!));
      setError(undefined);
    } catch (problem) {
      setError(problem as Error);
    }
  };
  return (
    <>
      <form
        className="row viewpoint"
        onSubmit={(event) => {
          event.preventDefault();
          show();
        }}
      >
        {holders.length > 0 && (
          <label>
            {t('Member or link')}
            <select
              value={holder?.id ?? ''}
              onChange={({ target }) => pick(holders.find(({ id }) => id === target.value))}
            >
              <option value="">{t('None')}</option>
              {holders.map(({ id, label, role }) => (
                <option key={id} value={id}>
                  {label} · {roleLabel(role)}
                </option>
              ))}
            </select>
          </label>
        )}
        {role && !holder && (
          <>
            <label>
              {t('Role')}
              <select value={role.name} onChange={({ target }) => setRole(roles[target.selectedIndex])}>
                {roles.map(({ name }) => (
                  <option key={name}>{name}</option>
                ))}
              </select>
            </label>
            <label>
              {t('User ID')}
              <input autoComplete="off" value={user} onChange={({ target }) => setUser(target.value)} />
            </label>
            {role.parameters.map(({ name, isList }) => (
              <label key={name}>
                {name}
                <input
                  autoComplete="off"
                  placeholder={isList ? t('Values, separated by commas') : undefined}
                  value={typed.get(name) ?? ''}
                  onChange={({ target }) => setTyped(new Map(typed).set(name, target.value))}
                />
              </label>
            ))}
          </>
        )}
        <button className="primary" disabled={!role && !holder}>
          {t('Show')}
        </button>
      </form>
      <ErrorMessage error={error} />
    </>
  );
}

interface Opened {
  viewpoint: Viewpoint;
  file?: DatabaseFile;
  version?: string;
  error?: Error;
}

/** Loads the file whenever `viewpoint` is another object. The file of an earlier one is never returned. */
function useFile(project: string, viewpoint: Viewpoint): Opened {
  const [opened, setOpened] = useState<Opened>({ viewpoint });
  useEffect(() => {
    const { role, parameters, user } = viewpoint;
    const query = new URLSearchParams({ role: JSON.stringify({ ...parameters, role }), ...(user && { user }) });
    let isCurrent = true;
    const opening = requestFile(project, `db?${query}`)
      .then(async (response) => ({
        version: response.headers.get('Sharelite-Version') ?? '',
        file: await openDatabaseFile(new Uint8Array(await response.arrayBuffer())),
      }))
      .catch((error: Error) => ({ error, file: undefined }));
    void opening.then((result) => isCurrent && setOpened({ viewpoint, ...result }));
    return () => {
      isCurrent = false;
      void opening.then(({ file }) => file?.close());
    };
  }, [project, viewpoint]);
  return opened.viewpoint === viewpoint ? opened : { viewpoint };
}

function Preview({ viewpoint }: { viewpoint: Viewpoint }) {
  const { file, version = '', error } = useFile(useProject().project.id, viewpoint);
  if (!file) return error ? <ErrorMessage error={error} /> : <Loading />;
  const details = Object.entries(viewpoint.parameters).map(([name, value]) => `${name} = ${JSON.stringify(value)}`);
  const who = formatList([viewpoint.user, roleLabel(viewpoint.role), ...details].filter(Boolean));
  return (
    <>
      <p className="notice warning" role="status">
        <strong>{t('Viewing as {who}.', { who })}</strong>{' '}
        {t('This is a read-only copy of what this user gets at version {version}.', { version })}
      </p>
      <FileBrowser file={file} />
    </>
  );
}

const selectAll = (table: string): string => `SELECT * FROM ${quoted(`${table}_full`)} LIMIT ${MAX_ROWS}`;

function FileBrowser({ file }: { file: DatabaseFile }) {
  const { schema } = useProject();
  const counts = useMemo(() => {
    const { rows } = file.query("SELECT name FROM sqlite_schema WHERE type = 'table'");
    const names = [...schema.tables.keys()].filter((name) => rows.some(([found]) => found === name));
    return new Map(names.map((name) => [name, file.query(`SELECT count(*) FROM ${quoted(name)}`).rows[0]![0]]));
  }, [file, schema]);
  const hidden = [...schema.tables.keys()].filter((name) => !counts.has(name));
  const first = [...counts.keys()].find((name) => !schema.tables.get(name)!.singleton) ?? [...counts.keys()][0];
  const [script, setScript] = useState(first === undefined ? '' : selectAll(first));
  const [submitted, submit] = useState(script);
  const { results, error } = useMemo(() => run(file, submitted), [file, submitted]);
  const open = (table: string) => {
    setScript(selectAll(table));
    submit(selectAll(table));
  };
  return (
    <>
      <div className="row">
        <div className="switcher row">
          {[...counts].map(([name, count]) => (
            <button key={name} type="button" aria-pressed={submitted === selectAll(name)} onClick={() => open(name)}>
              {name} <span className="badge">{count?.toLocaleString()}</span>
            </button>
          ))}
        </div>
        {hidden.length > 0 && <span className="soft">{t('Hidden: {tables}', { tables: formatList(hidden) })}</span>}
      </div>
      <SqlEditor lines={2} value={script} onChange={setScript} onRun={submit} />
      <div className="row">
        <button aria-keyshortcuts="Control+Enter" onClick={() => submit(script)}>
          {t('Run')}
        </button>
        <span className="soft">{t('Statements run in this page, on the copy.')}</span>
      </div>
      <ErrorMessage error={error} />
      {results.map((result, index) => (
        <Result key={index} result={result} />
      ))}
    </>
  );
}

function run(file: DatabaseFile, script: string): { results: SqlResult[]; error?: Error } {
  const results: SqlResult[] = [];
  try {
    for (const sql of requestsOf(script).flat()) {
      const started = performance.now();
      results.push({ ...file.query(sql), ms: performance.now() - started });
    }
    return { results };
  } catch (error) {
    return { results, error: { name: 'SqlError', message: (error as Error).message } };
  }
}
