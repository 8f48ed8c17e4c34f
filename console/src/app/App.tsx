import { useLayoutEffect } from 'react';
import logo from '../icon.svg';
import { ProjectPage } from '../project/ProjectPage';
import { ProjectList } from '../projects/ProjectList';
import { ServerPage } from '../server/ServerPage';
import { ShardsPage } from '../server/ShardsPage';
import { useShardNumbers } from '../server/shards';
import { IconButton } from '../ui/Icon';
import { Toast } from '../ui/messages';
import { WorkspaceSidebar } from '../workspaces/WorkspaceList';
import { WorkspacePage } from '../workspaces/WorkspacePage';
import { statusOf, useUser } from './api';
import { route } from './route';
import { SignIn } from './SignIn';
import { language, theme, token } from './state';
import { t } from './text';

export function App() {
  const [page, id, section] = route.use().path;
  const isChinese = language.use() === 'zh';
  const isDark = theme.use() === 'dark';
  useLayoutEffect(() => {
    document.documentElement.lang = isChinese ? 'zh-CN' : 'en';
    document.documentElement.dataset.theme = isDark ? 'dark' : 'light';
  }, [isChinese, isDark]);
  return (
    // Nothing that one user has loaded remains for the next one.
    <div className="app" key={token.use()}>
      <header className="top">
        <a className="brand" href="#/" aria-label="Sharelite">
          <img src={logo} width="24" height="24" alt="" />
          <span className="wide-only">Sharelite</span>
        </a>
        <nav aria-label={t('Main menu')}>
          <a href="#/" aria-current={page !== 'server' && page !== 'shards'}>
            {t('Projects')}
          </a>
          <a href="#/server" aria-current={page === 'server'}>
            {t('Server')}
          </a>
          <ShardsLink isCurrent={page === 'shards'} />
          <a href={isChinese ? 'docs/zh/' : 'docs/'}>{t('Docs')}</a>
          <a className="wide-only" href={isChinese ? 'docs/zh/http.html' : 'docs/http.html'}>
            API
          </a>
          <a className="wide-only" href="demo/">
            {t('Demo')}
          </a>
        </nav>
        <Connection />
        <button
          className="plain"
          lang={isChinese ? 'en' : 'zh-CN'}
          onClick={() => language.set(isChinese ? 'en' : 'zh')}
        >
          {isChinese ? 'EN' : '中文'}
        </button>
        <IconButton
          icon={isDark ? 'sun' : 'moon'}
          label={t(isDark ? 'Light theme' : 'Dark theme')}
          onClick={() => theme.set(isDark ? 'light' : 'dark')}
        />
        <SignIn />
      </header>
      {page === 'projects' && id ? (
        <ProjectPage key={id} id={encodeURIComponent(id)} />
      ) : page === 'server' ? (
        <ServerPage />
      ) : page === 'shards' ? (
        <ShardsPage />
      ) : (
        <Workspace name={page === 'workspaces' && id ? encodeURIComponent(id) : undefined} section={section} />
      )}
      <Toast />
    </div>
  );
}

/** Without a name, it shows the projects of all workspaces. */
function Workspace({ name, section }: { name: string | undefined; section: string | undefined }) {
  return (
    <div className="split">
      <WorkspaceSidebar current={name} />
      <main key={name}>
        {name !== undefined && section === 'settings' ? (
          <WorkspacePage name={name} />
        ) : (
          <ProjectList workspace={name} />
        )}
      </main>
    </div>
  );
}

function ShardsLink({ isCurrent }: { isCurrent: boolean }) {
  return (
    Boolean(useShardNumbers()?.length) && (
      <a href="#/shards" aria-current={isCurrent}>
        {t('Shards')}
      </a>
    )
  );
}

function Connection() {
  const { error } = useUser();
  return (
    <span role="status" className="wide-only">
      {error && <span className="badge bad">{t(statusOf(error) === 401 ? 'Token not valid' : 'Not connected')}</span>}
    </span>
  );
}
