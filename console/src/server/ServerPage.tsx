import { statusOf, titleOf, useContracts, usePolled, usePolledPages, useUser } from '../app/api';
import { href, route, setQuery } from '../app/route';
import { PageError } from '../app/SignIn';
import { t } from '../app/text';
import { MoreButton } from '../ui/controls';
import { ErrorMessage, Loading } from '../ui/messages';
import { WorkspacesCard } from '../workspaces/WorkspaceList';
import { DEFAULT_WORKSPACE, useWorkspaces } from '../workspaces/workspaces';
import { useShardNumbers } from './shards';

interface Member {
  node: string;
  role: 'leader' | 'follower';
  connected: boolean;
  behind: number | null;
  url: string | null;
}
interface ClusterStatus {
  node: string;
  leader: string | null;
  term: number;
  nodes: Member[];
  problems: string[];
}
interface BackupStatus {
  address: string;
  behind_seconds: number;
  waiting: number;
  failing: boolean;
  problem: string | null;
  projects: {
    id: string;
    workspace: string;
    title: string;
    version: number | null;
    snapshot: number | null;
    problem: string | null;
  }[];
}

/** Without a number, a router would pick any shard. */
const onShard = (path: string, shard: number | undefined): string =>
  shard === undefined ? path : `${path}?shard=${shard}`;

export function ServerPage() {
  const { data: user, error } = useUser();
  const shards = useShardNumbers();
  const chosen = route.use().query.shard;
  const shard = shards?.find((number) => `${number}` === chosen) ?? shards?.[0];
  const health = usePolled<object>(onShard('readyz', shard));
  const { error: listError } = useWorkspaces();
  if (statusOf(listError) === 401)
    return (
      <main>
        <PageError error={listError} />
      </main>
    );
  return (
    <main>
      <div className="page">
        <div className="row">
          <h1>{t('Server')}</h1>
          {shard !== undefined && (
            <select aria-label={t('Shard')} value={shard} onChange={({ target }) => setQuery({ shard: target.value })}>
              {shards?.map((number) => (
                <option key={number} value={number}>
                  {t('Shard {n}', { n: number })}
                </option>
              ))}
            </select>
          )}
          {health.data && !health.error && <span className="badge good">{t('ready')}</span>}
        </div>
        <ErrorMessage error={health.error ?? error} />
        {user?.admin && shards && <Cluster shard={shard} />}
        {user?.admin && shards && <Backup key={shard} shard={shard} />}
        <WorkspacesCard />
        {user?.can_create && <Contracts />}
      </div>
    </main>
  );
}

function Contracts() {
  const { data, error } = useContracts();
  return (
    <section className="card padded">
      <h2>{t('Contracts')}</h2>
      <p className="soft">{t('Add or change a contract with “sharelite contract push FILE”.')}</p>
      <ErrorMessage error={error} />
      <div className="row">
        {data?.contracts.map(({ name, version }) => (
          <span key={name} className="badge">
            {name} · {t('Version {n}', { n: version })}
          </span>
        ))}
      </div>
    </section>
  );
}

function Cluster({ shard }: { shard: number | undefined }) {
  const { data, error } = usePolled<ClusterStatus>(onShard('v1/cluster', shard));
  return (
    <section className="card padded" aria-label={t('Cluster')}>
      <h2>{t('Cluster')}</h2>
      {statusOf(error) === 404 ? (
        <p className="soft">
          {shard === undefined
            ? t('This server runs alone. A cluster of three nodes keeps working when one fails.')
            : t('This shard is a single server. A cluster of three nodes keeps working when one fails.')}
        </p>
      ) : (
        <ErrorMessage error={error} />
      )}
      {!data && !error && <Loading />}
      {data && (
        <>
          <p className="soft">
            {t('You are connected to node {node}. Raft term {term}.', { node: data.node, term: data.term })}
          </p>
          {data.problems.map((message) => (
            <ErrorMessage key={message} error={{ message }} />
          ))}
          <Nodes nodes={data.nodes} />
        </>
      )}
    </section>
  );
}

/** The leader above its followers. */
function Nodes({ nodes }: { nodes: Member[] }) {
  const leader = nodes.find(({ role }) => role === 'leader');
  const followers = nodes.filter((node) => node !== leader);
  return (
    <div className="cluster">
      <div>{leader ? <Node member={leader} /> : <span className="badge bad">{t('No leader')}</span>}</div>
      <svg viewBox="0 0 100 10" preserveAspectRatio="none" aria-hidden>
        {leader &&
          followers.map((member, index) => {
            const x = ((index + 0.5) * 100) / followers.length;
            return (
              <path
                key={member.node}
                className={toneOf(member)}
                d={`M50 0C50 7 ${x} 3 ${x} 10`}
                strokeDasharray={member.connected ? undefined : '5 5'}
              />
            );
          })}
      </svg>
      <div>
        {followers.map((member) => (
          <Node key={member.node} member={member} />
        ))}
      </div>
    </div>
  );
}

const toneOf = ({ connected, behind }: Member): string =>
  !connected ? 'bad' : behind === null || behind > 0 ? 'warning' : 'good';

function Node({ member }: { member: Member }) {
  const { node, role, connected, behind, url } = member;
  const lag = behind !== null && behind > 0 && t('{n} entry behind|{n} entries behind', { n: behind });
  const state = connected
    ? lag || t(behind === null ? 'lag unknown' : 'up to date')
    : [t('Not connected'), lag].filter(Boolean).join(' · ');
  return (
    <div className="card node">
      <span>
        <b>{node}</b> · {t(role)}
      </span>
      <small className="soft">{url}</small>
      <span className={`badge ${toneOf(member)}`}>{state}</span>
    </div>
  );
}

function Backup({ shard }: { shard: number | undefined }) {
  const parameters = shard === undefined ? undefined : { shard: `${shard}` };
  const { pages, error, loadMore } = usePolledPages<BackupStatus>('v1/backup', parameters);
  const data = pages?.[0];
  return (
    <section className="card padded" aria-label={t('Backup')}>
      <div className="row">
        <h2>{t('Backup')}</h2>
        {data &&
          (data.failing ? (
            <span className="badge bad">{t('failing')}</span>
          ) : (
            data.waiting === 0 && <span className="badge good">{t('up to date')}</span>
          ))}
        {data && data.waiting > 0 && (
          <span className="badge warning">
            {t('{n} waiting, {seconds} s behind', { n: data.waiting, seconds: Math.round(data.behind_seconds) })}
          </span>
        )}
      </div>
      {statusOf(error) === 404 ? (
        <p className="soft">{t('This server has no backup. Start it with --backup and a folder or S3 bucket.')}</p>
      ) : (
        <ErrorMessage error={data?.problem ? { message: data.problem } : error} />
      )}
      {data && (
        <>
          <code className="soft">{data.address}</code>
          <div className="scroll" tabIndex={0}>
            <table className="list">
              <thead>
                <tr>
                  <th>{t('Project')}</th>
                  <th className="number">{t('Newest version')}</th>
                  <th className="number">{t('Newest snapshot')}</th>
                </tr>
              </thead>
              <tbody>
                {pages
                  .flatMap(({ projects }) => projects)
                  .map(({ id, workspace, title, version, snapshot, problem }) => (
                    <tr key={id}>
                      <td>
                        <a href={href(`projects/${id}`)}>{titleOf({ title })}</a>
                        {workspace !== DEFAULT_WORKSPACE && <small className="soft">{workspace}</small>}
                        <small className="error">{problem}</small>
                      </td>
                      <td className="number">{version ?? '–'}</td>
                      <td className="number">{snapshot ?? '–'}</td>
                    </tr>
                  ))}
              </tbody>
            </table>
            <MoreButton action={loadMore} />
          </div>
        </>
      )}
    </section>
  );
}
