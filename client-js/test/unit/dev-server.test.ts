/** The development login, and the errors of `shareliteServer`. tests/browser/test_release_files.py runs it for real. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer, request, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { inspect } from 'node:util';
import { build, createServer, type InlineConfig } from 'vite';
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest';
import { devLogin, tokenSigner } from '../../src/tools/dev-login.js';
import { shareliteServer, shareliteTypes, type DevUser } from '../../src/tools/vite.js';

const root = mkdtempSync(join(tmpdir(), 'sharelite-'));
afterAll(() => rmSync(root, { recursive: true }));
afterEach(() => vi.unstubAllEnvs());

describe('a start that fails', () => {
  const config: InlineConfig = { root, configFile: false, logLevel: 'silent' };
  const serve = (wheel: string, host?: string, users?: DevUser[]): Promise<unknown> =>
    createServer({
      ...config,
      server: { host },
      plugins: [shareliteServer({ wheel, contracts: '.', users })],
    } as InlineConfig);
  const misnamed = { sub: 'ada', name: 'Ada', workspaces: { 'Acme Ltd': 'owner' } };
  writeFileSync(join(root, 'server.whl'), '');
  writeFileSync(join(root, 'bad.schema.json'), '{');

  it.each<[string, () => Promise<unknown>]>([
    ['wheel is missing', () => serve('missing.whl')],
    ['Remove --host', () => serve('server.whl', '0.0.0.0')],
    ['needs Python 3.11', () => serve('server.whl')],
    ["the workspace 'Acme Ltd'", () => serve('server.whl', undefined, [misnamed])],
    ['bad.schema.json', () => build({ ...config, plugins: [shareliteTypes({ contracts: '.', output: 'types' })] })],
  ])('says "%s" without a stack trace', async (message, start) => {
    vi.stubEnv('PATH', root);
    const printed = await start().then(() => 'started', inspect);
    expect(printed).toContain(message);
    expect(printed).not.toMatch(/^\s+at /m);
  });
});

describe('the development login', async () => {
  const ada = { sub: 'ada', name: '<Ada>', workspaces: { acme: 'owner' } };
  const login = devLogin([ada], tokenSigner(join(root, 'keys.json')));
  const server = createHttpServer((incoming, response) => login(incoming, response, () => response.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  afterAll(() => void server.close());

  async function ask(path: string, body = '', host = 'localhost:5173'): Promise<[number | undefined, string]> {
    const { port } = server.address() as AddressInfo;
    const sent = request({ host: '127.0.0.1', port, path, method: 'POST', headers: { host }, agent: false }).end(body);
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    return [response.statusCode, await text(response)];
  }

  it('lists the users, and issues a token with the claims of the chosen one', async () => {
    const [, page] = await ask('/authorize?redirect_uri=http://localhost:5173/&state=s');
    expect(page).toContain('href="http://localhost:5173/?code=ada&#38;state=s"><b>&#60;Ada&#62;</b>');
    const { id_token: token } = JSON.parse((await ask('/token', 'code=ada'))[1]);
    expect(JSON.parse(Buffer.from(token.split('.')[1], 'base64url').toString())).toMatchObject(ada);
  });

  it('refuses other users, other hosts and redirects to other sites', async () => {
    expect((await ask('/token', 'code=operator'))[0]).toBe(400);
    expect((await ask('/token', 'code=ada', 'localhost.example'))[0]).toBe(403);
    expect((await ask('/authorize?redirect_uri=http://localhost:5173.example/'))[0]).toBe(400);
    expect((await ask('/logout?post_logout_redirect_uri=https://example.com/'))[0]).toBe(400);
  });
});
