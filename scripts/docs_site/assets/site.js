/** Search, the menu on small screens, and copy buttons. */
const form = document.querySelector('[role=search]');
const input = form.querySelector('input');
const results = form.querySelector('.results');

function element(name, properties, ...children) {
  const node = Object.assign(document.createElement(name), properties);
  node.append(...children);
  return node;
}

/** Matches substrings, so it finds parts of identifiers, and Chinese words anywhere in a sentence. */
function search(sections, words) {
  const score = ({ title, text, weight }) => {
    const [heading, body] = [title.toLowerCase(), text.toLowerCase()];
    const scores = words.map(
      (word) =>
        (heading.includes(word) ? 4 + (6 * word.length) / heading.length : 0) + Math.log(body.split(word).length),
    );
    return scores.includes(0) ? 0 : weight * scores.reduce((sum, one) => sum + one);
  };
  return sections
    .map((section) => ({ ...section, score: score(section) }))
    .filter(({ score }) => score > 0)
    .sort((a, b) => b.score - a.score);
}

/** Chinese queries have no spaces between their words. */
function segment(query) {
  return [...new Intl.Segmenter('zh', { granularity: 'word' }).segment(query)]
    .filter((part) => part.isWordLike)
    .map((part) => part.segment);
}

function result({ url, page, title, text }, [word]) {
  const start = text.toLowerCase().indexOf(word);
  const end = start + word.length;
  const excerpt =
    start < 0
      ? [text.slice(0, 140)]
      : [
          start > 15 ? `…${text.slice(start - 15, start)}` : text.slice(0, start),
          element('mark', {}, text.slice(start, end)),
          text.slice(end, end + 140),
        ];
  return element(
    'a',
    { href: url },
    element('strong', {}, page === title ? title : `${page} › ${title}`),
    element('span', {}, ...excerpt),
  );
}

async function loadIndex() {
  const response = await fetch('search.json');
  if (!response.ok) throw new Error(`${response.url}: status ${response.status}`);
  return response.json();
}

let index;

async function showResults() {
  let sections;
  try {
    index ??= loadIndex();
    sections = await index;
  } catch (error) {
    index = undefined;
    return results.replaceChildren(element('p', { title: error.message }, form.dataset.failed));
  }
  const query = input.value.trim().toLowerCase();
  if (query === '') return results.replaceChildren();
  for (const words of [query.split(/\s+/), segment(query)]) {
    const found = words.length > 0 ? search(sections, words) : [];
    if (found.length > 0)
      return results.replaceChildren(...found.slice(0, 20).map((section) => result(section, words)));
  }
  results.replaceChildren(element('p', {}, form.dataset.empty));
}

input.oninput = input.onfocus = showResults;
form.onsubmit = async (event) => {
  event.preventDefault();
  await showResults();
  results.querySelector('a')?.click();
};
form.onkeydown = (event) => {
  if (event.isComposing) return; // the keys belong to the input method
  if (event.key === 'Escape') results.replaceChildren();
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step === undefined) return;
  event.preventDefault();
  const stops = [input, ...results.querySelectorAll('a')];
  stops[stops.indexOf(document.activeElement) + step]?.focus();
};
addEventListener('click', ({ target }) => {
  if (target !== input) results.replaceChildren();
});
addEventListener('keydown', (event) => {
  if (event.key !== '/' || event.target === input) return;
  event.preventDefault();
  input.focus();
});

const menu = document.querySelector('.menu');
menu.onclick = () => menu.setAttribute('aria-expanded', document.body.classList.toggle('menu-open'));

const { copy, copied } = document.querySelector('main').dataset;
// Pages without HTTPS have no clipboard.
for (const code of navigator.clipboard ? document.querySelectorAll('pre > code') : []) {
  const button = element('button', {}, copy);
  button.onclick = async () => {
    await navigator.clipboard.writeText(code.textContent);
    button.textContent = copied;
    setTimeout(() => (button.textContent = copy), 2000);
  };
  code.after(button);
}
