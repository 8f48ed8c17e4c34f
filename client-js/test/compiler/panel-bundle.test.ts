/** What a page with the property panel must install, and what it loads at its start. */
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { build, createLogger, type Rolldown } from 'vite';
import { expect, it, onTestFinished } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };

it('builds without missing imports, and loads shared text and file fields on demand (G28)', async () => {
  const root = mkdtempSync(join(tmpdir(), 'sharelite-panel-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const modules = join(root, 'node_modules');
  mkdirSync(modules);
  for (const name of ['dist', 'package.json'])
    cpSync(join(import.meta.dirname, '../..', name), join(modules, 'sharelite', name), { recursive: true });
  const installed = dirname(dirname(createRequire(import.meta.url).resolve('react/package.json')));
  const automatic = Object.keys(manifest.peerDependencies).filter((name) => !(name in manifest.peerDependenciesMeta));
  for (const name of ['react', 'react-dom', '@noble', '@sqlite.org', 're2js', 'sql.js', ...automatic])
    symlinkSync(join(installed, name), join(modules, name), 'junction');
  writeFileSync(join(root, 'index.html'), '<script type="module" src="./main.js"></script>');
  writeFileSync(
    join(root, 'main.js'),
    "import { mountPropertyPanel } from 'sharelite/panel'; window.mount = mountPropertyPanel;",
  );

  const warnings: string[] = [];
  const customLogger = { ...createLogger('silent'), warn: (message: string) => void warnings.push(message) };

  const built = await build({
    root,
    configFile: false,
    logLevel: 'warn',
    customLogger,
    build: { write: false, minify: false, chunkSizeWarningLimit: Infinity },
  });

  // Next.js needs 'use client', which Vite reports unless it has the plugin for React.
  expect(warnings.filter((message) => !message.includes('MODULE_LEVEL_DIRECTIVE'))).toEqual([]);
  const chunks = new Map(
    (built as Rolldown.RolldownOutput).output.flatMap((file) => (file.type === 'chunk' ? [[file.fileName, file]] : [])),
  );
  const loaded = (chunk: Rolldown.OutputChunk): string[] => [
    ...chunk.moduleIds,
    ...chunk.imports.flatMap((name) => loaded(chunks.get(name)!)),
  ];
  const atStart = loaded([...chunks.values()].find(({ isEntry }) => isEntry)!);
  expect(atStart.filter((id) => /property-panel/.test(id))).toHaveLength(1);
  expect(atStart.filter((id) => /yjs|dist\/text\/|asset-picker|assets\/uploads/.test(id))).toEqual([]);
});
