import { gzipSync } from 'node:zlib';
import { fileURLToPath } from 'node:url';
import { build, type Rolldown } from 'vite';
import { expect, it } from 'vitest';

const LIMIT = 48 * 1024;
const CORE = 43 * 1024;
const BINDING = 4 * 1024;

async function chunksOf(entry: string, external: (string | RegExp)[]): Promise<Rolldown.OutputChunk[]> {
  const output = (await build({
    configFile: false,
    logLevel: 'silent',
    build: {
      write: false,
      target: 'es2022',
      lib: { entry: fileURLToPath(new URL(entry, import.meta.url)), formats: ['es'], fileName: 'client' },
      // Like the build of a page. That of a library keeps annotations, and moves shared modules to chunks of their own.
      rolldownOptions: {
        external,
        preserveEntrySignatures: 'allow-extension',
        output: { minify: true, comments: false },
      },
    },
  })) as Rolldown.RolldownOutput[];
  return output.flatMap((part) => part.output).filter((part) => part.type === 'chunk');
}

function gzippedSize(chunks: Rolldown.OutputChunk[]): number {
  return chunks.reduce((sum, chunk) => sum + gzipSync(chunk.code).length, 0);
}

it(`the compressed store has at most ${LIMIT / 1024} KiB with \`device\`, without its engine and worker (S15)`, async () => {
  const chunks = await chunksOf('../size/open.ts', [/@sqlite\.org\/sqlite-wasm$/, 'sql.js']);
  const [core, device] = ['open', 'device'].map((name) => gzippedSize(chunks.filter((chunk) => chunk.name === name)));
  console.info(`client without engine: ${core} bytes gzipped, and ${device} more with \`device\``);
  // The adapter of sql.js is loaded only with that engine.
  expect(chunks.map((chunk) => chunk.name).sort()).toEqual(['device', 'open', 'sqljs']);
  expect(core).toBeLessThanOrEqual(CORE);
  expect(core! + device!).toBeLessThanOrEqual(LIMIT);
});

it.each(['react', 'vue', 'svelte'])(`the binding for %s has at most ${BINDING / 1024} KiB (S15)`, async (framework) => {
  const size = gzippedSize(
    await chunksOf(`../../src/${framework}/index.ts`, [framework, /undo\/undo/, /\.\/edit-status/]),
  );
  console.info(`binding to ${framework}: ${size} bytes gzipped`);
  expect(size).toBeGreaterThan(500);
  expect(size).toBeLessThanOrEqual(BINDING);
});

it(`the React components have at most ${BINDING / 1024} KiB (S15)`, async () => {
  const size = gzippedSize(await chunksOf('../../src/react/edit-status.ts', ['react', /\.\/hooks/]));
  console.info(`React components: ${size} bytes gzipped`);
  expect(size).toBeLessThanOrEqual(BINDING);
});
