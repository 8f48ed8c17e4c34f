/** A Vite plugin that runs a Sharelite server next to Vite's own. */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { resolve, sep } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify, stripVTControlCharacters } from 'node:util';
import type { CommonServerOptions, Logger, Plugin, PreviewServer, ViteDevServer } from 'vite';
import { LOGIN_PATH, devLogin, tokenSigner, type DevUser } from './dev-login.js';
import { installServer } from './python-environment.js';
import { SetupError } from './setup-error.js';
import { contractFiles } from './write-types.js';

/** Options of `shareliteServer`. Paths are relative to Vite's root. */
export interface DevServerOptions {
  /** The server's wheel from a release. It is installed in `.sharelite/venv`. */
  wheel: string;
  /** The folder with the contracts. */
  contracts: string;
  /**
   * Sample users. With them, the server requires tokens, and Vite serves a login without passwords: give `/dev-login`
   * to oidc-client-ts as its `authority`. Without them, every client is an operator.
   */
  users?: readonly DevUser[];
}

interface RunningServer {
  child: ChildProcess;
  python: string;
  url: string;
  /** An operator's token, if the server requires tokens. */
  token: string | undefined;
}

const FOLDER = '.sharelite';
const KEY_FILE = `${FOLDER}/keys.json`;
const TOKEN_FILE = `${FOLDER}/operator-token`;
const OPERATOR_SECONDS = 365 * 86_400;
const LOOPBACK: CommonServerOptions['host'][] = [undefined, false, 'localhost', '127.0.0.1', '::1'];
/** By root. A server lasts as long as this process, because a restarting Vite opens again before it closes. */
const running = new Map<string, RunningServer>();

/**
 * Runs a server for `vite dev` and `vite preview`, with its data in `.sharelite/data`. Pages reach it at their own
 * origin, so `openStore` needs no `url`. Contracts are pushed when you save them. A build contains nothing of it.
 */
export function shareliteServer(options: DevServerOptions): Plugin {
  return {
    name: 'sharelite-server',
    // Vitest reads the same configuration.
    apply: (_, { command, mode }) => command === 'serve' && mode !== 'test',
    config: () => ({ server: { watch: { ignored: [`**/${FOLDER}/**`] } } }),
    configureServer: async (vite) =>
      pushOnChange(
        vite,
        resolve(vite.config.root, options.contracts),
        await connect(vite, vite.config.server, options),
      ),
    configurePreviewServer: async (vite) => void (await connect(vite, vite.config.preview, options)),
  };
}

async function connect(
  { config: { root, logger }, middlewares }: ViteDevServer | PreviewServer,
  http: CommonServerOptions,
  options: DevServerOptions,
): Promise<RunningServer> {
  if (!LOOPBACK.includes(http.host))
    throw new SetupError(
      'shareliteServer asks for no password, so Vite must not accept remote connections. Remove --host, or replace the plugin with `sharelite serve --keys`.',
    );
  let token: string | undefined;
  if (options.users) {
    const sign = tokenSigner(resolve(root, KEY_FILE));
    middlewares.use(LOGIN_PATH, devLogin(options.users, sign));
    token = sign({ sub: 'operator', admin: true }, OPERATOR_SECONDS);
    writeFileSync(resolve(root, TOKEN_FILE), token, { mode: 0o600 });
  }
  const previous = running.get(root);
  if (previous && Boolean(previous.token) !== Boolean(token)) {
    running.delete(root);
    previous.child.kill();
    await once(previous.child, 'close');
  }
  const server = running.get(root) ?? (await start(root, options, token, logger));
  running.set(root, server);
  ignoreDisconnects(logger);
  http.proxy = { ...http.proxy, '/v1/': { target: server.url, ws: true } };
  logger.info(
    `Sharelite server and console: ${server.url}${token ? ` (sign in with the token in ${TOKEN_FILE})` : ''}`,
  );
  return server;
}

/** Vite prints two stack traces if a browser drops a proxied websocket, which is no fault. */
function ignoreDisconnects(logger: Logger): void {
  const logError = logger.error.bind(logger);
  logger.error = (message, options) => {
    if (!/ws proxy.*\b(ECONNRESET|EPIPE)\b/s.test(message)) logError(message, options);
  };
}

function start(
  root: string,
  { wheel, contracts }: DevServerOptions,
  token: string | undefined,
  logger: Logger,
): Promise<RunningServer> {
  const python = installServer(resolve(root, wheel), resolve(root, FOLDER, 'venv'), logger.info);
  const args = [
    ...['-m', 'sharelite', 'serve', `${FOLDER}/data`, '--contracts', contracts, '--port', '0'],
    ...['--log', 'rich', '--log-level', 'WARNING'],
    ...(token ? ['--keys', KEY_FILE] : []),
  ];
  logger.info('Starting the Sharelite server ...');
  const child = spawn(python, args, { cwd: root, stdio: ['ignore', 'ignore', 'pipe'] });
  process.once('exit', () => child.kill());
  return new Promise((ready, failed) => {
    child.on('error', ({ message }) => logger.error(message));
    child.on('close', (status, signal) => {
      if (running.get(root)?.child !== child)
        return failed(new SetupError('The Sharelite server did not start. Fix the error above, then start again.'));
      // Without the server, Vite's proxy would print a stack trace for each attempt of a page to reconnect.
      logger.error(`The Sharelite server has stopped (${signal ?? `exit status ${status}`}). Start Vite again.`);
      process.exit(1);
    });
    createInterface(child.stderr).on('line', (line) => {
      const [, url] = /^Sharelite serves .* at (http:\S+)/.exec(stripVTControlCharacters(line)) ?? [];
      if (url === undefined) return logger.warn(line);
      child.unref();
      (child.stderr as Socket).unref();
      ready({ child, python, url, token });
    });
  });
}

/** A push that would lose values changes nothing. Its plan appears in the terminal and in the page. */
function pushOnChange(
  { watcher, ws, config: { logger } }: ViteDevServer,
  folder: string,
  { python, url, token }: RunningServer,
): void {
  const command = ['-m', 'sharelite', 'contract', ...(token ? ['--token', token] : [])];
  const push = async (): Promise<void> => {
    try {
      // All of them, because contracts can refer to the changed file.
      for (const file of contractFiles(folder))
        logger.info((await promisify(execFile)(python, [...command, '--url', url, 'push', file])).stdout.trim());
    } catch (error) {
      const { stdout = '', stderr = '' } = error as { stdout?: string; stderr?: string };
      // The plan ends with a command, and `sharelite` is not on the user's PATH.
      const message =
        (stdout + stderr).replace(/^ {2}sharelite contract/m, () => `  ${python} ${command.join(' ')}`) ||
        String(error);
      logger.error(message);
      ws.send({ type: 'error', err: { message, stack: '', plugin: 'sharelite-server' } });
    }
  };
  let queue = Promise.resolve();
  const changed = (path: string): void => {
    if (resolve(path).startsWith(folder + sep) && path.endsWith('.json')) queue = queue.then(push);
  };
  watcher.add(folder).on('add', changed).on('change', changed);
}
