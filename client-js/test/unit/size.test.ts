import { gzipSync } from 'node:zlib';
import { fileURLToPath } from 'node:url';
import { build, type Rolldown } from 'vite';
import { expect, it } from 'vitest';

const LIMIT = 48 * 1024;
const DEVICE = 7 * 1024;
const BINDING = 4 * 1024;

async function chunksOf(entry: string, external: (string | RegExp)[]): Promise<Rolldown.OutputChunk[]> {
  const output = (await build({
    configFile: false,
    logLevel: 'silent',
    build: {
      write: false,
      target: 'es2022',
      lib: { entry: fileURLToPath(new URL(entry, import.meta.url)), formats: ['es'], fileName: 'client' },
      rolldownOptions: { external, output: { minify: true } },
    },
  })) as Rolldown.RolldownOutput[];
  return output.flatMap((part) => part.output).filter((part) => part.type === 'chunk');
}

function zipped(chunks: Rolldown.OutputChunk[]): number {
  return chunks.reduce((sum, chunk) => sum + gzipSync(chunk.code).length, 0);
}

it(`the compressed store has at most ${LIMIT / 1024} KiB without its engine, and the device adds at most ${DEVICE / 1024} KiB (S15)`, async () => {
  const chunks = await chunksOf('../size/open.ts', [/sqlite-wasm$/, 'sql.js']);
  // A page loads the adapter of one engine; the default one is the larger.
  const loaded = chunks.filter((chunk) => !chunk.fileName.includes('sqljs'));
  expect(loaded.length).toBe(chunks.length - 1);
  const device = zipped(loaded.filter((chunk) => chunk.isDynamicEntry && chunk.name === 'device'));
  const size = zipped(loaded) - device;
  console.info(`client without engine: ${size} bytes gzipped, and ${device} more with \`device\``);
  expect(device).toBeGreaterThan(1000);
  expect(device).toBeLessThanOrEqual(DEVICE);
  expect(size).toBeGreaterThan(10_000);
  expect(size).toBeLessThanOrEqual(LIMIT);
});

it.each(['react', 'vue', 'svelte'])(`the binding for %s has at most ${BINDING / 1024} KiB (S15)`, async (framework) => {
  const size = zipped(await chunksOf(`../../src/${framework}/index.ts`, [framework, /undo\/undo/, /\.\/edit-status/]));
  console.info(`binding to ${framework}: ${size} bytes gzipped`);
  expect(size).toBeGreaterThan(500);
  expect(size).toBeLessThanOrEqual(BINDING);
});

it(`the React components have at most ${BINDING / 1024} KiB (S15)`, async () => {
  const size = zipped(await chunksOf('../../src/react/edit-status.ts', ['react', /\.\/hooks/]));
  console.info(`React components: ${size} bytes gzipped`);
  expect(size).toBeLessThanOrEqual(BINDING);
});
