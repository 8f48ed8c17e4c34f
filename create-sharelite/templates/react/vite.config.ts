import react from '@vitejs/plugin-react';
import { shareliteServer, shareliteTypes } from 'sharelite/vite';
import { defineConfig } from 'vite';

export default defineConfig({
  plugins: [
    react(),
    shareliteTypes({ contracts: 'contracts', output: 'src/contracts' }),
    shareliteServer({ contracts: 'contracts', wheel: 'vendor/sharelite-{{version}}-py3-none-any.whl' }),
  ],
});
