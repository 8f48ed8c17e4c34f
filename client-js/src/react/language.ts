/** Whether a component shows Chinese texts. Without a `language`, that of the page counts. */
export function isChinese(language: 'en' | 'zh' | undefined): boolean {
  return (language ?? globalThis.document?.documentElement.lang.slice(0, 2)) === 'zh';
}
