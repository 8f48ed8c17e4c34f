"""Continuous backup: what a server uploads, when, and what is retained."""

from __future__ import annotations

import json
import os
import signal
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from sharelite.__main__ import sharelite
from sharelite.backup import backup_scheduler
from sharelite.backup.backup_layout import BackupIndex, encode, index_key
from sharelite.backup.backup_worker import BackupWorker
from sharelite.config import BackupPolicy, Limits, SnapshotPolicy
from sharelite.storage.folder_store import open_store
from sharelite.storage.object_store import ObjectStore
from tests.support.backup_stores import backup_index, make_bucket, s3_server, wait_for_backup
from tests.support.server_thread import ServerThread
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow

FAST_BACKUP = BackupPolicy(quiet_seconds=0.05, max_lag_seconds=1.0)
SNAPSHOTS = SnapshotPolicy(quiet_seconds=0.05, min_interval_seconds=0.0)


@pytest.fixture(scope="module", params=["folder", "bucket"])
def server(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    """A server that backs up to a folder or to a bucket."""
    folder = tmp_path_factory.mktemp("server")
    with s3_server() as endpoint:
        place = str(folder / "kept") if request.param == "folder" else make_bucket(endpoint, "continuous")
        with ServerThread(folder / "data", backup=place, backup_policy=FAST_BACKUP, snapshots=SNAPSHOTS) as serving:
            yield serving


def backup_of(server: ServerThread) -> ObjectStore:
    return open_store(str(server.app.settings.backup))


def note(server: ServerThread, project: str, text: str) -> None:
    with server.open(project) as ws:
        ws.push("a", text=text)
        assert ws.receive()["type"] == "commits"


def test_commits_and_snapshots_are_backed_up_automatically(server: ServerThread) -> None:  # A1
    project = server.project("Plan A")
    note(server, project, "one")
    there = wait_for_backup(backup_of(server), project, 2, snapshot=2)
    assert (there.name, there.log[0].first, there.log[-1].last) == ("Plan A", 1, there.seq)
    wait_for(lambda: server.http.get("/readyz").json()["backup"]["waiting"] == 0)
    status = server.http.get("/v1/backup").json()["projects"]
    described = {"id": project, "workspace": "default", "title": "Plan A"}
    assert {**described, "version": 2, "snapshot": 2, "problem": None} in status


def test_a_database_can_be_assembled_from_backup_files_alone(server: ServerThread, tmp_path: Path) -> None:  # A10
    project = server.project("Plan B")
    note(server, project, "one")
    wait_for_backup(backup_of(server), project, 2, snapshot=2)
    backup = backup_of(server)
    for each in [*backup.names(f"projects/{project}/"), *backup.names("chunks/")]:  # as `aws s3 sync` does
        (tmp_path / each.name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / each.name).write_bytes(backup.get(each.name))
    deleted = {**json.loads(backup.get(index_key(project))), "deleted": 1, "snapshots": []}
    for former in range(9):  # former projects with the same name
        (tmp_path / index_key(str(former))).parent.mkdir()
        (tmp_path / index_key(str(former))).write_text(json.dumps(deleted))
    foreign = {**deleted, "workspace": "globex", "deleted": None, "snapshots": [{"name": "of another customer"}]}
    for other in "abcdefghi":
        (tmp_path / index_key(other)).parent.mkdir()
        (tmp_path / index_key(other)).write_text(json.dumps(foreign))
    script = Path(__file__).resolve().parents[2] / "examples" / "restore_snapshot.py"
    subprocess.run([sys.executable, script, tmp_path, "default/Plan B", tmp_path / "plan.db"], check=True)
    with closing(sqlite3.connect(tmp_path / "plan.db")) as database:
        assert database.execute("SELECT id, text FROM note").fetchall() == [("a", "one")]


def test_a_deleted_project_stays_in_the_backup_and_is_marked(server: ServerThread) -> None:  # A1
    project = server.project()
    wait_for_backup(backup_of(server), project, 1)
    assert server.http.delete(f"/v1/projects/{project}").status_code == 204
    wait_for(lambda: (there := backup_index(backup_of(server), project)) and there.deleted)


def test_a_short_lived_project_leaves_no_pending_backup(server: ServerThread) -> None:  # A1
    sent = server.project()
    unsent = server.project()
    note(server, sent, "one")
    wait_for_backup(backup_of(server), sent, 2)
    note(server, unsent, "one")
    for project in (sent, unsent):
        assert server.http.delete(f"/v1/projects/{project}").status_code == 204
    wait_for(lambda: (there := backup_index(backup_of(server), sent)) and there.deleted)
    wait_for(lambda: server.http.get("/readyz").json()["backup"]["waiting"] == 0)


def test_missed_deletions_are_searched_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # A1
    monkeypatch.setattr(backup_scheduler, "FIRST_SWEEP_SECONDS", 0.0)
    monkeypatch.setattr(backup_scheduler, "SWEEP_SECONDS", 0.0)
    requests: list[str] = []
    ask = BackupWorker.call

    async def spy(worker: BackupWorker, verb: str, *arguments: Any) -> Any:
        requests.append(verb)
        return await ask(worker, verb, *arguments)

    monkeypatch.setattr(BackupWorker, "call", spy)
    with ServerThread(tmp_path / "data", backup=str(tmp_path / "kept"), backup_policy=FAST_BACKUP):
        wait_for(lambda: requests.count("sweep") > 2)
    assert requests.count("delete_missed") == 1


def test_a_missed_deletion_is_found_after_a_restart(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # A1
    monkeypatch.setattr(backup_scheduler, "FIRST_SWEEP_SECONDS", 0.0)
    backup = open_store(str(tmp_path / "kept"))
    with ServerThread(tmp_path / "data", backup=str(tmp_path / "kept"), backup_policy=FAST_BACKUP) as server:
        deleted = server.project()
        stays = server.project()
        wait_for_backup(backup, deleted, 1)
        wait_for_backup(backup, stays, 1)
    backup.put(index_key("f" * 32), encode(BackupIndex(1, "f" * 32, "of another server", "e")))
    with ServerThread(tmp_path / "data") as server:  # The backup does not learn of it, as after kill -9.
        assert server.http.delete(f"/v1/projects/{deleted}").status_code == 204
    with ServerThread(tmp_path / "data", backup=str(tmp_path / "kept"), backup_policy=FAST_BACKUP):
        wait_for(lambda: (there := backup_index(backup, deleted)) and there.deleted)
    assert [(there := backup_index(backup, each)) and there.deleted for each in (stays, "f" * 32)] == [None, None]


def test_a_killed_backup_process_is_restarted(server: ServerThread) -> None:  # A2
    project = server.project()
    wait_for_backup(backup_of(server), project, 1)
    os.kill(server.app.state.backend.services.backup.scheduler.pid, signal.SIGKILL)
    note(server, project, "one")
    wait_for_backup(backup_of(server), project, 2)


def test_an_unusable_backup_is_reported_and_delays_no_write(tmp_path: Path) -> None:  # A2
    place = tmp_path / "kept"
    place.write_text("in the way")
    with ServerThread(tmp_path / "data", backup=str(place), backup_policy=FAST_BACKUP) as server:
        project = server.project()
        status = wait_for(lambda: server.http.get("/v1/backup").json()["problem"])
        assert status == f"{place}: Not a directory; check the disk and the permissions of the folder"
        assert server.http.get("/readyz").json()["backup"]["failing"]
        assert "sharelite_backup_failing 1.0" in server.http.get("/metrics").text
        note(server, project, "one")
        place.unlink()
        wait_for_backup(open_store(str(place)), project, 2)
        wait_for(lambda: not server.http.get("/readyz").json()["backup"]["failing"])


def test_the_rows_of_an_idle_project_are_dropped_and_rebuilt_on_use(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO")
    policy = BackupPolicy(quiet_seconds=0.05, max_lag_seconds=1.0, idle_days=0.0)
    limits = Limits(idle_seconds=0.5)
    place = tmp_path / "kept"
    data = tmp_path / "data"
    with ServerThread(data, backup=str(place), backup_policy=policy, snapshots=SNAPSHOTS, limits=limits) as server:
        project = server.project()
        note(server, project, "one")
        assert server.http.get(f"/v1/projects/{project}/db").status_code == 200  # This publishes a snapshot.
        rows = data / "projects" / project / "data.db"
        for gone in (False, True):
            wait_for(lambda: not rows.exists())
            if gone:  # Then they are recreated from the log.
                place.rename(tmp_path / "lost")
            request = {"statements": ["SELECT text FROM note"]}
            answer = server.http.post(f"/v1/projects/{project}/sql", json=request)
            assert answer.status_code == 200 and answer.json()["results"][0]["rows"] == [["one"]], answer.text
            assert ("rows fetched" in caplog.text, "the rows are rebuilt from the log" in caplog.text) == (True, gone)
        assert server.http.get("/v1/projects").json()["projects"][0]["version"] == 2
        assert CliRunner().invoke(sharelite, ["verify", "--replay", str(data)]).exit_code == 1, (
            "the project is still served"
        )
    assert CliRunner().invoke(sharelite, ["verify", "--replay", str(data)]).exit_code == 0
