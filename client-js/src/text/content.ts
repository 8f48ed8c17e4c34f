/** Reads and writes the string of a shared text in a Yjs document, as server/project/text/text_content.py does (SPEC Y3). */
import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import * as Y from 'yjs';
import { newId } from '../lists/move.js';
import { firstIndex, pairLines, replacements, trimmed } from './diff.js';

export const plainOf = (doc: Y.Doc): Y.Text => doc.getText('text');
/** Tiptap uses this name by default. */
export const richOf = (doc: Y.Doc): Y.XmlFragment => doc.getXmlFragment('default');

/** A text node of a rich text, or a block without any, such as an image. That counts as an empty line. */
interface TextLeaf {
  block: Y.XmlElement;
  node: Y.XmlText | undefined;
  /** What it will contain. */
  lines: string[];
  /** The lines that become paragraphs after its block. */
  following: string[];
}

/** A rich text has one line for each paragraph. */
export function readContent(doc: Y.Doc, isRich: boolean): string {
  return isRich ? blocksOf(richOf(doc)).flatMap(leavesOf).map(textOf).join('\n') : plainOf(doc).toString();
}

/** Changes only the words that differ, so that formatting, images and the typing of others stay in place. */
export function writeContent(doc: Y.Doc, isRich: boolean, value: string): void {
  doc.transact(() => (isRich ? writeBlocks(richOf(doc), value.split('\n')) : writeText(plainOf(doc), value)));
}

/** Replaces the part from the first to the last difference. `caret` tells which of several equal letters is new. */
export function replaceText(text: Y.Text, value: string, caret: number): void {
  const old = text.toString();
  const change = trimmed(old, { start: 0, end: old.length, text: value }, caret);
  text.delete(change.start, change.end - change.start);
  text.insert(change.start, change.text);
}

/** The update that turns a value into a shared text. It depends only on the value, so Yjs applies it once for all users. */
export function firstUpdate(value: string, isRich: boolean): Uint8Array {
  const doc = new Y.Doc();
  doc.clientID = new DataView(sha256(new TextEncoder().encode(`${Number(isRich)}${value}`)).buffer).getUint32(0);
  writeContent(doc, isRich, value);
  return Y.encodeStateAsUpdate(doc);
}

/** The id for a compacted row. The server rewrites a row whose id does not end with this hash of its data. */
export function compactedId(data: Uint8Array): string {
  return newId() + bytesToHex(sha256(data)).slice(0, 16);
}

function writeBlocks(root: Y.XmlFragment, lines: string[]): void {
  const blocks = blocksOf(root).map(leavesOf);
  const leading = assignLines(blocks.flat(), lines);
  for (const [at, leaves] of [...blocks.entries()].reverse()) {
    const following = leaves.flatMap((leaf) => leaf.following);
    if (following.length > 0) root.insert(at + 1, following.map(paragraphOf));
    if (leaves.some((leaf) => leaf.lines.length > 0)) writeBlock(root, at, leaves);
    else root.delete(at);
  }
  root.insert(0, leading.map(paragraphOf));
}

/** Distributes the new lines over the leaves. Returns those that come before all blocks. */
function assignLines(leaves: readonly TextLeaf[], lines: readonly string[]): string[] {
  const old = leaves.map((leaf) => textOf(leaf).split('\n'));
  const owners = old.flatMap((own, at) => own.map(() => leaves[at]!));
  const pairs = pairLines(old.flat(), lines);
  const leading: string[] = [];
  let added = leading;
  let previous: TextLeaf | undefined;
  for (const [at, line] of lines.entries()) {
    const leaf = owners[pairs.get(at) ?? owners.length];
    if (leaf === undefined) {
      added.push(line);
      continue;
    }
    // Only the editor knows which nodes a block may contain, but every text node can hold line breaks.
    if (previous?.block === leaf.block) for (const inner of added.splice(0)) previous.lines.push(inner);
    leaf.lines.push(line);
    added = leaf.following;
    previous = leaf;
  }
  return leading;
}

function writeBlock(root: Y.XmlFragment, at: number, leaves: readonly TextLeaf[]): void {
  for (const { block, node, lines } of leaves) {
    const value = lines.join('\n');
    if (node !== undefined && lines.length > 0) writeText(node, value);
    if (node !== undefined || value === '') continue;
    if (block.nodeName === 'paragraph') {
      block.push([new Y.XmlText(value)]);
    } else {
      root.delete(at);
      root.insert(at, lines.map(paragraphOf));
    }
  }
  const removed = new Set(leaves.filter(({ lines }) => lines.length === 0).map(({ node }) => node));
  if (removed.size > 0) removeTexts(leaves[0]!.block, removed);
}

/** Removes text nodes, and the elements that lose all of theirs. */
function removeTexts(element: Y.XmlElement, removed: ReadonlySet<unknown>): void {
  const children = element.toArray();
  const names = new Set(children.map((child) => (child instanceof Y.XmlElement ? child.nodeName : undefined)));
  for (const [at, child] of [...children.entries()].reverse()) {
    const texts = textNodesOf(child);
    if (!texts.some((text) => removed.has(text))) continue;
    // A list item, for example, must begin with its paragraph.
    const isRequired = at === 0 && names.size > 1;
    if (child instanceof Y.XmlElement && (isRequired || texts.some((text) => !removed.has(text))))
      removeTexts(child, removed);
    else element.delete(at);
  }
}

function paragraphOf(line: string): Y.XmlElement {
  const paragraph = new Y.XmlElement('paragraph');
  if (line !== '') paragraph.insert(0, [new Y.XmlText(line)]);
  return paragraph;
}

/** New characters get the formatting of those that they replace or follow. */
function writeText(node: Y.Text, value: string): void {
  let old = '';
  const runs = runsOf(node).map(({ insert, attributes }) => {
    old += insert;
    return { end: old.length, attributes };
  });
  for (const { start, end, text } of replacements(old, value).reverse()) {
    const model = end > start ? start : start - 1;
    node.delete(start, end - start);
    node.insert(start, text, { ...runs[firstIndex(runs, (run) => run.end > model)]?.attributes });
  }
}

function blocksOf(root: Y.XmlFragment): Y.XmlElement[] {
  return root.toArray().filter((block) => block instanceof Y.XmlElement);
}

function leavesOf(block: Y.XmlElement): TextLeaf[] {
  const nodes = textNodesOf(block);
  return (nodes.length > 0 ? nodes : [undefined]).map((node) => ({ block, node, lines: [], following: [] }));
}

function textNodesOf(node: unknown): Y.XmlText[] {
  if (node instanceof Y.XmlText) return [node];
  return node instanceof Y.XmlFragment ? node.toArray().flatMap(textNodesOf) : [];
}

function textOf({ node }: TextLeaf): string {
  return (node === undefined ? [] : runsOf(node)).map(({ insert }) => insert).join('');
}

function runsOf(node: Y.Text): { insert: string; attributes?: object }[] {
  return node.toDelta().filter(({ insert }: { insert: unknown }) => typeof insert === 'string');
}
