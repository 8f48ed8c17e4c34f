import { describe, expect, it } from 'vitest';
import { Core } from '../../src/core/core.js';
import { CannotApply, Diverged } from '../../src/core/core-errors.js';
import type { Change, ServerCommit, MutationId, Operation } from '../../src/core/core-types.js';
import type { Db } from '../../src/engine/types.js';
import { ENGINES } from '../engines.js';
import { TABLES, dump, projectFile } from '../project.js';

const ME = 'c'.repeat(32);
const id = (counter: number): MutationId => [ME, counter];
const commit = (v: number, changes: Change[], mutation?: MutationId): ServerCommit => ({
  v,
  kind: 'edit',
  changes,
  ...(mutation && { id: mutation }),
});
const move = (x: number, old: number, key = 'a'): Change => ['u', 'node', [key], { x }, { x: old }];

const failing = ({ stack }: Core): unknown[] => stack.layers.filter((layer) => layer.failing).map((layer) => layer.id);

describe.each(ENGINES)('the core on $name', (engine) => {
  const SEED = [
    "INSERT INTO node(id, x, y, code) VALUES('a', 1, 1, 1), ('b', 2, 2, 2)",
    "INSERT INTO \"node.points\" VALUES('a', 'p', 'V', 5)",
  ];

  function setUp(): { db: Db; core: Core; x(key?: string): unknown } {
    const db = engine.open(projectFile(engine, SEED));
    const core = new Core(db);
    return { db, core, x: (key = 'a') => db.get('SELECT x FROM node WHERE id=?', [key])?.[0] };
  }

  function addPending(core: Core, counter: number, operations: Operation[]): void {
    core.addPending(id(counter), core.edit((writer) => writer.applyAll(operations)).changes);
  }

  it('shows an edit at once and returns the actual changes (S3)', () => {
    const { core, x } = setUp();
    const edited = core.edit((writer) => writer.apply(['u', 'node', ['a'], { x: 7, y: 1 }]));
    expect(edited.changes).toEqual([move(7, 1)]);
    expect(edited.touched).toEqual(new Map([['node', new Map([['["a"]', new Set(['x'])]])]]));
    expect(x()).toBe(7);
  });

  it('captures cascades, children first (S3)', () => {
    const { core } = setUp();
    const { changes } = core.edit((writer) => writer.apply(['d', 'node', ['a']]));
    expect(changes).toEqual([
      ['d', 'node.points', ['a', 'p'], null, { _order: 'V', x: 5 }],
      ['d', 'node', ['a'], null, { x: 1, y: 1, code: 1 }],
    ]);
  });

  it('an edit that throws has no effect (S4)', () => {
    const { db, core } = setUp();
    const before = dump(db, core.tables.keys());
    const edit = (): unknown =>
      core.edit((writer) => {
        writer.apply(['d', 'node', ['a']]);
        writer.apply(['u', 'node', ['missing'], { x: 1 }]);
      });
    expect(edit).toThrow(CannotApply);
    expect(dump(db, core.tables.keys())).toBe(before);
    expect(core.edit(() => undefined).changes).toEqual([]);
  });

  it('an edit that its check rejects has no effect (S4)', () => {
    const { core, x } = setUp();
    const check = (): void => {
      throw new RangeError('too far');
    };
    expect(() => core.edit((writer) => writer.apply(['u', 'node', ['a'], { x: 7 }]), check)).toThrow('too far');
    expect(x()).toBe(1);
  });

  it('survives a statement that rolls back the whole transaction (S3)', () => {
    const { core, x } = setUp();
    addPending(core, 1, [['u', 'node', ['a'], { x: 7 }]]);
    const edit = (): unknown =>
      core.edit((writer) => writer.sql("INSERT OR ROLLBACK INTO node(id, code) VALUES('c', 1)"));
    expect(edit).toThrow('UNIQUE');
    expect(x()).toBe(7);
    core.receive([commit(2, [move(3, 1)])]);
    expect(failing(core)).toEqual([]);
  });

  it.each([
    'UPDATE _sharelite SET version = NULL',
    "UPDATE '_sharelite' SET version = NULL",
    'DELETE FROM main."_sharelite"',
    'INSERT INTO[_capture] DEFAULT VALUES',
    'UPDATE "a\'b" SET x = 1 FROM temp . `_CAPTURE_ON`',
    "UPDATE sqlite_sequence SET seq = 1 -- '",
    "WITH x AS (SELECT 1) UPDATE main/**/._sharelite SET version = 'x'",
  ])('SQL cannot access internal tables: %s (S8)', (sql) => {
    const { core } = setUp();
    expect(() => core.edit((writer) => void writer.sql(sql))).toThrow('not in the project');
  });

  it('SQL can mention internal tables in string literals (S8)', () => {
    const { core } = setUp();
    core.edit(
      (writer) =>
        void writer.sql(
          "UPDATE node SET name = 'about _sharelite; and sqlite_sequence', x = length(sqlite_version()) -- _capture",
        ),
    );
  });

  it.each([
    'COMMIT',
    'DROP TABLE node',
    'PRAGMA foreign_keys=0',
    '-- x\nROLLBACK',
    "DELETE FROM node WHERE id=';'; DROP TABLE node",
  ])('rejects %s within a mutation (S4)', (sql) => {
    const { core } = setUp();
    expect(() => core.edit((writer) => writer.sql(sql))).toThrow(CannotApply);
  });

  it('operations have the same effect as on the server (S4)', () => {
    const { core } = setUp();
    const code = (operation: Operation): string => {
      try {
        return (
          core
            .edit((writer) => writer.apply(operation))
            .changes.map((change) => change[0])
            .join() || 'nothing'
        );
      } catch (error) {
        return (error as CannotApply).code;
      }
    };
    expect(code(['i', 'node', ['a'], {}])).toBe('exists');
    expect(code(['u', 'node', ['z'], { x: 1 }])).toBe('not_found');
    expect(code(['d', 'node', ['z']])).toBe('nothing');
    expect(code(['s', 'node', ['a'], { x: 9 }])).toBe('u');
    expect(code(['s', 'node', ['n'], { x: 9 }])).toBe('i');
    expect(code(['u', 'node', ['b'], { code: 1 }])).toBe('unique');
    expect(code(['u', 'node', ['b'], { nope: 1 }])).toBe('invalid');
    expect(code(['u', 'nope', ['b'], {}])).toBe('invalid');
    expect(code(['u', 'node', ['b'], { id: 'c' }])).toBe('invalid');
  });

  it('restates the rows if SQLite reports changes in the wrong order (S3)', () => {
    const tree = `CREATE TABLE tree(id INTEGER PRIMARY KEY, parent INTEGER REFERENCES tree(id) ON UPDATE CASCADE ON DELETE CASCADE, v REAL) STRICT`;
    const db = engine.open(projectFile(engine, ['INSERT INTO tree VALUES(1, 1, 0.5), (2, 1, 1.5)'], [tree]));
    const core = new Core(db);
    const { changes, touched } = core.edit((writer) => writer.sql('UPDATE tree SET id = 9 WHERE id = 1'));
    expect(db.all('SELECT * FROM tree ORDER BY id')).toEqual([
      [2, 9, 1.5],
      [9, 9, 0.5],
    ]);
    expect(changes).toEqual([
      ['u', 'tree', [2], { parent: 9 }, { parent: 1 }],
      ['i', 'tree', [9], { parent: 9, v: 0.5 }],
      ['d', 'tree', [1], null, { parent: 1, v: 0.5 }],
    ]);
    expect([...touched.get('tree')!.keys()].sort()).toEqual(['[1]', '[2]', '[9]']);
  });

  it('rejects a dangling reference at the end of the edit, not before (S4)', () => {
    const { core } = setUp();
    const link: Operation = ['i', 'link', [1], { target: 'n' }];
    expect(() => core.edit((writer) => writer.apply(link))).toThrow(
      'link [1]: target refers to a row of node that does not exist',
    );
    expect(core.edit((writer) => writer.applyAll([link, ['i', 'node', ['n'], {}]])).changes).toHaveLength(2);
    const rename = (): unknown => core.edit((writer) => writer.sql("UPDATE node SET id='z' WHERE id='a'"));
    expect(rename).toThrow('node ["a"] is still referenced by node.points');
  });

  it('lets two rows swap a unique value (S4)', () => {
    const { db, core } = setUp();
    const { changes } = core.edit((writer) =>
      writer.applyAll([
        ['u', 'node', ['a'], { code: 2 }],
        ['u', 'node', ['b'], { code: 1 }],
      ]),
    );
    expect(changes.map((change) => change[3])).toEqual([{ code: 2 }, { code: 1 }]);
    expect(db.all('SELECT id, code FROM node ORDER BY id')).toEqual([
      ['a', 2],
      ['b', 1],
    ]);
  });

  it('a pending insert can take a unique value that swapped rows release (S2)', () => {
    const tables = TABLES.map((sql) => sql.replace('name TEXT', 'name TEXT UNIQUE'));
    const db = engine.open(
      projectFile(engine, ["INSERT INTO node(id, name, code) VALUES('a', 'N', 1), ('b', 'B', 2)"], tables),
    );
    const core = new Core(db);
    addPending(core, 1, [
      ['u', 'node', ['a'], { code: 2, name: 'M' }],
      ['u', 'node', ['b'], { code: 1 }],
      ['i', 'node', ['c'], { name: 'N' }],
      ['i', 'node.points', ['c', 'p'], {}],
    ]);
    core.receive([commit(2, [['i', 'link', [1], {}]])]);
    expect(failing(core)).toEqual([]);
    expect(db.all('SELECT id, name, code FROM node ORDER BY id')).toEqual([
      ['a', 'M', 2],
      ['b', 'B', 1],
      ['c', 'N', null],
    ]);
  });

  it('a pending edit stays applied on top of the server commits (S2)', () => {
    const { core, x } = setUp();
    addPending(core, 1, [['u', 'node', ['a'], { x: 7 }]]);
    const rebased = core.receive([commit(2, [move(3, 1)])]);
    expect(x()).toBe(7);
    expect(core.version).toBe(2);
    expect(rebased.touched.get('node')?.get('["a"]')).toEqual(new Set(['x']));
  });

  it('a pending edit ends when its commit arrives (S2)', () => {
    const { core, x } = setUp();
    addPending(core, 1, [['u', 'node', ['a'], { x: 7 }]]);
    core.receive([commit(2, [move(7, 1)], id(1)), commit(3, [move(8, 7)])]);
    expect([x(), core.pending]).toEqual([8, []]);
  });

  it('a rejected edit is reverted without affecting others (S2)', () => {
    const { core, x } = setUp();
    addPending(core, 1, [['u', 'node', ['a'], { x: 7 }]]);
    addPending(core, 2, [['u', 'node', ['b'], { x: 8 }]]);
    core.receive([], [id(1)]);
    expect([x('a'), x('b'), core.pending]).toEqual([1, 8, [id(2)]]);
  });

  it('keeps a pending edit that currently cannot be applied until it is answered (S2)', () => {
    const { core, x } = setUp();
    addPending(core, 1, [['u', 'node', ['b'], { x: 7 }]]);
    const gone: Change = ['d', 'node', ['b'], null, { x: 2, y: 2, code: 2 }];
    core.receive([commit(2, [gone])]);
    expect(failing(core)).toEqual([id(1)]);
    expect(x('b')).toBe(undefined);
    core.receive([commit(3, [['i', 'node', ['b'], { x: 3 }]])]);
    expect(x('b')).toBe(7);
  });

  it('skips known commits and rejects a gap (S1)', () => {
    const { core, x } = setUp();
    core.receive([commit(2, [move(3, 1)])]);
    core.receive([commit(2, [move(3, 1)]), commit(3, [move(4, 3)])]);
    expect([x(), core.version]).toEqual([4, 3]);
    expect(() => core.receive([commit(5, [move(9, 4)])])).toThrow(/version 4 is missing/);
  });

  it.each<[string, Change]>([
    ['a wrong old value', move(5, 99)],
    ['a missing row', ['u', 'node', ['z'], { x: 1 }, { x: 2 }]],
    ['a duplicate row', ['i', 'node', ['a'], { x: 1 }]],
    ['a deleted row with different values', ['d', 'node', ['b'], null, { x: 2 }]],
    ['an unknown table', ['i', 'nope', ['a'], {}]],
    ['a dangling reference', ['i', 'link', [1], { target: 'z' }]],
  ])('detects divergence from %s, and changes nothing (S1)', (_, change) => {
    const { core, x } = setUp();
    addPending(core, 1, [['u', 'node', ['a'], { x: 7 }]]);
    expect(() => core.receive([commit(2, [move(3, 1, 'a')]), commit(3, [change])])).toThrow(Diverged);
    expect([x(), core.version, core.pending]).toEqual([7, 1, [id(1)]]);
  });

  it('distinguishes the integer 3 from the real 3 when it compares old values (S1)', () => {
    const { core } = setUp();
    core.receive([commit(2, [['u', 'node', ['a'], { data: 3 }, { data: null }]])]);
    const change: Change = ['u', 'node', ['a'], { data: 'x' }, { data: 3.5 }];
    expect(() => core.receive([commit(3, [change])])).toThrow(Diverged);
    core.receive([commit(3, [['u', 'node', ['a'], { data: 'x' }, { data: 3 }]])]);
    expect(core.version).toBe(3);
  });

  it('applies commits without running cascades again (S1)', () => {
    const { db, core } = setUp();
    core.receive([
      commit(2, [
        ['d', 'node', ['a'], null, { x: 1, y: 1, code: 1 }],
        ['i', 'node', ['a'], { x: 5 }],
      ]),
      commit(3, [['u', 'node.points', ['a', 'p'], { x: 6 }, { x: 5 }]]),
    ]);
    expect(db.all('SELECT x FROM "node.points"')).toEqual([[6]]);
  });

  it('exports the confirmed rows with their version, without pending edits (S2)', () => {
    const { core, x } = setUp();
    core.receive([commit(2, [move(3, 1)])]);
    addPending(core, 1, [['u', 'node', ['a'], { x: 7 }]]);
    const copy = engine.open(core.exportConfirmed());
    expect(copy.get('SELECT x, hex(version) FROM node, _sharelite WHERE node.id=? AND _sharelite.id=1', ['a'])).toEqual(
      [3, '0000000000000002'],
    );
    expect(copy.all("SELECT name FROM sqlite_schema WHERE name LIKE '%capture%'")).toEqual([]);
    expect(x()).toBe(7);
  });

  it('transfers pending edits and drafts to a new file (S2)', () => {
    const { core } = setUp();
    addPending(core, 1, [['u', 'node', ['a'], { x: 7 }]]);
    const draft = core.openDraft();
    core.editDraft(draft, (writer) => writer.apply(['u', 'node', ['a'], { y: 8 }]));
    const db = engine.open(projectFile(engine, ["INSERT INTO node(id, x, y) VALUES('a', 50, 60)"]));
    const next = new Core(db);
    next.adopt(core);
    expect(db.get("SELECT x, y FROM node WHERE id='a'")).toEqual([7, 8]);
    expect(next.saveDraft(draft).changes).toEqual([['u', 'node', ['a'], { y: 8 }, { y: 60 }]]);
  });

  it('rejects a database that is not a project file', () => {
    const db = engine.open();
    expect(() => new Core(db)).toThrow(/_sharelite/);
  });

  it('applies a schema commit, and pending edits to the new tables (S16)', () => {
    const { db, core } = setUp();
    addPending(core, 1, [['u', 'node', ['a'], { x: 7 }]]);
    addPending(core, 2, [['u', 'node', ['a'], { name: 'gone' }]]);
    const steps = [
      'ALTER TABLE node DROP COLUMN name',
      'ALTER TABLE node ADD COLUMN z REAL',
      'CREATE TABLE settings(_id INTEGER PRIMARY KEY, dark INTEGER) STRICT',
    ];
    const schema: ServerCommit = {
      v: 2,
      kind: 'schema',
      contract: { title: 't' },
      contract_hash: 'h',
      steps,
      changes: [['i', 'settings', [1], {}]],
    };
    const rebased = core.receive([schema]);
    expect([rebased.schema, failing(core)]).toEqual([true, [id(2)]]);
    expect(core.edit((writer) => writer.apply(['u', 'settings', [1], { dark: 1 }])).changes).toHaveLength(1);
    expect(db.get("SELECT x, z FROM node WHERE id='a'")).toEqual([7, null]);
    expect(db.get('SELECT contract_hash, contract FROM _sharelite WHERE id=2')).toEqual(['h', '{"title":"t"}']);
  });

  it('keeps the old tables if a schema commit fails (S16)', () => {
    const { core, x } = setUp();
    addPending(core, 1, [['u', 'node', ['a'], { x: 7 }]]);
    expect(() =>
      core.receive([{ v: 2, kind: 'schema', steps: ['DROP TABLE link', 'DROP TABLE nope'], changes: [] }]),
    ).toThrow(Diverged);
    expect([core.tables.has('link'), core.version, x()]).toEqual([true, 1, 7]);
    expect(core.edit((writer) => writer.apply(['i', 'link', [1], { target: 'a' }])).changes).toHaveLength(1);
  });
});
