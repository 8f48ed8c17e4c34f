/**
 * The SQL of the capture: TEMP triggers that log each change of a row, with types, into a TEMP table.
 *
 * Each of these details is necessary; without it, changes are lost: COLLATE BINARY ('abc' to 'ABC' in a NOCASE column),
 * typeof (1 to 1.0), the names of the rowid in the key's UPDATE trigger (`SET rowid =`), and recursive_triggers (rows
 * deleted by REPLACE). test/fuzz/capture.test.ts removes each one and must detect it.
 */
import type { TableInfo } from '../core/core-types.js';
import { quoted } from './quote-sql.js';

/** The name is reserved: tables of a contract cannot begin with an underscore. */
const LOG = '_capture';
const SWITCH = '_capture_on';
/** SQLite allows at most 500 terms. */
const COMPOUND_LIMIT = 400;
const ON = `(SELECT v FROM temp.${SWITCH} WHERE k=1)`;

/**
 * Operations in the log: a row was inserted or deleted (`I`, `D`, followed by its values `i`, `d`), or a property was
 * updated (`U`).
 */
export type LogOp = 'I' | 'i' | 'D' | 'd' | 'U';

/** `t` and `c` are indexes of the table and of its column, which are shorter than names. */
export function logSql(keyWidth: number): string[] {
  // Without declared types, so that values keep their own.
  const key = keyColumns(keyWidth).join(', ');
  return [
    `CREATE TEMP TABLE ${LOG}(seq INTEGER PRIMARY KEY, t, op, c, ${key}, old, new)`,
    `CREATE TEMP TABLE ${SWITCH}(k INTEGER PRIMARY KEY, v)`,
    `INSERT INTO ${SWITCH} VALUES(1,1)`,
  ];
}

export const SET_SWITCH = `UPDATE temp.${SWITCH} SET v=? WHERE k=1`;
export const CLEAR_LOG = `DELETE FROM temp.${LOG}`;

/** typeof distinguishes 3 from 3.0, which JavaScript does not. */
export function drainSql(keyWidth: number): string {
  return `SELECT t, op, c, typeof(old), old, typeof(new), new, ${keyColumns(keyWidth).join(', ')} FROM temp.${LOG} ORDER BY seq`;
}

export function dropSql(tables: Iterable<TableInfo>): string[] {
  const triggers = [...tables].flatMap(triggerNames).map((name) => `DROP TRIGGER IF EXISTS temp.${quoted(name)}`);
  return [...triggers, `DROP TABLE IF EXISTS temp.${LOG}`, `DROP TABLE IF EXISTS temp.${SWITCH}`];
}

/**
 * The triggers of one table. They name the log without `temp.`, because older versions of SQLite reject qualified names
 * in triggers.
 */
export function triggersSql(table: TableInfo, place: number): string[] {
  const text = new TriggerText(table, place);
  const properties = table.columns.filter((column) => !table.key.includes(column));
  // Without this list, SQLite would compile the key's trigger, which copies the whole row twice, into every UPDATE.
  // The names need not exist in the table (https://sqlite.org/lang_createtrigger.html, section 2).
  const keyUpdate = `UPDATE OF ${table.key.map(quoted).join()}, rowid, oid, _rowid_`;
  return [
    text.trigger('i', 'INSERT', ON, text.rowLines('I', 'NEW')),
    text.trigger('d', 'DELETE', ON, text.rowLines('D', 'OLD')),
    text.trigger('k', keyUpdate, `${ON} AND ${text.keyDiffers}`, [
      ...text.rowLines('D', 'OLD'),
      ...text.rowLines('I', 'NEW'),
    ]),
    ...properties.map((column) =>
      text.trigger(
        updateName(column),
        `UPDATE OF ${quoted(column)}`,
        `${differs(column)} AND NOT ${text.keyDiffers} AND ${ON}`,
        [text.propertyLine(column)],
      ),
    ),
  ];
}

class TriggerText {
  readonly keyDiffers: string;
  private readonly target: string;

  constructor(
    private readonly table: TableInfo,
    private readonly place: number,
  ) {
    this.keyDiffers = `(${table.key.map(differs).join(' OR ')})`;
    this.target = keyColumns(table.key.length).join(', ');
  }

  trigger(name: string, event: string, when: string, lines: readonly string[]): string {
    const full = quoted(triggerName(this.table, name));
    return `CREATE TEMP TRIGGER ${full} AFTER ${event} ON main.${quoted(this.table.name)} WHEN ${when} BEGIN ${lines.join(' ')} END`;
  }

  /** The row's header line, then its values except NULLs and the key. */
  rowLines(op: 'I' | 'D', side: 'NEW' | 'OLD'): string[] {
    const value = side === 'NEW' ? 'new' : 'old';
    const key = this.key(side);
    const header = `INSERT INTO ${LOG}(t, op, ${this.target}) VALUES(${this.place}, '${op}', ${key});`;
    const into = `INSERT INTO ${LOG}(t, op, c, ${this.target}, ${value})`;
    const select = `SELECT ${this.place}, '${op.toLowerCase()}', c, ${key}, v`;
    const parts = this.cells(side).map((cells) => `${into} ${select} FROM (${cells}) WHERE v IS NOT NULL;`);
    return [header, ...parts];
  }

  propertyLine(column: string): string {
    const c = this.table.columns.indexOf(column);
    const cells = `OLD.${quoted(column)}, NEW.${quoted(column)}`;
    return `INSERT INTO ${LOG}(t, op, c, ${this.target}, old, new) VALUES(${this.place}, 'U', ${c}, ${this.key('NEW')}, ${cells});`;
  }

  private key(side: 'NEW' | 'OLD'): string {
    return this.table.key.map((column) => `${side}.${quoted(column)}`).join(', ');
  }

  /** Uses a compound SELECT, because VALUES has no column names inside a trigger. */
  private cells(side: 'NEW' | 'OLD'): string[] {
    const cells = this.table.columns.flatMap((column, c) =>
      this.table.key.includes(column) ? [] : [`SELECT ${c} AS c, ${side}.${quoted(column)} AS v`],
    );
    const parts = Math.ceil(cells.length / COMPOUND_LIMIT);
    return Array.from({ length: parts }, (_, i) =>
      cells.slice(i * COMPOUND_LIMIT, (i + 1) * COMPOUND_LIMIT).join(' UNION ALL '),
    );
  }
}

function differs(column: string): string {
  const old = `OLD.${quoted(column)}`;
  const now = `NEW.${quoted(column)}`;
  return `(${old} IS NOT ${now} COLLATE BINARY OR typeof(${old})<>typeof(${now}))`;
}

function keyColumns(width: number): string[] {
  return Array.from({ length: width }, (_, i) => `k${i}`);
}

function triggerNames(table: TableInfo): string[] {
  return ['i', 'd', 'k', ...table.columns.map(updateName)].map((name) => triggerName(table, name));
}

function updateName(column: string): string {
  return `u ${column}`;
}

/** The length keeps names unique; without it, `a` + `b c` and `a b` + `c` would have the same one. */
function triggerName(table: TableInfo, name: string): string {
  return `_capture ${table.name.length} ${table.name} ${name}`;
}
