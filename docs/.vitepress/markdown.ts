/** Renders Markdown that was written for GitHub. */
import type { MarkdownOptions } from 'vitepress';

/** The grammar for a language that has none, or that can share one: each takes long to compile. */
const GRAMMARS: Record<string, string> = { js: 'ts', jsx: 'tsx', jsonc: 'json', pycon: 'python', service: 'ini' };
const PLAIN_TEXT = '--shiki-light:#1F2328;--shiki-dark:#E6EDF3';
const PROJECT_ROUTE = /(<h3 [^>]*>[A-Z]+ )(\/v1\/projects\/\{project\})(?=\/)/g;

export const markdown: MarkdownOptions = {
  // With the default `{`, the heading `GET /v1/projects/{project}` would lose its end.
  attrs: { leftDelimiter: '{:' },
  theme: { light: 'github-light-default', dark: 'github-dark-default' },
  codeTransformers: [
    {
      // Almost half of all tokens have the color of plain text. Without their elements, the site is megabytes smaller.
      line(line) {
        line.children = line.children.flatMap((token) =>
          token.type === 'element' && token.properties.style === PLAIN_TEXT ? token.children : token,
        );
      },
    },
  ],
  config(md) {
    md.core.ruler.disable('emoji');

    // A block can name its file after its language: ```tsx src/main.tsx
    const fence = md.renderer.rules.fence!;
    md.renderer.rules.fence = (tokens, index, options, env, renderer) => {
      const token = tokens[index]!;
      const [language = '', file] = token.info.split(' ');
      token.info = GRAMMARS[language] ?? language;
      const html = fence(tokens, index, options, env, renderer)
        .replace(/(?<=<span class="lang">)\w*/, language)
        .replace('Copy Code', env.localeIndex === 'zh' ? '复制' : 'Copy');
      return file ? `<div class="code-file">${md.utils.escapeHtml(file)}</div>${html}` : html;
    };

    const render = md.renderer.render.bind(md.renderer);
    md.renderer.render = (...parameters) =>
      render(...parameters)
        // Vue would evaluate {{ this }}, even in inline code.
        .replaceAll('{{', '{&#123;')
        // The outline has room only for the part in which the routes differ.
        .replace(PROJECT_ROUTE, '$1<span class="ignore-header">$2</span>');
  },
};
