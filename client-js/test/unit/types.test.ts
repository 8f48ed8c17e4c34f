/** TypeScript types from a contract: the command and the Vite plugin. tests/unit/schema/test_contract_types.py checks the text. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build, createServer } from 'vite';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { main } from '../../src/tools/cli.js';
import { readContractFile } from '../../src/tools/contract-files.js';
import { shareliteTypes } from '../../src/tools/vite.js';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'sharelite-types-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

const todo = (properties: object): object => ({
  properties: {
    todo: { type: 'array', items: { type: 'object', properties: { id: { type: 'string' }, ...properties } } },
  },
});

function put(name: string, value: unknown): string {
  const path = join(folder, name);
  mkdirSync(join(path, '..'), { recursive: true });
  writeFileSync(path, typeof value === 'string' ? value : JSON.stringify(value));
  return path;
}

function runCli(...args: string[]): string {
  const texts: string[] = [];
  main(args, (text) => texts.push(text));
  return texts.join('');
}

describe('sharelite types', () => {
  it('writes a module for each contract of a folder, and only if it changed (G1)', () => {
    put('contracts/todo.schema.json', todo({ done: { type: 'boolean', default: false } }));
    put('contracts/other.schema.json', todo({}));
    expect(runCli('types', join(folder, 'contracts'), '-o', join(folder, 'src'))).toContain('todo.ts: written');
    expect(readFileSync(join(folder, 'src/todo.ts'), 'utf8')).toContain('  done: boolean;');
    expect(runCli('types', join(folder, 'contracts'), '-o', join(folder, 'src'))).not.toContain('written');
  });

  it('requires the discriminator of a union, and mentions no default of null (G1)', () => {
    const box = { type: 'object', properties: { kind: { const: 'box' } }, additionalProperties: false };
    const ball = { ...box, properties: { kind: { const: 'ball' } } };
    const shape = { oneOf: [box, ball], discriminator: { propertyName: 'kind' } };
    const text = runCli(
      'types',
      put('todo.schema.json', todo({ shape, note: { type: ['string', 'null'], default: null } })),
    );
    expect(text).toContain('shape?: { kind: "box" } | { kind: "ball" };');
    expect(text).not.toContain('Default');
  });

  it.each([
    [['tpyes'], "no command 'tpyes'"],
    [['types'], 'missing contract file'],
    [['types', 'nowhere.schema.json'], 'nowhere.schema.json: there is no such file'],
    [['types', '--fast'], '--fast'],
  ])('explains invalid arguments: %j', (args, reason) => {
    expect(() => runCli(...args)).toThrow(reason);
  });

  it('finds referenced files also by their `$id` (C2)', () => {
    put('parts/name.json', { $id: 'https://example.com/name', type: 'string' });
    put('parts/item.json', {
      $id: 'https://example.com/item',
      type: 'object',
      properties: { first: { $ref: 'name' } },
    });
    const path = put(
      'c.schema.json',
      todo({ item: { $ref: 'parts/item.json' }, last: { $ref: 'https://example.com/name' } }),
    );
    expect(JSON.stringify(readContractFile(path).document)).not.toContain('example.com');
    expect(runCli('types', path)).toMatch(/first\?: string;[\s\S]*last\?: string;/);
  });

  it('uses `$id` as written, and ignores symlink loops (C2)', () => {
    symlinkSync('circle.json', join(folder, 'circle.json'));
    put('name.json', { $id: 'https://Example.com/%c3%bc/name', type: 'string' });
    put('item.json', { $id: 'https://Example.com/%c3%bc/sub/item', $ref: '../name' });
    const read = (ref: string) => () => readContractFile(put('c.schema.json', todo({ a: { $ref: ref } })));
    expect(read('https://Example.com/%c3%bc/sub/item')).not.toThrow();
    expect(read('https://example.com/%c3%bc/name')).toThrow('nothing is fetched');
    expect(read('https://Example.com/%C3%BC/name')).toThrow('nothing is fetched');
    expect(read('circle.json')).toThrow('there is no file');
  });

  it.each([
    ['{"properties":', 'the file cannot be read'],
    ['[]', 'must contain a JSON object'],
    [{ properties: { t: { $ref: '../secret.json' } } }, 'out of the folder'],
    [{ properties: { t: { $ref: 'link.json' } } }, 'out of the folder'],
    [{ properties: { t: { $ref: 'https://example.com/x.json' } } }, 'nothing is fetched'],
    [{ properties: { t: { $ref: 'none.json' } } }, "c.schema.json#/properties/t/$ref: there is no file 'none.json'"],
  ])('reports the file and the location of an error: %j (G1)', (document, reason) => {
    put('secret.json', '{}');
    const path = put('contracts/c.schema.json', document);
    symlinkSync(join(folder, 'secret.json'), join(folder, 'contracts/link.json'));
    expect(() => readContractFile(path)).toThrow(reason);
  });
});

describe('the Vite plugin', () => {
  const options = { contracts: 'contracts', output: 'src/contracts' };

  it('writes the types before the build (G1)', async () => {
    put('contracts/todo.schema.json', todo({ title: { type: 'string' } }));
    put(
      'src/main.ts',
      "import type { Project } from './contracts/todo';\nexport const empty: Project = { todo: [] };\n",
    );
    const lib = { entry: join(folder, 'src/main.ts'), formats: ['es' as const] };
    await build({
      root: folder,
      configFile: false,
      logLevel: 'silent',
      plugins: [shareliteTypes(options)],
      build: { write: false, lib },
    });
    expect(readFileSync(join(folder, 'src/contracts/todo.ts'), 'utf8')).toContain('title?: string;');
  });

  it('watches a contract and the files that it refers to, and continues after an error (G1)', async () => {
    const part = put('contracts/parts/colour.json', { enum: ['red'] });
    put('contracts/todo.schema.json', todo({ colour: { $ref: 'parts/colour.json' } }));
    const server = await createServer({
      root: folder,
      configFile: false,
      logLevel: 'silent',
      plugins: [shareliteTypes(options)],
      server: { middlewareMode: true, ws: false },
    });
    try {
      await server.pluginContainer.buildStart({});
      const written = (): string => readFileSync(join(folder, 'src/contracts/todo.ts'), 'utf8');
      put('contracts/parts/colour.json', '{');
      server.watcher.emit('change', part);
      expect(written()).toContain('colour?: "red";');
      put('contracts/parts/colour.json', { enum: ['red', 'blue'] });
      server.watcher.emit('change', part);
      expect(written()).toContain('colour?: "red" | "blue";');
    } finally {
      await server.close();
    }
  });
});
