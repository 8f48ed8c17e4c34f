/** The content of a shared text in a Yjs document. The server reads it in the same way. */
import { sha256 } from '@noble/hashes/sha2.js';
import * as Y from 'yjs';

export const plainOf = (doc: Y.Doc): Y.Text => doc.getText('text');
/** Tiptap uses this name by default. */
export const richOf = (doc: Y.Doc): Y.XmlFragment => doc.getXmlFragment('default');

/** A rich text has one line for each paragraph. */
export function readContent(doc: Y.Doc, isRich: boolean): string {
  return isRich
    ? richOf(doc)
        .toArray()
        .map((block) => linesOf(block).join('\n'))
        .join('\n')
    : plainOf(doc).toString();
}

function linesOf(node: unknown): string[] {
  if (node instanceof Y.XmlFragment) return node.toArray().flatMap(linesOf);
  if (!(node instanceof Y.XmlText)) return [];
  return [
    (node.toDelta() as { insert: unknown }[]).map(({ insert }) => (typeof insert === 'string' ? insert : '')).join(''),
  ];
}

export function writeContent(doc: Y.Doc, isRich: boolean, value: string): void {
  if (!isRich) return replaceText(plainOf(doc), value);
  const blocks = richOf(doc);
  doc.transact(() => {
    blocks.delete(0, blocks.length);
    blocks.push(
      value.split('\n').map((line) => {
        const paragraph = new Y.XmlElement('paragraph');
        if (line !== '') paragraph.insert(0, [new Y.XmlText(line)]);
        return paragraph;
      }),
    );
  });
}

/** Replaces the part from the first to the last difference. `caret` tells which of several equal letters is new. */
export function replaceText(text: Y.Text, value: string, caret = 0): void {
  const old = text.toString();
  const shorter = Math.min(old.length, value.length);
  let start = 0;
  let end = 0;
  while (end < Math.min(shorter, value.length - caret) && old.at(-1 - end) === value.at(-1 - end)) end++;
  if (splitsPair(old, old.length - end)) end--;
  while (start < shorter - end && old[start] === value[start]) start++;
  if (splitsPair(old, start)) start--;
  text.doc!.transact(() => {
    text.delete(start, old.length - end - start);
    text.insert(start, value.slice(start, value.length - end));
  });
}

function splitsPair(text: string, at: number): boolean {
  return (text.codePointAt(at - 1) ?? 0) > 0xffff;
}

/** The update that turns a value into a shared text. It depends only on the value, so Yjs applies it once for all users. */
export function firstUpdate(value: string, isRich: boolean): Uint8Array {
  const doc = new Y.Doc();
  doc.clientID = new DataView(sha256(new TextEncoder().encode(`${Number(isRich)}${value}`)).buffer).getUint32(0);
  writeContent(doc, isRich, value);
  return Y.encodeStateAsUpdate(doc);
}
