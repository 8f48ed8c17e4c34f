/** Finds attributes that an editor would remove when its user edits their node (SPEC Z5). */
import * as Y from 'yjs';
import type { DroppedNode } from './editor-updates.js';

interface SchemaType {
  readonly spec: { readonly attrs?: object | undefined };
}

/** The part of a ProseMirror `Schema` that lists the attributes of its nodes and marks. */
export interface EditorSchema {
  readonly nodes: Readonly<Record<string, SchemaType>>;
  readonly marks: Readonly<Record<string, SchemaType>>;
}

/** y-prosemirror appends a hash to the name of a mark that can overlap with itself. */
const MARK_HASH = /--[a-zA-Z0-9+/=]{8}$/;

/** Needs the schema, because removing an unknown attribute looks the same in Yjs as resetting a known one. */
export class UnknownAttributes {
  /** The next clock to check for each author. */
  private readonly checked = new WeakMap<Y.Doc, Map<number, number>>();

  constructor(private readonly schema: EditorSchema) {}

  /** The unknown attributes that the document has gained since the last call, named `node.attribute`. */
  findNew(doc: Y.Doc): DroppedNode[] {
    const clocks = this.checked.get(doc) ?? new Map<number, number>();
    this.checked.set(doc, clocks);
    const found: DroppedNode[] = [];
    for (const [client, structs] of doc.store.clients) {
      const start = clocks.get(client) ?? 0;
      const end = Y.getState(doc.store, client);
      if (start === end) continue;
      clocks.set(client, end);
      for (const item of structs.slice(Y.findIndexSS(structs, start))) {
        const name = item instanceof Y.Item && !item.deleted ? this.unknownName(item) : undefined;
        if (name !== undefined) found.push({ id: item.id, name });
      }
    }
    return found;
  }

  private unknownName({ content, parent, parentSub }: Y.Item): string | undefined {
    if (content instanceof Y.ContentFormat && typeof content.value === 'object')
      return firstUnknown(this.schema.marks, content.key.replace(MARK_HASH, ''), Object.entries(content.value ?? {}));
    if (parentSub === null || !(parent instanceof Y.XmlElement)) return undefined;
    return firstUnknown(this.schema.nodes, parent.nodeName, [[parentSub, content.getContent().at(-1)]]);
  }
}

/** An editor drops unknown types by itself, and null is the same as no attribute. */
function firstUnknown(types: EditorSchema['nodes'], type: string, attributes: [string, unknown][]): string | undefined {
  if (!Object.hasOwn(types, type)) return undefined;
  const known = types[type]!.spec.attrs ?? {};
  const unknown = attributes.find(
    ([name, value]) => value !== null && value !== undefined && !Object.hasOwn(known, name),
  );
  return unknown && `${type}.${unknown[0]}`;
}
