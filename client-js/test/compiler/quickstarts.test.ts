// @vitest-environment jsdom
/** docs/react.md and docs/vue.md: their samples compile and work. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import * as react from 'react';
import * as jsx from 'react/jsx-runtime';
import * as reactDom from 'react-dom/client';
import ts from 'typescript';
import * as vue from 'vue';
import { expect, it } from 'vitest';
import type { OpenOptions, Store } from '../../src/api.js';
import * as formsReact from '../../src/forms/react.js';
import * as sharelite from '../../src/index.js';
import * as shareliteReact from '../../src/react/index.js';
import * as shareliteVue from '../../src/vue/index.js';
import { typesOf } from '../../src/tools/typescript.js';
import { ENGINES } from '../engines.js';
import { errorsIn, languageService } from '../fake/compiler.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

(globalThis as { IS_REACT_ACT_ENVIRONMENT?: boolean }).IS_REACT_ACT_ENVIRONMENT = true;

const { compileScript, parse } = createRequire(import.meta.url)(
  'vue/compiler-sfc',
) as typeof import('vue/compiler-sfc');
const root = join(import.meta.dirname, '../../..');
const CONTRACT = JSON.parse(readFileSync(`${root}/contracts/todo.schema.json`, 'utf8')) as Record<string, unknown>;

/** The files of a page by name, Vue components as TypeScript. */
function samples(page: string): Map<string, string> {
  const blocks = readFileSync(`${root}/docs/${page}`, 'utf8').matchAll(/^```\w+ src\/(\S+)\n([\s\S]*?)^```$/gm);
  return new Map(
    [...blocks].map(([, name, text]) => {
      if (!name!.endsWith('.vue')) return [name!, text!];
      return [
        `${name}.ts`,
        compileScript(parse(text!, { filename: name! }).descriptor, { id: name!, inlineTemplate: true }).content,
      ];
    }),
  );
}

type Module = Record<string, never>;

/** Runs the page's main file on a fake server. `load` gives the other modules. */
async function run(page: string): Promise<{ server: FakeServer; store: Store; load: (name: string) => Module }> {
  const files = samples(page);
  const server = new FakeServer(ENGINES[0]!, CONTRACT);
  server.commit([['i', 'todo', ['t1'], { title: 'Milk' }]]);
  let store!: Store;
  const openStore = async (options: OpenOptions): Promise<Store> => {
    expect(options).toMatchObject({ project: 'name:Todos', contract: 'todo' });
    store = await connectStore(server);
    return store;
  };
  const modules: Record<string, unknown> = {
    react,
    vue,
    'react/jsx-runtime': jsx,
    'react-dom/client': reactDom,
    sharelite: { ...sharelite, openStore },
    'sharelite/react': shareliteReact,
    'sharelite/forms/react': formsReact,
    'sharelite/vue': shareliteVue,
  };
  const compile = (name: string, Constructor: FunctionConstructor): { exports: Module; done: unknown } => {
    const file = [name, `${name}.tsx`, `${name}.ts`].find((one) => files.has(one))!;
    const { outputText } = ts.transpileModule(files.get(file)!, {
      fileName: file,
      compilerOptions: { module: ts.ModuleKind.CommonJS, target: ts.ScriptTarget.ES2022, jsx: ts.JsxEmit.ReactJSX },
    });
    const exports: Module = {};
    return {
      exports,
      done: new Constructor('require', 'exports', outputText)(
        (specifier: string) => modules[specifier] ?? load(specifier.slice(2)),
        exports,
      ),
    };
  };
  const load = (name: string): Module => {
    modules[`./${name}`] ??= compile(name, Function).exports;
    return modules[`./${name}`] as Module;
  };
  document.body.innerHTML = '<div id="root"></div><div id="app"></div>';
  await react.act(async () => {
    await compile('main', Object.getPrototypeOf(async () => undefined).constructor as FunctionConstructor).done;
    await waitForIdle();
  });
  return { server, store, load };
}

const click = async (text: string): Promise<void> =>
  react.act(async () => {
    [...document.querySelectorAll('button')].find((button) => button.textContent === text)!.click();
    await waitForIdle();
  });

const type = async (
  text: string,
  input = document.querySelector<HTMLInputElement>('input:not([type=checkbox])')!,
): Promise<void> =>
  react.act(async () => {
    Object.getOwnPropertyDescriptor(HTMLInputElement.prototype, 'value')!.set!.call(input, text);
    input.dispatchEvent(new Event('input', { bubbles: true }));
    await waitForIdle();
  });

it.each(['react.md', 'vue.md'])('the samples of %s pass the type checker', (page) => {
  const at = (name: string): string => `${root}/client-js/test/quickstart/${name}`;
  const files = new Map([...samples(page)].map(([name, text]) => [at(name), text]));
  const compiler = languageService(new Map([...files, [at('contracts/todo.ts'), typesOf(CONTRACT, 'todo')]]));
  expect([...files.keys()].flatMap((file) => errorsIn(compiler, file))).toEqual([]);
});

it.each(['react.md', 'vue.md'])('the samples of %s work', async (page) => {
  const { server, store, load } = await run(page);
  expect(document.body.textContent).toBe('Milk');
  await react.act(async () => {
    server.commit([['i', 'todo', ['t2'], { title: 'Bread' }]]);
    await waitForIdle();
  });
  expect(document.body.textContent).toBe('MilkBread');
  const parts = { AddTodo: {}, EditTodo: { id: 't1' }, UndoButtons: {}, People: { name: 'Anna' } };
  await react.act(async () => {
    document.body.innerHTML = '<div id="parts"></div>';
    const container = document.getElementById('parts')!;
    if (page === 'react.md') {
      const all = Object.entries(parts).map(([name, props]) =>
        react.createElement(load(name)[name]!, { key: name, ...props }),
      );
      reactDom.createRoot(container).render(react.createElement(shareliteReact.StoreProvider, { store }, all));
    } else {
      const all = (): vue.VNode[] =>
        Object.entries(parts).map(([name, props]) => vue.h(load(`${name}.vue`).default!, props));
      vue.createApp({ render: all }).use(shareliteVue.storePlugin(store)).mount(container);
    }
  });
  await type('Eggs');
  await click('Add');
  expect((store.get('todo') as { title: string }[]).map(({ title }) => title)).toEqual(['Milk', 'Bread', 'Eggs']);
  await click('Edit');
  const title = [...document.querySelectorAll('input')].find(({ value }) => value === 'Milk')!;
  await type('', title);
  await click('OK');
  expect([document.body.textContent, server.pushes.length]).toEqual([
    expect.stringContaining('it has 0 characters'),
    1,
  ]);
  await type('Oat milk', title);
  await click('OK');
  expect([store.get('todo/t1/title'), server.pushes.length]).toEqual(['Oat milk', 2]);
  await click('Undo');
  expect(store.get('todo/t1/title')).toBe('Milk');
  expect(document.body.textContent).toContain('Also here:');
});
