import { defineConfig } from 'vite';

export default defineConfig({
  // Relative, because a proxy may serve Sharelite below a path. The page is at `/`, its files are at `/console/`.
  base: './',
  experimental: {
    renderBuiltUrl: (file, { hostType }) => (hostType === 'html' ? `console/${file}` : { relative: true }),
  },
  build: {
    outDir: '../server/static/console',
    emptyOutDir: true,
    target: 'es2022',
    assetsInlineLimit: 0,
    chunkSizeWarningLimit: 900,
    reportCompressedSize: false,
    rolldownOptions: {
      // "use client" in libraries is meant for server rendering.
      checks: { moduleLevelDirective: false },
    },
  },
  worker: { format: 'es' },
  optimizeDeps: { exclude: ['sharelite', '@sqlite.org/sqlite-wasm'] },
  server: { proxy: { '^/(v1|readyz|docs|demo|openapi)': { target: 'http://127.0.0.1:8080', ws: true } } },
});
