/**
 * Search terms. Chinese has no spaces, and where a word ends depends on its context and on the browser's dictionary.
 * So the index has all pairs of adjacent characters, and only the query is split into words.
 */
const TERM = /\p{Script=Han}+|[\p{Script=Latin}\d]+/gu;
const HAN = /\p{Script=Han}/u;
const PARTICLE = /[的了和与或是把吗]/;

function pairs(run: string): string[] {
  const characters = [...run];
  return characters.slice(1).map((character, index) => characters[index] + character);
}

/** With the last character on its own, every character begins a term, and a search by prefix finds it. */
export function indexTerms(text: string): string[] {
  return (text.match(TERM) ?? []).flatMap((run) => (HAN.test(run) ? [...pairs(run), [...run].at(-1)!] : run));
}

/** The segmenter returns a word that it does not know, such as 离线, character by character. These stay together. */
function queryTerms(query: string): string[] {
  const words = [...new Intl.Segmenter('zh', { granularity: 'word' }).segment(query)].map(({ segment }) => segment);
  const spaced = words.map((word) => (word.length > 1 ? ` ${word} ` : word.replace(PARTICLE, ' '))).join('');
  const runs = spaced.match(TERM) ?? [];
  return runs.flatMap((run) => (HAN.test(run) && [...run].length > 1 ? pairs(run) : run));
}

/** References and notes for contributors, which rank below the guides. */
const SECONDARY = /\/(client-js-(reference|spec)|server-|http|commands|changelog|contributing|tests|bench)[^/]*#/;

export const searchOptions = {
  tokenize: queryTerms,
  combineWith: 'AND',
  boostDocument: (id: string) => (SECONDARY.test(id) ? 0.5 : 1),
};
