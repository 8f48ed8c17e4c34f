/** What all inputs share: reading numbers as users type them, searching, and keeping what a control cannot show. */
import type { Tree } from '../api.js';

const NUMBER = /^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i;
/** The comma of "1,234" can also separate thousands. */
const AMBIGUOUS_COMMA = /^[+-]?[1-9]\d{0,2},\d{3}$/;
/** The server's SQLITE_LIMIT_LIKE_PATTERN_LENGTH. */
const MAX_PATTERN_BYTES = 1000;
/** The code points of Latin-1, Latin Extended-A, Greek and Cyrillic letters. */
const ALPHABETS = [
  [0xc0, 0x17f],
  [0x386, 0x45f],
] as const;

/** The value of `<html lang>`; empty without a page. */
export function pageLanguage(): string {
  return globalThis.document?.documentElement.lang ?? '';
}

/** `Intl` throws for tags such as "" and "de_DE", which pages do have. */
function localeOf(language: string): string {
  return /^[a-z]{2,3}(-([a-z]{4}|[a-z]{2}))?\b/i.exec(language.replace('_', '-'))?.[0] ?? 'en';
}

/**
 * Converts text to a number: empty text to null; text that is not a number (yet) stays text. The decimal mark is a full
 * stop or a comma, because a phone's keypad has only that of its region. "1,234" needs a language with a decimal comma.
 */
export function numberOf(typed: Tree | undefined, language = pageLanguage()): Tree | undefined {
  // Normalizing would make 22 of "2²".
  if (typeof typed !== 'string' || /\p{No}/u.test(typed)) return typed;
  // Input methods produce full-width, Arabic and Persian digits, and marks of their own.
  const ascii = typed
    .normalize('NFKC')
    .replace(/[\u0660-\u0669\u06f0-\u06f9]/g, (digit) => String(digit.charCodeAt(0) % 16))
    .replace(/[。\u066b]/, '.')
    .replace('−', '-')
    .trim();
  if (ascii === '') return null;
  if (AMBIGUOUS_COMMA.test(ascii) && !(0.5).toLocaleString(localeOf(language)).includes(',')) return typed;
  const text = ascii.replace(',', '.');
  if (!NUMBER.test(text)) return typed;
  const number = Number(text);
  return Number.isInteger(number) && !Number.isSafeInteger(number) && /^[+-]?\d+$/.test(text)
    ? BigInt(text.replace('+', ''))
    : number;
}

/** A text without case and accents, for searching. */
export function foldText(text: string): string {
  return text
    .normalize('NFKD')
    .replace(/[\u0300-\u036f]/g, '')
    .toLowerCase()
    .replaceAll('ς', 'σ')
    .replaceAll('ı', 'i');
}

/**
 * A GLOB pattern for this text in any case, and with any European accents. SQLite's LIKE and `lower` know only ASCII,
 * and a pattern needs no function that the server lacks. For a long text, it matches fewer spellings.
 */
export function caselessGlob(text: string): string {
  const letters = ALPHABETS.flatMap(([first, last]) =>
    Array.from({ length: last - first + 1 }, (_, at) => String.fromCharCode(first + at)),
  );
  const folded = letters.map(foldText);
  const cases = (letter: string): string[] => [letter, letter.toLowerCase(), letter.toUpperCase()];
  const accents = (letter: string): string[] => {
    const plain = foldText(letter);
    return [...cases(letter), ...cases(plain), ...letters.filter((_, at) => folded[at] === plain)];
  };
  const escaped = (literal: string): string => literal.replace(/[*?[]/g, '[$&]');
  for (const spellings of [accents, cases]) {
    const pattern = escaped(text.normalize()).replace(
      /[\p{Lu}\p{Ll}]/gu,
      (letter) => `[${[...new Set(spellings(letter))].filter((one) => [...one].length === 1).join('')}]`,
    );
    if (new TextEncoder().encode(`*${pattern}*`).length <= MAX_PATTERN_BYTES) return pattern;
  }
  return escaped(text);
}

/** Compares labels as a reader of the language expects, with "Floor 2" before "Floor 10". */
export function labelOrder(language = pageLanguage()): (one: string, other: string) => number {
  return new Intl.Collator(localeOf(language), { numeric: true }).compare;
}

/** Color pickers give `#rrggbb`. This adds the alpha channel of the color that it replaces. */
export function withAlphaOf(old: unknown, picked: string): string {
  const [, long, short = ''] = /^#(?:[\da-f]{6}([\da-f]{2})|[\da-f]{3}([\da-f]))$/i.exec(String(old)) ?? [];
  return picked + (long ?? short.repeat(2));
}

/** A textarea turns CRLF into LF. This turns it back if the old text has only those line breaks. */
export function withLineBreaksOf(old: unknown, typed: string): string {
  const usesCrlf = typeof old === 'string' && old.includes('\r\n') && !/(^|[^\r])\n/.test(old);
  return usesCrlf ? typed.replace(/\r?\n/g, '\r\n') : typed;
}
