import { svelte } from '@sveltejs/vite-plugin-svelte';
import { shareliteServer, shareliteTypes } from 'sharelite/vite';
import { defineConfig } from 'vite';

export default defineConfig({
  plugins: [
    svelte(),
    shareliteTypes({ contracts: 'contracts', output: 'src/contracts' }),
    shareliteServer({ contracts: 'contracts', wheel: 'vendor/sharelite-{{version}}-py3-none-any.whl' }),
  ],
});
