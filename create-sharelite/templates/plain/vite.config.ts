import { shareliteServer, shareliteTypes } from 'sharelite/vite';
import { defineConfig } from 'vite';

export default defineConfig({
  // The property panel has the directive 'use client', which only matters to React's server rendering.
  build: { rolldownOptions: { checks: { moduleLevelDirective: false } } },
  plugins: [
    shareliteTypes({ contracts: 'contracts', output: 'src/contracts' }),
    shareliteServer({ contracts: 'contracts', wheel: 'vendor/sharelite-{{version}}-py3-none-any.whl' }),
  ],
});
