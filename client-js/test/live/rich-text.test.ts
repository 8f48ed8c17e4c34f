/** Rich shared text with real editors, older schemas and hostile updates, on the real server. */
import { createRequire } from 'node:module';
import { Editor, Extension, Node, getSchema, type Extensions } from '@tiptap/core';
import Bold from '@tiptap/extension-bold';
import Collaboration from '@tiptap/extension-collaboration';
import Document from '@tiptap/extension-document';
import Paragraph from '@tiptap/extension-paragraph';
import Text from '@tiptap/extension-text';
import { EditorState } from '@tiptap/pm/state';
import { EditorView } from '@tiptap/pm/view';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { ySyncPlugin } from 'y-prosemirror';
import * as Y from 'yjs';
import writes from '../../../tests/support/text_writes.json' with { type: 'json' };
import { showPastVersion, createHistory } from '../../src/index.js';
import { readContent, richOf, writeContent } from '../../src/text/content.js';
import { openText, type SharedText } from '../../src/text/index.js';
import { Random } from '../fuzz/random.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { User } from './user.js';

const SEEDS = process.env['SHARELITE_LONG'] ? 10 : 1;
const BODY = 'note/n/body';

// The jsdom environment of Vitest would also replace what the store and the server process need from Node.
const { window } = new (createRequire(import.meta.url)('jsdom').JSDOM)('', { pretendToBeVisual: true });
vi.stubGlobal('window', window);
for (const name of ['document', 'navigator', 'Element', 'DOMParser', 'getSelection', 'requestAnimationFrame'])
  vi.stubGlobal(name, window[name]);

function block(name: string, tag: string, content = ''): Node {
  return Node.create({
    name,
    content,
    group: 'block',
    parseHTML: () => [{ tag }],
    renderHTML: () => (content === '' ? [tag] : [tag, 0]),
  });
}

const OLD = [Document, Paragraph, Text, block('quote', 'blockquote', 'block+')];
const NEW = [...OLD, Bold, block('heading', 'h1', 'inline*'), block('image', 'hr')];

const ALIGN = Extension.create({
  addGlobalAttributes: () => [{ types: ['paragraph', 'bold'], attributes: { align: { default: null } } }],
});

class Author extends User {
  text!: SharedText;
  editor!: Editor;
  view!: EditorView;
  doc!: Y.Doc;
  connections = 0;

  edit(extensions: Extensions, binding = 'Tiptap'): this {
    this.text = openText(this.store, BODY, { schema: getSchema(extensions) });
    this.text.bind((doc) => {
      const element = document.createElement('div');
      this.doc = doc;
      this.connections++;
      if (binding === 'Tiptap') {
        this.editor = new Editor({ element, extensions: [...extensions, Collaboration.configure({ document: doc })] });
        this.view = this.editor.view;
        return () => this.editor.destroy();
      }
      const state = EditorState.create({ schema: getSchema(extensions), plugins: [ySyncPlugin(richOf(doc))] });
      this.view = new EditorView(element, { state });
      return () => this.view.destroy();
    });
    return this;
  }

  type(letters: string): void {
    this.view.dispatch(this.view.state.tr.insertText(letters, 1));
  }

  storeUpdate(id: string, data: Uint8Array): void {
    this.store.transact((t) => t.sql(`INSERT INTO "note.body._updates" VALUES ('n', ?, ?, NULL)`, [id, data]));
  }
}

const server = new ServerProcess();
const users: Author[] = [];
beforeAll(async () => {
  const properties = { id: { type: 'string' }, body: { type: 'string', 'x-sql': { sharedText: 'rich' } } };
  const note = { type: 'array', items: { type: 'object', properties } };
  await server.start();
  await server.request('PUT', '/contracts/notes', { type: 'object', properties: { note } });
});
afterAll(() => {
  for (const { text, store } of users) {
    text?.close();
    store.close();
  }
  return server.stop();
});

async function join(project: string): Promise<Author> {
  const user = await new Author().open(server.url, project);
  users.push(user);
  return user;
}

let count = 0;
async function createNote(html: string): Promise<{ ada: Author; project: string }> {
  const project = await server.create(`note${count++}`, 'notes');
  await server.request('POST', `/projects/${project}/mutations`, { changes: [['i', 'note', ['n'], {}]] });
  const ada = (await join(project)).edit(NEW);
  ada.editor.commands.setContent(html);
  await ada.connect();
  return { ada, project };
}

const eventually = (check: () => unknown): Promise<unknown> => vi.waitFor(check, { timeout: 90_000 });

/** Waits until the property, the open texts and their editors agree. */
function settled(...authors: Author[]): Promise<unknown> {
  return eventually(() => {
    const value = authors[0]!.store.get(BODY);
    for (const { text, doc, store } of authors)
      expect([text.value, readContent(doc, true), store.status.pending]).toEqual([value, value, 0]);
  });
}

/** Elements named `bold` become formatting. */
function appendXml(parent: Y.XmlFragment, source: Element): void {
  for (const child of source.childNodes) {
    if (child instanceof Element && child.nodeName !== 'bold') {
      const element = new Y.XmlElement(child.nodeName);
      parent.push([element]);
      appendXml(element, child);
      continue;
    }
    if (!(parent.toArray().at(-1) instanceof Y.XmlText)) parent.push([new Y.XmlText()]);
    const text = parent.toArray().at(-1) as Y.XmlText;
    text.insert(text.length, child.textContent!, child instanceof Element ? { bold: {} } : {});
  }
}

/** An update of a new author that changes the root. */
function foreignUpdate(change: (doc: Y.Doc) => void): Uint8Array {
  const doc = new Y.Doc();
  change(doc);
  return Y.encodeStateAsUpdate(doc);
}

function nest(doc: Y.Doc, depth: number): void {
  let parent = richOf(doc);
  for (let level = 0; level < depth; level++) {
    const quote = new Y.XmlElement('quote');
    parent.push([quote]);
    parent = quote;
  }
}

const HOSTILE = [
  foreignUpdate((doc) => doc.transact(() => nest(doc, 3000))),
  foreignUpdate((doc) => doc.getArray('default').push([new Y.Map()])),
  foreignUpdate((doc) => doc.getArray('default').push([1, 'two'])),
  foreignUpdate((doc) => doc.getArray('default').push([new Y.Doc()])),
  foreignUpdate((doc) => doc.getText('default').insert(0, 'bare')),
  foreignUpdate((doc) => richOf(doc).push([new Y.XmlText('bare')])),
  Uint8Array.of(1, 1, 1, 0, 0x84, 1, 0, 1, 120, 0),
  Uint8Array.of(255, 255),
];

it.each(writes)('writing a value changes only %s (Y3)', (_, before, value, after) => {
  const doc = new Y.Doc();
  appendXml(richOf(doc), new DOMParser().parseFromString(`<root>${before}</root>`, 'text/xml').documentElement);
  writeContent(doc, true, value!);
  expect([readContent(doc, true), richOf(doc).toString()]).toEqual([value, after]);
});

describe.concurrent('a rich text', { timeout: 300_000 }, () => {
  it.each(Array.from({ length: SEEDS }, (_, seed) => seed))(
    'is the same in editors and property after edits, SQL and hostile updates, seed %s (Y1, Y6)',
    async (seed) => {
      const random = new Random(seed);
      const { ada, project } = await createNote('<h1>v1 😀</h1><hr><p>is <strong>wet</strong></p>');
      const authors = [ada, (await join(project)).edit(NEW)];
      const hostile = await join(project);
      for (let step = 1; step <= 120; step++) {
        const author = random.pick(authors);
        const { editor, text } = author;
        const from = random.below(editor.state.doc.content.size);
        const to = Math.min(from + random.below(4), editor.state.doc.content.size);
        const selected = editor.chain().setTextSelection({ from, to });
        random.pick([
          () => selected.insertContent(random.pick(['v1 ', '😁', '北京'])).run(),
          () => selected.insertContent(random.pick(['<hr>', '<h1>v1</h1>', '<p>a😀b</p>'])).run(),
          () => selected.toggleBold().run(),
          () => selected.deleteSelection().run(),
          () => text.set(text.value.replace('v', 'w')),
          () => hostile.storeUpdate(`hostile${step}`, random.pick(HOSTILE)),
          () => hostile.store.transact((t) => t.sql("UPDATE note SET body = replace(body, '1', '22')")),
        ])();
        if (random.chance(0.2)) await (random.chance(0.3) ? author.disconnect() : author.connect());
        if (step % 40 > 0) continue;
        for (const each of [...authors, hostile]) await each.connect();
        await settled(...authors);
      }
      const late = (await join(project)).edit(NEW);
      await settled(...authors, late);
      await eventually(() => {
        for (const { editor, text, store } of authors)
          expect([editor.getHTML(), text.readOnly, store.rejected.list]).toEqual([late.editor.getHTML(), false, []]);
      });
    },
  );

  it('keeps hostile updates from editors, and the server deletes them (Y6)', async () => {
    const { ada, project } = await createNote('<p>one</p>');
    for (const [at, data] of HOSTILE.entries()) ada.storeUpdate(`hostile${at}`, data);
    await ada.connect();
    const bob = (await join(project)).edit(NEW, 'ProseMirror');
    bob.type('zero ');
    await eventually(async () =>
      expect(await ada.store.query('SELECT 1 FROM "note.body._updates" WHERE compacted IS NULL')).toEqual([]),
    );
    await eventually(() => expect([ada.editor.getHTML(), ada.connections]).toEqual(['<p>zero one</p>', 1]));
  });

  it('rejects an edit that the server would delete (Y6)', async () => {
    const { ada } = await createNote('<p>one</p>');
    ada.editor.commands.setContent(`${'<blockquote>'.repeat(101)}<p>deep</p>`);
    await eventually(() => expect(ada.editor.getHTML()).toBe('<p>one</p>'));
    expect(ada.store.rejected.list.map(({ reason }) => reason.message)).toEqual([expect.stringContaining('nested')]);
  });

  it('lists typing that the server deletes after it was committed (Z1)', async () => {
    const { ada } = await createNote('<p>one</p>');
    await settled(ada);
    const paragraph = richOf(ada.doc).get(0) as Y.XmlElement;
    ada.doc.transact(() => {
      paragraph.setAttribute('deep', JSON.parse('['.repeat(200) + ']'.repeat(200)));
      (paragraph.get(0) as Y.XmlText).insert(3, ' two');
    });
    await eventually(() => expect(ada.text.value).toBe('one'));
    expect(ada.store.rejected.list.map(({ changes }) => changes[0]!.values)).toEqual([{ body: 'one two' }]);
  });

  it('follows the server if two updates claim the same clocks (Y1)', async () => {
    const { ada } = await createNote('<p>one</p>');
    const claim = (word: string): Uint8Array =>
      foreignUpdate((doc) => {
        doc.clientID = 7;
        writeContent(doc, true, word);
      });
    await ada.disconnect();
    ada.storeUpdate('b', claim('two'));
    ada.storeUpdate('a', claim('six'));
    await ada.connect();
    await settled(ada);
  });

  describe.each(['Tiptap', 'ProseMirror'])('in %s with an older schema', (binding) => {
    it.each([
      ['heading', '<p>one</p><h1>Title</h1>'],
      ['image', '<p>one</p><blockquote><hr></blockquote>'],
      ['formatting', '<p>one</p><p><strong>wet</strong></p>'],
    ])('is read-only while it has an unknown %s, which stays (Z5)', async (name, html) => {
      const { ada, project } = await createNote('<p>one</p>');
      const early = (await join(project)).edit(OLD, binding);
      ada.editor.commands.setContent(html);
      await ada.connect();
      const late = (await join(project)).edit(OLD, binding);
      for (const { text } of [early, late]) await eventually(() => expect(text.unsupported).toEqual([name]));
      ada.type('zero ');
      for (const { text, store } of [early, late]) {
        await eventually(() => expect([text.value, text.readOnly]).toEqual([ada.text.value, true]));
        expect([store.rejected.list, store.status.pending]).toEqual([[], 0]);
      }
      expect([early.connections, late.connections, late.view.state.doc.textContent]).toEqual([2, 2, 'zero one']);
      late.type('lost');
      expect(late.store.rejected.list.map(({ reason }) => reason.message)).toEqual([expect.stringContaining(name)]);
      expect(ada.editor.getHTML()).toBe(html.replace('one', 'zero one'));

      late.text.deleteUnsupported();
      await eventually(() => expect([early.text.readOnly, late.text.readOnly]).toEqual([false, false]));
      early.type('!');
      await eventually(() => expect(ada.editor.getText().trim()).toBe('!zero one'));
    });

    it.each([
      ['paragraph.align', '<p align="right">one</p>'],
      ['bold.align', '<p><strong align="right">one</strong></p>'],
    ])('is read-only while it has the unknown attribute %s, which stays (Z5)', async (name, html) => {
      const { project } = await createNote('<p>one</p>');
      const early = (await join(project)).edit(NEW, binding);
      const newer = (await join(project)).edit([...NEW, ALIGN]);
      newer.editor.commands.setContent(html);
      await newer.connect();
      const late = (await join(project)).edit(NEW, binding);
      for (const old of [early, late]) {
        await eventually(() => expect([old.text.unsupported, old.text.readOnly]).toEqual([[name], true]));
        old.type('lost');
        expect([old.store.rejected.list.length, old.store.status.pending]).toEqual([1, 0]);
      }
      expect([early.connections, late.connections, newer.text.readOnly]).toEqual([2, 1, false]);
      expect(newer.editor.getHTML()).toBe(html);

      late.text.deleteUnsupported();
      await eventually(() => expect([early.text.readOnly, late.text.readOnly]).toEqual([false, false]));
      early.type('!');
      await eventually(() => expect(newer.editor.getHTML()).toBe('<p>!one</p>'));
    });
  });

  it('stays editable if two users have emptied a block together (Z5)', async () => {
    const { ada, project } = await createNote('<p>one</p><blockquote><p>a</p><p>b</p></blockquote>');
    const bob = (await join(project)).edit(NEW);
    await ada.disconnect();
    for (const [at, { doc }] of [ada, bob].entries()) (richOf(doc).get(1) as Y.XmlElement).delete(at);
    await ada.connect();
    await eventually(() => expect(ada.store.get(BODY)).toBe('one'));
    expect([ada.text.readOnly, bob.text.readOnly]).toEqual([false, false]);
  });

  it('connects an editor that always changes a read-only text only twice (Z5)', async () => {
    const { ada, project } = await createNote('<p>one</p>');
    const { version } = ada.store.status;
    ada.type('later');
    await ada.connect();
    await showPastVersion(ada.store, createHistory({ url: server.url, project }), version);
    const text = openText(ada.store, BODY);
    const connect = vi.fn((doc: Y.Doc) => {
      richOf(doc).push([new Y.XmlElement('paragraph')]);
      return () => undefined;
    });
    text.bind(connect);
    await new Promise((resolve) => setTimeout(resolve));
    expect([connect.mock.calls.length, text.value, ada.store.rejected.list]).toEqual([2, 'one', []]);
  });
});
