/**
 * Adds preload links, so that the browser requests the engine, the page's scripts, the map data and the fonts in parallel.
 * The links follow the entry script, which requests the project: browsers load only six files at a time. Without
 * `crossorigin`, files that a script fetches would be downloaded twice.
 */
import type { HtmlTagDescriptor, Plugin, Rolldown } from 'vite';

type Bundle = Rolldown.OutputBundle;

/** Source modules whose chunks are preloaded: the device store, SQLite, the engine for patterns and the page. */
const PRELOADED_MODULES = /device\/device|engine\/sqlite-wasm-browser|pattern-engine|src\/app\/page\./;
const FETCHED = /\.wasm$|\.png$|\.bin$/;
/** The font subsets that place names need; see App.tsx. */
const FONTS = /inter-(latin|latin-ext|vietnamese)-wght/;

export function preload(): Plugin {
  return {
    name: 'preload',
    transformIndexHtml: { order: 'post', handler: (_, { bundle }) => (bundle ? tags(bundle) : []) },
  };
}

function tags(bundle: Bundle): HtmlTagDescriptor[] {
  const fetched = Object.keys(bundle).filter((file) => FETCHED.test(file) && !file.includes('sql-wasm'));
  const engine = fetched.filter((file) => file.endsWith('.wasm'));
  const rest = fetched.filter((file) => !file.endsWith('.wasm'));
  const fonts = Object.keys(bundle).filter((file) => FONTS.test(file));
  return [
    ...engine.map((href) => link({ rel: 'preload', as: 'fetch', href })),
    ...preloadedChunks(bundle).map((href) => link({ rel: 'modulepreload', href })),
    ...rest.map((href) => link({ rel: 'preload', as: 'fetch', href })),
    ...fonts.map((href) => link({ rel: 'preload', as: 'font', type: 'font/woff2', href })),
  ];
}

/** The chunks that contain the preloaded modules, and their imports. */
function preloadedChunks(bundle: Bundle): string[] {
  const found = new Set<string>();
  const add = (file: string): void => {
    const chunk = bundle[file];
    if (chunk?.type !== 'chunk' || chunk.isEntry || found.has(file)) return;
    found.add(file);
    chunk.imports.forEach(add);
  };
  for (const chunk of Object.values(bundle))
    if (chunk.type === 'chunk' && chunk.moduleIds.some((id) => PRELOADED_MODULES.test(id))) add(chunk.fileName);
  return [...found];
}

const link = (attrs: Record<string, string>): HtmlTagDescriptor => ({
  tag: 'link',
  injectTo: 'head',
  attrs: { ...attrs, href: `./${attrs['href']}`, crossorigin: '' },
});
