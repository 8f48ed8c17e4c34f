"""Importing a CSV file into a table over HTTP (SPEC J5)."""

from __future__ import annotations

from collections.abc import Iterator

import httpx
import pytest

from sharelite.schema.contract_inference import empty_contract
from tests.support.http_project import Sql, error
from tests.support.server_thread import ServerThread

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("csv") / "data") as serving:
        yield serving


@pytest.fixture
def cities(server: ServerThread) -> Sql:
    sql = Sql(server, empty_contract())
    sql.run("CREATE TABLE city(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, area REAL)")
    sql.run("INSERT INTO city VALUES (1, 'Oslo', 454), (2, 'Gone', 0)", "DELETE FROM city WHERE id = 2")
    return sql


def upload(sql: Sql, content: bytes, **options: str) -> httpx.Response:
    return sql.server.http.post(
        f"/v1/projects/{sql.project}/csv",
        params={"table": "city", **options},
        content=content,
        headers={"content-type": "application/octet-stream"},
    )


def test_the_rows_of_a_file_are_one_commit(cities: Sql) -> None:  # J5
    version = cities.version()
    answer = upload(cities, "name;area\r\n北京;16.410,5\r\nRoma;1285\r\n;\r\n".encode("gbk"), encoding="gbk")
    assert answer.json() == {"rows": 2, "version": version + 1}
    assert cities.rows("SELECT * FROM city") == [[1, "Oslo", 454], [3, "北京", 16410.5], [4, "Roma", 1285]]


def test_a_key_that_exists_is_rejected_with_its_line_or_updated(cities: Sql) -> None:  # J5
    content = b"id,name\n9,Roma\n1,Kristiania\n"
    assert "line 3" in upload(cities, content).json()["error"]["message"]
    assert cities.rows("SELECT name FROM city") == [["Oslo"]]
    upload(cities, content, replace="true").raise_for_status()
    assert cities.rows("SELECT name, area FROM city") == [["Kristiania", 454], ["Roma", None]]


@pytest.mark.parametrize(("encoding", "advice"), [("utf-8", "line 2, /area"), ("zlib", "cannot read the file")])
def test_a_file_that_cannot_be_read_is_explained(cities: Sql, encoding: str, advice: str) -> None:  # J5
    answer = upload(cities, b"area\nlarge\n", encoding=encoding)
    assert error(answer) == (422, "invalid") and advice in answer.json()["error"]["message"]


def test_a_repeated_upload_adds_its_rows_once(cities: Sql) -> None:  # J13
    first, second = [upload(cities, b"name\nRoma\n", id="c" * 32) for _ in range(2)]
    other = upload(cities, b"name\nBern\n", id="c" * 32)

    assert first.json() == second.json() == {"rows": 1, "version": cities.version()}
    assert error(other)[1] == "id_reused"
    assert cities.rows("SELECT name FROM city") == [["Oslo"], ["Roma"]]


def test_a_line_with_millions_of_cells_is_rejected_at_its_start(cities: Sql) -> None:  # J5
    answer = upload(cities, b"name\n" + b"," * 8_000_000)
    assert error(answer) == (422, "invalid") and "line 2: has more than 16,384 cells" in answer.text
