/** Undoes typing with a new update. Deleting its rows would break the later edits that build on them. */
import * as Y from 'yjs';
import type { Store } from '../api.js';
import { row } from '../capture/wire.js';
import type { Change, Move } from '../core/core-types.js';
import { newId } from '../lists/move.js';
import { memo } from '../memo.js';
import { rowPath } from '../paths/build-paths.js';
import { pluginHost, type PluginHost } from '../store/plugin-host.js';
import { textUndos, type Reversal } from '../undo/plan.js';
import { plainOf, readContent, richOf } from './content.js';
import { Replica } from './replica.js';
import { cellPath } from '../store/cells.js';

type Typed = Omit<Reversal, 'changes'>;

/** The number of texts whose deleted letters are remembered. */
const MAX_REPLICAS = 200;

/** Lets undo reverse typing from before a reload. With `device`, call it directly after `openStore`. */
export function watchTexts<P>(store: Store<P>): void {
  textUndoOf(store as unknown as Store);
}

export function textUndoOf(store: Store): TextUndo {
  return memo(textUndos, store, () => new TextUndo(pluginHost(store))) as TextUndo;
}

export class TextUndo {
  private readonly replicas = new Map<string, Replica>();

  constructor(private readonly host: PluginHost) {
    // The user's other windows and earlier pages also delete letters that this one may have to restore.
    host.onCommits((commits) => {
      const paths = new Set<string>();
      for (const commit of commits.filter((one) => host.isOwn(one) && one.id![0] !== host.outbox.client)) {
        for (const [op, name, key] of commit.changes) {
          const table = host.model.tables.get(name);
          if (op === 'i' && table?.text) paths.add(rowPath(table, key));
        }
      }
      for (const path of paths) this.replica(path);
    });
  }

  /** The current text with its deleted letters. Call it before each edit, because the server discards them. */
  replica(path: string): Replica {
    const currentPath = (each: string): string => this.host.loaded.find(each)?.path ?? each;
    const cacheKey = [...this.replicas.keys()].findLast((each) => currentPath(each) === currentPath(path)) ?? path;
    const replica = this.replicas.get(cacheKey) ?? new Replica(this.host, path, false);
    this.replicas.delete(cacheKey);
    this.replicas.set(cacheKey, replica);
    if (this.replicas.size > MAX_REPLICAS) this.replicas.delete(this.replicas.keys().next().value!);
    replica.refresh();
    return replica;
  }

  /** Adapts the changes that reverse a step. */
  adapt(changes: Reversal['changes']): Reversal {
    const { contract } = this.host.loaded;
    const texts = new Map<string, Change[]>();
    const others = changes.filter((change) => {
      const table = contract.tables.get(change[1]);
      if (table?.text) memo(texts, rowPath(table, change[2]), (): Change[] => []).push(change as Change);
      return !table?.text;
    });
    const adapted = others.map((change): Change | Move => {
      if (change[0] !== 'd') return change;
      // An inserted row counts as unchanged if its texts are, even if their properties have not followed yet.
      const [, table, key, , written] = change;
      const cells = row(Object.entries(written));
      for (const leaf of contract.tables.get(table)?.root.leaves.filter(({ updates }) => updates) ?? []) {
        const path = cellPath(contract, table, key, leaf.column);
        const { value, cell = null, isRich } = this.replica(path);
        const typed = texts.get(path);
        const expected = typed ? readContent(docOf(typed), isRich) : (written[leaf.column] ?? leaf.default ?? '');
        // The plan compares these cells with the stored ones.
        cells[leaf.column] = value === expected ? cell : `not ${String(cell)}`;
        texts.delete(path);
      }
      return ['d', table, key, null, cells];
    });
    const added: Typed = { typing: [], typed: [] };
    return {
      changes: [...adapted, ...[...texts].flatMap(([path, rows]) => this.reverseText(path, rows, added))],
      ...added,
    };
  }

  private reverseText(path: string, rows: Change[], added: Typed): Change[] {
    // The step has deleted the text or rolled it back.
    if (rows.some(([op]) => op === 'i')) return rows.filter(([op]) => op === 'i');
    const typed = rows.filter((change) => !change[4]?.compacted);
    if (typed.length === 0) return [];
    const replica = this.replica(path);
    const data = undo(replica.doc, typed.map(dataOf));
    if (data === undefined) return typed.slice(0, 1);
    const [, table, key] = typed[0]!;
    const id = newId();
    replica.addEdit(id, data);
    const update: Change = ['i', table, [...key.slice(0, -1), id], row([['data', data]])];
    const { table: owner, node } = replica.place!;
    added.typing.push(update);
    added.typed.push({
      value: replica.value,
      table: owner.name,
      column: node.column,
      contract: this.host.model.stamp,
      update: id,
    });
    return [update];
  }
}

function dataOf(change: Change): Uint8Array {
  return change[4]!.data as Uint8Array;
}

function docOf(rows: Change[]): Y.Doc {
  const doc = new Y.Doc();
  Y.applyUpdate(doc, Y.mergeUpdates(rows.map(dataOf)));
  return doc;
}

/** Reverses updates, and returns the update that does it; undefined if nothing changes or deleted letters are unknown. */
function undo(doc: Y.Doc, updates: Uint8Array[]): Uint8Array | undefined {
  const deletions = Y.mergeDeleteSets(updates.map((update) => Y.decodeUpdate(update).ds));
  const insertions = Y.mergeDeleteSets(
    updates.map(Y.parseUpdateMeta).map(({ from, to }) => ({
      clients: new Map([...from].map(([client, clock]) => [client, [{ clock, len: to.get(client)! - clock }]])),
    })),
  );
  const ranges = [...insertions.clients, ...deletions.clients];
  if (ranges.some(([client, all]) => all.some(({ clock, len }) => clock + len > Y.getState(doc.store, client))))
    return undefined;
  let isKnown = true;
  doc.transact((transaction) =>
    Y.iterateDeletedStructs(transaction, deletions, (item) => {
      isKnown &&=
        Y.isDeleted(insertions, item.id) || (item instanceof Y.Item && !(item.content instanceof Y.ContentDeleted));
    }),
  );
  if (!isKnown) return undefined;
  const recorded: Uint8Array[] = [];
  const record = (update: Uint8Array): void => void recorded.push(update);
  // A paragraph stays if others have typed into it. Yjs deletes children first.
  const deleteFilter = ({ content }: Y.Item): boolean =>
    !(content instanceof Y.ContentType) || (content.type as Y.XmlText).length === 0;
  const manager = new Y.UndoManager([plainOf(doc), richOf(doc)], { deleteFilter });
  manager.undoStack.push({ insertions, deletions, meta: new Map() });
  doc.on('update', record);
  manager.undo();
  doc.off('update', record);
  manager.destroy();
  return recorded.length === 0 ? undefined : Y.mergeUpdates(recorded);
}
