/** Translates a pattern of a contract for RE2. The server has verified its syntax (server/schema/validation/patterns.py). */

export interface TranslatedPattern {
  text: string;
  /** RE2 can look behind, but not ahead. A pattern with a lookahead is therefore reversed, and so must the text be. */
  isReversed: boolean;
  /** The length up to which a text can match (SPEC C6). */
  longestText: number;
}

/** A part of a pattern in both directions, and its number of characters, assertions and groups. */
interface Part {
  forward: string;
  backward: string;
  size: number;
}

const MAX_WORK = 100_000_000;
const MAX_LOOKAHEAD_WORK = 1_000_000;

const CONTROL: Record<string, number> = { n: 10, r: 13, t: 9, f: 12, v: 11, 0: 0 };
/** Classes that RE2 lacks or defines differently. The characters are pairs of a first and a last one. */
const RANGES: Record<string, string> = {
  d: '09',
  w: '09AZ__az',
  s: '\t\r  \xa0\xa0\u1680\u1680\u2000\u200a\u2028\u2029\u202f\u202f\u205f\u205f\u3000\u3000\ufeff\ufeff',
  'p{regional_indicator}': '\u{1f1e6}\u{1f1ff}',
};

export function translatePattern(pattern: string): TranslatedPattern {
  const flags = pattern.startsWith('(?i)') ? '(?i)' : '';
  const parser = new PatternParser(pattern.slice(flags.length));
  const { forward, backward, size } = parser.group('');
  const isReversed = parser.hasLookahead;
  return {
    text: flags + (isReversed ? backward : forward),
    isReversed,
    longestText: Math.floor((isReversed ? MAX_LOOKAHEAD_WORK : MAX_WORK) / size),
  };
}

class PatternParser {
  hasLookahead = false;

  constructor(private rest: string) {}

  /** Reads up to the closing parenthesis. `lookahead` is `=`, `!` or empty. */
  group(lookahead: string): Part {
    this.hasLookahead ||= lookahead !== '';
    const alternatives = [{ forward: '', backward: '' }];
    let size = 1;
    while (!this.take(/^(?:\)|$)/)) {
      if (this.take(/^\|/)) {
        alternatives.push({ forward: '', backward: '' });
        continue;
      }
      const part = this.quantified();
      const sequence = alternatives.at(-1)!;
      sequence.forward += part.forward;
      sequence.backward = part.backward + sequence.backward;
      size += part.size;
    }
    return {
      forward: `(?:${alternatives.map(({ forward }) => forward).join('|')})`,
      backward: `(?${lookahead ? `<${lookahead}` : ':'}${alternatives.map(({ backward }) => backward).join('|')})`,
      size,
    };
  }

  private take(expression: RegExp): RegExpExecArray | null {
    const found = expression.exec(this.rest);
    if (found) this.rest = this.rest.slice(found[0].length);
    return found;
  }

  private quantified(): Part {
    const atom = this.atom();
    const found = this.take(/^([*+?]|\{(\d+),?(\d*)\})\??/);
    if (!found) return atom;
    const repeat = found[1]!.replace(/\d+/g, (count) => String(Number(count)));
    const copies = Math.max(1, Number(found[2] ?? 0), Number(found[3] ?? 0));
    return { forward: atom.forward + repeat, backward: atom.backward + repeat, size: atom.size * copies };
  }

  private atom(): Part {
    const opening = this.take(/^\((?:\?(?:([=!])|:|P?<\w+>))?/);
    if (opening) return this.group(opening[1] ?? '');
    if (this.take(/^(?:\^|\\A)/)) return { forward: '^', backward: '$', size: 1 };
    if (this.take(/^(?:\$|\\[Zz])/)) return { forward: '$', backward: '^', size: 1 };
    const text = this.take(/^\\[bB]/)?.[0] ?? this.characterClass();
    return { forward: text, backward: text, size: 1 };
  }

  private characterClass(): string {
    if (this.take(/^\./)) return '[^\\n\\r\\x{2028}\\x{2029}]';
    let text = this.take(/^\[\^?/)?.[0];
    if (text === undefined) return `[${formatItem(this.classAtom())}]`;
    while (!this.take(/^\]/)) {
      const first = this.classAtom();
      text += formatItem(first);
      if (!this.take(/^-(?!\])/)) continue;
      const last = this.classAtom();
      // In [\w-.], the hyphen is a character.
      text += (typeof first === 'number' && typeof last === 'number' ? '-' : '\\-') + formatItem(last);
    }
    return `${text}]`;
  }

  /** The code of one character, or several characters as they are written inside a class. */
  private classAtom(): number | string {
    const code = this.take(/^\\(?:x(\w{2})|u(\w{4})|u\{(\w+)\})/);
    if (code) return Number.parseInt((code[1] ?? code[2] ?? code[3])!, 16);
    const name = this.take(/^\\([dws]|p\{[\w=]+\})/i)?.[1];
    if (name !== undefined) {
      const ranges = RANGES[name.toLowerCase()];
      return ranges ? formatRanges(ranges, /^[A-Z]/.test(name)) : `\\${name.replace(/\w+=/, '')}`;
    }
    const [, backslash, letter] = this.take(/^(\\?)(.)/su)!;
    return (backslash ? CONTROL[letter!] : undefined) ?? letter!.codePointAt(0)!;
  }
}

function formatItem(item: number | string): string {
  return typeof item === 'string' ? item : `\\x{${item.toString(16)}}`;
}

function formatRanges(pairs: string, isNegated: boolean): string {
  const codes = [...pairs].map((letter) => letter.codePointAt(0)!);
  const bounds = isNegated ? [0, ...codes.map((code, at) => (at % 2 === 0 ? code - 1 : code + 1)), 0x10ffff] : codes;
  return bounds.map((code, at) => (at % 2 === 0 ? '' : '-') + formatItem(code)).join('');
}
