/** Tells the edits of a user from the changes that an editor or Yjs makes by itself (SPEC Z5). */
import * as Y from 'yjs';

/** A node that an editor removed because its schema does not allow it. */
export interface DroppedNode {
  id: Y.ID;
  name: string;
}

/** Whether a transaction removes what an editor cannot display, or marks without effect. Yjs removes those by itself. */
export function isAutomatic(transaction: Y.Transaction): boolean {
  const { origin, beforeState, doc } = transaction;
  const hasInsertion = (beforeState.get(doc.clientID) ?? 0) < Y.getState(doc.store, doc.clientID);
  const isFormat = ({ content }: Y.Item): boolean => content instanceof Y.ContentFormat;
  return isDropping(transaction) || (origin === null && !hasInsertion && deletedItems(transaction).every(isFormat));
}

/** The nodes that an editor dropped because it cannot display them. Call it before Yjs discards deleted content. */
export function droppedNodes(transaction: Y.Transaction): DroppedNode[] {
  const dropped: DroppedNode[] = [];
  for (const { id, content, parent } of isDropping(transaction) ? deletedItems(transaction) : []) {
    const outer = (parent as Y.XmlElement)._item;
    if (!(content instanceof Y.ContentType) || isEmptied(content.type, transaction)) continue;
    if (outer !== null && Y.isDeleted(transaction.deleteSet, outer.id)) continue;
    dropped.push({ id, name: content.type instanceof Y.XmlElement ? content.type.nodeName : 'formatting' });
  }
  return dropped;
}

/** y-prosemirror and Tiptap use the same origin for the edits of a user, but mark only those with `addToHistory`. */
function isDropping({ origin, meta }: Y.Transaction): boolean {
  return String(origin?.key).startsWith('y-sync$') && !meta.has('addToHistory');
}

/** The item with this id, unless it is deleted or missing. */
export function liveItem(doc: Y.Doc, id: Y.ID): Y.Item | undefined {
  const item = id.clock < Y.getState(doc.store, id.client) ? Y.getItem(doc.store, id) : undefined;
  return item?.deleted ? undefined : item;
}

/** Two users can each remove one of the two items of a list. Dropping the empty list is a repair that loses nothing. */
function isEmptied(type: Y.AbstractType<unknown>, { deleteSet }: Y.Transaction): boolean {
  for (let child = type._start; child !== null; child = child.right) if (Y.isDeleted(deleteSet, child.id)) return false;
  return type._start !== null;
}

function deletedItems(transaction: Y.Transaction): Y.Item[] {
  const items: Y.Item[] = [];
  Y.iterateDeletedStructs(transaction, transaction.deleteSet, (item) => {
    if (item instanceof Y.Item) items.push(item);
  });
  return items;
}
