import react from '@vitejs/plugin-react';
import { shareliteServer, shareliteTypes } from 'sharelite/vite';
import { defineConfig } from 'vite';

export default defineConfig({
  base: './',
  // three.js, React and SQLite are all needed for the first picture.
  build: { chunkSizeWarningLimit: 2000 },
  plugins: [
    react(),
    shareliteTypes({ contracts: 'contracts', output: 'src/contracts' }),
    shareliteServer({
      contracts: 'contracts',
      wheel: 'vendor/sharelite-{{version}}-py3-none-any.whl',
      // For development only. Each customer has a workspace.
      users: [
        { sub: 'ada', name: 'Ada Lovelace', workspaces: { acme: 'owner' } },
        { sub: 'ben', name: 'Ben Franklin', workspaces: { acme: 'editor' } },
        { sub: 'li', name: '李白', workspaces: { globex: 'owner' } },
      ],
    }),
  ],
});
