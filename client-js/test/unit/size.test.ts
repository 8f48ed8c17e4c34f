import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build, type Rolldown } from 'vite';
import { expect, it } from 'vitest';

const LIMIT_KIB = 600;

const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url));
const gzippedKib = (content: string | Buffer): number => gzipSync(content).length / 1024;

/** The script of a page that only opens a store, without SQLite and the parts that it loads on demand. */
async function core(): Promise<string> {
  const outputs = (await build({
    configFile: false,
    logLevel: 'silent',
    build: {
      write: false,
      target: 'es2022',
      lib: { entry: here('../size/open.ts'), formats: ['es'], fileName: 'client' },
      // Like the build of a page. That of a library keeps annotations, and moves shared modules to chunks of their own.
      rolldownOptions: {
        external: [/@sqlite\.org\/sqlite-wasm$/, 'sql.js'],
        preserveEntrySignatures: 'allow-extension',
        output: { minify: true, comments: false },
      },
    },
  })) as Rolldown.RolldownOutput[];
  const chunks = outputs.flatMap(({ output }) => output).filter((part) => part.type === 'chunk');
  return chunks.find(({ name }) => name === 'open')!.code;
}

it(`a page downloads at most ${LIMIT_KIB} KiB, including SQLite and \`device\` (S20)`, async () => {
  const files = ['sharelite.js', 'sqlite3.wasm', 'device-worker.js'];
  const total = files.reduce((sum, file) => sum + gzippedKib(readFileSync(here(`../../dist/browser/${file}`))), 0);
  console.info(
    `gzipped: ${total.toFixed(1)} KiB in total, of which the core has ${gzippedKib(await core()).toFixed(1)}`,
  );
  expect(total).toBeLessThanOrEqual(LIMIT_KIB);
});
