/** Matches patterns in linear time, with RE2. `patterns.ts` loads this module on demand, because it is large. */
import { RE2JS } from 're2js';
import { translatePattern } from './pattern-syntax.js';

/** Returns why a text is invalid, or undefined if it matches. */
export type PatternCheck = (text: string) => string | undefined;

export function compilePattern(pattern: string): PatternCheck {
  const { text: translated, isReversed, longestText } = translatePattern(pattern);
  const expression = RE2JS.compile(translated, isReversed ? RE2JS.LOOKBEHINDS : 0);
  return (text) => {
    if (text.length > longestText && [...text].length > longestText)
      return `is too long for its pattern, which accepts at most ${longestText} characters`;
    const matches = expression.test(isReversed ? [...text].reverse().join('') : text);
    return matches ? undefined : `does not match the pattern ${pattern}`;
  };
}
