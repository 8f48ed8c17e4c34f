"""Imports and deletions, with a crash or a full disk between any two steps (SPEC L11)."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.conftest import LONG
from tests.support.foreign_databases import SAMPLE, create_database, database_bytes
from tests.support.import_export import import_file, send, wait_for_import
from tests.support.server_process import ROOT, RunningServer
from tests.support.server_thread import ServerThread
from tests.unit.transfer.test_database_import import import_path


def crash_outcomes(folder: Path, how: str, which: str, verb: str = "create") -> dict[str, int]:
    found, base = import_path(create_database(folder / "sample.db", SAMPLE))
    (folder / "contract.json").write_text(json.dumps(found.contract))
    (folder / "data").mkdir()
    run = [sys.executable, "-m", "tests.support.project_crashes", str(folder / "data"), str(base)]
    run += [str(folder / "contract.json"), found.base.hash, str(found.base.row_digest), verb, how, which]
    done = subprocess.run(run, cwd=ROOT, capture_output=True, text=True, timeout=1000 if LONG else 250)
    assert done.returncode == 0 and done.stderr == "", done.stderr[-3000:]
    outcomes: dict[str, int] = json.loads(done.stdout)
    return outcomes


def test_an_import_killed_at_any_step_is_atomic(tmp_path: Path) -> None:  # L11
    outcomes = crash_outcomes(tmp_path, "die", "steps")
    assert set(outcomes) == {"died", "done", "there", "gone"} and outcomes["died"] > 5 and outcomes["gone"] > 1


def test_an_import_on_a_full_disk_is_atomic(tmp_path: Path) -> None:  # L11
    outcomes = crash_outcomes(tmp_path, "full", "steps")
    assert set(outcomes) <= {"gave up", "done", "there", "gone"} and outcomes["gave up"] > 5


@pytest.mark.long
@pytest.mark.parametrize("how", ["die", "full"])
def test_an_import_is_atomic_at_every_single_write(tmp_path: Path, how: str) -> None:  # L11
    outcomes = crash_outcomes(tmp_path, how, "writes")
    assert not [end for end in outcomes if end.startswith(("broken", "status"))]


@pytest.mark.long
@pytest.mark.parametrize("how", ["die", "full"])
def test_a_deletion_is_atomic_at_every_single_write(tmp_path: Path, how: str) -> None:  # L11
    outcomes = crash_outcomes(tmp_path, how, "writes", "delete")
    assert not [end for end in outcomes if end.startswith(("broken", "status"))]


def test_an_import_resumes_after_the_server_was_killed(tmp_path: Path) -> None:  # J4, L11
    sql = """CREATE TABLE t(id INTEGER PRIMARY KEY, a TEXT);
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<200000)
        INSERT INTO t SELECT i, 'row '||i FROM n"""
    content = database_bytes(tmp_path / "large.db", sql)
    with RunningServer(tmp_path / "data") as server:
        created: Any = server.request("POST", "/v1/imports", {"name": "large", "size": len(content)})[1]
        octets = {"content-type": "application/octet-stream"}
        assert server.request("PUT", f"/v1/imports/{created['id']}?offset=0", content, octets)[0] == 200
        assert server.request("POST", f"/v1/imports/{created['id']}/finish", {})[1]["state"] == "working"
        while (server.request("GET", f"/v1/imports/{created['id']}")[1]["progress"] or {"phase": "waiting"})[
            "phase"
        ] == "waiting":
            pass
        server.kill()
        server.start()
        found = server.request("GET", f"/v1/imports/{created['id']}")[1]
        assert (found["state"], found["received"]) == ("receiving", len(content))
        assert server.request("GET", "/v1/projects")[1] == {"projects": [], "next": None}
        server.request("POST", f"/v1/imports/{created['id']}/finish", {})
        while (found := server.request("GET", f"/v1/imports/{created['id']}")[1])["state"] == "working":
            pass
        assert found["state"] == "ready" and found["report"]["rows"] == {"t": 200_000}


@pytest.mark.slow
def test_files_of_ended_imports_are_deleted_later(tmp_path: Path) -> None:
    with ServerThread(tmp_path / "data") as first:
        name = first.http.post("/v1/imports", json={"name": "old", "size": 9}).json()["id"]
    state = tmp_path / "data" / "imports" / name / "import.json"
    state.write_text(json.dumps({**json.loads(state.read_text()), "created": 1}))
    (tmp_path / "data" / "imports" / "strange").mkdir()
    with ServerThread(tmp_path / "data") as second:
        assert second.http.get(f"/v1/imports/{name}").status_code == 404
        assert list((tmp_path / "data" / "imports").iterdir()) == []


@pytest.mark.slow
def test_concurrent_imports_of_one_name_create_one_project(tmp_path: Path) -> None:  # L11
    content = database_bytes(tmp_path / "sample.db", SAMPLE)
    with ServerThread(tmp_path / "data") as server:
        names = [
            server.http.post("/v1/imports", json={"name": "Rome", "size": len(content)}).json()["id"] for _ in "ab"
        ]
        for name in names:
            send(server.http, name, content)
            server.http.post(f"/v1/imports/{name}/finish", json={}).raise_for_status()
        ended = [wait_for_import(server.http, name) for name in names]
        assert sorted(each["state"] for each in ended) == ["failed", "ready"]
        assert "'Rome' already" in next(each["problem"] for each in ended if each["problem"])
        assert len(server.http.get("/v1/projects").json()["projects"]) == 1
        assert len(list((tmp_path / "data" / "projects").iterdir())) == 1


@pytest.mark.slow
def test_deleting_an_imported_project_deletes_its_base_file(tmp_path: Path) -> None:  # L11
    with ServerThread(tmp_path / "data") as server:
        project = import_file(server.http, database_bytes(tmp_path / "sample.db", SAMPLE), "gone")["project"]
        server.http.get(f"/v1/projects/{project}/db").raise_for_status()
        assert server.http.delete(f"/v1/projects/{project}").status_code == 204
        assert not (tmp_path / "data" / "projects" / project).exists()
