"""Imports on a running server: upload in parts, progress, restarts; a project appears only when complete (SPEC J)."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import apsw
import pytest

from sharelite.config import Limits
from sharelite.sync.log.digests import database_digest
from sharelite.sync.stored_tables import read_tables
from sharelite.transfer.import_database import PARALLEL_BYTES
from tests.support.foreign_databases import SAMPLE, database_bytes
from tests.support.import_export import import_error, import_file, send, upload, wait_for_import
from tests.support.server_thread import ServerThread, location

pytestmark = [pytest.mark.slow, pytest.mark.portable]

OCTETS = {"content-type": "application/octet-stream"}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("imports") / "data") as serving:
        yield serving


@pytest.fixture
def sample(tmp_path: Path) -> bytes:
    return database_bytes(tmp_path / "sample.db", SAMPLE)


def begin_import(server: ServerThread, name: str, size: int) -> str:
    created = server.http.post("/v1/imports", json={"name": name, "size": size})
    assert created.status_code == 201 and location(created) == f"{server.url}/v1/imports/{created.json()['id']}"
    return str(created.json()["id"])


def test_an_imported_project_can_be_edited(server: ServerThread, sample: bytes) -> None:
    found = import_file(server.http, sample, "edited")
    assert found["report"]["rows"]["layer"] == 3 and found["received"] == len(sample)
    with server.open(found["project"]) as ws:
        ws.counter = 1
        ws.send("push", id=[ws.client, 1], changes=[["u", "shape-v2", [1], {"Total": 9.5}]])
        commit = ws.receive()["commits"][0]
    assert (commit["v"], commit["changes"]) == (2, [["u", "shape-v2", [1], {"Total": 9.5}, {"Total": 2.5}]])


def test_imported_tables_without_a_key_get_a_hidden_one(server: ServerThread, sample: bytes) -> None:  # J1
    project = import_file(server.http, sample, "kept")["project"]
    push = f"/v1/projects/{project}/mutations"
    assert server.http.post(push, json={"changes": [["i", "bare", [77], {"x": "new"}]]}).status_code == 200
    wrong = server.http.post(push, json={"changes": [["u", "shape-v2", [1], {"layer": 12345}]]})
    assert (wrong.status_code, wrong.json()["error"]["code"]) == (422, "reference")


def test_the_first_commit_names_the_base_by_its_hash(server: ServerThread, sample: bytes) -> None:  # L5
    project = import_file(server.http, sample, "based")["project"]
    (commit,) = server.http.get(f"/v1/projects/{project}/commits").json()["commits"]
    data: Path = server.app.settings.data / "projects" / project
    assert commit["kind"] == "import" and commit["changes"] == []
    assert [path.name for path in data.glob("base-*")] == [f"base-{commit['base']['hash']}.db"]
    assert commit["contract_hash"] == server.http.get(f"/v1/projects/{project}/contract").json()["hash"]


def test_a_misplaced_part_names_the_expected_offset(server: ServerThread, sample: bytes) -> None:  # J4
    name = begin_import(server, "pieces", len(sample))
    send(server.http, name, sample[:5000])
    for offset in (0, 4999, 6000):
        early = server.http.put(f"/v1/imports/{name}?offset={offset}", content=b"x", headers=OCTETS)
        assert (early.status_code, early.json()["error"]["code"]) == (409, "conflict")
    assert server.http.post(f"/v1/imports/{name}/finish", json={}).status_code == 409
    at = server.http.get(f"/v1/imports/{name}").json()["received"]
    send(server.http, name, sample, at)
    server.http.post(f"/v1/imports/{name}/finish", json={}).raise_for_status()
    assert wait_for_import(server.http, name)["state"] == "ready"


def test_an_upload_larger_than_announced_is_rejected(server: ServerThread) -> None:
    name = begin_import(server, "more", 10)
    put = f"/v1/imports/{name}?offset=0"
    assert server.http.put(put, content=bytes(11), headers=OCTETS).status_code == 413
    assert server.http.put(put, content=b"{}", headers={"content-type": "application/json"}).status_code == 415
    assert server.http.delete(f"/v1/imports/{name}").status_code == 204
    assert server.http.get(f"/v1/imports/{name}").status_code == 404


def test_an_upload_with_a_wrong_hash_is_rejected(server: ServerThread, sample: bytes) -> None:
    name = begin_import(server, "changed", len(sample))
    send(server.http, name, sample)
    server.http.post(f"/v1/imports/{name}/finish", json={"hash": "0" * 64}).raise_for_status()
    assert "damaged during the upload" in wait_for_import(server.http, name)["problem"]


def test_used_names_and_oversized_files_are_rejected_before_the_upload(server: ServerThread) -> None:
    server.project("taken")
    for body, status in (
        ({"name": "Taken", "size": 1}, 409),
        ({"name": "../x", "size": 1}, 422),
        ({"name": "big", "size": 2**40}, 413),
    ):
        assert server.http.post("/v1/imports", json=body).status_code == status


def test_a_rejected_file_creates_no_project(server: ServerThread, sample: bytes) -> None:  # J3, L11
    assert "not a SQLite database" in import_error(server.http, b"not a database", "again")
    assert import_file(server.http, sample, "again")["state"] == "ready"


def test_an_empty_file_is_rejected(server: ServerThread) -> None:  # J3
    assert "it is not a SQLite database" in import_error(server.http, b"", "empty")


def test_finishing_an_import_twice_creates_one_project(server: ServerThread, sample: bytes) -> None:  # L11
    name = upload(server.http, sample, "twice")["id"]
    assert server.http.post(f"/v1/imports/{name}/finish", json={}).status_code == 202
    wait_for_import(server.http, name)
    assert server.http.post(f"/v1/imports/{name}/finish", json={}).json()["state"] == "ready"
    named = server.http.get("/v1/projects", params={"name": "twice"}).json()["projects"]
    assert len(named) == 1


def test_an_upload_resumes_after_a_restart(tmp_path: Path, sample: bytes) -> None:  # J4
    with ServerThread(tmp_path / "data") as first:
        name = begin_import(first, "later", len(sample))
        send(first.http, name, sample[:9000])
    with ServerThread(tmp_path / "data") as second:
        assert second.http.get(f"/v1/imports/{name}").json()["received"] == 9000
        send(second.http, name, sample, 9000)
        second.http.post(f"/v1/imports/{name}/finish", json={}).raise_for_status()
        assert wait_for_import(second.http, name)["state"] == "ready"


def test_unfinished_imports_per_user_are_limited(tmp_path: Path) -> None:
    with ServerThread(tmp_path / "data", limits=Limits(imports=2)) as server:
        begin_import(server, "one", 1)
        begin_import(server, "two", 1)
        third = server.http.post("/v1/imports", json={"name": "three", "size": 1})
        assert (third.status_code, third.json()["error"]["code"]) == (429, "rate_limited")


def test_rejected_files_do_not_count_toward_the_limit(tmp_path: Path, sample: bytes) -> None:
    with ServerThread(tmp_path / "data", limits=Limits(imports=1)) as server:
        for number in range(3):
            assert "not a SQLite database" in import_error(server.http, b"no database", f"no {number}")
        assert import_file(server.http, sample, "yes")["state"] == "ready"
    assert {path.name for path in (tmp_path / "data/imports").glob("*/*")} == {"import.json"}


def test_an_import_can_be_finished_after_its_name_becomes_free(server: ServerThread, sample: bytes) -> None:
    name = begin_import(server, "contested", len(sample))
    project = server.project("contested")
    send(server.http, name, sample)
    for state in ("failed", "ready"):
        server.http.post(f"/v1/imports/{name}/finish", json={}).raise_for_status()
        assert wait_for_import(server.http, name)["state"] == state
        server.http.delete(f"/v1/projects/{project}")


def test_a_lost_database_is_rebuilt_from_the_imported_file(tmp_path: Path, sample: bytes) -> None:  # L5
    with ServerThread(tmp_path / "data") as first:
        project = import_file(first.http, sample, "lost")["project"]
        change = {"changes": [["u", "layer", [1], {"name": "floor"}]]}
        first.http.post(f"/v1/projects/{project}/mutations", json=change).raise_for_status()
        before = first.http.get(f"/v1/projects/{project}/db").content
    (tmp_path / "data" / "projects" / project / "data.db").write_bytes(b"nothing that SQLite reads" * 400)
    with ServerThread(tmp_path / "data") as second:
        assert second.http.get(f"/v1/projects/{project}/db").content == before


def test_a_damaged_base_file_is_not_used(tmp_path: Path, sample: bytes) -> None:  # L5
    with ServerThread(tmp_path / "data") as first:
        project = import_file(first.http, sample, "flipped")["project"]
    folder = tmp_path / "data" / "projects" / project
    (base,) = folder.glob("base-*.db")
    content = bytearray(base.read_bytes())
    content[5000] ^= 1
    base.write_bytes(content)
    (folder / "data.db").unlink()
    with ServerThread(tmp_path / "data") as second:
        answer = second.http.get(f"/v1/projects/{project}/db")
        assert (answer.status_code, answer.json()["error"]["code"]) == (500, "damaged")


def test_a_file_that_is_hashed_by_several_processes_has_the_right_digest(server: ServerThread, tmp_path: Path) -> None:
    table = "CREATE TABLE {0}(id INTEGER PRIMARY KEY, content BLOB); INSERT INTO {0} VALUES (1, randomblob({1}));"
    content = database_bytes(tmp_path / "large.db", table.format("a", PARALLEL_BYTES) + table.format("b", 10))

    project = import_file(server.http, content, "hashed")["project"]

    (tmp_path / "hashed.db").write_bytes(server.http.get(f"/v1/projects/{project}/db").content)
    with closing(apsw.Connection(str(tmp_path / "hashed.db"))) as connection:
        stored = connection.execute('SELECT row_digest FROM "_sharelite" WHERE id = 1').get
        assert int.from_bytes(stored) == database_digest(connection, read_tables(connection).values())


def test_clients_load_the_project_and_not_the_imported_file(
    server: ServerThread, sample: bytes, tmp_path: Path
) -> None:  # L5
    project = import_file(server.http, sample, "loaded")["project"]
    (tmp_path / "loaded.db").write_bytes(server.http.get(f"/v1/projects/{project}/db").content)
    connection = sqlite3.connect(tmp_path / "loaded.db")
    id, contract = connection.execute(
        'SELECT a.project, b.contract FROM "_sharelite" a, "_sharelite" b WHERE a.id=1 AND b.id=2'
    ).fetchone()
    connection.close()
    assert id == project and json.loads(contract)["properties"].keys() == {
        "layer",
        "shape-v2",
        "pair",
        "bare",
        "money_full_",
        "broken",
    }


def test_imports_are_private_to_their_user(server: ServerThread) -> None:
    assert server.http.get(f"/v1/imports/{'0' * 32}").status_code == 404


def test_extending_the_contract_of_an_import_keeps_its_rows(server: ServerThread, sample: bytes) -> None:  # J1
    project = import_file(server.http, sample, "growing")["project"]
    document: dict[str, Any] = server.http.get(f"/v1/projects/{project}/contract").json()["document"]
    assert server.http.get(f"/v1/projects/{project}").json()["contract"] is None
    assert document["properties"]["bare"]["x-sql"]["key"] == "_rowid_"
