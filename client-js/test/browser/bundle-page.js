/** Prints a page of this folder, such as text-page.js, as one script. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'vite';

const here = (path) => join(import.meta.dirname, path);
const blocks = readFileSync(here('../../../docs/shared-text.md'), 'utf8').matchAll(/```js\n([\s\S]*?)```/g);
const samples = new Map([...blocks].map(([, code], number) => [here(`sample-${number}`), code]));
const [{ output }] = await build({
  configFile: false,
  logLevel: 'error',
  define: { 'process.env.NODE_ENV': '"development"' },
  plugins: [
    { name: 'samples', resolveId: (id) => (samples.has(here(id)) ? here(id) : null), load: (id) => samples.get(id) },
  ],
  build: {
    write: false,
    minify: false,
    lib: { entry: here(process.argv[2]), formats: ['es'] },
    rolldownOptions: { output: { codeSplitting: false } },
  },
});
process.stdout.write(output[0].code);
