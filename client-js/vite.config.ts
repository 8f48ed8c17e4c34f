/**
 * Builds the bundles for pages without a bundler: the store, the viewer (which does not load the store), their
 * workers, and assets. Copies the engines' .wasm files next to them. tsc builds the library itself.
 */
import { copyFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { defineConfig, type Plugin } from 'vite';

const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** The bundle for each `--mode`. `production` runs first and empties the output folder. */
const FILES: Record<string, { entry: string; file: string }> = {
  production: { entry: 'src/index.ts', file: 'sharelite.js' },
  viewer: { entry: 'src/viewer.ts', file: 'viewer.js' },
  assets: { entry: 'src/assets/index.ts', file: 'assets.js' },
  patterns: { entry: 'src/validate/pattern-engine.ts', file: 'patterns.js' },
  'viewer-worker': { entry: 'src/worker/start-viewer-worker.ts', file: 'viewer-worker.js' },
  'device-worker': { entry: 'src/worker/start-device-worker.ts', file: 'device-worker.js' },
};

/** Resolves workers and .wasm files at run time, relative to the script. Vite would inline them as base64. */
function externalAssets(): Plugin {
  return {
    name: 'external-assets',
    enforce: 'pre',
    // `viewer.join()` loads the store's bundle on demand, and the store those for patterns and assets.
    resolveId: (source, importer) => {
      if (source === './pattern-engine.js') return { id: './patterns.js', external: true };
      if (source === '../assets/index.js') return { id: './assets.js', external: true };
      return source === '../store/open-store.js' && importer?.endsWith('src/viewer/open-viewer.ts')
        ? { id: './sharelite.js', external: true }
        : null;
    },
    transform: (code, id) => {
      if (/sqlite-wasm-browser|src\/engine\/sqljs/.test(id))
        return code.replace(
          /new URL\((["'])(?:\.\/)?([\w-]+\.(?:wasm|m?js))\1, import\.meta\.url\)/g,
          'new URL(/* @vite-ignore */ "./$2", import.meta.url)',
        );
      if (id.endsWith('src/device/device.ts'))
        return code.replace("'../worker/start-device-worker.js'", '/* @vite-ignore */ "./device-worker.js"');
      return id.endsWith('src/viewer.ts')
        ? code.replace("'./worker/start-viewer-worker.js'", '/* @vite-ignore */ "./viewer-worker.js"')
        : null;
    },
    writeBundle: () => {
      for (const file of ['sqlite3.wasm', 'sql-wasm.wasm'])
        copyFileSync(here(`dist/engine/${file}`), here(`dist/browser/${file}`));
    },
  };
}

export default defineConfig(({ mode }) => {
  const { entry, file } = FILES[mode]!;
  return {
    plugins: [externalAssets()],
    build: {
      outDir: 'dist/browser',
      emptyOutDir: mode === 'production',
      target: 'es2022',
      lib: { entry: here(entry), formats: ['es'], fileName: () => file },
      rolldownOptions: { output: { codeSplitting: false, minify: true } },
    },
  };
});
