/** Rejected edits with their content, the reason and possible actions. They stay until the user handles them. */
import type { ReactElement } from 'react';
import { RejectedEditList } from 'sharelite/react';
import { usePanel } from '../app/context';
import { useWords } from '../app/words';
import { useCell } from '../cell';

export function Rejected(): ReactElement {
  const { editing } = usePanel();
  const { language } = useWords();
  const session = useCell(editing.session);
  return (
    <RejectedEditList
      className="rejected"
      data-testid="rejected"
      language={language === 'zh' ? 'zh' : 'en'}
      onEdit={session ? undefined : ({ id }) => editing.editRejected(id)}
    />
  );
}
