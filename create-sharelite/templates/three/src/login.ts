/** Logs in with OpenID Connect: at the sample login during development, and at your identity provider in production. */
import { UserManager, type User } from 'oidc-client-ts';
import { language, texts } from './texts';

const { VITE_OIDC_AUTHORITY, VITE_OIDC_CLIENT_ID } = import.meta.env;
/** The store asks for a new token shortly before the old one expires. */
const RENEW_SECONDS = 90;

export const home = location.origin + location.pathname;
const manager = new UserManager({
  authority: VITE_OIDC_AUTHORITY,
  client_id: VITE_OIDC_CLIENT_ID,
  redirect_uri: home,
  post_logout_redirect_uri: home,
  scope: 'openid profile offline_access',
  ui_locales: language,
  automaticSilentRenew: false,
});
let renewal: Promise<User | null> | undefined;

export async function logIn() {
  if (!VITE_OIDC_AUTHORITY) throw new Error(texts.noProvider);
  await manager.signinRedirect({ state: location.search });
}

export const logOut = () => manager.signoutRedirect();

/** Completes a login if the provider has just sent the user back, and returns to the page that they had asked for. */
export async function isLoggedIn() {
  if (new URLSearchParams(location.search).has('state')) {
    const callback = location.href;
    history.replaceState(null, '', home);
    const user = await manager.signinCallback(callback);
    history.replaceState(null, '', home + (user?.state ?? ''));
  }
  return (await manager.getUser()) !== null;
}

/** The user's ID token. Its claim `workspaces` says which customers they belong to. */
export async function token() {
  let user = await manager.getUser();
  if (user && user.profile.exp < Date.now() / 1000 + RENEW_SECONDS) {
    // A refresh token may work only once, so concurrent requests share the renewal.
    renewal ??= manager.signinSilent().finally(() => {
      renewal = undefined;
    });
    user = await renewal;
  }
  if (!user?.id_token) throw new Error(texts.loggedOut);
  return user.id_token;
}
