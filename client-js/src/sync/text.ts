/** Encodes messages to the server. */
import { StoreError, invalid } from '../errors.js';

/** Rejects unpaired surrogates, such as half of an emoji, because no server can decode them. */
export function textOf(message: unknown): string {
  const text = JSON.stringify(message);
  // JSON.stringify writes only unpaired surrogates as \ud...; all other escapes are \u00 and two digits.
  if (/[^\\](\\\\)*\\ud/.test(text)) throw invalid('text with a lone surrogate cannot be stored; repair the text');
  return text;
}

/** Also rejects messages that exceed the server's limit. */
export function mustFit(name: string, message: unknown, maxBytes: number): void {
  const size = new TextEncoder().encode(textOf(message)).length;
  if (size > maxBytes) throw new StoreError('too_large', `a ${name} has at most ${maxBytes} bytes, this one ${size}`);
}
