import { useState } from 'react';
import { linkUrl } from 'sharelite';
import { ShareDialog } from 'sharelite/react';
import { projectsClient, queries, SERVER } from '../app/api';
import { language } from '../app/state';
import { t } from '../app/text';
import { Icon } from '../ui/Icon';

/** Members, links and public access. The links open the project in this console. */
export function ShareButton({ project }: { project: string }) {
  const [projects] = useState(projectsClient);
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button title={t('Share')} onClick={() => setOpen(true)}>
        <Icon name="share" />
        <span className="wide-only">{t('Share')}</span>
      </button>
      {isOpen && (
        <ShareDialog
          projects={projects}
          project={project}
          open
          language={language.get() === 'zh' ? 'zh' : 'en'}
          linkUrl={(token) => linkUrl(token, SERVER)}
          onClose={() => {
            setOpen(false);
            void queries.invalidateQueries();
          }}
        />
      )}
    </>
  );
}
