"""Search over HTTP and in SQL, on a real server (SPEC T)."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import apsw
import pytest

import sharelite
from tests.support.http_project import Sql
from tests.support.server_process import RunningServer
from tests.support.server_thread import ServerThread
from tests.unit.project.test_search import TEXT, table, trees

OAKS = "SELECT id FROM tree JOIN tree_fulltext ON tree_fulltext.rowid = tree.rowid WHERE tree_fulltext MATCH 'oak*'"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("search") / "data") as serving:
        yield serving


@pytest.fixture(scope="module")
def forest(server: ServerThread) -> Sql:
    """A read-only project."""
    return create_forest(server)


def create_forest(server: ServerThread) -> Sql:
    """Three trees: two oaks, one of them far away."""
    sql = Sql(server, trees().document)
    sql.run({
        "sql": 'INSERT INTO tree(id, rank, "at.x", "at.y") VALUES(?, ?, ?, ?)',
        "many": [["a", "An <b>oak</b> by the river", 1, 1], ["b", "Elm", 2, 2], ["c", "Oaks, oaks, oaks", 90, 0]],
    })  # fmt: skip
    return sql


def search(forest: Sql, status: int = 200, **query: Any) -> Any:
    answer = forest.server.http.get(f"/v1/projects/{forest.project}/search", params=query)
    assert answer.status_code == status, answer.text
    return answer.json() if status == 200 else answer.json()["error"]["message"]


def test_text_search_returns_the_best_rows_first_with_a_snippet(forest: Sql) -> None:  # T2
    found = search(forest, text="OAK")
    assert (found["version"], found["more"]) == (2, False)
    assert [(row["path"], row["table"], row["key"]) for row in found["rows"]] == [
        ("tree/c", "tree", ["c"]),
        ("tree/a", "tree", ["a"]),
    ]
    assert found["rows"][1]["snippet"] == ["An <b>", "oak", "</b> by the river"]
    assert found["rows"][0]["score"] > found["rows"][1]["score"] > 0
    assert search(forest, text="oak", limit=1) == {**found, "rows": found["rows"][:1], "more": True}


def test_rows_are_found_by_location_and_text(forest: Sql) -> None:  # T2
    assert [row["key"] for row in search(forest, within="0,0,5,5")["rows"]] == [["a"], ["b"]]
    assert search(forest, within="0,0,0,5,5,9", table="tree", text="elm")["rows"][0]["key"] == ["b"]


def test_a_snippet_has_a_maximum_length(server: ServerThread) -> None:  # T2
    forest = create_forest(server)
    forest.run("UPDATE tree SET rank = 'An oak ' || hex(zeroblob(9000)) WHERE id = 'a'")
    assert len("".join(search(forest, text="an oak")["rows"][0]["snippet"])) < 1000
    assert len("".join(search(forest, text="0000")["rows"][0]["snippet"])) < 1000


def test_accents_are_ignored(server: ServerThread) -> None:  # T2
    forest = create_forest(server)
    forest.run("UPDATE tree SET rank = 'Việt Nam' WHERE id = 'a'")
    assert search(forest, text="viet")["rows"][0]["snippet"] == ["", "Việt", " Nam"]


LANGUAGES = {
    "a": "我在上海工作", "b": "上海", "c": "北京市和上海市", "d": "我在海上工作",
    "e": "東京タワーへ行った", "f": "ﾄｳｷｮｳのカ\u3099ス", "g": "부산광역시에서", "h": "ฉันอยู่ที่กรุงเทพมหานคร",
    "i": "Ｓｈａｒｅｌｉｔｅ in 上海 office", "j": "हिन्दी भाषा", "k": "Große Straße", "l": "السَّلامُ عليكم", "m": "हाथ",
}  # fmt: skip


@pytest.fixture(scope="module")
def languages(server: ServerThread) -> Sql:
    sql = Sql(server, trees().document)
    sql.run({"sql": "INSERT INTO tree(id, rank) VALUES(?, ?)", "many": [list(row) for row in LANGUAGES.items()]})
    return sql


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("上海", "abci"), ("上", "abcdi"), ("海上", "d"), ("上海 office", "i"), ("タワー", "e"),
        ("東京", "e"), ("ガス", "f"), ("トウキョウ", "f"), ("광역시", "g"), ("부산", "g"), ("กรุงเทพ", "h"),
        ("sharelite", "i"), ("हिन्दी", "j"), ("ह", "jm"), ("strasse", "k"), ("STRAß", "k"), ("rasse", ""),
        ("السلام", "l"),
    ],
)  # fmt: skip
def test_words_are_found_in_languages_with_and_without_spaces(languages: Sql, text: str, found: str) -> None:  # T3
    assert sorted(row["key"][0] for row in search(languages, text=text)["rows"]) == list(found)


def test_a_snippet_marks_the_found_word(languages: Sql) -> None:  # T3
    (row,) = search(languages, text="海上")["rows"]
    assert row["snippet"] == ["我在", "海上", "工作"]


def test_property_names_do_not_collide_with_index_columns(server: ServerThread) -> None:  # C1
    forest = Sql(server, {"type": "object", "properties": {"tree": table({"fulltext": True}, rank=TEXT, rank_=TEXT)}})
    forest.run("INSERT INTO tree(id, rank, rank_) VALUES('a', 'oak', 'elm')")
    assert search(forest, text="oak")["rows"]


@pytest.mark.parametrize(
    "text", ['"', "oak AND", "NEAR(", "rank:oak", "* ^ -", "a\0b", "'; DROP TABLE tree", "{oak}:", "((", "\x02"]
)
def test_search_text_has_no_query_syntax(forest: Sql, text: str) -> None:  # T2
    assert search(forest, text=text)["version"] == 2


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ({}, "needs `text`, `within` or both"),
        ({"text": " "}, "text: needs at least one word"),
        ({"text": "a " * 40}, "text: at most 32 words"),
        ({"text": "a", "table": "nowhere"}, "there is no table 'nowhere'"),
        ({"text": "a", "table": "pipeline"}, "list the properties in x-sql.fulltext of the contract"),
        ({"within": "1,2,3"}, "within: expected minx,miny,maxx,maxy"),
        ({"within": "1,2,nan,4"}, "within: expected minx,miny,maxx,maxy"),
        ({"within": "170,0,-170,1"}, "to search across the date line, send two requests"),
        ({"text": "a", "limit": 10_001}, "limit: Expected `int` <= 10000"),
    ],
)
def test_an_invalid_search_is_reported(forest: Sql, query: dict[str, Any], message: str) -> None:  # T2
    assert message in search(forest, 400, **query)


def test_sql_can_join_search_indexes(server: ServerThread) -> None:  # T4
    forest = create_forest(server)
    assert sorted(forest.rows(OAKS)) == [["a"], ["c"]]
    assert forest.rows("SELECT count(*) FROM search.tree_spatial WHERE maxx < 5") == [[2]]
    forest.run("UPDATE tree SET rank = 'fir' WHERE id = 'a'")
    assert forest.run(OAKS, "SELECT 1", transaction=False)[0]["rows"] == [["c"]]
    lines = forest.post(OAKS, headers={"accept": "application/x-ndjson"}).text.splitlines()
    assert lines[1] == '["c"]'


def test_a_driver_reads_the_indexes_also_in_a_transaction(server: ServerThread) -> None:  # T4
    forest = create_forest(server)
    with sharelite.connect(f"sharelite://127.0.0.1:{server.port}/{forest.project}", autocommit=False) as connection:
        cursor = connection.cursor()
        assert cursor.execute("SELECT count(*) FROM tree").fetchall() == [(3,)]
        assert sorted(cursor.execute(OAKS).fetchall()) == [("a",), ("c",)]
        forest.run("DELETE FROM tree WHERE id = 'c'")
        assert sorted(cursor.execute(OAKS).fetchall()) == [("a",), ("c",)]
        connection.commit()
        assert cursor.execute(OAKS).fetchall() == [("a",)]
        cursor.execute("UPDATE tree SET rank = 'oak' WHERE id = 'b'")
        with pytest.raises(sharelite.Error, match="only available to requests that only read"):
            cursor.execute(OAKS)


def test_a_transaction_never_mixes_an_index_with_older_rows(server: ServerThread) -> None:  # T4
    forest = create_forest(server)
    with sharelite.connect(f"sharelite://127.0.0.1:{server.port}/{forest.project}", autocommit=False) as connection:
        cursor = connection.cursor()
        assert cursor.execute("SELECT count(*) FROM tree").fetchall() == [(3,)]
        forest.run("DELETE FROM tree WHERE id = 'c'")
        with pytest.raises(sharelite.Error, match="begin again"):
            cursor.execute(OAKS)


@pytest.mark.parametrize(
    ("statement", "more", "message"),
    [
        (
            "DELETE FROM tree WHERE rowid IN (SELECT rowid FROM tree_fulltext)",
            {},
            "only available to requests that only read",
        ),
        ("DELETE FROM tree_fulltext", {}, "only available to requests that only read"),
        (OAKS, {"at": 1}, "search indexes exist only for the current version"),
        (OAKS.replace("oak*", "oak AND"), {}, "fts5: syntax error"),
        ("SELECT * FROM pipeline_fulltext", {}, "no such table"),
        ("SELECT * FROM search._stamp, tree_fulltext", {}, "the internal table"),
    ],
)
def test_sql_that_cannot_use_a_search_index_is_rejected(
    forest: Sql, statement: str, more: Any, message: str
) -> None:  # T4
    assert message in forest.rejected(statement, **more)[2]


def test_a_row_can_contain_the_name_of_an_index(server: ServerThread) -> None:  # T4
    forest = create_forest(server)
    forest.run("UPDATE tree SET rank = 'see tree_fulltext' WHERE id = 'a'")
    assert forest.rows("SELECT rank FROM tree WHERE id = 'a'") == [["see tree_fulltext"]]


def test_a_table_and_a_search_index_can_have_the_same_name(server: ServerThread) -> None:  # T4
    tables = {"tree": table({"fulltext": True}, word=TEXT), "tree_fulltext": table({}, word=TEXT)}
    forest = Sql(server, {"type": "object", "properties": tables})
    forest.run("INSERT INTO tree(id, word) VALUES('a', 'oak')")
    forest.run("INSERT INTO tree_fulltext(id, word) VALUES('a', 'elm')")
    assert forest.rows("SELECT word FROM tree_fulltext") == [["elm"]]
    assert forest.rows("SELECT word FROM search.tree_fulltext") == [["oak"]]


def test_a_damaged_index_is_rebuilt_during_a_transaction(server: ServerThread) -> None:  # T1
    forest = create_forest(server)
    assert search(forest, text="oak")["rows"]
    damaged = apsw.Connection(str(next(Path(server.app.settings.data).glob(f"projects/{forest.project}/search-*.db"))))
    damaged.execute("DELETE FROM tree_fulltext_content")
    damaged.close()
    words = "SELECT rank_ FROM tree_fulltext WHERE tree_fulltext MATCH 'elm'"
    with sharelite.connect(f"sharelite://127.0.0.1:{server.port}/{forest.project}", autocommit=False) as connection:
        with pytest.raises(sharelite.Error, match="being rebuilt"):
            connection.execute(words)
        connection.rollback()
        assert connection.execute(words).fetchall() == [("Elm",)]


def test_searching_does_not_change_the_project_files(server: ServerThread) -> None:  # T5
    forest = create_forest(server)
    before = server.http.get(f"/v1/projects/{forest.project}/db").content
    assert search(forest, text="oak")["rows"]
    assert server.http.get(f"/v1/projects/{forest.project}/db").content == before
    assert b"tree_fulltext" not in before


def test_a_project_without_search_words_has_no_index(server: ServerThread) -> None:  # T5
    project = server.project()
    assert server.http.get(f"/v1/projects/{project}/search", params={"text": "a"}).status_code == 400
    assert list(Path(server.app.settings.data).glob(f"projects/{project}/search-*")) == []


@pytest.mark.long
def test_a_search_is_complete_after_a_kill_during_indexing(tmp_path: Path) -> None:  # T1
    with RunningServer(tmp_path / "data") as server:
        project = server.create("wood", trees().document)
        for round in range(6):
            many = [[f"{round}-{n}", f"oak {n}", n % 90, n % 90] for n in range(4000)]
            insert = {"sql": 'INSERT INTO tree(id, rank, "at.x", "at.y") VALUES(?, ?, ?, ?)', "many": many}
            assert server.request("POST", f"/v1/projects/{project}/sql", {"statements": [insert]})[0] == 200
            with closing(server.connection()) as connection, suppress(OSError):
                connection.request("GET", f"/v1/projects/{project}/search?text=oak")
                time.sleep(0.02 * round)  # Each round interrupts it at another moment.
                server.kill()
            server.start()
            for question in ("text=oak", "within=0,0,90,90"):
                status, found = server.request(
                    "GET", f"/v1/projects/{project}/search?{question}&limit=10000&table=tree"
                )
                assert status == 200
                assert len(found["rows"]) == min(10_000, 4000 * (round + 1))
