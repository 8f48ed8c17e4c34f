/**
 * What the user may write: everything as an editor; as a reader, the listed places, such as `wall`, `wall.status` or
 * `comment@author` (SPEC P6, P7). The server enforces these rights; the client checks them before sending.
 */
import type { ValidationError, Key, Status, Value } from '../api.js';
import { idOf } from '../core/net-changes.js';
import type { Table } from '../contract/model.js';
import { showLeaf } from '../contract/rows-to-trees.js';
import type { Change, Row } from '../core/core-types.js';
import { StoreError } from '../errors.js';
import type { Place } from '../paths/place.js';
import { readRow } from '../paths/read-tree.js';
import type { LoadedProject } from './loaded.js';

type Identity = Pick<Status, 'user' | 'role' | 'edits'>;
/** The values of a property before and after a change. */
type CellValues = (table: Table, key: Key, column: string) => Value[];

export class Rights {
  constructor(
    private readonly loaded: LoadedProject,
    private readonly identity: Identity,
  ) {}

  /** Whether the user may write anything. */
  get any(): boolean {
    return this.identity.role !== 'reader' || this.edits.length > 0;
  }

  /** Whether the user may write at a place: add rows to a list, delete a row or change a property. */
  at(place: Place): boolean {
    if (this.identity.role !== 'reader') return true;
    const current: CellValues = (...cell) => this.current(...cell);
    if (place.kind === 'list') return this.allows(place.table, place.parent, undefined, current);
    return this.allows(
      place.table,
      place.key,
      place.kind === 'leaf' ? place.node.column : place.node.prefix || undefined,
      current,
    );
  }

  /** Throws StoreError `forbidden` with all forbidden places. `changes` has at most one change per row. */
  check(changes: readonly Change[]): void {
    if (this.identity.role !== 'reader') return;
    const rows = new Map(changes.map((change) => [idOf(change), change]));
    const valuesOf: CellValues = (table, key, column) =>
      changedValues(rows.get(idOf(['u', table.name, key])), column) ?? this.current(table, key, column);
    const errors = changes.flatMap((change) =>
      columnsOf(change).flatMap((column): ValidationError[] => {
        const [, name, key] = change;
        const table = this.loaded.contract.tables.get(name);
        if (table !== undefined && this.allows(table, key, column, valuesOf)) return [];
        const place = column === undefined ? {} : { pointer: `/${column.replaceAll('.', '/')}` };
        return [
          { message: this.message(column === undefined ? name : `${name}.${column}`), table: name, key, ...place },
        ];
      }),
    );
    if (errors.length > 0) throw new StoreError('forbidden', errors[0]!.message, errors);
  }

  private allows(table: Table, key: Key, column: string | undefined, valuesOf: CellValues): boolean {
    const place = column === undefined ? table.name : `${table.name}.${column}`;
    return this.edits.some((edit) => {
      const [path = '', owner] = edit.split('@');
      if (!isWithin(place, path)) return false;
      const owned = owner === undefined ? undefined : this.ownedBy(path);
      return owned === undefined || this.isOwner(owned, key.slice(0, owned.key.length), owner!, valuesOf);
    });
  }

  private message(place: string): string {
    const owned = this.edits.find((edit) => isWithin(place, edit.split('@')[0]!));
    return owned === undefined
      ? `you may not write ${place} here`
      : `in ${place} you may write only where ${owned.split('@')[1]} is ${this.identity.user}`;
  }

  private get edits(): readonly string[] {
    return this.identity.edits ?? [];
  }

  /** Whether the owner property has the user's name both before and after the change. */
  private isOwner(table: Table, key: Key, owner: string, valuesOf: CellValues): boolean {
    const node = table.root.properties.get(owner);
    if (node?.kind !== 'leaf' || node.form !== 'plain') return false;
    if (key.length < table.key.length) return true; // it can still be set when the row is inserted
    const at = table.key.indexOf(owner);
    return at >= 0
      ? key[at] === this.identity.user
      : valuesOf(table, key, owner).every((cell) => showLeaf(node, cell) === this.identity.user);
  }

  /** The table that a path belongs to. */
  private ownedBy(path: string): Table | undefined {
    const names = [...this.loaded.contract.tables.keys()].filter((name) => isWithin(path, name));
    return this.loaded.contract.tables.get(names.sort((one, other) => other.length - one.length)[0] ?? '');
  }

  private current(table: Table, key: Key, column: string): Value[] {
    const row = readRow(this.loaded.db, table, key);
    return [row?.[table.columns.indexOf(column)] ?? null];
  }
}

/** undefined if the change does not contain the column. */
function changedValues(change: Change | undefined, column: string): Value[] | undefined {
  if (change === undefined || (change[0] === 'u' && !(column in change[3]))) return undefined;
  const states: (Row | null | undefined)[] = [change[3], change[4]];
  return states.flatMap((cells) => (cells == null ? [] : [(cells[column] ?? null) as Value]));
}

/** undefined stands for the whole row. */
function columnsOf(change: Change): (string | undefined)[] {
  return change[0] === 'u' ? Object.keys(change[3]) : [undefined];
}

function isWithin(place: string, path: string): boolean {
  return place === path || place.startsWith(`${path}.`);
}
