/**
 * Checks references between tables for the rows that an edit touched, because the server would reject dangling ones.
 */
import { allEqual, quoted } from '../capture/quote-sql.js';
import { keyText, row } from '../capture/wire.js';
import type { Db } from '../engine/types.js';
import { memo } from '../memo.js';
import { CannotApply } from './core-errors.js';
import type { Cell, Change, Key, Row, TableInfo } from './core-types.js';

export interface Reference {
  table: string;
  columns: string[];
  target: string;
  targetColumns: string[];
}

const LIST = 'SELECT id, "table", "from", "to" FROM pragma_foreign_key_list(?) ORDER BY id, seq';

export class References {
  private readonly outgoing = new Map<string, Reference[]>();
  /** By the table to which they refer. */
  readonly incoming = new Map<string, Reference[]>();

  constructor(
    private readonly db: Db,
    private readonly tables: ReadonlyMap<string, TableInfo>,
  ) {
    for (const table of tables.values()) for (const reference of this.read(table)) this.add(reference);
  }

  /** Whether the schema defers all references. Otherwise, each transaction must do it. */
  get deferred(): boolean {
    const texts = this.db.all("SELECT sql FROM main.sqlite_schema WHERE type='table' AND sql LIKE '%REFERENCES%'");
    return texts.every(
      ([sql]) => count(sql, /\bREFERENCES\b/gi) === count(sql, /\bDEFERRABLE\s+INITIALLY\s+DEFERRED\b/gi),
    );
  }

  /** Whether these changes could make SQLite change other rows, for example with a cascade. */
  mayCascade(changes: readonly Change[]): boolean {
    return changes.some(([op, name, , now]) => {
      const references = op === 'i' ? [] : (this.incoming.get(name) ?? []);
      return references.some((reference) => now === null || reference.targetColumns.some((column) => column in now));
    });
  }

  /** Whether these changes, which are not applied yet, could leave a reference without its target. */
  mayDangle(changes: readonly Change[]): boolean {
    return changes.some(([op, name, key, now]) =>
      this.outgoing
        .get(name)
        ?.some((reference) =>
          op === 'i'
            ? this.dangles(reference, key, now)
            : op === 'u' && reference.columns.some((column) => column in now),
        ),
    );
  }

  /** The references of a row whose targets are missing. `cells` does not include the key. */
  dangling(name: string, key: Key, cells: Row): Reference[] {
    return (this.outgoing.get(name) ?? []).filter((reference) => this.dangles(reference, key, cells));
  }

  private dangles({ table, columns, target, targetColumns }: Reference, key: Key, cells: Row): boolean {
    const values = this.valuesBefore(table, key, cells, columns);
    return !values.includes(null) && !this.exists(target, targetColumns, values);
  }

  /** Throws `CannotApply` with code `reference`. */
  check(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change[0] !== 'd') this.checkOutgoing(change);
      if (change[0] !== 'i') this.checkIncoming(change);
    }
  }

  /**
   * Throws `CannotApply` if the parent that the key of a new row refers to does not exist. No change of other values
   * could fix that.
   */
  checkParents(name: string, key: Key): void {
    // Parents have shorter keys, so rows cannot wait for each other in a cycle. References outside the key are ignored
    // here.
    const parents = this.outgoing.get(name)?.filter(({ target }) => this.tables.get(target)!.key.length < key.length);
    this.checkOutgoing(['i', name, key, row()], parents);
  }

  private checkOutgoing([op, name, key, now]: Change, references = this.outgoing.get(name)): void {
    for (const reference of references ?? []) {
      if (op === 'u' && !reference.columns.some((column) => column in now)) continue;
      const values =
        op === 'i'
          ? this.valuesBefore(name, key, now, reference.columns)
          : this.valuesNow(name, key, reference.columns);
      if (
        values.length === 0 ||
        values.includes(null) ||
        this.exists(reference.target, reference.targetColumns, values)
      )
        continue;
      const problem = `${reference.columns.join(', ')} refers to a row of ${reference.target} that does not exist`;
      throw new CannotApply('reference', `${name} ${keyText(key)}: ${problem}`, name, key);
    }
  }

  private checkIncoming([op, name, key, , old]: Change): void {
    for (const reference of this.incoming.get(name) ?? []) {
      if (op === 'u' && !reference.targetColumns.some((column) => column in old!)) continue;
      const values = this.valuesBefore(name, key, old as Row, reference.targetColumns);
      if (values.includes(null) || !this.exists(reference.table, reference.columns, values)) continue;
      if (this.exists(name, reference.targetColumns, values)) continue;
      throw new CannotApply(
        'reference',
        `${name} ${keyText(key)} is still referenced by ${reference.table}`,
        name,
        key,
      );
    }
  }

  /** Empty if the row does not exist. */
  private valuesNow(name: string, key: Key, columns: readonly string[]): Cell[] {
    return (
      this.db.get(
        `SELECT ${columns.map(quoted).join(',')} FROM main.${quoted(name)} WHERE ${allEqual(this.tables.get(name)!.key)}`,
        key,
      ) ?? []
    );
  }

  /** The values of a row before it is deleted. */
  valuesBefore(name: string, key: Key, old: Row, columns: readonly string[]): Cell[] {
    const keyColumns = this.tables.get(name)!.key;
    return columns.map((column) =>
      keyColumns.includes(column) ? key[keyColumns.indexOf(column)]! : (old[column] ?? null),
    );
  }

  private exists(name: string, columns: readonly string[], values: readonly Cell[]): boolean {
    return this.db.get(`SELECT 1 FROM main.${quoted(name)} WHERE ${allEqual(columns)}`, values) !== undefined;
  }

  private read(table: TableInfo): Reference[] {
    const byId = new Map<unknown, Reference>();
    for (const [id, target, from, to] of this.db.all(LIST, [table.name])) {
      const reference = memo(
        byId,
        id,
        (): Reference => ({ table: table.name, columns: [], target: String(target), targetColumns: [] }),
      );
      reference.columns.push(String(from));
      // Without column names, a reference is to the key of the target.
      reference.targetColumns.push(
        to === null ? (this.tables.get(String(target))?.key[reference.columns.length - 1] ?? '') : String(to),
      );
    }
    return [...byId.values()].filter((reference) => this.tables.has(reference.target));
  }

  private add(reference: Reference): void {
    memo(this.outgoing, reference.table, (): Reference[] => []).push(reference);
    memo(this.incoming, reference.target, (): Reference[] => []).push(reference);
  }
}

function count(text: unknown, pattern: RegExp): number {
  return String(text).match(pattern)?.length ?? 0;
}
