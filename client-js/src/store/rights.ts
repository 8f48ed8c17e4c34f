/**
 * What the user may write (SPEC P6, P7). The server enforces the rules. The client checks them before sending, and lets
 * the server decide what it cannot know, so it never refuses an edit that the server would accept.
 */
import type { Key, RuleCondition, RuleTest, ValidationError, WriteRule } from '../api.js';
import { allEqual, quoted } from '../capture/quote-sql.js';
import { keyText, row } from '../capture/wire.js';
import type { Cell, Change, Row } from '../core/core-types.js';
import type { Reference } from '../core/references.js';
import { StoreError } from '../errors.js';
import type { Place } from '../paths/place.js';
import { canEdit, type Identity } from '../sync/server-messages.js';
import { passes } from './conditions.js';
import type { LoadedProject } from './loaded.js';

/** The cells of a row, including its key. undefined: not known, so that every test of it passes. */
type Cells = (column: string) => Cell | undefined;
/** Whether a row of this table that the store does not have may pass a test nevertheless. */
type MayExist = (table: string) => boolean;
type Refusal = ValidationError & { code: 'forbidden' | 'outside_selection' };

export class Rights {
  constructor(
    private readonly loaded: LoadedProject,
    private readonly identity: Identity,
  ) {}

  /** Whether the user may write anything. */
  get any(): boolean {
    return canEdit(this.identity);
  }

  /** Throws StoreError `forbidden` if the user may write nothing. */
  mustAllowAny(): void {
    if (this.any) return;
    const { role } = this.identity;
    throw new StoreError(
      'forbidden',
      role === 'reader' ? 'this requires the role editor; you are a reader' : `the role ${role} may only read`,
    );
  }

  /**
   * Whether the user may write at a place: add rows to a list, delete a row or change a property. Drafts do not count,
   * or a wrong input would lock the field in which it must be corrected.
   */
  at(place: Place): boolean {
    if (this.identity.rules === undefined) return this.any;
    const { name } = place.table;
    if (place.kind === 'list') return this.allows(name, undefined, this.cells(name, place.parent, undefined));
    const { key } = place;
    const found = this.loaded.core.rowBelowDrafts(name, key);
    const cells = this.cells(name, key, found === 'drafted' ? undefined : (found ?? {}));
    const fixed = found === undefined || found === 'drafted' ? [] : this.referencesOutside(name, key, found);
    if (place.kind === 'row') return fixed.length === 0 && this.allows(name, undefined, cells);
    return (place.kind === 'leaf' ? [place.node] : place.node.leaves).every(({ column, updates }) =>
      updates === undefined
        ? this.allows(name, column, cells) && !fixed.some(({ columns }) => columns.includes(column))
        : this.allows(updates.name, undefined, this.cells(updates.name, key, undefined)),
    );
  }

  /**
   * Throws StoreError with all places that the user may not write: `forbidden`, or `outside_selection` if only the
   * selection is at fault. `changes` were just applied, and have at most one change per row.
   */
  check(changes: readonly Change[]): void {
    if (this.identity.rules === undefined) return;
    const changedTables = new Set(changes.map(([, table]) => table));
    const refusals = changes.flatMap((change) => this.refusals(change, changedTables));
    const first = refusals.find(({ code }) => code === 'forbidden') ?? refusals[0];
    if (first === undefined) return;
    const errors = refusals.filter(({ code }) => code === first.code).map(({ code: _code, ...error }) => error);
    throw new StoreError(first.code, first.message, errors);
  }

  private refusals([op, table, key, now, old]: Change, changedTables: ReadonlySet<string>): Refusal[] {
    // The errors of an update name its properties, so that forms can show them at their fields.
    const refuse = (message: string, code: Refusal['code'] = 'forbidden'): Refusal[] =>
      op === 'u'
        ? Object.keys(now).map((column) => ({ code, message, table, key, pointer: pointerTo(column) }))
        : [{ code, message, table, key }];
    const role = `the role ${this.identity.role}`;
    const rule = this.rule(table);
    if (op === 'u') {
      const fixed = Object.keys(now).filter((column) => !mayChange(rule, column));
      if (fixed.length > 0)
        return fixed.map((column) => ({
          code: 'forbidden',
          message: `${role} may not change ${table}.${column}`,
          table,
          key,
          pointer: pointerTo(column),
        }));
    } else if (!mayChange(rule, undefined))
      return refuse(`${role} may not ${op === 'i' ? 'insert into' : 'delete from'} ${table}`);
    const { read, write, selected } = rule!;
    if (this.identity.scope === undefined && [read, write, selected].every(isAlways)) return [];

    const name = `${table} ${keyText(key)}`;
    const current = (op === 'u' ? this.loaded.core.row(table, key) : now) ?? {};
    const before = row(Object.entries({ ...current, ...old }));
    // The store had the row, so it was readable and selected. The edit may have removed the rows that it referred to.
    const mayHaveExisted: MayExist = (target) => this.hasSelection || changedTables.has(target);
    if (op !== 'i' && !this.meets(write, this.cells(table, key, before), mayHaveExisted))
      return refuse(`${role} may not write ${name}`);
    const after = op === 'd' ? undefined : this.cells(table, key, current);
    if (after && !this.isWritable(rule!, after))
      return refuse(`${role} may not write ${name} with these values${this.advice(rule!, after)}`);
    const removed = (op === 'i' ? [] : this.referencesOutside(table, key, before)).find(
      ({ columns, target }) => !changedTables.has(target) && (now === null || columns.some((column) => column in now)),
    );
    // With both a role that hides something and a selection, only the server knows which of them is at fault.
    if (removed && !(this.hasSelection && this.identity.hides)) {
      const [code, where] = this.hasSelection
        ? (['outside_selection', 'outside the selection; select that row too'] as const)
        : (['forbidden', `that ${role} cannot see, so this reference must stay`] as const);
      const message = `${name} refers to a row of ${removed.target} ${where}`;
      return [{ code, message, table, key, pointer: pointerTo(removed.columns[0]!) }];
    }
    if (after === undefined || this.meets(selected, after, () => false)) return [];
    return refuse(`${name} would be outside the selection; select its new place too`, 'outside_selection');
  }

  /** These references cannot be removed, because undo could not set them again. A pending one may just be wrong. */
  private referencesOutside(table: string, key: Key, cells: Row): Reference[] {
    const { core } = this.loaded;
    const dangling = this.identity.scope === undefined ? [] : core.references.dangling(table, key, cells);
    return dangling.length > 0 && core.isPending(table, key) ? [] : dangling;
  }

  /** `column`: undefined for inserting or deleting the row. */
  private allows(table: string, column: string | undefined, cells: Cells): boolean {
    const rule = this.rule(table);
    return mayChange(rule, column) && this.isWritable(rule!, cells) && this.meets(rule!.selected, cells, () => false);
  }

  /** The role may be able to read rows that the selection leaves out. */
  private isWritable({ read, write }: WriteRule, cells: Cells): boolean {
    const mayExist = (): boolean => this.hasSelection;
    return this.meets(read, cells, mayExist) && this.meets(write, cells, mayExist);
  }

  /** Names the properties that fail a condition, such as an author that was left out. */
  private advice({ read, write }: WriteRule, cells: Cells): string {
    const mayExist = (): boolean => this.hasSelection;
    const columns = [read, write]
      .filter((condition) => !this.meets(condition, cells, mayExist))
      .flat(2)
      .filter((test) => !this.passes(test, cells, mayExist))
      .flatMap((test) => ('column' in test ? [test.column] : test.columns))
      .filter((column) => !column.startsWith('_'));
    return columns.length === 0 ? '' : `; check ${[...new Set(columns)].join(', ')}`;
  }

  private meets(condition: RuleCondition, cells: Cells, mayExist: MayExist): boolean {
    return condition.some((clause) => clause.every((test) => this.passes(test, cells, mayExist)));
  }

  private passes(test: RuleTest, cells: Cells, mayExist: MayExist): boolean {
    if ('column' in test) {
      const cell = cells(test.column);
      return cell === undefined || passes(test, cell);
    }
    const values = test.columns.map(cells);
    if (values.includes(null)) return false;
    const target = this.loaded.core.tables.get(test.table);
    if (values.includes(undefined) || !target || !test.target.every((column) => target.types.has(column))) return true;
    const key = this.loaded.db.get(
      `SELECT ${target.key.map(quoted).join(',')} FROM main.${quoted(target.name)} WHERE ${allEqual(test.target)}`,
      values as Cell[],
    );
    if (key === undefined) return mayExist(target.name);
    // A row that the store has is readable and selected. Only the parent of a nested row must be writable.
    const rule = test.writable ? this.rule(target.name) : undefined;
    if (rule === undefined || isAlways(rule.write)) return true;
    const parent = this.loaded.core.rowBelowDrafts(target.name, key);
    return this.meets(rule.write, this.cells(target.name, key, parent === 'drafted' ? undefined : parent), mayExist);
  }

  /** `key` may be only the beginning of a key. Rules can be ahead of the contract here, and name unknown columns. */
  private cells(name: string, key: Key, known: Row | undefined): Cells {
    const table = this.loaded.core.tables.get(name)!;
    return (column) => {
      if (table.key.includes(column)) return key[table.key.indexOf(column)];
      if (known === undefined || !table.types.has(column)) return undefined;
      return Object.hasOwn(known, column) ? known[column] : null;
    };
  }

  private rule(table: string): WriteRule | undefined {
    const { rules = {} } = this.identity;
    return Object.hasOwn(rules, table) ? rules[table] : undefined;
  }

  private get hasSelection(): boolean {
    return this.loaded.selection !== undefined;
  }
}

function mayChange(rule: WriteRule | undefined, column: string | undefined): boolean {
  return rule !== undefined && (rule.change === null || (column !== undefined && rule.change.includes(column)));
}

function pointerTo(column: string): string {
  return `/${column.replaceAll('.', '/')}`;
}

function isAlways(condition: RuleCondition): boolean {
  return condition.some((clause) => clause.length === 0);
}
