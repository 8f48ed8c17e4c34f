/** What the search index contains. theme/search.ts has the part that runs in the browser. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { DefaultTheme, Plugin } from 'vitepress';
import { indexTerms } from './theme/search';

/** TypeDoc's methods are deep headings, between many that only say "Parameters" or "Returns". */
const MINOR_HEADING = /^#{4,} (?!.*\(\) \{:).*$/gm;

export function searchIndex(pages: string): DefaultTheme.LocalSearchOptions {
  return {
    // Not enumerable, or VitePress would send the function to the browser as text for `eval`, which the policy forbids.
    miniSearch: Object.defineProperty({}, 'options', { value: { tokenize: indexTerms } }),
    _render(source, env, md) {
      const { highlight } = md.options;
      md.set({ highlight: null });
      let html = md.render(source.replace(MINOR_HEADING, ''), env);
      const { english, search } = env.frontmatter ?? {};
      if (english) html = md.render(readFileSync(join(pages, `${english}`), 'utf8').replace(MINOR_HEADING, ''), env);
      md.set({ highlight });
      return search ? html : '';
    },
  };
}

/** VitePress would build the index again for the bundle that renders the HTML, which never searches. */
export function indexOnce(): Plugin {
  return {
    name: 'index-once',
    enforce: 'pre',
    load: (id, options) => (options?.ssr && id === '/@localSearchIndex' ? 'export default {}' : null),
  };
}
