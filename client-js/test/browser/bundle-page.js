/**
 * Prints a page of this folder, such as text-page.js, as one script. Then come the guide whose samples it imports, and
 * NODE_ENV.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'vite';

const here = (path) => join(import.meta.dirname, path);
const [page, guide = 'shared-text.md', mode = 'development'] = process.argv.slice(2);
const blocks = readFileSync(here(`../../../docs/${guide}`), 'utf8').matchAll(/```jsx?\n([\s\S]*?)```/g);
const samples = new Map([...blocks].map(([, code], number) => [here(`sample-${number}.jsx`), code]));
const [{ output }] = await build({
  configFile: false,
  logLevel: 'error',
  define: { 'process.env.NODE_ENV': JSON.stringify(mode) },
  plugins: [
    {
      name: 'samples',
      resolveId: (id) => (samples.has(here(`${id}.jsx`)) ? here(`${id}.jsx`) : null),
      load: (id) => samples.get(id),
    },
  ],
  build: {
    write: false,
    minify: false,
    lib: { entry: here(page), formats: ['es'] },
    rolldownOptions: { output: { codeSplitting: false } },
  },
});
process.stdout.write(output[0].code);
