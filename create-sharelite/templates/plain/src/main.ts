import { createUndoManager } from 'sharelite';
import { mountPropertyPanel } from 'sharelite/panel';
import { addNote, deleteNote, dragNote, nudgeNote, presence, updateNote, type Pointer } from './board';
import { store } from './store';
import { texts } from './texts';

function element<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  properties: Partial<HTMLElementTagNameMap[Tag]>,
  ...children: (Node | string)[]
) {
  const created = document.createElement(tag);
  Object.assign(created, properties);
  created.append(...children);
  return created;
}

function place(target: HTMLElement, { x, y }: { x: number; y: number }) {
  Object.assign(target.style, { left: `${x}px`, top: `${y}px` });
  return target;
}

const steps = createUndoManager(store);
const undo = element('button', { onclick: () => steps.undo() }, texts.undo);
const redo = element('button', { onclick: () => steps.redo() }, texts.redo);
const status = element('span', { role: 'status' });
const board = element('main', {});
const pointers = element('div', {});
const header = element(
  'header',
  {},
  element('h1', {}, texts.title),
  element('button', { className: 'primary', onclick: addNote }, texts.add),
  undo,
  redo,
  element('a', { href: '.', target: '_blank', rel: 'noopener' }, texts.secondWindow),
  status,
);
const form = element('div', {});
const panel = mountPropertyPanel(form, { store, presence });
const close = element('button', { className: 'close', ariaLabel: texts.close, onclick: () => select(undefined) }, '×');
const aside = element('aside', { hidden: true }, form, close);
document.getElementById('app')!.append(header, board, pointers, aside);

function select(id: string | undefined) {
  aside.hidden = id === undefined;
  panel.update({ path: id && `note/${id}` });
}

function showHeader() {
  undo.disabled = !steps.canUndo;
  redo.disabled = !steps.canRedo;
  status.className = `status ${store.status.connection}`;
  status.textContent = texts.connection[store.status.connection];
}

function createNote(id: string) {
  const note = () => store.get(`note/${id}`)!;
  const text = element('textarea', { maxLength: 500, placeholder: texts.placeholder });
  text.oninput = () => updateNote(note(), { text: text.value });
  return element(
    'article',
    { id },
    element('button', {
      className: 'handle',
      ariaLabel: texts.move,
      onpointerdown: (event) => dragNote(note(), event),
      onkeydown: (event) => nudgeNote(note(), event),
    }),
    text,
    element(
      'footer',
      {},
      element('button', { className: 'properties', onclick: () => select(id) }, texts.properties),
      element('button', { className: 'delete', ariaLabel: texts.delete, onclick: () => deleteNote(note()) }, '×'),
    ),
  );
}

/** Reuses the elements, so that the user keeps the focus while others edit. */
function showNotes() {
  const unused = new Map([...board.querySelectorAll('article')].map((article) => [article.id, article]));
  for (const note of store.get('note') ?? []) {
    const article = unused.get(note.id) ?? board.appendChild(createNote(note.id));
    unused.delete(note.id);
    place(article, note).className = `note ${note.color}`;
    const text = article.querySelector('textarea')!;
    if (text.value !== note.text) text.value = note.text;
  }
  unused.forEach((article) => article.remove());
}

store.subscribe('note', showNotes);
store.on('status', showHeader);
steps.subscribe(showHeader);
store.presence.subscribe((peers) => {
  const states = [...peers.values()].map(({ state }) => state as Pointer | null);
  pointers.replaceChildren(
    ...states.flatMap((state) =>
      state?.name ? place(element('span', { className: 'pointer' }, state.name), state) : [],
    ),
  );
});
showNotes();
showHeader();
