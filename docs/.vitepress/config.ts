/** The site at /docs. `make install` builds it from the pages that scripts/docs/pages.py collects. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vitepress';
import { chinese, chineseSearch, english } from './locales';
import { markdown } from './markdown';
import { BASE, moveInlineScripts, relativeUrls, runtimeBase } from './portable';
import { indexOnce, searchIndex } from './search-index';

const WORK = fileURLToPath(new URL('../../.install/site', import.meta.url));
const PAGES = join(WORK, 'pages');
const sidebar = JSON.parse(readFileSync(join(PAGES, 'sidebar.json'), 'utf8'));

export default defineConfig({
  title: 'Sharelite',
  base: BASE,
  srcDir: PAGES,
  srcExclude: ['public/**'],
  outDir: join(WORK, 'dist'),
  cacheDir: join(WORK, 'cache'),
  head: [['link', { rel: 'icon', href: `${BASE}icon.svg` }]],
  locales: { root: english(sidebar.en), zh: chinese(sidebar.zh) },
  themeConfig: {
    logo: { src: '/icon.svg', alt: '' },
    search: {
      provider: 'local',
      options: { ...searchIndex(PAGES), detailedView: true, locales: { zh: { translations: chineseSearch } } },
    },
  },
  markdown,
  ignoreDeadLinks: 'localhostLinks',
  // The sidebar links to every page, so prefetching would download the whole site.
  router: { prefetchLinks: false },
  metaChunk: true,
  vite: { plugins: [runtimeBase(), indexOnce()], build: { chunkSizeWarningLimit: 2000, reportCompressedSize: false } },
  transformHtml: (html, _file, { page, siteConfig }) => relativeUrls(moveInlineScripts(html, siteConfig.outDir), page),
  // The server would send this page for paths of any depth, where its relative URLs lead nowhere.
  buildEnd: ({ outDir }) => rmSync(join(outDir, '404.html')),
});
