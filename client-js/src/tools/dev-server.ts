/** A Vite plugin that runs a Sharelite server next to Vite's own. */
import { execFile, spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { resolve, sep } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify, stripVTControlCharacters } from 'node:util';
import type { CommonServerOptions, Logger, Plugin, PreviewServer, ViteDevServer } from 'vite';
import { installServer } from './python-environment.js';
import { contractFiles } from './write-types.js';

/** Options of `shareliteServer`. Paths are relative to Vite's root. */
export interface DevServerOptions {
  /** The server's wheel from a release. It is installed in `.sharelite/venv`. */
  wheel: string;
  /** The folder with the contracts. */
  contracts: string;
}

interface RunningServer {
  python: string;
  url: string;
}

const FOLDER = '.sharelite';
const LOOPBACK: CommonServerOptions['host'][] = [undefined, false, 'localhost', '127.0.0.1', '::1'];
/** By root. A server lasts as long as this process, because a restarting Vite opens again before it closes. */
const running = new Map<string, RunningServer>();

/**
 * Runs a server without authentication for `vite dev` and `vite preview`, with its data in `.sharelite/data`. Pages
 * reach it at their own origin, so `openStore` needs no `url`. Contracts are pushed when you save them.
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
  { config: { root, logger } }: ViteDevServer | PreviewServer,
  http: CommonServerOptions,
  options: DevServerOptions,
): Promise<RunningServer> {
  if (!LOOPBACK.includes(http.host))
    throw new Error(
      'shareliteServer has no authentication, so Vite must not accept remote connections. Remove --host, or replace the plugin with `sharelite serve --keys`.',
    );
  const server = running.get(root) ?? (await start(root, options, logger));
  running.set(root, server);
  http.proxy = { ...http.proxy, '/v1/': { target: server.url, ws: true } };
  logger.info(`Sharelite server and console: ${server.url}`);
  return server;
}

function start(root: string, { wheel, contracts }: DevServerOptions, logger: Logger): Promise<RunningServer> {
  const python = installServer(resolve(root, wheel), resolve(root, FOLDER, 'venv'), logger.info);
  const args = [
    '-m',
    'sharelite',
    'serve',
    `${FOLDER}/data`,
    '--contracts',
    contracts,
    '--port',
    '0',
    '--log',
    'rich',
    '--log-level',
    'WARNING',
  ];
  const child = spawn(python, args, { cwd: root, stdio: ['ignore', 'ignore', 'pipe'] });
  process.once('exit', () => child.kill());
  return new Promise((ready, failed) => {
    child.on('error', failed).on('close', (status) => {
      if (!running.delete(root))
        failed(new Error('The Sharelite server did not start. Fix the error above, then start again.'));
      else if (status !== 0) logger.error('The Sharelite server has stopped. Restart Vite to start it again.');
    });
    createInterface(child.stderr).on('line', (line) => {
      const [, url] = /^Sharelite serves .* at (http:\S+)/.exec(stripVTControlCharacters(line)) ?? [];
      if (url === undefined) return logger.warn(line);
      child.unref();
      (child.stderr as Socket).unref();
      ready({ python, url });
    });
  });
}

/** A push that would lose values changes nothing. Its plan appears in the terminal and in the page. */
function pushOnChange(
  { watcher, ws, config: { logger } }: ViteDevServer,
  folder: string,
  { python, url }: RunningServer,
): void {
  const push = async (): Promise<void> => {
    try {
      // All of them, because contracts can refer to the changed file.
      for (const file of contractFiles(folder))
        logger.info(
          (
            await promisify(execFile)(python, ['-m', 'sharelite', 'contract', '--url', url, 'push', file])
          ).stdout.trim(),
        );
    } catch (error) {
      const { stdout = '', stderr = '' } = error as { stdout?: string; stderr?: string };
      // The plan ends with a command, and `sharelite` is not on the user's PATH.
      const message =
        (stdout + stderr).replace(/^ {2}(?=sharelite contract)/m, () => `  ${python} -m `) || String(error);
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
