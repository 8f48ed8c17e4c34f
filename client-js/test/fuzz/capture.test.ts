/** Random SQL. The captured changes must turn a copy into the same rows, and their inverse must restore it. */
import { describe, expect, it } from 'vitest';
import { Capture } from '../../src/capture/capture.js';
import { readTables } from '../../src/capture/tables.js';
import { Diverged } from '../../src/core/core-errors.js';
import type { Change } from '../../src/core/core-types.js';
import { applyConfirmed } from '../../src/core/apply-commits.js';
import { SqlError } from '../../src/engine/sql-error.js';
import type { Db, Engine } from '../../src/engine/types.js';
import { ENGINES } from '../engines.js';
import { dump } from '../project.js';
import { Random } from './random.js';

const SCHEMA = [
  'CREATE TABLE a(id INTEGER PRIMARY KEY, u TEXT COLLATE NOCASE UNIQUE, v, n NUMERIC)',
  'CREATE TABLE b(p INTEGER NOT NULL, q TEXT NOT NULL, v, w ANY, PRIMARY KEY(p, q)) WITHOUT ROWID',
  'CREATE TABLE c(p TEXT NOT NULL COLLATE NOCASE, q INTEGER NOT NULL, v, UNIQUE(v), PRIMARY KEY(p, q))',
  `CREATE TABLE s(id INTEGER PRIMARY KEY, r REAL, t TEXT, i INTEGER, x ANY, bytes BLOB, g INTEGER AS (id + 1) VIRTUAL,
    h TEXT AS (t || '!') STORED, "odd ""name""; --" ANY) STRICT`,
  'CREATE TABLE child(id INTEGER PRIMARY KEY, parent INTEGER REFERENCES a(id) ON DELETE CASCADE ON UPDATE CASCADE, v)',
  'CREATE TABLE leaf(id TEXT NOT NULL PRIMARY KEY, child INTEGER REFERENCES child(id) ON DELETE SET NULL, v)',
];
const VALUES = [
  'NULL',
  '0',
  '1',
  '1.0',
  '2.5',
  "'1'",
  "'abc'",
  "'ABC'",
  "'é🌍'",
  "x''",
  "x'00ff'",
  "'a' || char(0) || 'b'",
  '9223372036854775807',
  '-9223372036854775807 - 1',
  '9007199254740993',
  '1e300',
  "''",
];
/** SQLite 3.54 stores -0.0 in a NUMERIC column as the integer 0, 3.55 keeps it. STRICT tables have no such columns. */
const STRICT_VALUES = [...VALUES, '-0.0'];
const TEXTS = ["'abc'", "'ABC'", "'Abc'", "'x'", "'y'", "'y' || char(0)", "'é'"];
const ROWID_NAMES = ['rowid', 'oid', '_rowid_'];
const VERBS = ['INSERT', 'INSERT OR IGNORE', 'INSERT OR REPLACE', 'REPLACE'];

/** A random statement: all kinds of inserts, updates of properties, keys and rowids, deletes with and without WHERE. */
function statement(random: Random): string {
  const value = (): string => random.pick(VALUES);
  const text = (): string => random.pick(TEXTS);
  const small = (): number => random.below(6);
  const where = random.chance(0.9) ? `id = ${small()}` : `id > ${small()}`;
  const shapes: (() => string)[] = [
    () => `${random.pick(VERBS)} INTO a VALUES(${small()}, ${random.pick(['NULL', text()])}, ${value()}, ${value()})`,
    () =>
      `INSERT INTO a VALUES(${small()}, ${text()}, ${value()}, 1) ON CONFLICT(id) DO UPDATE SET v = excluded.v, n = n`,
    () => `INSERT INTO a VALUES(${small()}, ${text()}, 1, 1) ON CONFLICT(u) DO UPDATE SET u = excluded.u, id = id`,
    () => `UPDATE OR REPLACE a SET u = ${text()}, v = ${value()} WHERE ${where}`,
    () => `UPDATE OR REPLACE a SET id = ${small()} WHERE ${where}`,
    () =>
      `UPDATE OR IGNORE a SET ${random.pick([...ROWID_NAMES, '"RowID"', 'ID'])} = ${small()}, n = ${value()} WHERE ${where}`,
    () => `UPDATE a SET v = child.v FROM child WHERE child.parent = a.id`,
    () => `${random.pick(VERBS)} INTO b VALUES(${small()}, ${text()}, ${value()}, ${value()})`,
    () => `UPDATE OR REPLACE b SET q = ${text()}, w = ${value()} WHERE p = ${small()}`,
    () => `UPDATE b SET v = ${value()}, w = v WHERE p < ${small()}`,
    () => `${random.pick(VERBS)} INTO c VALUES(${text()}, ${small()}, ${value()})`,
    () => `UPDATE OR REPLACE c SET p = ${text()}, q = q WHERE q = ${small()}`,
    () => `UPDATE OR IGNORE c SET v = ${value()} WHERE q = ${small()}`,
    () =>
      `INSERT OR REPLACE INTO s(id, r, t, i, x, bytes) VALUES(${small()}, ${small()} / 2.0, ${text()}, ${random.pick(VALUES.slice(0, 3))}, ${random.pick(STRICT_VALUES)}, x'01')`,
    () => `UPDATE s SET x = ${value()}, "odd ""name""; --" = ${value()}, i = i + 1 WHERE ${where}`,
    () =>
      `${random.pick(VERBS)} INTO child VALUES(${small()}, (SELECT max(id) FROM a WHERE id <= ${small()}), ${value()})`,
    () => `${random.pick(VERBS)} INTO leaf VALUES(${text()}, (SELECT max(id) FROM child), ${value()})`,
    () => `UPDATE OR IGNORE child SET id = ${small()} WHERE ${where}`,
    () => `DELETE FROM ${random.pick(['a', 's', 'child'])} WHERE ${where}`,
    () => `DELETE FROM b WHERE p = ${small()}`,
    () =>
      random.chance(0.2)
        ? `DELETE FROM ${random.pick(['a', 'b', 'c', 's', 'child', 'leaf'])}`
        : `DELETE FROM leaf WHERE id = ${text()}`,
  ];
  return random.pick(shapes)();
}

function inverse(change: Change): Change {
  const [op, table, key, now, old] = change;
  if (op === 'i') return ['d', table, key, null, now];
  return op === 'd' ? ['i', table, key, old] : ['u', table, key, old, now];
}

/** Introduces a bug into the capture SQL. */
type Bug = (db: Db) => Db;

function rewriteSql(rewrite: (sql: string) => string): Bug {
  return (db) => Object.assign(Object.create(db) as Db, { exec: (sql: string) => db.exec(rewrite(sql)) });
}

/** One round. Returns false if the changes do not reproduce the rows. */
function replays(engine: Engine, seed: number, bug: Bug = (db) => db): boolean {
  const random = new Random(seed);
  const db = engine.open();
  for (const sql of SCHEMA) db.exec(sql);
  for (let i = 0; i < 40; i++) attempt(db, statement(random));
  const before = new Uint8Array(db.export());
  const tables = readTables(db);
  const capture = new Capture(bug(db), tables.values());
  capture.install();
  const changes: Change[] = [];
  for (let i = 0; i < 60; i++) {
    attempt(db, statement(random));
    changes.push(...capture.drain());
  }
  const after = new Uint8Array(db.export());
  const matches =
    replayMatches(engine, before, changes, after) &&
    replayMatches(engine, after, changes.map(inverse).reverse(), before);
  db.close();
  return matches;
}

function attempt(db: Db, sql: string): void {
  try {
    db.run(sql);
  } catch (error) {
    expect(error).toBeInstanceOf(SqlError);
  }
}

function replayMatches(engine: Engine, from: Uint8Array, changes: readonly Change[], to: Uint8Array): boolean {
  const [db, expected] = [engine.open(from), engine.open(to)];
  try {
    db.all('PRAGMA foreign_keys=OFF');
    const tables = readTables(db);
    applyConfirmed(db, tables, 1, changes);
    return dump(db, tables.keys()) === dump(expected, tables.keys());
  } catch (error) {
    if (error instanceof Diverged) return false;
    throw error;
  } finally {
    db.close();
    expected.close();
  }
}

const ROUNDS = Number(process.env['FUZZ_ROUNDS'] ?? 40);
const SEEDS = Array.from({ length: ROUNDS }, (_, i) => i + 1);

const BUGS: [string, Bug][] = [
  ['no COLLATE BINARY', rewriteSql((sql) => sql.replaceAll(' COLLATE BINARY', ''))],
  ['no typeof', rewriteSql((sql) => sql.replace(/ OR typeof\([^)]*\)<>typeof\([^)]*\)/g, ''))],
  ...ROWID_NAMES.map((name): [string, Bug] => [
    `no UPDATE OF ${name}`,
    rewriteSql((sql) => sql.replaceAll(`, ${name}`, '')),
  ]),
  [
    'recursive_triggers off',
    (db) => {
      db.all('PRAGMA recursive_triggers=OFF');
      return db;
    },
  ],
];

describe.each(ENGINES)('the capture on $name', (engine) => {
  it(`replaying ${ROUNDS} rounds of random SQL forwards and backwards gives the same rows (S3)`, () => {
    expect(SEEDS.filter((seed) => !replays(engine, seed))).toEqual([]);
  });

  it.each(BUGS)('the replay test detects the bug: %s (S3)', (_, bug) => {
    expect(SEEDS.some((seed) => !replays(engine, seed, bug))).toBe(true);
  });
});
