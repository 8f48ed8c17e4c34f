/**
 * Vite plugins: one generates TypeScript types from contracts, the other runs a server during development.
 *
 *     import { shareliteTypes } from 'sharelite/vite';
 *     export default defineConfig({ plugins: [shareliteTypes({ contracts: 'contracts', output: 'src/contracts' })] });
 */
import { resolve } from 'node:path';
import type { Plugin, ViteDevServer } from 'vite';
import { SetupError } from './setup-error.js';
import { contractFiles, writeTypes } from './write-types.js';

export type { DevUser } from './dev-login.js';
export { shareliteServer, type DevServerOptions } from './dev-server.js';

/** Options of `shareliteTypes`. */
export interface TypesOptions {
  /** Contract files (`*.schema.json`) or folders with them, relative to Vite's root. */
  contracts: string | string[];
  /** A folder for one module per contract, or a `.ts` file for a single contract. */
  output: string;
}

/** Generates types at each start and after each change. An invalid contract stops a build, or is shown in the page. */
export function shareliteTypes({ contracts, output }: TypesOptions): Plugin {
  let root = process.cwd();
  const sources = new Set<string>();
  const write = (): void => {
    try {
      for (const file of [contracts].flat().flatMap((paths) => contractFiles(resolve(root, paths))))
        for (const source of writeTypes(file, resolve(root, output)).sources) sources.add(resolve(source));
    } catch (error) {
      throw new SetupError(`Cannot generate types: ${(error as Error).message}`);
    }
  };
  return {
    name: 'sharelite-types',
    configResolved: (config) => {
      root = config.root;
      // The bundler would report an error of `buildStart` with its own stack trace.
      if (config.command === 'build') write();
    },
    /** An invalid contract stops a build. A running development server reports it and continues. */
    buildStart: write,
    configureServer: (server) =>
      watchContracts(
        server,
        sources,
        [contracts].flat().map((paths) => resolve(root, paths)),
        write,
      ),
  };
}

function watchContracts(server: ViteDevServer, sources: ReadonlySet<string>, paths: string[], write: () => void): void {
  const isSource = (path: string): boolean =>
    sources.has(path) || paths.some((one) => path === one || path.startsWith(`${one}/`));
  const changed = (path: string): void => {
    if (!isSource(resolve(path))) return;
    try {
      write();
      server.watcher.add([...sources]);
    } catch (error) {
      const { message } = error as Error;
      server.config.logger.error(message);
      server.ws.send({ type: 'error', err: { message, stack: '', plugin: 'sharelite-types' } });
    }
  };
  server.watcher.add(paths);
  server.watcher.on('add', changed).on('change', changed).on('unlink', changed);
}
