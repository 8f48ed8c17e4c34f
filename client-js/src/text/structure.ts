/**
 * Decides which updates of a shared text are valid, and in which order they apply (SPEC Y6, Z1). Editors crash on
 * content that they do not expect, so they never get it. server/project/text/text_structure.py has the same rules.
 */
import * as Y from 'yjs';
import { memo } from '../memo.js';
import { firstIndex } from './diff.js';

/** Yjs and the editors process nested types recursively. */
const MAX_DEPTH = 100;

/** `other`: outside of the text. Editors keep data of their own in other roots. */
type Holds = 'blocks' | 'nodes' | 'characters' | 'attribute' | 'other';

/** The children of a type, or the values of one of its keys. */
interface ItemList {
  name: string;
  holds: Holds;
  depth: number;
}

type Struct = Y.Item | Y.GC;

/** `within` is undefined if the item, or a type around it, was deleted and discarded. */
interface PlacedItem {
  end: number;
  within: ItemList | undefined;
  content: 'type' | 'text type' | 'deleted' | 'value';
}

interface Candidate {
  id: string;
  data: Uint8Array;
  /** By author. */
  items: Map<number, Struct[]>;
  /** The clocks that a document must have reached before the update, as far as they are not checked yet. */
  needs: [author: number, clock: number][];
}

/** The items of a text, without their content. */
export class TextStructure {
  private readonly items = new Map<number, PlacedItem[]>();
  /** By author and by the clock that they wait for. */
  private readonly waiting = new Map<number, { clock: number; candidate: Candidate }[]>();

  constructor(private readonly rootHolds: (name: string) => Holds) {}

  /** Returns the updates that apply now, in order. The others are invalid, or wait for one that they build on. */
  add(rows: ReadonlyMap<string, Uint8Array>, onInvalid: (id: string, error: unknown) => void): Map<string, Uint8Array> {
    const candidates: Candidate[] = [];
    for (const [id, data] of rows) {
      try {
        candidates.push(candidateOf(id, data));
      } catch (error) {
        onInvalid(id, error);
      }
    }
    const applied = new Map<string, Uint8Array>();
    for (const candidate of candidates) {
      if (this.mustWait(candidate)) continue;
      try {
        this.addUpdate(candidate.items);
      } catch (error) {
        onInvalid(candidate.id, error);
        continue;
      }
      applied.set(candidate.id, candidate.data);
      for (const author of candidate.items.keys()) {
        const waiting = this.waiting.get(author) ?? [];
        while ((waiting.at(-1)?.clock ?? Infinity) <= this.clock(author)) candidates.push(waiting.pop()!.candidate);
      }
    }
    return applied;
  }

  /** Yjs would apply the deletions of a waiting update without its insertions. */
  private mustWait(candidate: Candidate): boolean {
    for (let need = candidate.needs.pop(); need !== undefined; need = candidate.needs.pop()) {
      const [author, clock] = need;
      if (clock <= this.clock(author)) continue;
      const waiting = memo(this.waiting, author, () => []);
      const at = firstIndex(waiting, (other) => other.clock < clock);
      waiting.splice(at, 0, { clock, candidate });
      return true;
    }
    return false;
  }

  private itemsOf(author: number): PlacedItem[] {
    return memo(this.items, author, () => []);
  }

  private clock(author: number): number {
    return this.itemsOf(author).at(-1)?.end ?? 0;
  }

  /** Adds all items, or none and throws. */
  private addUpdate(items: ReadonlyMap<number, Struct[]>): void {
    const counts = [...items.keys()].map((author) => [author, this.itemsOf(author).length] as const);
    const queues = new Map([...items].map(([author, own]) => [author, [...own].reverse()]));
    try {
      for (const queue of queues.values()) while (queue.length > 0) this.addNext(queue.pop()!, queues);
    } catch (error) {
      for (const [author, count] of counts) this.itemsOf(author).length = count;
      throw error;
    }
  }

  /** Adds an item after the items of others that it refers to. */
  private addNext(next: Struct, queues: ReadonlyMap<number, Struct[]>): void {
    const stack = [next];
    const authors = new Set([next.id.client]);
    for (let item = stack.at(-1); item !== undefined; item = stack.at(-1)) {
      const missing = referencesOf(item).find(({ client, clock }) => clock >= this.clock(client));
      if (missing === undefined) {
        this.addItem(item);
        authors.delete(stack.pop()!.id.client);
      } else if (authors.has(missing.client)) {
        throw new Error('items refer to each other');
      } else {
        authors.add(missing.client);
        stack.push(queues.get(missing.client)!.pop()!);
      }
    }
  }

  private addItem(item: Struct): void {
    const { client, clock } = item.id;
    const known = this.clock(client);
    const end = clock + item.length;
    if (end <= known) return;
    if (!(item instanceof Y.Item)) {
      this.itemsOf(client).push({ end, within: undefined, content: 'deleted' });
      return;
    }
    const neighbours = [item.origin, item.rightOrigin].filter((id) => id !== null);
    const lists = neighbours.length > 0 ? neighbours.map((id) => this.find(id).within) : [this.listOf(item)];
    // The rest of the item follows its known part.
    if (clock < known) lists.push(this.find(Y.createID(client, known - 1)).within);
    const within = lists.includes(undefined) ? undefined : lists[0];
    if (within !== undefined) {
      if (lists.some((list) => list?.name !== within.name)) throw new Error('an item is in two places');
      if (within.depth > MAX_DEPTH) throw new Error(`nodes are nested more than ${MAX_DEPTH} levels deep`);
      if (!isAllowed(item.content, within.holds)) throw new Error(`this content is not allowed among ${within.holds}`);
    }
    this.itemsOf(client).push({ end, within, content: contentOf(item.content) });
  }

  /** The list of an item that has no neighbours. In a decoded update, the parent is an id or the name of a root. */
  private listOf({ parent, parentSub: key }: Y.Item): ItemList | undefined {
    let holds: Holds;
    let depth = 1;
    if (parent instanceof Y.ID) {
      const { within, content } = this.find(parent);
      if (within === undefined || content === 'deleted') return undefined;
      if (content === 'value') throw new Error('the parent of an item is not a type');
      if (within.holds === 'other') holds = 'other';
      else holds = content === 'text type' ? 'characters' : 'nodes';
      depth += within.depth;
    } else {
      holds = this.rootHolds(String(parent));
    }
    return {
      name: JSON.stringify([parent, key]),
      holds: key === null || holds === 'other' ? holds : 'attribute',
      depth,
    };
  }

  private find({ client, clock }: Y.ID): PlacedItem {
    const items = this.itemsOf(client);
    return items[firstIndex(items, ({ end }) => end > clock)]!;
  }
}

function isAllowed(content: Y.Item['content'], holds: Holds): boolean {
  if (content instanceof Y.ContentDeleted) return true;
  const type = content instanceof Y.ContentType ? content.type : undefined;
  switch (holds) {
    case 'blocks':
      return type instanceof Y.XmlElement;
    case 'nodes':
      return type instanceof Y.XmlElement || type instanceof Y.XmlText;
    case 'characters':
      return content instanceof Y.ContentString || content instanceof Y.ContentFormat;
    case 'attribute':
      return content instanceof Y.ContentAny || content instanceof Y.ContentBinary;
    case 'other':
      return !(content instanceof Y.ContentDoc || content instanceof Y.ContentJSON || type instanceof Y.XmlHook);
  }
}

function contentOf(content: Y.Item['content']): PlacedItem['content'] {
  if (content instanceof Y.ContentType) return content.type instanceof Y.XmlText ? 'text type' : 'type';
  return content instanceof Y.ContentDeleted ? 'deleted' : 'value';
}

function referencesOf(item: Struct): Y.ID[] {
  return item instanceof Y.Item ? [item.origin, item.rightOrigin, item.parent].filter((id) => id instanceof Y.ID) : [];
}

function candidateOf(id: string, data: Uint8Array): Candidate {
  const { structs, ds } = Y.decodeUpdate(data);
  const items = new Map<number, Struct[]>();
  const ends = new Map<number, number>();
  const needs: Candidate['needs'] = [];
  for (const item of structs) {
    const { client, clock } = item.id;
    if (!(item instanceof Y.Item || item instanceof Y.GC) || item.length === 0 || clock !== (ends.get(client) ?? clock))
      throw new Error('the items of an author have a gap');
    if (!ends.has(client)) needs.push([client, clock]);
    memo(items, client, () => []).push(item);
    ends.set(client, clock + item.length);
  }
  const use = (author: number, end: number): void => {
    if (end > (ends.get(author) ?? 0)) needs.push([author, end]);
  };
  for (const { client, clock } of [...items.values()].flat().flatMap(referencesOf)) use(client, clock + 1);
  for (const [client, ranges] of ds.clients) for (const { clock, len } of ranges) use(client, clock + len);
  return { id, data, items, needs };
}
