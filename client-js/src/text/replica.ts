/** A Yjs document that follows the rows of a shared text. */
import * as Y from 'yjs';
import type { Key } from '../api.js';
import { quoted } from '../capture/quote-sql.js';
import { keyText } from '../capture/wire.js';
import { sqlOf } from '../contract/contract-schema.js';
import { cellSql, where } from '../contract/read-statements.js';
import type { Table } from '../contract/model.js';
import type { Cell, DraftId } from '../core/core-types.js';
import { invalid } from '../errors.js';
import type { LeafPlace } from '../paths/place.js';
import type { PluginHost } from '../store/plugin-host.js';
import { firstUpdate, readContent } from './content.js';
import { TextStructure } from './structure.js';

/** Functions that read updates, by row id. */
type Updates = Map<string, () => Uint8Array>;

export class Replica {
  doc: Y.Doc;
  /** The stored value of the property; undefined if its row does not exist. */
  cell: Cell | undefined;
  /** While the text has no compacted updates: makes the one that must be stored before the first edit. */
  first: (() => Uint8Array) | undefined;
  /** The ids of the rows that the document contains, or that are invalid. */
  applied = new Set<string>();
  /** The same with the rows that wait for another. */
  private seen = new Set<string>();
  private structure = this.newStructure();
  /** Whether the document has an edit that no row has. */
  hasDiscardedEdit = false;

  /** `gc`: whether the document discards deleted text. `kind`: by default, the first one that the contract declares. */
  constructor(
    private readonly host: PluginHost,
    private readonly path: string,
    private readonly gc = true,
    private kind?: string,
  ) {
    this.doc = new Y.Doc({ gc });
  }

  /** undefined if the contract has no property at the path. */
  get place(): LeafPlace | undefined {
    const place = this.host.loaded.findOrWarn(this.path);
    return place?.kind === 'leaf' ? place : undefined;
  }

  /** The table of the updates; undefined if the property is not a shared text, or has become one of the other kind. */
  get table(): Table | undefined {
    const node = this.place?.node;
    if (node?.updates === undefined) return undefined;
    const sharedText = sqlOf(node.schema).sharedText as string;
    this.kind ??= sharedText;
    return this.kind === sharedText ? node.updates : undefined;
  }

  get isRich(): boolean {
    return this.kind === 'rich';
  }

  get value(): string {
    return readContent(this.doc, this.isRich);
  }

  /** Applies new rows. Yjs cannot remove an update, so `doc` is replaced if it has more than the rows do. */
  refresh(drafts: readonly DraftId[] = []): void {
    const updates = this.read(drafts);
    if (!this.hasDiscardedEdit && [...this.seen].every((id) => updates.has(id))) {
      this.apply(this.doc, updates);
      return;
    }
    const fresh = new Y.Doc({ gc: this.gc });
    this.applied = new Set();
    this.seen = new Set();
    this.structure = this.newStructure();
    this.hasDiscardedEdit = false;
    this.apply(fresh, updates);
    const catchUp = (): void => {
      Y.applyUpdate(this.doc, Y.encodeStateAsUpdate(fresh, Y.encodeStateVector(this.doc)));
      // Two updates can claim the same clocks for different characters. The server's choice counts.
      if (this.value !== readContent(fresh, this.isRich)) this.doc = fresh;
    };
    if (contains(Y.snapshot(fresh), Y.snapshot(this.doc))) Y.transact(this.doc, catchUp, this, false);
    else this.doc = fresh;
  }

  /** Registers an edit of the document that becomes the row `id`. Throws StoreError if the server would delete it. */
  addEdit(id: string, update: Uint8Array): void {
    this.seen.add(id);
    this.applied.add(id);
    this.structure.add(new Map([[id, update]]), (_, error) => {
      throw invalid(`${this.path} cannot store this edit: ${(error as Error).message}`);
    });
  }

  /** Whether the text has this update, but not the characters that it builds on. */
  isCutOff(id: string): boolean {
    return this.seen.has(id) && !this.applied.has(id);
  }

  /** The next refresh removes the edits of the document that are not stored. */
  discardEdits(): void {
    this.hasDiscardedEdit = true;
  }

  private newStructure(): TextStructure {
    return new TextStructure((root) => {
      if (this.isRich) return root === 'default' ? 'blocks' : 'other';
      return root === 'text' ? 'characters' : 'other';
    });
  }

  /** Applies the updates that are not in `seen`. Those that build on missing ones have to wait. */
  private apply(doc: Y.Doc, updates: Updates): void {
    const added = new Map([...updates].filter(([id]) => !this.seen.has(id)).map(([id, read]) => [id, read()]));
    if (added.size === 0) return;
    for (const id of added.keys()) this.seen.add(id);
    const skip = (id: string, error: unknown): void => {
      this.applied.add(id);
      console.warn(`sharelite: skipped the invalid update ${id} of a shared text: ${String(error)}`);
    };
    const applyAll = (): void => {
      for (const [id, data] of this.structure.add(added, skip)) {
        this.applied.add(id);
        try {
          Y.applyUpdate(doc, data);
        } catch (error) {
          skip(id, error);
        }
      }
    };
    Y.transact(doc, applyAll, this, false);
  }

  /** Leaves out all other drafts: an edit that builds on one would be lost if it is cancelled. */
  private read(drafts: readonly DraftId[]): Updates {
    const {
      place,
      table,
      host: {
        loaded: { db, core },
      },
    } = this;
    const updates: Updates = new Map();
    this.cell = this.first = undefined;
    if (place === undefined) return updates;
    const { key, node } = place;
    const isHere = (other: Key): boolean => keyText(other.slice(0, key.length)) === keyText(key);
    this.cell = db.get(cellSql(place.table, node), key)?.[0];
    if (table === undefined) {
      // The property is not a shared text. Editors of both kinds show the value.
      const value = this.cell === undefined ? '' : String(this.cell ?? node.default ?? '');
      if (value !== '')
        for (const isRich of [false, true]) updates.set(`${isRich} ${value}`, () => firstUpdate(value, isRich));
      return updates;
    }
    const compacted: unknown[] = [];
    for (const [id, isCompacted] of db.all(
      `SELECT id, compacted FROM ${quoted(table.name)} WHERE ${where(table, key.length)}`,
      key,
    )) {
      updates.set(id as string, () => core.row(table.name, [...key, id!])?.data as Uint8Array);
      if (isCompacted) compacted.push(id);
    }
    const hidden = core.stack.drafts.filter(({ id }) => !drafts.includes(id)).reverse();
    for (const [op, name, at, , old] of hidden.flatMap((draft) => draft.net.changes())) {
      if (name === table.name && isHere(at)) {
        if (op === 'i') updates.delete(at.at(-1) as string);
        if (op === 'd') updates.set(at.at(-1) as string, () => old.data as Uint8Array);
        if (op === 'd' && old.compacted) compacted.push(at.at(-1));
      } else if (name === place.table.name && isHere(at)) {
        if (op === 'i') this.cell = undefined;
        else if (op === 'd' || node.column in old) this.cell = old[node.column] ?? null;
      }
    }
    const value = this.cell === undefined ? '' : String(this.cell ?? node.default ?? '');
    if (value !== '' && !compacted.some((id) => updates.has(id as string))) {
      this.first = () => firstUpdate(value, this.isRich);
      updates.set(`value ${value}`, this.first);
    }
    return updates;
  }
}

/** Whether `whole` has all insertions and deletions of `part`. */
function contains(whole: Y.Snapshot, part: Y.Snapshot): boolean {
  // Merging may change the ranges of its arguments.
  const both = Y.mergeDeleteSets(structuredClone([whole.ds, part.ds]));
  return (
    [...part.sv].every(([client, clock]) => clock <= (whole.sv.get(client) ?? 0)) && Y.equalDeleteSets(both, whole.ds)
  );
}
