"""Projects and their backups continue after log entries were lost (SPEC L7, A11)."""

from __future__ import annotations

import json
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from sharelite.backup.project_restorer import no_progress
from sharelite.backup.restore_all import restore_everything
from sharelite.common.names import CATALOG_ID
from sharelite.storage.files import Files
from sharelite.storage.folder_store import open_store
from tests.http.test_backup_restore import FAST_BACKUP, SNAPSHOTS, restore
from tests.support.backup_stores import backup_index, wait_for_backup
from tests.support.http_project import HttpProject, error
from tests.support.server_thread import ServerThread
from tests.support.waiting import wait_for
from tests.unit.sync.test_long_values import NOTES, prose

pytestmark = pytest.mark.slow

TEXT = prose(5_000)


def with_backup(folder: Path) -> ServerThread:
    return ServerThread(folder / "data", backup=str(folder / "kept"), backup_policy=FAST_BACKUP, snapshots=SNAPSHOTS)


def damage_entry(log: Path, where: str, *parameters: bytes) -> None:
    with closing(Files().log(log)) as connection:
        connection.execute(f"UPDATE entries SET body=substr(body, 1, length(body) - 1) WHERE {where}", parameters)


def body(server: ServerThread, project: str) -> Any:
    answer = server.http.post(f"/v1/projects/{project}/sql", json={"statements": ["SELECT body FROM note"]})
    return answer.json()["results"][0]["rows"][0][0]


def write(server: ServerThread, project: str, text: str) -> int:
    changes = [["s", "note", ["n"], {"body": text}]]
    answer = server.http.post(f"/v1/projects/{project}/mutations", json={"changes": changes})
    return int(answer.raise_for_status().json()["version"])


@pytest.mark.parametrize("was_backed_up", [False, True])
def test_a_project_continues_without_the_entry_that_holds_a_long_text(
    tmp_path: Path, was_backed_up: bool
) -> None:  # L7, A11
    with with_backup(tmp_path) if was_backed_up else ServerThread(tmp_path / "data") as server:
        id = HttpProject(server, NOTES).id
        write(server, id, TEXT)
        shares_pieces = write(server, id, TEXT + "!")
        if was_backed_up:
            wait_for_backup(open_store(str(tmp_path / "kept")), id, shares_pieces)
    damage_entry(tmp_path / "data" / "projects" / id / "log.db", "seq=(SELECT min(seq) FROM entries WHERE version=2)")

    with with_backup(tmp_path) as server:
        at = f"/v1/projects/{id}"
        history = f"{at}/commits?after={shares_pieces - 1}"
        wait_for(lambda: server.http.get(history).json()["error"]["code"] == "reset")
        assert error(server.http.get(f"{at}/diff?from=2&to={shares_pieces}"))[1] == "damaged"
        assert json.loads(server.http.get(f"{at}/export?format=json").content)["note"][0]["body"] == TEXT + "!"
        newest = write(server, id, prose(50_000, seed=1))
        assert server.http.get(f"{at}/commits?after={newest - 1}").status_code == 200
        assert server.http.get("/readyz").json()["history_lost"] == [id]

        wait_for_backup(open_store(str(tmp_path / "kept")), id, newest, snapshot=newest)
        earlier = restore(server, project=id, name="earlier", version=2)
        assert earlier.is_success if was_backed_up else "lost to disk damage" in earlier.text
        restore(server, project=id, replace=True).raise_for_status()
        assert body(server, id) == prose(50_000, seed=1)
        wait_for_backup(open_store(str(tmp_path / "kept")), id, write(server, id, "continued"))


def test_damage_that_only_the_backup_reads_does_not_stop_it(tmp_path: Path) -> None:  # L7, A11
    with ServerThread(tmp_path / "data") as server:
        id = HttpProject(server, NOTES).id
        versions = [write(server, id, text) for text in ("one", "two")]
    damage_entry(tmp_path / "data" / "projects" / id / "log.db", "version=2")

    with with_backup(tmp_path) as server:
        wait_for_backup(open_store(str(tmp_path / "kept")), id, versions[-1])
        # The backup can read the rebuilt log while the project is still being opened.
        wait_for(lambda: server.http.get("/readyz").json().get("history_lost") == [id])


def test_a_server_whose_catalog_has_lost_an_entry_can_be_restored(tmp_path: Path) -> None:  # A11
    with ServerThread(tmp_path / "data") as server:
        first = server.project("first")
    damage_entry(tmp_path / "data" / "catalog" / "log.db", "instr(body, ?)", first.encode())
    backup = open_store(str(tmp_path / "kept"))
    with with_backup(tmp_path) as server:
        wait_for(lambda: server.http.get("/readyz").is_success and backup_index(backup, CATALOG_ID))
        second = server.project("second")
        for id in (first, second):
            wait_for_backup(backup, id, 1)
        wait_for(lambda: server.http.get("/readyz").json()["backup"]["waiting"] == 0)

    outcomes = restore_everything(backup, Files(), tmp_path / "restored", None, no_progress)

    assert [(each.name, each.version) for each in outcomes] == [("first", 1), ("second", 1)]
