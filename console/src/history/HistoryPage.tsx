import { useInfiniteQuery, useQuery } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import type { MergeOptions, NamedVersion, RollbackResult } from 'sharelite';
import { download, json, projectsClient, queries, request, titleOf, usePolled, useProjects, useUser } from '../app/api';
import { href, route, setQuery } from '../app/route';
import { formatList, t } from '../app/text';
import { tableTitle } from '../data/titles';
import { liveKey, useProject, type Schema } from '../project/context';
import { openProject } from '../projects/ProjectList';
import { readTitleAndName, TitleAndName, WorkspaceField } from '../projects/projectFields';
import { ActionButton, More, SearchBox } from '../ui/controls';
import { ConfirmForm, DialogButton, Form, type ReadField } from '../ui/Dialog';
import { Icon } from '../ui/Icon';
import { ErrorMessage, Loading } from '../ui/messages';
import { CommitLine, Diff, PAGED } from './changes';
import { CommitSummary } from './summary';

export function HistoryPage() {
  const { project, history, isEditor } = useProject();
  const { query } = route.use();
  const list = useInfiniteQuery({
    queryKey: liveKey(project.id, 'commits'),
    queryFn: ({ pageParam }) => history.commits({ from: pageParam }),
    ...PAGED,
    gcTime: 0,
  });
  const start = useQuery({
    queryKey: ['first version', project.id],
    queryFn: () => json<{ first_version: number }>('GET', `v1/projects/${project.id}/history?limit=1`),
    gcTime: 0,
  });
  const named = usePolled<{ versions: NamedVersion[] }>(`v1/projects/${project.id}/versions`);
  const names = named.data?.versions ?? [];
  const commits = list.data?.pages.flatMap(({ items }) => items) ?? [];
  const version = Number(query.version);
  const oldest = start.data?.first_version ?? 1;
  const newest = commits[0]?.version ?? (list.data && start.data?.first_version);
  // The selection must not move with new commits while the user reads or restores it.
  useEffect(() => {
    if (!version && newest) setQuery({ version: newest });
  }, [version, newest]);
  return (
    <div className="history">
      <div className="commits">
        <div className="row bar">
          <h2 className="grow">{t('History')}</h2>
          {isEditor && project.by !== null && (
            <DialogButton label={t('Merge')} title={t('Merge into “{name}”', { name: titleOf(project) })}>
              <Merge />
            </DialogButton>
          )}
          {names.length > 0 && (
            <select
              aria-label={t('Named versions')}
              value=""
              onChange={({ target }) => setQuery({ version: target.value, from: undefined })}
            >
              <option value="">{t('Named versions')}</option>
              {names.map((name) => (
                <option key={name.id} value={name.version}>
                  {name.name}
                </option>
              ))}
            </select>
          )}
        </div>
        <ErrorMessage error={named.error ?? start.error} />
        <ol>
          {commits.map((commit) => (
            <li key={commit.version}>
              <a
                href={href(`projects/${project.id}/history`, { version: commit.version })}
                aria-current={commit.version === version}
              >
                <CommitLine commit={commit} />
                <span className="row soft">
                  <CommitSummary commit={commit} />
                  {names
                    .filter((name) => name.version === commit.version)
                    .map(({ id, name }) => (
                      <span key={id} className="badge good">
                        {name}
                      </span>
                    ))}
                </span>
              </a>
            </li>
          ))}
          {/* The commit of the oldest version is dropped too, because it holds earlier values. */}
          {list.data && !list.hasNextPage && oldest > 1 && commits.at(-1)?.version !== oldest && (
            <li>
              <a href={href(`projects/${project.id}/history`, { version: oldest })} aria-current={oldest === version}>
                <span className="row spread">
                  {t('Oldest version')}
                  <code className="soft">v{oldest}</code>
                </span>
              </a>
            </li>
          )}
        </ol>
        <More query={list} />
      </div>
      {version > 0 && !start.isPending && (
        <Version
          key={version}
          version={version}
          from={Number(query.from) || version - 1}
          oldest={oldest}
          newest={newest}
          names={names.filter((name) => name.version === version)}
        />
      )}
    </div>
  );
}

function Version({
  version,
  from,
  oldest,
  newest,
  names,
}: {
  version: number;
  from: number;
  /** Greater than 1 if history was dropped. */
  oldest: number;
  newest: number | undefined;
  names: NamedVersion[];
}) {
  const { project, history, isEditor } = useProject();
  const canCreate = useUser().data?.can_create;
  return (
    <div className="page">
      <div className="row">
        <h2>{t('Version {n}', { n: version })}</h2>
        {names.map((name) => (
          <span key={name.id} className="chip">
            {name.name}
            {isEditor && (
              <ActionButton
                className="plain square"
                title={t('Remove this name')}
                action={() => history.removeName(name).then(() => queries.invalidateQueries())}
              >
                <Icon name="close" />
              </ActionButton>
            )}
          </span>
        ))}
        <span className="grow" />
        <a className="button" href={href(`projects/${project.id}/data`, { at: version })}>
          {t('Browse')}
        </a>
        <ActionButton title={t('Download .db')} action={() => download(project, `db?version=${version}`, 'db')}>
          <Icon name="download" />
        </ActionButton>
        {isEditor && (
          <DialogButton title={t('Name this version')}>
            <Form action={t('Save')} onSubmit={(field) => history.name(field('name'), version)}>
              <label>
                {t('Name')}
                <input name="name" required maxLength={200} autoComplete="off" />
              </label>
            </Form>
          </DialogButton>
        )}
        {canCreate && (
          <DialogButton title={t('Fork')}>
            <Fork version={version} />
          </DialogButton>
        )}
        {isEditor && (
          <DialogButton label={t('Roll back')} title={t('Roll back to version {n}', { n: version })}>
            <Rollback version={version} />
          </DialogButton>
        )}
      </div>
      <div className="row spread">
        <form
          className="row compare"
          onSubmit={(event) => {
            event.preventDefault();
            setQuery({ from: String(new FormData(event.currentTarget).get('from')) });
          }}
        >
          <label className="check soft">
            {t('Changes since version')}
            <input
              key={from}
              name="from"
              type="number"
              required
              min={oldest}
              max={newest}
              defaultValue={from >= oldest ? from : undefined}
            />
          </label>
          <button>{t('Compare')}</button>
        </form>
        {project.role === 'owner' && version > oldest && (
          <DialogButton
            className="danger"
            label={t('Drop earlier history')}
            title={t('Drop the history before version {n}?', { n: version })}
          >
            <ConfirmForm
              action={t('Drop history')}
              confirmation={titleOf(project)}
              onSubmit={() => request('DELETE', `v1/projects/${project.id}/history?before=${version}`)}
              onSuccess={() => setQuery({ from: undefined })}
            >
              <p>
                {t(
                  'This erases all earlier versions, even if they have a name. The current rows stay. It cannot be undone.',
                )}
              </p>
            </ConfirmForm>
          </DialogButton>
        )}
      </div>
      {from >= oldest ? (
        <Diff from={from} to={version} />
      ) : (
        <p className="soft">
          {oldest > 1
            ? t('The history before version {n} was dropped.', { n: oldest })
            : t('This is the first version.')}
        </p>
      )}
    </div>
  );
}

function Fork({ version }: { version: number }) {
  const { project } = useProject();
  const create = (field: ReadField) =>
    projectsClient().fork(project.id, { ...readTitleAndName(field), workspace: field('workspace'), version });
  return (
    <Form action={t('Fork')} onSubmit={create} onSuccess={({ id }) => openProject(id)}>
      <p>
        {t(
          'Copies this version to a new project, without members and links. Only a copy in the same workspace can be merged.',
        )}
      </p>
      <TitleAndName title={`${titleOf(project)} ${version}`} />
      <WorkspaceField preferred={project.workspace} />
    </Form>
  );
}

const titleOfTable = (schema: Schema, name: string): string =>
  schema.tables.has(name) ? tableTitle(schema.tables.get(name)!) : name;

function rowCounts(schema: Schema, { rows }: Pick<RollbackResult, 'rows'>): string {
  const kinds = ['inserted', 'updated', 'deleted'] as const;
  return Object.entries(rows)
    .map(
      ([table, counts]) =>
        `${titleOfTable(schema, table)}: ${formatList(kinds.filter((kind) => counts[kind] > 0).map((kind) => t(`{n} ${kind}`, { n: counts[kind] })))}`,
    )
    .join('; ');
}

/** Previews are dry runs on the server. They run once each time that a dialog asks for them. */
const PREVIEW = { gcTime: 0, staleTime: 'static' } as const;

function Rollback({ version }: { version: number }) {
  const { project, schema, history } = useProject();
  const { data, error, isPending } = useQuery({
    queryKey: ['rollback', project.id, version],
    queryFn: () => history.preview(version),
    ...PREVIEW,
  });
  const counts = data && rowCounts(schema, data);
  return (
    <Form
      action={t('Roll back')}
      disabled={!counts}
      onSubmit={() => history.rollback(version)}
      onSuccess={(result) => setQuery({ version: result.version, from: undefined })}
    >
      <p>{t('This creates a new version that all users see. The history is kept.')}</p>
      {isPending && <Loading />}
      {data && (
        <p className="notice" role="status">
          {counts || t('The project is identical to this version.')}
        </p>
      )}
      <ErrorMessage error={error} />
    </Form>
  );
}

function Merge() {
  const { project, schema, history } = useProject();
  const [search, setSearch] = useState('');
  const others = useProjects(project.workspace, search.trim());
  const [{ from, prefer }, setChoice] = useState<{ from: string; prefer?: MergeOptions['prefer'] }>({ from: '' });
  const { data, error } = useQuery({
    queryKey: ['merge', project.id, from, prefer],
    queryFn: () => history.previewMerge(from, { prefer }),
    enabled: from !== '',
    ...PREVIEW,
  });
  const counts = data && rowCounts(schema, data);
  const conflicting = data?.conflicting ?? 0;
  return (
    <Form
      action={t('Merge')}
      disabled={!counts && conflicting === 0}
      onSubmit={() => history.merge(from, { prefer })}
      onSuccess={({ version }) => setQuery({ version, from: undefined })}
    >
      <p>
        {t(
          'Adds the changes that were made in a fork of this project, or in the project that it was forked from, as one new version.',
        )}
      </p>
      {(others.loadMore || search) && (
        <SearchBox
          label={t('Search by title')}
          value={search}
          onChange={(text) => {
            setSearch(text);
            setChoice({ from: '' });
          }}
        />
      )}
      <label>
        {t('From')}
        <select required value={from} onChange={({ target }) => setChoice({ from: target.value })}>
          <option value="">{t('Choose a project')}</option>
          {others.projects
            ?.filter(({ id }) => id !== project.id)
            .map((other) => (
              <option key={other.id} value={other.id}>
                {titleOf(other)}
              </option>
            ))}
        </select>
      </label>
      {data && (
        <p className="notice" role="status">
          {counts || t(conflicting > 0 ? 'All changes conflict.' : 'There is nothing to merge.')}
        </p>
      )}
      {data && conflicting > 0 && (
        <ul>
          {data.conflicts.map(({ table, key, message }, index) => (
            <li key={index}>
              {table} {key.join(', ')}: {message}
            </li>
          ))}
          {conflicting > data.conflicts.length && (
            <li>{t('and {n} more', { n: conflicting - data.conflicts.length })}</li>
          )}
        </ul>
      )}
      {(conflicting > 0 || prefer) && (
        <label>
          {t('Properties that both changed')}
          <select
            required
            value={prefer ?? ''}
            onChange={({ target }) =>
              setChoice({ from, prefer: (target.value || undefined) as MergeOptions['prefer'] })
            }
          >
            <option value="">{t('Choose which values to keep')}</option>
            <option value="ours">{t('Keep the values of this project')}</option>
            <option value="theirs">{t('Take the values of the other project')}</option>
          </select>
        </label>
      )}
      <ErrorMessage error={error ?? others.error} />
    </Form>
  );
}
