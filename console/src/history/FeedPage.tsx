import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { SERVER } from '../app/api';
import { href } from '../app/route';
import { token } from '../app/state';
import { t } from '../app/text';
import { liveKey, useProject } from '../project/context';
import { ErrorMessage, Loading } from '../ui/messages';
import { CommitLine, Diff } from './changes';
import { CommitSummary } from './summary';

const MAX_COMMITS = 15;
/** Larger commits only link to the history. */
const INLINE_ROWS = 5;

export function FeedPage() {
  const { project, history } = useProject();
  const [isPaused, setPaused] = useState(false);
  const { data, error, isLoading } = useQuery({
    queryKey: liveKey(project.id, 'feed'),
    queryFn: () => history.commits({ limit: MAX_COMMITS }),
    enabled: !isPaused,
  });
  const authorization = token.get() && ' -H "Authorization: Bearer $TOKEN"';
  return (
    <div className="page">
      <div className="row">
        <h2>{t('Changefeed')}</h2>
        <span className={isPaused ? 'badge' : 'badge good'}>{t(isPaused ? 'paused' : 'live')}</span>
        <span className="grow" />
        <button onClick={() => setPaused(!isPaused)}>{t(isPaused ? 'Resume' : 'Pause')}</button>
      </div>
      <details>
        <summary className="soft">{t('Follow it from a program')}</summary>
        <pre>{`curl -N -H "Accept: text/event-stream"${authorization} "${SERVER}v1/projects/${project.id}/commits?after=${project.version}"`}</pre>
      </details>
      <ErrorMessage error={error} />
      {isLoading && <Loading />}
      {data?.items.map((commit) => {
        const { version } = commit;
        const rows = Object.values(commit.rows).reduce((sum, count) => sum + count, 0);
        return (
          <article key={version} className="feed-item">
            <div className="row">
              <CommitLine commit={commit} />
              <a href={href(`projects/${project.id}/history`, { version })}>
                <CommitSummary commit={commit} />
              </a>
            </div>
            {version > 1 && rows > 0 && rows <= INLINE_ROWS && <Diff from={version - 1} to={version} />}
          </article>
        );
      })}
    </div>
  );
}
