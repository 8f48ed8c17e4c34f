/**
 * What the page needs soon is asked for with the page itself, not one after the other as each script finds out: the
 * engine's chunks and its WebAssembly, the page around the project, the land, the borders and the letters. They stand
 * behind the entry, for a browser fetches six things at a time and the entry asks for the project. What is fetched by a
 * script is named `crossorigin`, or the browser would fetch it twice.
 */
import type { HtmlTagDescriptor, Plugin, Rolldown } from 'vite';

type Bundle = Rolldown.OutputBundle;

/** By the name of its source: the copy on the device, the engine that is loaded if the address names none, and the page. */
const SOON = /device\/device|engine\/sqlite-wasm-browser|src\/app\/page\./;
const FETCHED = /\.wasm$|\.png$|\.bin$/;
/** Those that names of places are written in, see App.tsx. */
const LETTERS = /inter-(latin|latin-ext|vietnamese)-wght/;

export function preload(): Plugin {
  return {
    name: 'preload',
    transformIndexHtml: { order: 'post', handler: (_, { bundle }) => (bundle ? tags(bundle) : []) },
  };
}

function tags(bundle: Bundle): HtmlTagDescriptor[] {
  const fetched = Object.keys(bundle).filter((file) => FETCHED.test(file) && !file.includes('sql-wasm'));
  const engine = fetched.filter((file) => file.endsWith('.wasm')), rest = fetched.filter((file) => !file.endsWith('.wasm'));
  const letters = Object.keys(bundle).filter((file) => LETTERS.test(file));
  return [
    ...engine.map((href) => link({ rel: 'preload', as: 'fetch', href })),
    ...soonChunks(bundle).map((href) => link({ rel: 'modulepreload', href })),
    ...rest.map((href) => link({ rel: 'preload', as: 'fetch', href })),
    ...letters.map((href) => link({ rel: 'preload', as: 'font', type: 'font/woff2', href })),
  ];
}

/** The chunks with these sources in them, and what they import. */
function soonChunks(bundle: Bundle): string[] {
  const found = new Set<string>();
  const add = (file: string): void => {
    const chunk = bundle[file];
    if (chunk?.type !== 'chunk' || chunk.isEntry || found.has(file)) return;
    found.add(file);
    chunk.imports.forEach(add);
  };
  for (const chunk of Object.values(bundle)) if (chunk.type === 'chunk' && chunk.moduleIds.some((id) => SOON.test(id))) add(chunk.fileName);
  return [...found];
}

const link = (attrs: Record<string, string>): HtmlTagDescriptor => ({
  tag: 'link', injectTo: 'head', attrs: { ...attrs, href: `./${attrs['href']}`, crossorigin: '' },
});
