import { inBrowser, type Theme } from 'vitepress';
import DefaultTheme from 'vitepress/theme-without-fonts';
import { searchOptions } from './search';
import './style.css';

export default {
  extends: DefaultTheme,
  enhanceApp({ siteData }) {
    if (!inBrowser) return;
    // The HTML has relative URLs (see ../portable.ts). Those of the frame must survive a move to another folder.
    const icon = document.querySelector<HTMLLinkElement>('link[rel=icon]')!;
    for (const link of [icon, ...document.querySelectorAll<HTMLAnchorElement>('a[href^="."]')]) {
      link.setAttribute('href', new URL(link.href).href.slice(location.origin.length));
    }
    siteData.value.themeConfig.search.options.miniSearch = { searchOptions };
    siteData.value = { ...siteData.value, base: new URL('.', icon.href).pathname };
  },
} satisfies Theme;
