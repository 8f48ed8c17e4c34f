/** Completion and compile time with the types of a contract. `test/typed` has valid and invalid calls. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type ts from 'typescript';
import { describe, expect, it } from 'vitest';
import { readContractFile } from '../../src/tools/contract-files.js';
import { typesOf } from '../../src/tools/typescript.js';
import { errorsIn, languageService } from '../fake/compiler.js';

const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

const service = (files: Record<string, string>): ts.LanguageService =>
  languageService(new Map(Object.entries(files).map(([name, text]) => [here(name), text])));

it('the types of the type tests match their contract (G1)', () => {
  const { document, name } = readContractFile(here('../typed/scene.schema.json'));
  expect(readFileSync(here('../typed/scene.ts'), 'utf8')).toBe(typesOf(document, name));
});

describe('an editor with TypeScript', () => {
  const START = `
    import { from, openStore, pathTo } from 'sharelite';
    import { useList, useValue } from 'sharelite/react';
    import { useValue as useVueValue } from 'sharelite/vue';
    import type { Project } from '../typed/scene.js';
    declare module '../../src/typed.js' { interface Register { project: Project } }
    const store = await openStore<Project>({ project: 'p' });
  `;
  const ROW = 'id order name layer locked kind position text points';
  const CALLS: [call: string, completions: string, before?: string][] = [
    ["store.get('|')", 'scene annotation'],
    ["store.get('annotation/a1/|')", ROW, 'annotation/a1/'],
    ["store.set('annotation/a1/text/font/|', 1)", 'size family', 'annotation/a1/text/font/'],
    ["store.set('annotation/a1/kind', '|')", 'city river'],
    ["store.draft().set('annotation/a1/text/|', null)", 'color font', 'annotation/a1/text/'],
    ["from(store, 'annotation').select('text.font.|')", 'text.font.size'],
    ["useValue('annotation/a1/text/|')", 'color font', 'annotation/a1/text/'],
    ["useList('annotation/a1/|')", ROW, 'annotation/a1/'],
    ["useVueValue('annotation/a1/text/|')", 'color font', 'annotation/a1/text/'],
    ["pathTo('annotation', store.project, 'text/font/|')", 'text/font/size text/font/family'],
  ];
  const text = START + CALLS.map(([call]) => `${call.replace('|', '')};\n`).join('');
  const editor = service({ 'probe.ts': text });

  it.each(CALLS)('completes %s (G1)', (call, completions, before = '') => {
    const at = text.indexOf(call.replace('|', ''), START.length) + call.indexOf('|');
    const found = editor.getCompletionsAtPosition(here('probe.ts'), at, {});
    expect(found?.entries.map(({ name }) => name)).toEqual(
      expect.arrayContaining(completions.split(' ').map((word) => before + word)),
    );
  });
});

it('compiling 200 calls with a contract of 500 properties is fast (G1)', () => {
  const type = { type: 'number', default: 0 };
  const properties = Object.fromEntries(Array.from({ length: 10 }, (_, at) => [`value${at}`, type]));
  const groups = Object.fromEntries(
    Array.from({ length: 10 }, (_, at) => [`group${at}`, { type: 'object', properties }]),
  );
  const tables = Array.from({ length: 5 }, (_, at) => [
    `table${at}`,
    { type: 'array', items: { type: 'object', properties: groups } },
  ]);
  const path = (at: number): string => `\`table${at % 5}/\${id}/group${at % 10}/value${at % 7}\``;
  const calls = Array.from(
    { length: 100 },
    (_, at) => `store.set(${path(at)}, ${at}); store.get(${path(at + 1)})?.toFixed();`,
  );
  const start =
    "import { openStore } from 'sharelite';\nimport type { Project } from './large.js';\nconst store = await openStore<Project>({ project: 'p' }), id: string = 'a';\n";
  const compiler = service({
    'calls.ts': start + calls.join('\n'),
    'large.ts': typesOf({ properties: Object.fromEntries(tables) }, 'large'),
  });
  expect(errorsIn(compiler, here('calls.ts'))).toEqual([]);
  expect(
    (compiler.getProgram() as ts.Program & { getInstantiationCount(): number }).getInstantiationCount(),
  ).toBeLessThan(100_000);
});
