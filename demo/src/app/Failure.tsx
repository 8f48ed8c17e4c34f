/** Why a page cannot be shown, and what the user can do. */
import type { ReactElement } from 'react';
import { address, siteAddress } from '../address';
import { t } from '../language';
import { hasToken, link, signIn } from '../signIn';
import { Button } from './controls';
import { SaveUnsent, useDeviceCopy } from './LogOut';
import { messageOf } from './Toasts';

/** Errors that mean that the user has no access. */
export const DENIED_CODES = ['unauthenticated', 'invalid_link', 'forbidden', 'not_found'];

export function Failure({ error }: { error: unknown }): ReactElement {
  const { code = '', message = '' } = Object(error) as { code?: string; message?: string };
  const reasons: Record<string, string> = {
    not_a_site: t('This project is not a site: its contract lacks {message}. Open it in the console.', { message }),
    unauthenticated: hasToken
      ? t('The server no longer accepts your access token; it may have expired. Enter a new one.')
      : t('Enter your access token. The owner of the server can create one with “sharelite token”.'),
    invalid_link: t('This link was revoked or has expired. Ask for a new one.'),
    forbidden: t('You have no access to this project. Ask its owner, or enter another access token.'),
    not_found: t('This project does not exist, or you cannot read it. Check the address, or enter an access token.'),
  };
  return (
    <div className="failure card" role="alert" data-testid="failed">
      <h1>{t('This page could not be opened')}</h1>
      <p>{reasons[code] ?? messageOf(error)}</p>
      {DENIED_CODES.includes(code) && <Denied />}
      <footer>
        <Button primary onClick={() => location.reload()}>
          {t('Try again')}
        </Button>
        {(link || address.has('project')) && (
          <a className="button" href={siteAddress(null)}>
            {t('All sites')}
          </a>
        )}
      </footer>
    </div>
  );
}

function Denied(): ReactElement {
  return (
    <>
      <SaveUnsent copy={useDeviceCopy().copy} />
      {!link && (
        <form className="row" action={(form) => signIn(String(form.get('token')))}>
          <input className="input" name="token" type="password" required aria-label={t('Access token')} />
          <Button type="submit">{t('Use token')}</Button>
        </form>
      )}
    </>
  );
}
