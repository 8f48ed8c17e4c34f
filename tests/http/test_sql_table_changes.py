"""SQL that changes tables: it updates an inferred contract, never a given one; stored triggers (SPEC Q)."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import apsw
import pytest

from sharelite.common.errors import Rejected
from sharelite.project.sql.sql_definitions import apply_ddl
from sharelite.schema.contract import Contract
from sharelite.schema.contract_inference import empty_contract
from sharelite.schema.tables.table_ddl import create_steps
from sharelite.sync.log.schema_steps import run_steps
from tests.support.http_project import Sql
from tests.support.server_thread import ServerThread
from tests.support.sql_websocket import Rejection, sql_socket
from tests.support.write_pipelines import SCENE

PERSON = "CREATE TABLE person(id INTEGER PRIMARY KEY, name VARCHAR(20) NOT NULL, born DATE, score REAL DEFAULT 1.5)"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("definitions") / "data") as serving:
        yield serving


@pytest.fixture
def sql(server: ServerThread) -> Sql:
    return Sql(server, empty_contract())


def contract_after(*statements: str, contract: Contract | None = None) -> Contract:
    found = contract or Contract.parse(empty_contract())
    for statement in statements:
        found = apply_ddl(found, statement)
    return found


@pytest.mark.slow
def test_create_table_works_in_a_project_without_a_contract(server: ServerThread) -> None:  # Q13
    created = server.http.post("/v1/projects", json={"name": "by sql"}).json()
    sql = Sql.__new__(Sql)
    sql.server = server
    sql.project = created["id"]
    sql.address = f"/v1/projects/{created['id']}/sql"
    sql.run(PERSON, "CREATE INDEX by_name ON person(name)")
    sql.run({"sql": "INSERT INTO person(name, born) VALUES (?, ?)", "params": ["Ada", "1815-12-10"]})
    assert sql.rows("SELECT id, name, born, score FROM person") == [[1, "Ada", "1815-12-10", 1.5]]
    assert [commit["kind"] for commit in sql.commits()] == ["schema", "schema", "schema", "sql"]
    contract = server.http.get(f"/v1/projects/{sql.project}/contract").json()
    (person,) = contract["document"]["properties"].values()
    assert person["items"]["properties"]["name"] == {"type": "string", "x-sql": {"declared": "VARCHAR(20)"}}
    assert sql.rejected("INSERT INTO person(id) VALUES (2)")[:2] == (422, "invalid")


def test_a_table_gets_nothing_from_a_similar_one_in_another_project() -> None:  # Q13
    columns = "(id TEXT PRIMARY KEY, note TEXT, rank INT)"
    rename = "ALTER TABLE t RENAME COLUMN secret TO note"
    contract_after("CREATE TABLE t(id TEXT PRIMARY KEY, secret TEXT)", rename, f"ALTER TABLE t REBUILD {columns}")
    assert "secret" not in str(contract_after(f"CREATE TABLE t{columns}").document)


def test_columns_can_be_added_and_dropped(sql: Sql) -> None:  # Q13
    sql.run(PERSON)
    sql.run("INSERT INTO person(name) VALUES ('Ada')")
    sql.run("ALTER TABLE person ADD COLUMN city TEXT NOT NULL DEFAULT 'London'", "ALTER TABLE person DROP COLUMN born")
    assert sql.rows("SELECT * FROM person") == [[1, "Ada", 1.5, "London"]]
    sql.run("DROP TABLE person", "DROP TABLE IF EXISTS person")
    assert sql.rejected("SELECT * FROM person")[:2] == (422, "failed")


def test_columns_keep_the_order_of_create_table(sql: Sql) -> None:  # C8
    sql.run(
        "CREATE TABLE price(amount TEXT, code TEXT PRIMARY KEY)",
        "CREATE TABLE part(n, b INT, a TEXT, PRIMARY KEY(a, b))",
    )
    sql.run("INSERT INTO price VALUES ('9.50', 'tea')", "INSERT INTO part VALUES (1.5, 2, 'x')")
    sql.run("ALTER TABLE price ADD COLUMN unit TEXT", "CREATE INDEX by_amount ON price(amount)")
    sql.run("INSERT INTO price SELECT '8', code || '!', 'kg' FROM price")
    assert sql.rows("SELECT * FROM price ORDER BY code") == [["9.50", "tea", None], ["8", "tea!", "kg"]]
    assert sql.rows("SELECT a, b, n FROM part") == [["x", 2, 1.5]]


def test_a_table_without_a_key_shows_only_its_declared_columns(sql: Sql) -> None:  # Q13
    sql.run("CREATE TABLE t(a, b)")
    sql.run("INSERT INTO t VALUES (1, 2)", "INSERT INTO t DEFAULT VALUES", "INSERT INTO t SELECT * FROM t WHERE a = 1")
    assert sql.rows("SELECT * FROM t") == [[1, 2], [None, None], [1, 2]]
    assert [row[1] for row in sql.rows("PRAGMA table_info(t)")] == ["a", "b"]
    sql.run("DELETE FROM t WHERE rowid = 1", "UPDATE t SET b = 'x' WHERE rowid = 3")
    sql.run("ALTER TABLE t ADD COLUMN c TEXT DEFAULT 'y'", "CREATE UNIQUE INDEX once ON t(a)")
    assert sql.rows("SELECT rowid, * FROM t") == [[2, None, None, "y"], [3, 1, "x", "y"]]
    assert [commit["changes"][0][:3] for commit in sql.commits() if commit["kind"] == "sql"][-1] == ["d", "t", [1]]


def test_if_exists_and_if_not_exists_make_no_commit(sql: Sql) -> None:  # Q13
    sql.run(PERSON)
    before = sql.version()
    sql.run(PERSON.replace("TABLE", "TABLE IF NOT EXISTS"), "DROP INDEX IF EXISTS nowhere", "DROP TRIGGER IF EXISTS t")
    assert sql.version() == before
    assert sql.rejected(PERSON)[:2] == (422, "failed")


def test_an_explicit_contract_is_not_changed(server: ServerThread) -> None:  # Q13
    sql = Sql(server, SCENE)
    status, code, message = sql.rejected("ALTER TABLE note ADD COLUMN colour TEXT")
    assert (status, code) == (409, "contract_explicit")
    assert "/properties/note" in message and '"colour": {"type": "string"}' in message
    assert sql.rejected("DROP TABLE layer")[1] in ("contract_explicit", "invalid")
    sql.run("CREATE TABLE IF NOT EXISTS note(id TEXT)", "DROP TABLE IF EXISTS nowhere")


@pytest.mark.parametrize(
    ("statement", "fragment"),
    [("CREATE TABLE t(id INTEGER PRIMARY KEY, a INT CHECK(a > 1))", "CHECK"),
     ("CREATE TABLE t(id INTEGER PRIMARY KEY, a INT GENERATED ALWAYS AS (id + 1))", "generated"),
     ("ALTER TABLE person ADD COLUMN a INT CHECK(a > 1)", "CHECK"), ("ALTER TABLE person ADD CHECK(id > 1)", "CHECK"),
     ("ALTER TABLE person ADD COLUMN a INT AS (id + 1)", "generated"),
     ("ALTER TABLE person ADD COLUMN a TEXT COLLATE NOCASE", "collation"),
     ("ALTER TABLE person ALTER COLUMN born SET NOT NULL", "REBUILD"),
     ("CREATE TABLE t AS SELECT 1 AS a", "AS SELECT"), ("CREATE TABLE t AS VALUES(zeroblob(1 << 40))", "AS SELECT"),
     ("CREATE TABLE t(id TEXT PRIMARY KEY COLLATE NOCASE)", "collation"),
     ("CREATE TABLE t(id INTEGER PRIMARY KEY, a TEXT DEFAULT (random()))", "literal"),
     ("CREATE TABLE _t(id INTEGER PRIMARY KEY)", "name"), ("CREATE TABLE t(id INTEGER PRIMARY KEY, _a TEXT)", "name"),
     ("ALTER TABLE person RENAME TO _p", "_p"), ("ALTER TABLE person RENAME COLUMN name TO _n", "_n"),
     ("ALTER TABLE nowhere REBUILD (a)", "no such table"), ("ALTER TABLE person REBUILD (a CHECK(a))", "CHECK"),
     ("ALTER TABLE person REBUILD (id INT); DROP TABLE person", "one"),
     ("CREATE INDEX i ON person(name) WHERE name > 'a'", "whole columns"),
     ("CREATE INDEX i ON person(lower(name))", "whole"),
     ("CREATE INDEX i ON person(name DESC)", "whole columns"),
     ("CREATE VIEW v AS SELECT 1", "views"), ("CREATE TEMP TABLE t(a)", "temporary"),
     ("DROP TABLE nowhere", "no such table"), ("CREATE TABLE t_full(id INTEGER PRIMARY KEY)", "_full"),
     ("CREATE TABLE t(id INTEGER PRIMARY KEY, p INT REFERENCES nowhere(id))", "create the referenced table first"),
     ("CREATE TABLE t(id INTEGER PRIMARY KEY, p TEXT REFERENCES person(name))", "neither a key nor unique"),
     ("ALTER TABLE person ADD COLUMN p TEXT REFERENCES nowhere(id)", "create the referenced table first"),
     ("CREATE TABLE t(id INTEGER PRIMARY KEY, p INT REFERENCES person ON DELETE SET DEFAULT)", "cannot express"),
     ("CREATE TABLE t(id INTEGER PRIMARY KEY, p INT NOT NULL REFERENCES person ON DELETE SET NULL)", "is required"),
     ("ALTER TABLE person ADD COLUMN p TEXT UNIQUE", "CREATE UNIQUE INDEX"),
     ("CREATE VIRTUAL TABLE t USING fts5(a)", "virtual"),
     ("CREATE TABLE t(id INTEGER PRIMARY KEY); DROP TABLE t", "one"),
     ("CREATE TABLE sqlite_x(a)", "reserved"), ('DROP TABLE "_sharelite"', "no such table"),
     ('CREATE TABLE "t; DROP TABLE person"(id INTEGER PRIMARY KEY, "a"" TEXT); --" TEXT UNIQUE)', "")],
)  # fmt: skip
def test_unsupported_table_definitions_are_rejected(statement: str, fragment: str) -> None:  # Q13
    person = contract_after(PERSON)
    if not fragment:
        run_steps(apsw.Connection(":memory:"), create_steps(contract_after(statement, contract=person)))
        return
    with pytest.raises(Rejected, match=fragment):
        contract_after(statement, contract=person)


def test_a_column_may_be_called_generated_or_always() -> None:  # Q13
    created = contract_after(
        "CREATE TABLE meter(id INTEGER PRIMARY KEY, generated REAL)", "ALTER TABLE meter ADD COLUMN always TEXT"
    )
    assert list(created.tables["meter"].types) == ["id", "generated", "always"]


def test_a_table_with_rows_that_do_not_fit_is_not_changed(sql: Sql) -> None:  # Q13
    sql.run(PERSON)
    sql.run("INSERT INTO person(name) VALUES ('Ada'), ('Ada')")
    assert sql.rejected("CREATE UNIQUE INDEX by_name ON person(name)")[:2] == (422, "invalid")
    assert sql.rejected("ALTER TABLE person ADD COLUMN city TEXT NOT NULL")[:2] == (422, "invalid")


def test_table_changes_need_a_separate_request(sql: Sql) -> None:  # Q13
    assert sql.rejected(PERSON, "INSERT INTO person(name) VALUES ('Ada')")[:2] == (400, "bad_request")
    assert sql.rejected(PERSON, id=["c" * 32, 1])[:2] == (400, "bad_request")
    one, two = sql.run("CREATE TABLE t(a CHECK(1))", PERSON, transaction=False)
    assert one["error"]["code"] == "invalid" and two["affected"] == 0


def test_a_rejected_table_change_says_that_earlier_ones_are_committed(sql: Sql) -> None:  # Q4
    answer = sql.post(PERSON, "CREATE TABLE t(a CHECK(1))")
    assert answer.json()["error"]["errors"][0]["pointer"] == "/statements/1"
    assert "the statements before it are committed" in answer.json()["error"]["message"]
    assert sql.rows("SELECT count(*) FROM person") == [[0]]


def test_references_keys_defaults_and_names_of_indexes_are_kept(sql: Sql) -> None:  # Q13
    sql.run(
        "CREATE TABLE a(x TEXT, y INT, n NUMERIC(10, 2) DEFAULT -1, t TIMESTAMP DEFAULT CURRENT_TIMESTAMP, "
        "PRIMARY KEY(x, y))",
        "CREATE TABLE b(id INTEGER PRIMARY KEY AUTOINCREMENT, x TEXT, y INT, ok BOOLEAN DEFAULT TRUE, "
        "s TEXT DEFAULT 'it''s', FOREIGN KEY(x, y) REFERENCES a(x, y) ON DELETE CASCADE, UNIQUE(s, ok))",
        "CREATE UNIQUE INDEX once ON b(s)",
    )
    sql.run("INSERT INTO a(x, y) VALUES ('k', 1)", "INSERT INTO b(x, y) VALUES ('k', 1)")
    ((n, kind, t),) = sql.rows("SELECT n, typeof(n), t FROM a")
    assert (n, kind) == (-1, "integer") and len(t) == 19
    assert sql.rows("SELECT id, ok, s FROM b") == [[1, 1, "it's"]]
    assert ["once", 1] in sql.rows("SELECT name, \"unique\" FROM pragma_index_list('b')")
    sql.run("DELETE FROM a")
    assert sql.rows("SELECT count(*) FROM b") == [[0]]
    sql.run("DROP INDEX once")
    assert sql.rejected("DROP INDEX once")[:2] == (422, "failed")


def test_added_columns_can_have_every_type_that_new_tables_can_have(sql: Sql) -> None:  # Q13
    sql.run("CREATE TABLE t(id INTEGER PRIMARY KEY, a TEXT)", "CREATE TABLE s(id INTEGER PRIMARY KEY) STRICT")
    sql.run("INSERT INTO t VALUES (1, 'a')")
    types = ["VARCHAR(10)", "DECIMAL(10,2)", "BOOLEAN", "DATETIME", "JSON", ""]
    for place, declared in enumerate(types):
        sql.run(f"ALTER TABLE t ADD COLUMN c{place} {declared} DEFAULT '5'")
    assert sql.rows("SELECT * FROM t") == [[1, "a", "5", 5, 5, 5, 5, "5"]]
    assert [row[2] for row in sql.run("PRAGMA table_info(t)")[0]["rows"]][:2] == ["INTEGER", "TEXT"]
    assert sql.rejected("ALTER TABLE s ADD COLUMN c VARCHAR(10)")[:2] == (422, "failed")


@pytest.mark.slow
def test_autoincrement_keys_are_never_reused(tmp_path: Path) -> None:  # Q13
    insert = {"sql": "INSERT INTO c(a) VALUES (?) RETURNING id", "many": [["x"], ["y"]]}
    with ServerThread(tmp_path / "data") as server:
        sql = Sql(server, empty_contract())
        sql.run("CREATE TABLE c(id INTEGER PRIMARY KEY AUTOINCREMENT, a TEXT)")
        assert sql.run(insert)[0]["last_id"] == 2
        sql.run("DELETE FROM c")
        sql.rejected("INSERT INTO c(a) VALUES ('z'), (x'00')")
        assert sql.run(insert)[0]["rows"] == [[3], [4]]
        sql.run("DELETE FROM c")
        version = sql.version()
    with ServerThread(tmp_path / "data") as server:
        sql.server = server
        assert sql.run(insert)[0]["rows"] == [[5], [6]]
        (commit,) = sql.commits(version)
        assert commit["changes"] == [["i", "c", [5], {"a": "x"}], ["i", "c", [6], {"a": "y"}]]
        assert sql.rejected("UPDATE sqlite_sequence SET seq = 0")[:2] == (403, "forbidden")
        sql.run("INSERT INTO c(id, a) VALUES (9223372036854775807, 'last')")
        assert "full" in sql.rejected("INSERT INTO c(a) VALUES ('none is left')")[2]


def test_unsupported_defaults_are_rejected_with_a_reason(sql: Sql) -> None:  # Q13
    sql.run("CREATE TABLE d(id INTEGER PRIMARY KEY)")
    for default, reason in (("9223372036854775807", "lose digits"), ("1e999", "not a JSON number")):
        error = sql.rejected(f"ALTER TABLE d ADD COLUMN until INTEGER DEFAULT {default}")
        assert error[:2] == (422, "invalid") and f"DEFAULT {default}: " in error[2] and reason in error[2]


def test_concurrent_table_changes_both_succeed(sql: Sql) -> None:  # Q13
    with sql_socket(sql.server, sql.project) as ann, sql_socket(sql.server, sql.project) as bob:
        for each, name in ((ann, "a"), (bob, "b")):
            each.send("sql", statements=[f"CREATE TABLE {name}(id INTEGER PRIMARY KEY)"])
        assert {ann.receive()["type"], bob.receive()["type"]} == {"answer"}
        assert ann.run("SELECT count(*) FROM a, b") == [[0]]


AUDIT = [
    "CREATE TABLE item(id INTEGER PRIMARY KEY, name TEXT)",
    "CREATE TABLE audit(id INTEGER PRIMARY KEY, what TEXT, at TEXT)",
    "CREATE TRIGGER audited AFTER INSERT ON item BEGIN "
    "INSERT INTO audit(what, at) VALUES (CASE WHEN NEW.name IS NULL THEN 'none' ELSE NEW.name END, "
    "hex(randomblob(4))); END",
]


def test_a_stored_trigger_runs_once_for_every_kind_of_write(sql: Sql) -> None:  # Q15
    sql.run(*AUDIT)
    with sql.server.open(sql.project) as ws:
        sql.run("INSERT INTO item(name) VALUES ('by sql')")
        by_sql = ws.receive()["commits"][0]["changes"]
        ws.send("push", id=[ws.client, 1], changes=[["i", "item", [7], {"name": "by a browser"}]])
        by_push = ws.receive()["commits"][0]["changes"]
    assert [change[1] for change in by_sql] == [change[1] for change in by_push] == ["item", "audit"]
    found = sql.rows("SELECT what, at FROM audit ORDER BY id")
    assert found == [[change[3]["what"], change[3]["at"]] for change in (by_sql[1], by_push[1])]
    sql.run("DROP TRIGGER audited")
    sql.run("INSERT INTO item(name) VALUES ('untold')")
    assert sql.rows("SELECT count(*) FROM audit") == [[2]]


def test_triggers_and_references_follow_renames_and_old_names_can_be_used_again(sql: Sql) -> None:  # Q13
    sql.run(*AUDIT, "CREATE TABLE part(item INT REFERENCES item ON DELETE CASCADE)", "CREATE INDEX i ON item(name)")
    sql.run("INSERT INTO item VALUES (1, 'a')", "INSERT INTO part VALUES (1)")
    sql.run(
        "ALTER TABLE item RENAME TO thing", "ALTER TABLE audit RENAME TO log", "ALTER TABLE thing RENAME id TO number",
        "ALTER TABLE thing RENAME COLUMN name TO title", "ALTER TABLE thing ADD COLUMN name TEXT",
        "CREATE TABLE item(id INTEGER PRIMARY KEY)", "ALTER TABLE log RENAME TO audit",
    )  # fmt: skip
    sql.run("INSERT INTO thing(title) VALUES ('b')")
    assert sql.rows("SELECT number, title, name FROM thing") == [[1, "a", None], [2, "b", None]]
    assert sql.rows("SELECT what FROM audit") == [["a"], ["b"]]
    assert sql.rows("SELECT item FROM part UNION ALL SELECT id FROM item") == [[1]]
    sql.run("DELETE FROM thing")
    assert sql.rows("SELECT item FROM part") == []


def test_a_rebuild_is_one_commit_that_loses_no_value(sql: Sql) -> None:  # Q14
    sql.run("CREATE TABLE t(id INTEGER PRIMARY KEY, size TEXT)")
    sql.run("INSERT INTO t VALUES (1, '12'), (2, 'large')")
    for definition in (
        "id INTEGER PRIMARY KEY, size INT",
        "id INTEGER PRIMARY KEY",
        "id INT, size, k TEXT PRIMARY KEY",
    ):
        assert sql.rejected(f"ALTER TABLE t REBUILD ({definition})")[1] == "destructive"
    sql.run("DELETE FROM t WHERE id = 2")
    version = sql.version()
    sql.run("alter table T rebuild(size INT NOT NULL, id INTEGER PRIMARY KEY, unit TEXT DEFAULT 'm');")
    assert sql.rows("SELECT * FROM t") == [[12, 1, "m"]]
    assert sql.version() == version + 1


def test_a_rebuild_keeps_what_sql_cannot_say() -> None:  # Q14
    document = contract_after(PERSON).document
    document["properties"]["person"]["x-sql"]["fulltext"] = ["name"]
    document["properties"]["person"]["items"]["properties"]["name"]["maxLength"] = 9
    rebuild = PERSON.replace("CREATE TABLE person", "ALTER TABLE person REBUILD").replace("20", "30")
    changed = contract_after(rebuild, "ALTER TABLE person RENAME name TO title", contract=Contract.parse(document))
    title = changed.tables["person"].columns["title"]
    assert (title.declared, title.schema["maxLength"]) == ("VARCHAR(30)", 9)
    assert changed.tables["person"].fulltext == ("title",)


def test_triggers_are_kept_when_tables_change(sql: Sql) -> None:  # Q15
    sql.run(*AUDIT)
    sql.run("ALTER TABLE audit ADD COLUMN by TEXT DEFAULT 'x'", "ALTER TABLE item ADD COLUMN size INT")
    sql.run("INSERT INTO item(name) VALUES ('a')")
    assert sql.rows("SELECT what, by FROM audit") == [["a", "x"]]
    assert sql.rejected("DROP TABLE audit")[1] in ("invalid", "failed")
    sql.run("DROP TABLE item")
    assert sql.rows("SELECT count(*) FROM sqlite_schema WHERE type = 'trigger'") == [[0]]


@pytest.mark.parametrize(
    "body",
    ["DELETE FROM _sharelite", "UPDATE sqlite_sequence SET seq = 1",
     "INSERT INTO audit(what) SELECT pgno FROM sqlite_dbpage",
     "SELECT load_extension('x')"],
)  # fmt: skip
def test_a_trigger_has_the_same_rights_as_sql(sql: Sql, body: str) -> None:  # Q15
    sql.run(*AUDIT[:2])
    status, code, _ = sql.rejected(f"CREATE TRIGGER bad AFTER INSERT ON item BEGIN {body}; END")
    assert (status, code) in [(403, "forbidden"), (422, "failed"), (422, "invalid")]
    assert sql.run("INSERT INTO item(name) VALUES ('a')")


@pytest.mark.slow
def test_an_endless_trigger_is_interrupted(sql: Sql, monkeypatch: pytest.MonkeyPatch) -> None:  # Q15
    monkeypatch.setattr("sharelite.sql.sql_guard.WRITE_SECONDS", 0.5)
    sql.run(*AUDIT[:2])
    sql.run("CREATE TRIGGER long AFTER INSERT ON item BEGIN INSERT INTO audit(what) WITH RECURSIVE c(n) AS "
            "(SELECT 1 UNION ALL SELECT n + 1 FROM c) SELECT n FROM c WHERE n < 0; END")  # fmt: skip
    body = {"changes": [["i", "item", [1], {"name": "by push"}]]}
    answer = sql.server.http.post(f"/v1/projects/{sql.project}/mutations", json=body)
    assert answer.json()["error"]["code"] == "over_budget"
    assert sql.rows("SELECT count(*) FROM item") == [[0]]


def test_a_trigger_can_reject_with_its_own_message(sql: Sql) -> None:  # Q15
    sql.run(*AUDIT[:2])
    sql.run("CREATE TRIGGER no BEFORE DELETE ON item BEGIN SELECT raise(ABORT, 'items stay'); END")
    sql.run("INSERT INTO item(name) VALUES ('a')")
    status, code, message = sql.rejected("DELETE FROM item")
    assert (status, code) == (422, "invalid") and "items stay" in message


@pytest.mark.slow
def test_a_restart_keeps_tables_and_triggers(tmp_path: Path) -> None:  # Q15
    with ServerThread(tmp_path / "data") as server:
        sql = Sql(server, empty_contract())
        sql.run(*AUDIT)
        project = sql.project
    with ServerThread(tmp_path / "data") as server, sql_socket(server, project) as ann:
        ann.run("INSERT INTO item(name) VALUES ('a')")
        assert ann.run("SELECT what FROM audit") == [["a"]]
        with pytest.raises(Rejection, match="no such table"):
            ann.run("SELECT * FROM nowhere")


def kinds(contract: Contract) -> dict[str, Any]:
    return {name: column.type for table in contract.tables.values() for name, column in table.columns.items()}


def test_declared_types_are_mapped_to_contract_types() -> None:  # Q13
    contract = contract_after(
        "CREATE TABLE t(id BIGINT PRIMARY KEY, a NVARCHAR(5), b DOUBLE, c BLOB, d DATETIME, e INT, f BOOLEAN)"
    )
    assert kinds(contract) == {
        "id": "INTEGER", "a": "TEXT", "b": "REAL", "c": "BLOB", "d": "ANY", "e": "INTEGER", "f": "ANY",
    }  # fmt: skip


def test_values_in_a_decimal_column_are_those_of_sqlite(sql: Sql) -> None:
    sqlite = apsw.Connection(":memory:")
    statements = [
        "CREATE TABLE price(id INTEGER PRIMARY KEY, amount DECIMAL(10,2), day DATE)",
        "INSERT INTO price(amount, day) VALUES ('9.50', '2026-12-22'), ('12', 3.0), (' 7 ', 1e300), ('9.5x', '1e3')",
        "UPDATE price SET amount = '0.10' WHERE id = 2",
        "INSERT INTO price(amount) SELECT id || '.5' FROM price",
    ]
    for statement in statements:
        sql.run(statement)
        sqlite.execute(statement)
    query = "SELECT id, quote(amount), typeof(amount), quote(day), typeof(day) FROM price ORDER BY id"
    assert sql.rows(query) == [list(row) for row in sqlite.execute(query)]
