/** The page of tests/browser/test_shared_text_editors.py. The modules `sample-N` are those of docs/shared-text.md. */
import { getSchema } from '@tiptap/core';
import Bold from '@tiptap/extension-bold';
import Document from '@tiptap/extension-document';
import Paragraph from '@tiptap/extension-paragraph';
import Text from '@tiptap/extension-text';
import { editSummary } from 'sample-0';
import { editBody as editInTiptap } from 'sample-1';
import { editBody as editInProseMirror } from 'sample-2';
import { openStore } from 'sharelite';

const store = await openStore({
  url: location.origin,
  project: location.hash.slice(1),
  wasmUrl: '/client/sqlite3.wasm',
});
const extensions = [Document, Paragraph, Text, Bold];
editSummary(store, 'n', document.querySelector('textarea'));
editInTiptap(store, 'n', document.querySelector('#tiptap'), extensions);
editInProseMirror(store, 'n', document.querySelector('#prosemirror'), getSchema(extensions));
window.store = store;
