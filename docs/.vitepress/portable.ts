/**
 * Makes one build work below any path, and under the server's content security policy.
 *
 * VitePress needs an absolute `base`, but a proxy can add a prefix that even the server does not know. So the site is
 * built with a placeholder. HTML gets relative URLs in its place, and scripts use the base that theme/index.ts finds.
 */
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Plugin } from 'vitepress';

export const BASE = '/__base__/';

export function relativeUrls(html: string, page: string): string {
  return html.replaceAll(BASE, '../'.repeat(page.split('/').length - 1) || './');
}

export function runtimeBase(): Plugin {
  return {
    name: 'runtime-base',
    enforce: 'pre',
    config: () => ({ experimental: { renderBuiltUrl: (_file, { ssr }) => ({ relative: !ssr }) } }),
    transform(code, id) {
      if (id.endsWith('vitepress/dist/client/app/utils.js')) {
        return code.replace('import.meta.env.BASE_URL', 'siteDataRef.value.base');
      }
      // The index of a language is one JSON string, in which the id of a section is its URL.
      if (/^\/@localSearchIndex\w+$/.test(id)) {
        return `import { withBase } from 'vitepress';\n${code}.replaceAll('${BASE}', withBase('/'))`;
      }
      return null;
    },
  };
}

/** The policy forbids inline scripts, such as the one that applies the dark theme before the first paint. */
export function moveInlineScripts(html: string, outDir: string): string {
  return html.replace(/<script id="([\w-]+)">(.+?)<\/script>/gs, (_element, id: string, code: string) => {
    const file = `assets/${id}.${createHash('sha256').update(code).digest('hex').slice(0, 8)}.js`;
    writeFileSync(join(outDir, file), code);
    return `<script src="${BASE}${file}"></script>`;
  });
}
