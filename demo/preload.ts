/**
 * Lists what the editor needs in a `<template>` of preload links, so that the browser requests it all in parallel.
 * `main.ts` activates them after it has requested the project; the list of sites does without. Without `crossorigin`,
 * files that a script fetches would be downloaded twice.
 */
import type { HtmlTagDescriptor, Plugin, Rolldown } from 'vite';

type Bundle = Rolldown.OutputBundle;

/** Source modules whose chunks are preloaded: the device store, SQLite, the engine for patterns and the editor. */
const PRELOADED_MODULES = /device\/device|engine\/sqlite-wasm-browser|pattern-engine|src\/app\/(Root|Workspace)\./;

export function preload(): Plugin {
  return {
    name: 'preload',
    transformIndexHtml: {
      order: 'post',
      handler: (_, { bundle }) =>
        bundle ? [{ tag: 'template', attrs: { id: 'preload' }, children: links(bundle), injectTo: 'head' }] : [],
    },
  };
}

function links(bundle: Bundle): HtmlTagDescriptor[] {
  const matching = (pattern: RegExp): string[] => Object.keys(bundle).filter((file) => pattern.test(file));
  return [
    ...matching(/sqlite3.*\.wasm$/).map((href) => link({ rel: 'preload', as: 'fetch', href })),
    ...preloadedChunks(bundle).map((href) => link({ rel: 'modulepreload', href })),
    ...matching(/inter-latin-wght/).map((href) => link({ rel: 'preload', as: 'font', type: 'font/woff2', href })),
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
  attrs: { ...attrs, href: `./${attrs['href']}`, crossorigin: '' },
});
