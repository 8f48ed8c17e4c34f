/** The language of the page. The English text is the key of its translation. */
import { address, addressWith } from './address';
import { Cell } from './cell';
import { CHINESE } from './chinese';
import { readStored, writeStored } from './storage';

const STORAGE_KEY = 'sharelite language';

const asked = address.get('lang') ?? readStored(STORAGE_KEY) ?? navigator.language;
export const language = new Cell<'en' | 'zh'>(asked.startsWith('zh') ? 'zh' : 'en');
document.documentElement.lang = language.get();
language.watch((chosen) => {
  document.documentElement.lang = chosen;
  writeStored(STORAGE_KEY, chosen);
  history.replaceState(null, '', addressWith({ lang: null }));
});
// The panel's own window has no switch.
addEventListener('storage', ({ key, newValue }) => {
  if (key === STORAGE_KEY && address.has('panel')) language.set(newValue === 'zh' ? 'zh' : 'en');
});

/** Translates a text and fills in its `{placeholders}`. */
export function t(text: keyof typeof CHINESE, values: Record<string, string | number> = {}): string {
  const translated = language.get() === 'zh' ? CHINESE[text] : text;
  return translated.replace(/\{(\w+)\}/g, (_, name: string) => values[name]!.toLocaleString(language.get()));
}

export const formatTime = (at: number): string =>
  new Date(at).toLocaleString(language.get(), { month: 'short', day: 'numeric', hour: 'numeric', minute: '2-digit' });
