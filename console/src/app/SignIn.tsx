import { linkUrl, readLink } from 'sharelite';
import { uploads } from '../projects/Imports';
import { DialogButton, Form } from '../ui/Dialog';
import { Icon } from '../ui/Icon';
import { Empty, ErrorMessage } from '../ui/messages';
import { queries, request, statusOf, useUser } from './api';
import { href, replaceRoute } from './route';
import { token } from './state';
import { t, userLabel } from './text';

function changeToken(next: string): void {
  if (next === token.get()) return;
  uploads.get().forEach(({ cancel }) => cancel());
  queries.clear();
  token.set(next);
}

/** Opens the project of a link from the share dialog, and takes its token out of the address. */
export function followLink(): void {
  const link = readLink();
  if (link === undefined) return;
  changeToken(link.token);
  replaceRoute(`projects/${link.project}`);
}

export function SignIn() {
  const { data } = useUser();
  const user = data?.user ? userLabel(data.user, data.name) : undefined;
  return (
    <DialogButton
      className="plain"
      title={t('Account')}
      label={
        <>
          <Icon name="user" />
          <span className="wide-only">{user ?? t('Sign in')}</span>
        </>
      }
    >
      {token.get() && (
        <p className="row spread">
          {user && t('Signed in as {user}', { user })}
          <button onClick={() => changeToken('')}>{t('Sign out')}</button>
        </p>
      )}
      <TokenForm />
    </DialogButton>
  );
}

function TokenForm() {
  const signIn = async (bearer: string) => {
    await request('GET', 'v1/me', undefined, { bearer });
    changeToken(bearer);
  };
  return (
    <Form action={t('Sign in')} onSubmit={(field) => signIn(field('token'))}>
      <label>
        {t('Token')}
        <input name="token" type="password" required autoComplete="off" />
      </label>
      <p className="soft">
        {t('Create a token with the command “sharelite token”. It is kept in this tab until you close it.')}
      </p>
    </Form>
  );
}

/** Why a page cannot be loaded, or the form for the token that it needs. */
export function PageError({ error }: { error: Error | null }) {
  const link = readLink(linkUrl(token.get()));
  if (link && statusOf(error) === 403)
    return (
      <Empty icon="user" title={t('Your link opens one project only')}>
        <a className="button" href={href(`projects/${link.project}`)}>
          {t('Open')}
        </a>
      </Empty>
    );
  return statusOf(error) === 401 ? (
    <Empty icon="user" title={t(link ? 'This link was revoked or has expired' : 'This server requires a token')}>
      <TokenForm />
    </Empty>
  ) : (
    <ErrorMessage error={error} />
  );
}
