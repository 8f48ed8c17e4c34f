/** The texts of the site's frame in each language. */
import type { DefaultTheme, LocaleConfig } from 'vitepress';

type Locale = LocaleConfig<DefaultTheme.Config>[string];

export const english = (sidebar: DefaultTheme.Sidebar): Locale => ({
  label: 'English',
  lang: 'en',
  description: 'A server and a browser client for collaborative editors. Each document is one SQLite database.',
  themeConfig: {
    sidebar,
    nav: [
      { text: 'Get started', link: '/first-steps' },
      { text: 'Build an editor', link: '/client-js-guide' },
      { text: 'API', link: '/client-js-reference', activeMatch: '/client-js-reference' },
    ],
    outline: { level: [2, 3] },
    footer: { message: 'Released under the MIT license.' },
  },
});

export const chinese = (sidebar: DefaultTheme.Sidebar): Locale => ({
  label: '简体中文',
  lang: 'zh-CN',
  description: '用于协同编辑器的服务器和浏览器客户端。每份文档就是一个 SQLite 数据库。',
  themeConfig: {
    sidebar,
    nav: [
      { text: '快速上手', link: '/zh/first-steps' },
      { text: '构建编辑器', link: '/zh/client-js-guide' },
      { text: 'API', link: '/zh/client-js-reference', activeMatch: '/client-js-reference' },
    ],
    outline: { level: [2, 3], label: '本页内容' },
    footer: { message: '基于 MIT 许可证发布。' },
    docFooter: { prev: '上一页', next: '下一页' },
    darkModeSwitchLabel: '外观',
    darkModeSwitchTitle: '切换到深色主题',
    lightModeSwitchTitle: '切换到浅色主题',
    langMenuLabel: '切换语言',
    returnToTopLabel: '回到顶部',
    sidebarMenuLabel: '目录',
    skipToContentLabel: '跳到正文',
  },
});

export const chineseSearch: DefaultTheme.LocalSearchOptions['translations'] = {
  button: { buttonText: '搜索', buttonAriaLabel: '搜索' },
  modal: {
    displayDetails: '显示摘要',
    resetButtonTitle: '清除关键词',
    backButtonTitle: '关闭搜索',
    noResultsText: '没有找到',
    footer: {
      selectText: '打开',
      selectKeyAriaLabel: '回车键',
      navigateText: '切换',
      navigateUpKeyAriaLabel: '上箭头',
      navigateDownKeyAriaLabel: '下箭头',
      closeText: '关闭',
      closeKeyAriaLabel: 'Esc 键',
    },
  },
};
