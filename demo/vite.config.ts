import { createHash } from 'node:crypto';
import { readFileSync, readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import react from '@vitejs/plugin-react';
import { defineConfig, type UserConfig } from 'vite';
import { preload } from './preload';

const SERVER = 'http://127.0.0.1:8080';

const WORKER = 'service-worker.js';

/** The folder that the server serves at /demo. */
const OUT = '../server/static/demo';

/** Not needed to start offline: the other engine, the read-only view, and the fonts of other scripts. */
const OPTIONAL = /^(sql-wasm|sqljs|start-viewer|inter-(?!latin-wght))/;

/** The built files for the service worker, which is built after them. `revision`: null if the name has a hash. */
function builtFiles(): { url: string; revision: string | null }[] {
  const files = readdirSync(OUT, { recursive: true, withFileTypes: true }).filter(
    (file) => file.isFile() && file.name !== WORKER && !OPTIONAL.test(file.name),
  );
  return files.map((file) => {
    const path = join(file.parentPath, file.name);
    const hashed = file.parentPath.endsWith('assets');
    return {
      url: relative(OUT, path),
      revision: hashed ? null : createHash('sha256').update(readFileSync(path)).digest('hex'),
    };
  });
}

const serviceWorker = (): UserConfig => ({
  define: { FILES: JSON.stringify(builtFiles()), 'process.env.NODE_ENV': '"production"' },
  build: {
    outDir: OUT,
    emptyOutDir: false,
    target: 'es2022',
    lib: { entry: 'src/serviceWorker.ts', formats: ['iife'], name: 'worker', fileName: () => WORKER },
  },
});

export default defineConfig(({ mode }) =>
  mode === 'service-worker'
    ? serviceWorker()
    : {
        // Relative: a proxy may serve Sharelite below a path.
        base: './',
        plugins: [react(), preload()],
        build: { outDir: OUT, emptyOutDir: true, target: 'es2022', assetsInlineLimit: 0, chunkSizeWarningLimit: 900 },
        worker: { format: 'es' },
        optimizeDeps: { exclude: ['sharelite', '@sqlite.org/sqlite-wasm'] },
        server: { proxy: { '/v1': { target: SERVER, ws: true }, '/client': SERVER } },
      },
);
