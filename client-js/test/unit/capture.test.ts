import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { Capture } from '../../src/capture/capture.js';
import { readTables } from '../../src/capture/tables.js';
import { encodeChange, type Json } from '../../src/capture/wire.js';
import type { Db } from '../../src/engine/types.js';
import { ENGINES } from '../engines.js';

interface Case {
  name: string;
  schema: string[];
  setup: string[];
  statements: string[];
  changes: Json[][];
}

const file = new URL('../../../tests/vectors/capture.json', import.meta.url);
const { cases } = JSON.parse(readFileSync(file, 'utf8')) as { cases: Case[] };

/** Runs each statement and returns its changes, including those before an error. */
function runAndDrain(db: Db, capture: Capture, sql: string): Json[] {
  const tables = readTables(db);
  try {
    db.run(sql);
  } catch (error) {
    expect(String(error)).toContain('constraint');
  }
  return capture.drain().map((change) => encodeChange(change, tables.get(change[1])!.types));
}

describe.each(ENGINES)('the capture on $name', (engine) => {
  function setUp(...statements: string[]): { db: Db; capture: Capture } {
    const db = engine.open();
    for (const sql of statements) db.exec(sql);
    const capture = new Capture(db, readTables(db).values());
    capture.install();
    return { db, capture };
  }

  it.each(cases)('records the actual changes: $name (S3)', ({ schema, setup, statements, changes }) => {
    const { db, capture } = setUp(...schema, ...setup);
    expect(statements.map((sql) => runAndDrain(db, capture, sql))).toEqual(changes);
  });

  it('records a row with a thousand columns (S3)', () => {
    const columns = Array.from({ length: 999 }, (_, i) => `c${i}`);
    const { db, capture } = setUp(`CREATE TABLE wide(id INTEGER PRIMARY KEY, ${columns.join(',')})`);
    db.run(`INSERT INTO wide VALUES(1, ${columns.map((_, i) => i).join(',')})`);
    const [change] = capture.drain();
    expect(Object.values(change![3]!)).toEqual(columns.map((_, i) => i));
  });

  it('records nothing while it is disabled (S3)', () => {
    const { db, capture } = setUp('CREATE TABLE t(id INTEGER PRIMARY KEY)');
    capture.enable(false);
    db.run('INSERT INTO t VALUES(1)');
    capture.enable(true);
    db.run('INSERT INTO t VALUES(2)');
    expect(capture.drain().map((change) => change[2])).toEqual([[2]]);
  });

  it('removes its triggers and tables (S3)', () => {
    const { db, capture } = setUp('CREATE TABLE t(id INTEGER PRIMARY KEY, "a b" TEXT)');
    capture.remove();
    expect(db.all('SELECT name FROM sqlite_temp_schema')).toEqual([]);
  });

  it('rejects an infinite number (S3)', () => {
    const { db, capture } = setUp('CREATE TABLE t(id INTEGER PRIMARY KEY, x REAL)');
    db.run('INSERT INTO t VALUES(1, 9e999)');
    expect(() => capture.drain()).toThrow('Infinity cannot be stored');
  });
});
