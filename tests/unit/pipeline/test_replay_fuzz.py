"""Capture, dry run and apply compared to plain SQLite: replaying the log gives the same rows as running the SQL."""

from __future__ import annotations

import logging
import random
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import apsw
import pytest

from sharelite.cluster.single_node import SingleNode
from sharelite.common.model import Key, Mutation, Outcome, Row, Sql, Statement, ValidationError
from sharelite.common.sql_syntax import quoted
from sharelite.pipeline.schema_change import SchemaChange
from sharelite.pipeline.write_pipeline import WritePipeline
from sharelite.project.open_pipeline import create_translation
from sharelite.sync.mutations import change_capture
from tests.support.lanes import seeds
from tests.support.write_pipelines import databases, row_digest, run_batch

TABLES = (
    'CREATE TABLE "t1"("id" INTEGER PRIMARY KEY, "name" TEXT UNIQUE COLLATE NOCASE, "v", "w" REAL)',
    'CREATE TABLE "t2"("a" INTEGER NOT NULL, "b" TEXT NOT NULL, "v", "w", PRIMARY KEY("a", "b")) WITHOUT ROWID',
    'CREATE TABLE "t3"("a" TEXT NOT NULL, "b" BLOB NOT NULL, "v" INTEGER, UNIQUE("a", "v"), PRIMARY KEY("a", "b"))',
    'CREATE TABLE "t4"("k" TEXT NOT NULL PRIMARY KEY, "odd "" name" ANY, "n" INTEGER, '
    '"twice" INTEGER GENERATED ALWAYS AS ("n" * 2) VIRTUAL, '
    '"thrice" INTEGER GENERATED ALWAYS AS ("n" * 3) STORED) STRICT',
    'CREATE TABLE "t5"("id" INTEGER PRIMARY KEY, '
    '"owner" INTEGER REFERENCES "t1"("id") ON DELETE CASCADE ON UPDATE CASCADE DEFERRABLE INITIALLY DEFERRED)',
    'CREATE TABLE "t6"("id" TEXT NOT NULL PRIMARY KEY, '
    '"up" TEXT REFERENCES "t6"("id") ON UPDATE CASCADE ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED, '
    '"n" ANY) STRICT',
    'CREATE TRIGGER "log5" AFTER INSERT ON "t5" BEGIN '
    'UPDATE "t1" SET "v" = coalesce("v", 0) + 1 WHERE "id" = NEW."owner"; END',
    'CREATE TRIGGER "bump" AFTER UPDATE OF "n" ON "t6" WHEN NEW."n" = 7 BEGIN '
    'UPDATE "t6" SET "n" = 8 WHERE "id" = NEW."id"; END',
)
VALUES = [
    "NULL", "0", "1", "1.0", "-0.0", "2.5", "9223372036854775807", "-9223372036854775808", "9007199254740993", "1e300",
    "'abc'", "'ABC'", "'żółw'", "''", "x''", "x'00ff'", "'a' || char(0) || 'b'", "7",
]  # fmt: skip


class AnyTable:
    """A table that accepts every value that SQLite accepts."""

    singleton = False
    unique = ()
    references = ()
    tree = None
    length = (0, None)
    lists = ()
    indexes = ()
    with_initial_value = numeric_columns = frozenset[str]()

    def __init__(self, name: str, types: Mapping[str, Any]) -> None:
        self.name = name
        self.types = types
        self.key = ()
        self.rules = self

    def store_key(self, key: Any) -> Key:
        return tuple(key)

    def store(self, key: Key, values: Mapping[str, Any]) -> Row:
        return dict(values)

    def columns_needed(self, changed: Any) -> None:
        return None

    def check(self, row: Row, changed: Any) -> tuple[ValidationError, ...]:
        return ()


class AnyRules:
    """Every column is ANY on the wire, so that no type helps the codec. References are those of TABLES."""

    hash = "0" * 64
    number = 0

    def __init__(self) -> None:
        connection = apsw.Connection(":memory:")
        for statement in TABLES:
            connection.execute(statement)
        self.tables: dict[str, Any] = {}
        self.shared_texts: dict[str, Any] = {}
        for (name,) in connection.execute("SELECT name FROM sqlite_schema WHERE type='table'").fetchall():
            columns = connection.execute("SELECT name FROM pragma_table_info(?)", (name,)).fetchall()
            self.tables[str(name)] = AnyTable(str(name), {str(column): "ANY" for (column,) in columns})


class Statements:
    """Random statements of all kinds that have broken change capture before."""

    def __init__(self, seed: int) -> None:
        self._random = random.Random(seed)

    def one(self) -> str:
        pick = self._random.choice

        def value() -> str:
            return pick(VALUES)

        def small() -> str:
            return str(self._random.randint(0, 5))

        def text() -> str:
            return pick(["'a'", "'b'", "'c'", "'A'", "'a' || char(0)", "'a' || char(0) || 'x'"])

        def real() -> str:
            return pick(["1", "2.5", "NULL"])

        def blob() -> str:
            return pick(["x'00'", "x'0000'", text()])

        orr = pick(["", "", "OR REPLACE", "OR IGNORE", "OR FAIL", "OR ABORT"])
        return pick(
            [
                f"INSERT {orr} INTO t1(id, name, v, w) VALUES({small()}, {text()}, {value()}, {real()})",
                f"INSERT INTO t1(id, name, v) VALUES({small()}, {text()}, {value()}) "
                f"ON CONFLICT(name) DO UPDATE SET v=excluded.v",
                f"UPDATE {orr} t1 SET name={text()}, v={value()} WHERE id={small()}",
                f"UPDATE {orr} t1 SET id=id+{small()}",
                f"UPDATE t1 SET rowid=rowid+10 WHERE id={small()}",
                "UPDATE t1 SET name=upper(name)",
                "UPDATE t1 SET v=typeof(v)='integer'",
                f"DELETE FROM t1 WHERE id<={small()}",
                f"INSERT {orr} INTO t2 VALUES({small()}, {text()}, {value()}, {value()})",
                f"UPDATE {orr} t2 SET a={small()}, w={value()} WHERE b={text()}",
                f"UPDATE t2 SET v=(SELECT count(*) FROM t1), w=t1.v FROM t1 WHERE t1.id=t2.a AND t2.b={text()}",
                "DELETE FROM t2",
                f"INSERT {orr} INTO t3 VALUES({text()}, {blob()}, {small()})",
                f"UPDATE {orr} t3 SET v=v+1, b={text()} WHERE a={text()}",
                f"UPDATE t3 SET a={text()} WHERE v={small()}",
                f'INSERT {orr} INTO t4(k, "odd "" name", n) VALUES({text()}, {value()}, {small()})',
                f'UPDATE {orr} t4 SET "odd "" name"={value()}, n={small()} WHERE k={text()}',
                f'UPDATE t4 SET "odd "" name"=CAST("odd "" name" AS REAL) WHERE k={text()}',
                f"INSERT {orr} INTO t5 VALUES({small()}, {pick([small(), 'NULL'])})",
                f"INSERT {orr} INTO t6 VALUES({text()}, {pick([text(), 'NULL'])}, {value()})",
                f"UPDATE {orr} t6 SET id=id || {text()} WHERE id={text()}",
                f"UPDATE t6 SET up={text()}, n={value()} WHERE id={text()}",
                f"DELETE FROM t6 WHERE id={text()}",
            ]
        )


def _dump(connection: apsw.Connection) -> dict[str, list[Any]]:
    out = {}
    for name in ("t1", "t2", "t3", "t4", "t5", "t6"):
        info = connection.execute("SELECT name FROM pragma_table_info(?)", (name,)).fetchall()
        columns = [quoted(str(column)) for (column,) in info]
        typed = ", ".join(f"typeof({column}), {column}" for column in columns)
        out[name] = sorted(
            repr(row).replace("-0.0", "0.0") for row in connection.execute(f"SELECT {typed} FROM {name}").fetchall()
        )
    return out


class Pair:
    """Runs the same statements on a pipeline and on plain SQLite."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        folder.mkdir(parents=True, exist_ok=True)
        self.pipeline = WritePipeline(databases(folder), SingleNode(), {}, "e" * 32, create_translation)
        rules: Any = AnyRules()
        self.pipeline.change_schema(SchemaChange(rules, {}, TABLES, {}), "ann")
        self.reader = databases(folder).data("read")
        self.plain = apsw.Connection(":memory:")
        self.plain.execute("PRAGMA foreign_keys=ON; PRAGMA recursive_triggers=ON")

    def do(self, statements: list[str]) -> None:
        """Run a mutation on the pipeline and on a copy of its database. It must be rejected exactly if SQLite raises.

        A new copy each time, because statements may depend on rowids, which are not part of the log.
        """
        content = bytearray(self.reader.serialize("main"))
        content[18:20] = b"\x01\x01"
        self.plain.deserialize("main", bytes(content))
        self._both(statements)
        assert _dump(self.reader) == _dump(self.plain), statements

    def _both(self, statements: list[str]) -> None:
        mutation = Mutation("ann", Sql(tuple(Statement(text) for text in statements)))
        (answer,) = run_batch(self.pipeline, [mutation]).answers
        assert isinstance(answer, Outcome)
        try:
            with self.plain:
                self.plain.execute("PRAGMA defer_foreign_keys=ON")
                for text in statements:
                    self.plain.execute(text)
                # SQLite itself misses a dangling self-reference after INSERT OR REPLACE; the pipeline does not.
                if self.plain.execute("PRAGMA foreign_key_check").fetchall():
                    raise apsw.ConstraintError("deferred")
        except apsw.Error:
            assert answer.kind == "rejected", (statements, answer)
            return
        assert answer.kind != "rejected", (statements, answer)

    def check(self) -> None:
        assert self.pipeline.row_digest == row_digest(self.folder)

    def close(self) -> None:
        self.pipeline.close()
        self.reader.close()
        self.plain.close()


@pytest.fixture
def pair(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> Iterator[Pair]:
    pair = Pair(tmp_path / "p")
    yield pair
    pair.close()
    assert not [record for record in caplog.records if record.levelno >= logging.ERROR]


def play(pair: Pair, seed: int, rounds: int = 60) -> None:
    statements = Statements(seed)
    count = random.Random(seed)
    for _ in range(rounds):
        pair.do([statements.one() for _ in range(count.choice([1, 1, 1, 2, 4]))])
    pair.check()


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(15, 2000))
def test_replaying_the_log_gives_the_same_rows_as_sql(pair: Pair, seed: int) -> None:  # M1
    play(pair, seed)


def test_a_cascade_that_changes_keys_of_its_own_table_is_restated(pair: Pair) -> None:  # M1
    pair.do(
        [
            "INSERT INTO t6 VALUES('a', NULL, 1), ('b', 'a', 2), ('c', 'b', 3)",
            "INSERT INTO t6 VALUES('self', 'self', 4)",
        ]
    )
    pair.do(["UPDATE t6 SET id = id || '!'"])
    pair.check()


def test_minus_zero_keeps_the_row_digest_correct(pair: Pair) -> None:
    pair.do(["INSERT INTO t1(id, name, v) VALUES(0, 'a', 1)"])
    pair.do(["UPDATE t1 SET v=-0.0", "UPDATE t1 SET v=7"])
    pair.check()


def test_a_key_with_a_nul_is_not_its_prefix(pair: Pair) -> None:  # M1
    pair.do(["INSERT INTO t2 VALUES(1, 'a' || char(0), 1, 1), (1, 'a', 2, 2)", "UPDATE t2 SET v=3 WHERE b='a'"])
    pair.check()


def test_a_log_replayed_from_the_start_gives_the_same_rows(pair: Pair) -> None:  # L5
    play(pair, 4711)
    digest = pair.pipeline.row_digest
    position = pair.pipeline.position
    pair.pipeline.close()
    for suffix in ("", "-wal", "-shm"):
        (pair.folder / f"data.db{suffix}").unlink(missing_ok=True)
    pair.pipeline = WritePipeline(databases(pair.folder), SingleNode(), {}, "", create_translation)
    assert (pair.pipeline.row_digest, pair.pipeline.position) == (digest, position)


MUTANTS = {
    "no COLLATE BINARY": lambda sql: sql.replace(" COLLATE BINARY", ""),
    "no typeof": lambda sql: sql.replace("<>typeof", "=1 AND NULL<>typeof").replace("typeof(OLD", "length(OLD"),
    "UPDATE OF a column": lambda sql: sql.replace('AFTER UPDATE ON main."t1"', 'AFTER UPDATE OF "name" ON main."t1"'),
}


@pytest.mark.parametrize("mutant", MUTANTS)
def test_the_test_detects_broken_capture(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, mutant: str) -> None:  # M1
    """The fuzzer can fail: with a broken trigger, some seed shows a difference."""
    original = change_capture.capture_triggers
    monkeypatch.setattr(
        change_capture, "capture_triggers", lambda shape: [MUTANTS[mutant](sql) for sql in original(shape)]
    )
    for seed in range(40):
        pair = Pair(tmp_path / str(seed))
        try:
            play(pair, seed)
        except (AssertionError, apsw.Error):
            return
        finally:
            pair.close()
    pytest.fail(f"40 seeds did not notice: {mutant}")
