/**
 * Stands in for an identity provider during development: the part of OpenID Connect's authorization code flow that
 * oidc-client-ts uses. It asks for no password, so its codes and refresh tokens are simply the ids of the users.
 */
import { createHmac, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { dirname } from 'node:path';
import { text } from 'node:stream/consumers';
import type { Connect } from 'vite';
import { SetupError } from './setup-error.js';

/** A sample user of the development login. These are the claims of their token. */
export interface DevUser {
  /** The id of the user. */
  sub: string;
  /** The name that other users see. */
  name: string;
  /** The user's role in each workspace, such as `{ acme: 'owner' }`. */
  workspaces: Record<string, string | { role: string; [parameter: string]: unknown }>;
}

export type SignToken = (claims: object, seconds: number) => string;

export const LOGIN_PATH = '/dev-login';
const TOKEN_SECONDS = 3600;
const WORKSPACE_NAME = /^[a-z0-9_-]{1,64}$/;
const LOOPBACK_HOST = /^(localhost|127\.0\.0\.1|\[::1\])(:\d+)?$/;

/** Signs tokens with the secret in a key file of the server. Creates the file if there is none. */
export function tokenSigner(keyFile: string): SignToken {
  if (!existsSync(keyFile)) {
    const key = { kid: 'development', alg: 'HS256', secret: randomBytes(32).toString('base64url') };
    mkdirSync(dirname(keyFile), { recursive: true });
    writeFileSync(keyFile, JSON.stringify({ keys: [key] }), { mode: 0o600 });
  }
  const [{ kid, alg, secret }] = JSON.parse(readFileSync(keyFile, 'utf8')).keys;
  const encode = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');
  return (claims, seconds) => {
    const content = `${encode({ alg, kid })}.${encode({ ...claims, exp: Math.floor(Date.now() / 1000) + seconds })}`;
    return `${content}.${createHmac('sha256', Buffer.from(secret, 'base64url')).update(content).digest('base64url')}`;
  };
}

/** The handler for the paths below `LOGIN_PATH`. */
export function devLogin(users: readonly DevUser[], sign: SignToken): Connect.NextHandleFunction {
  // The server would only refuse the user's token, without the reason.
  for (const { sub, workspaces } of users)
    for (const name of Object.keys(workspaces))
      if (!WORKSPACE_NAME.test(name))
        throw new SetupError(
          `The sample user '${sub}' has the workspace '${name}'. Use 1 to 64 lowercase letters, digits, '-' and '_'.`,
        );

  async function answer(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const send = (status: number, type: string, body: string): unknown =>
      response.writeHead(status, { 'content-type': `${type}; charset=utf-8`, 'cache-control': 'no-store' }).end(body);
    const json = (status: number, body: object): unknown => send(status, 'application/json', JSON.stringify(body));
    // Vite listens on loopback, but a tunnel or DNS rebinding could still bring requests from elsewhere.
    if (!LOOPBACK_HOST.test(request.headers.host ?? ''))
      return send(403, 'text/plain', 'The development login works only at localhost.');
    const { origin, pathname, searchParams } = new URL(
      `${'encrypted' in request.socket ? 'https' : 'http'}://${request.headers.host}${request.url}`,
    );
    const issuer = origin + LOGIN_PATH;

    if (pathname === '/.well-known/openid-configuration')
      return json(200, {
        issuer,
        authorization_endpoint: `${issuer}/authorize`,
        token_endpoint: `${issuer}/token`,
        end_session_endpoint: `${issuer}/logout`,
      });
    if (pathname === '/token') {
      const form = new URLSearchParams(await text(request));
      const user = users.find(({ sub }) => sub === (form.get('code') ?? form.get('refresh_token')));
      if (user === undefined) return json(400, { error: 'invalid_grant' });
      const token = sign(user, TOKEN_SECONDS);
      const tokens = { id_token: token, access_token: token, refresh_token: user.sub };
      return json(200, { ...tokens, token_type: 'Bearer', expires_in: TOKEN_SECONDS });
    }
    if (pathname !== '/authorize' && pathname !== '/logout') return send(404, 'text/plain', 'Not found.');
    const target = searchParams.get(pathname === '/logout' ? 'post_logout_redirect_uri' : 'redirect_uri');
    if (!target?.startsWith(`${origin}/`)) return send(400, 'text/plain', `The redirect URI must be below ${origin}/.`);
    if (pathname === '/logout') return response.writeHead(303, { location: new URL(target).href }).end();
    const language = searchParams.get('ui_locales') ?? request.headers['accept-language'];
    const callback = (code: string): string =>
      new URL(`?${new URLSearchParams({ code, state: searchParams.get('state') ?? '' })}`, target).href;
    return send(200, 'text/html', loginPage(users, callback, language?.startsWith('zh') ? zh : en));
  }
  return (request, response, next) => void answer(request, response).catch(next);
}

const en = {
  language: 'en',
  title: 'Choose a sample user',
  hint: 'This login exists only on your machine. Each tab can have another user. Edit the users in vite.config.ts.',
  roles: { owner: 'owner', editor: 'editor', reader: 'reader', member: 'member' } as Record<string, string>,
};

const zh: typeof en = {
  language: 'zh',
  title: '选择一个示例用户',
  hint: '此登录页仅存在于本机。每个标签页可以登录不同的用户。用户列表可在 vite.config.ts 中修改。',
  roles: { owner: '所有者', editor: '编辑者', reader: '只读', member: '成员' },
};

const STYLES = `
:root { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif; background: light-dark(#f4f5f7, #14161b); }
body { display: grid; place-items: center; min-height: 100dvh; margin: 0; }
main { display: grid; gap: 10px; width: min(380px, 100vw - 32px); }
h1, p { margin: 0; }
h1 { font-size: 22px; }
p { margin-bottom: 10px; }
p, small { opacity: 0.7; }
a { display: grid; padding: 12px 16px; border: 1px solid #8884; border-radius: 10px; }
a { color: inherit; background: light-dark(#fff, #1e2129); text-decoration: none; }
a:hover { border-color: #4f46e5; }`;

function loginPage(users: readonly DevUser[], callback: (code: string) => string, texts: typeof en): string {
  const html = (value: string): string => value.replace(/[&<>"]/g, (letter) => `&#${letter.charCodeAt(0)};`);
  const links = users.map(({ sub, name, workspaces }) => {
    const roles = Object.entries(workspaces).map(([workspace, grant]) => {
      const role = typeof grant === 'string' ? grant : grant.role;
      return `${workspace} · ${texts.roles[role] ?? role}`;
    });
    return `<a href="${html(callback(sub))}"><b>${html(name)}</b><small>${html(roles.join(', '))}</small></a>`;
  });
  return `<!doctype html><html lang="${texts.language}"><meta name="viewport" content="width=device-width">
<title>${texts.title}</title><link rel="icon" href="data:,"><style>${STYLES}</style>
<main><h1>${texts.title}</h1><p>${texts.hint}</p>${links.join('')}</main></html>`;
}
