/** Texts and numbers in the user's language. */
import { errorMessage, type ErrorLike } from 'sharelite/zh';
import { chinese } from './chinese';
import { language } from './state';

/** An English text that has a translation. `|` separates singular and plural, which depend on the value `n`. */
export type Message = keyof typeof chinese;

export function t(message: Message, values: Record<string, string | number> = {}): string {
  const text = language.get() === 'zh' ? chinese[message] : message.split('|').at(values.n === 1 ? 0 : -1)!;
  return text.replace(/\{(\w+)\}/g, (_, name: string) => values[name]!.toLocaleString(language.get()));
}

/** A validation error that is shown beside its field. */
export const fieldError = (error: ErrorLike | undefined): string | undefined =>
  error && (language.get() === 'zh' ? errorMessage(error) : error.message);

/** An error with its places. A Chinese message that only explains the code is followed by the English details. */
export function errorText({ message, code, errors = [] }: ErrorLike): string {
  const first = errors.slice(0, 8);
  const details = first.map((error) => `${error.pointer ?? ''} ${error.message}`.trim());
  // The message often ends with the first error.
  const others = details.filter((_, at) => at > 0 || !message.endsWith(first[0]!.message));
  const english = (first.some((error) => error.message === message) ? details : [message, ...others]).join('\n');
  if (language.get() !== 'zh') return english;
  const translated = errorMessage({ message, code, errors: first });
  return code === undefined || code === 'invalid' || translated.includes(message)
    ? translated
    : `${translated}\n${english}`;
}

/** The id of a link's visitor is a hash; its beginning tells visitors apart. */
export function userLabel(user: string, name?: string | null): string {
  const visitor = /^visitor:(.{4})/.exec(user)?.[1];
  return name ?? (visitor === undefined ? user : t('Visitor {id}', { id: visitor }));
}

export const formatList = (items: string[]): string => items.join(language.get() === 'zh' ? '，' : ', ');

export function formatBytes(count: number): string {
  const units = ['B', 'KB', 'MB', 'GB', 'TB'];
  const power = count < 1024 ? 0 : Math.min(units.length - 1, Math.floor(Math.log2(count) / 10));
  const value = count / 1024 ** power;
  return `${value >= 10 || power === 0 ? Math.round(value) : value.toFixed(1)} ${units[power]}`;
}

export const formatDate = (milliseconds: number): string =>
  new Date(milliseconds).toLocaleDateString(language.get(), { dateStyle: 'medium' });

export function formatTime(milliseconds: number): string {
  const date = new Date(milliseconds);
  const isToday = date.toDateString() === new Date().toDateString();
  return date.toLocaleString(
    language.get(),
    isToday ? { timeStyle: 'medium' } : { dateStyle: 'medium', timeStyle: 'short' },
  );
}
