"""Damaged files on a single server (SPEC L5, L6, L7): it never returns a wrong value, and repairs itself.
`test_damaged_log.py` has the tests for log.db, `cluster/test_cluster_disks.py` those for clusters."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path
from shutil import copytree

import pytest

from sharelite.common.errors import Damaged
from sharelite.storage.checksums import PAGE_SIZE
from tests.support.http_project import Sql
from tests.support.server_process import TIMEOUT
from tests.support.server_thread import ServerThread
from tests.support.write_pipelines import Client, insert, new_pipeline, reopen_pipeline, rows
from tests.unit.project.test_search import TEXT as STRING
from tests.unit.project.test_search import table

pytestmark = [pytest.mark.slow, pytest.mark.portable]

TEXT = "A sound text. " * 10
ROWS = 300
ALL = [[f"{n:03}", TEXT] for n in range(ROWS)]


def project(data: Path) -> tuple[str, Path]:
    """Create a project with rows and close the server. Returns the project's id and folder."""
    with ServerThread(data) as server:
        sql = Sql(server, None)
        sql.run("CREATE TABLE note(id TEXT PRIMARY KEY, text TEXT)")
        sql.run({"sql": "INSERT INTO note(id, text) VALUES (?, ?)", "many": ALL})
        return sql.project, data / "projects" / sql.project


def text_offset(content: bytes | bytearray) -> int:
    """The offset of one of the texts."""
    return content.index(TEXT.encode(), len(content) // 2)


def flip_bit(content: bytearray) -> None:
    content[text_offset(content)] ^= 1


def zero_page(content: bytearray) -> None:
    start = text_offset(content) // PAGE_SIZE * PAGE_SIZE
    content[start : start + PAGE_SIZE] = bytes(PAGE_SIZE)


def truncate(content: bytearray) -> None:
    del content[-3 * PAGE_SIZE :]


def flip_every_page(content: bytearray) -> None:
    """Flip a bit in every page except the first."""
    for place in range(PAGE_SIZE + 1000, len(content), PAGE_SIZE):
        content[place] ^= 1


def damage(path: Path, how: Callable[[bytearray], None]) -> None:
    content = bytearray(path.read_bytes())
    how(content)
    path.write_bytes(content)


def sql_for(server: ServerThread, id: str) -> Sql:
    sql = object.__new__(Sql)
    sql.server = server
    sql.project = id
    sql.address = f"/v1/projects/{id}/sql"
    return sql


def rows_when_available(sql: Sql, *statements: str) -> list[list[object]]:
    """The rows of the last statement. Retries while the project is `unavailable`."""
    until = time.monotonic() + TIMEOUT
    while (answer := sql.post(*statements)).status_code != 200:
        assert answer.json()["error"]["code"] == "unavailable", answer.text
        assert time.monotonic() < until, answer.text
        time.sleep(0.05)
    rows: list[list[object]] = answer.json()["results"][-1]["rows"]
    return rows


@pytest.mark.parametrize("how", [flip_bit, zero_page, truncate])
def test_a_damaged_page_is_never_read_as_a_value_and_is_rebuilt(
    tmp_path: Path, how: Callable[[bytearray], None]
) -> None:  # L5, L6
    id, folder = project(tmp_path / "data")
    damage(folder / "data.db", how)
    with ServerThread(tmp_path / "data") as server:
        assert rows_when_available(sql_for(server, id), "SELECT id, text FROM note ORDER BY id") == ALL


def test_a_write_that_reads_a_damaged_page_triggers_a_rebuild(tmp_path: Path) -> None:  # L5
    id, folder = project(tmp_path / "data")
    damage(folder / "data.db", flip_bit)
    with ServerThread(tmp_path / "data") as server:
        sql = sql_for(server, id)
        rows_when_available(sql, "INSERT INTO note(id, text) SELECT 'copy ' || id, text FROM note")
        assert rows_when_available(sql, "SELECT text, count(*) FROM note GROUP BY text") == [[TEXT, 2 * ROWS]]


def test_a_damaged_page_is_not_copied_into_a_snapshot(tmp_path: Path) -> None:  # L5
    id, folder = project(tmp_path / "data")
    damage(folder / "data.db", flip_bit)
    with ServerThread(tmp_path / "data") as server:
        until = time.monotonic() + TIMEOUT
        while (answer := server.http.get(f"/v1/projects/{id}/db")).status_code != 200:
            assert time.monotonic() < until, answer.text
            time.sleep(0.05)
        assert answer.content.count(TEXT.encode()) == ROWS


def test_a_page_damaged_while_the_server_runs_is_detected(tmp_path: Path) -> None:  # L5, L6
    id, folder = project(tmp_path / "data")
    with ServerThread(tmp_path / "data") as server:
        sql = sql_for(server, id)
        assert rows_when_available(sql, "SELECT count(*) FROM note") == [[ROWS]]
        with (folder / "data.db").open("r+b") as file:
            file.seek(text_offset((folder / "data.db").read_bytes()))
            file.write(b"@")
        assert rows_when_available(sql, "SELECT text, count(*) FROM note GROUP BY text") == [[TEXT, ROWS]]


def test_a_damaged_search_index_is_rebuilt(tmp_path: Path) -> None:  # L6, T1
    words = [[f"{n:04}", f"oak number {n}"] for n in range(1000)]
    find = "SELECT count(*) FROM tree_fulltext WHERE tree_fulltext MATCH 'oak'"
    with ServerThread(tmp_path / "data") as server:
        sql = Sql(server, {"type": "object", "properties": {"tree": table({"fulltext": True}, word=STRING)}})
        sql.run({"sql": "INSERT INTO tree(id, word) VALUES (?, ?)", "many": words})
        assert rows_when_available(sql, find) == [[len(words)]]
    path = tmp_path / "data" / "projects" / sql.project / "search-1.db"
    damage(path, flip_every_page)
    with ServerThread(tmp_path / "data") as server:
        assert rows_when_available(sql_for(server, sql.project), find) == [[len(words)]]


def test_a_damaged_catalog_is_rebuilt_at_the_start(tmp_path: Path) -> None:  # L5
    id, _ = project(tmp_path / "data")
    damage(
        tmp_path / "data" / "catalog" / "data.db", lambda content: content.__setitem__(content.index(id.encode()), 64)
    )
    with ServerThread(tmp_path / "data") as server:
        assert server.http.get(f"/v1/projects/{id}").status_code == 200


def damage_wal(folder: Path) -> None:
    """Damage a text in a page that is only in the write-ahead log."""
    path = folder / "data.db-wal"
    at = path.read_bytes().index(TEXT.encode())
    with path.open("r+b") as file:
        file.seek(at)
        file.write(b"@")


def test_a_damaged_write_ahead_log_is_not_moved_into_the_database(tmp_path: Path) -> None:  # L5
    pipeline = new_pipeline(tmp_path)
    Client(pipeline).do(insert("note", "a", any=TEXT))
    damage_wal(tmp_path)
    with pytest.raises(Damaged, match=r"data.db-wal: frame \d+ of \d+ is damaged"):
        pipeline.checkpoint()
    pipeline.rebuild("its write-ahead log is damaged")
    pipeline.checkpoint()
    assert rows(tmp_path, "SELECT any FROM note") == [(TEXT,)]
    pipeline.close()


def test_rows_lost_in_a_damaged_write_ahead_log_are_replayed_from_the_log(tmp_path: Path) -> None:  # L5
    (tmp_path / "killed").mkdir()
    pipeline = new_pipeline(tmp_path / "killed")
    Client(pipeline).do(insert("note", "a", any=TEXT))
    copytree(tmp_path / "killed", tmp_path / "left")
    damage_wal(tmp_path / "left")
    again = reopen_pipeline(tmp_path / "left")
    assert rows(tmp_path / "left", "SELECT any FROM note") == [(TEXT,)]
    again.close()
    pipeline.close()
