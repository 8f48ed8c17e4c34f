"""Restoring projects from a backup: as new ones or in place, at a version or a time, with missing parts."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing, closing
from datetime import datetime
from pathlib import Path
from typing import Any

import httpx
import pytest
from click.testing import CliRunner, Result

from sharelite import dbapi
from sharelite.__main__ import sharelite
from sharelite.backup import backup_scheduler
from sharelite.backup.backup_layout import BackupIndex, encode, index_key
from sharelite.backup.project_restorer import Unrestorable, find_project
from sharelite.catalog.project_lifecycle import GRACE_SECONDS
from sharelite.common.names import DEFAULT_WORKSPACE, new_project_id
from sharelite.config import BackupPolicy, SnapshotPolicy
from sharelite.storage.folder_store import open_store
from tests.http.test_merge import fork, merge, request_merge
from tests.support.backup_stores import backup_index, wait_for_backup
from tests.support.foreign_databases import database_bytes
from tests.support.http_project import HttpProject, error
from tests.support.import_export import import_file
from tests.support.server_thread import NOTES, TIMEOUT, LiveSocket, ServerThread
from tests.support.waiting import wait_for

pytestmark = pytest.mark.portable

WEBHOOKS = "/v1/workspaces/hooks/webhooks"
FAST_BACKUP = BackupPolicy(quiet_seconds=0.05, max_lag_seconds=1.0)
SNAPSHOTS = SnapshotPolicy(quiet_seconds=0.05, min_interval_seconds=0.0)


def texts(server: ServerThread, project: str) -> dict[str, Any]:
    request = {"statements": [{"sql": "SELECT id, text FROM note"}]}
    answer = server.http.post(f"/v1/projects/{project}/sql", json=request)
    assert answer.status_code == 200, answer.text
    return dict(answer.json()["results"][0]["rows"])


def run(*arguments: object) -> Result:
    return CliRunner().invoke(sharelite, [str(each) for each in arguments])


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    folder = tmp_path_factory.mktemp("server")
    with ServerThread(
        folder / "data", backup=str(folder / "kept"), backup_policy=FAST_BACKUP, snapshots=SNAPSHOTS
    ) as serving:
        yield serving


def write_three_versions(server: ServerThread, project: str) -> LiveSocket:
    """Write the rows one, two and three, each as a version. Returns the client."""
    with server.open(project) as ws:
        for text in ("one", "two", "three"):
            ws.push(text, text=text)
            ws.at = ws.receive()["commits"][-1]["at"]
    return ws


def restore(server: ServerThread, **body: Any) -> httpx.Response:
    return server.http.post("/v1/backup/restore", json=body)


@pytest.mark.slow
def test_a_restored_project_cannot_be_merged_with_its_fork(server: ServerThread) -> None:  # H9
    plan = HttpProject(server)
    plan.do(["i", "note", ["a"], {"text": "a"}])
    other = fork(server, plan)
    other.do(["u", "note", ["a"], {"text": "x"}])
    merge(plan, other)
    wait_for(lambda: restore(server, project=other.id, version=2, replace=True).status_code == 200)
    for pair in ((plan, other), (other, plan)):
        rejected = request_merge(*pair)
        assert error(rejected) == (409, "unrelated") and "restored" in rejected.text


@pytest.mark.slow
def test_a_project_is_restored_in_place_and_its_clients_continue(server: ServerThread) -> None:  # A3, A4
    project = server.project("Plan")
    before = write_three_versions(server, project)
    epoch = before.welcome["epoch"]
    with server.open(project) as ws:
        answer = restore(server, project="Plan", version=3, replace=True)
        assert (answer.status_code, answer.json()["version"]) == (200, 3), answer.text
        assert ws.receive()["code"] == "unavailable"
    assert texts(server, project) == {"one": "one", "two": "two"}
    with server.open(project, cursor=4, epoch=epoch) as again:
        assert again.welcome["epoch"] != epoch
        assert again.receive()["type"] == "reset"
    backup = open_store(str(server.app.settings.backup))
    there = wait_for(lambda: (found := backup_index(backup, project)) and found.epoch != epoch and found)
    assert (there.epoch, [former.epoch for former in there.former]) == (again.welcome["epoch"], [epoch])
    replaced = int((server.app.settings.data / "projects" / project / "whole").read_text())
    assert [former.at for former in there.former] == [replaced]  # regardless of when the backup learned of it
    former = restore(server, project="Plan", at=before.at, name="Before that")  # of the replaced project
    assert "three" in texts(server, former.json()["id"])


def test_a_feed_ends_when_its_project_is_restored(server: ServerThread) -> None:  # F2
    project = server.project()
    write_three_versions(server, project)
    address = f"/v1/projects/{project}/commits"
    live = {"accept": "text/event-stream"}
    url = f"sharelite://127.0.0.1:{server.port}/{project}"

    async def follow() -> None:  # D4
        async with aclosing(dbapi.feed(url, after=3)) as commits:
            assert (await anext(commits)).version == 4
            following.set()
            await anext(commits)

    following = threading.Event()
    with server.http.stream("GET", address, headers=live) as stream, ThreadPoolExecutor() as pool:
        lines = stream.iter_lines()
        last = [next(line for line in lines if line.startswith("id: ")) for _ in range(4)][-1].removeprefix("id: ")
        program = pool.submit(asyncio.run, follow())
        assert following.wait(TIMEOUT)
        start = time.monotonic()
        assert restore(server, project=project, version=2, replace=True).status_code == 200
        assert time.monotonic() - start < GRACE_SECONDS, "the restore must not wait for clients"
        assert [line for line in lines if line][-2:] == ["event: goodbye", "data: reset"]
        with pytest.raises(dbapi.OperationalError) as ended:
            program.result(TIMEOUT)
        assert ended.value.code == "reset" and "from version 4" in str(ended.value)
    for text in ("four", "five", "six"):
        HttpProject.existing(server, project).do(["i", "note", [text], {}])
    epoch = stream.headers["sharelite-epoch"]
    assert error(server.http.get(address, headers={**live, "last-event-id": last})) == (410, "reset")
    assert error(server.http.get(address, params={"after": 4, "epoch": epoch})) == (410, "reset")
    now = server.http.get(address, params={"after": 4}).headers["sharelite-epoch"]
    assert server.http.get(address, params={"after": 4, "epoch": now}).json()["version"] == 5


def test_a_driver_connection_starts_over_after_a_restore(server: ServerThread) -> None:  # D4
    project = server.project()
    write_three_versions(server, project)
    with dbapi.connect(f"sharelite://127.0.0.1:{server.port}/{project}", timeout=TIMEOUT) as connection:
        connection.execute("SELECT 1")
        assert restore(server, project=project, version=2, replace=True).status_code == 200
        connection.begin()
        assert connection.version == 2


def test_one_of_two_concurrent_restores_is_rejected(server: ServerThread) -> None:  # A4
    project = server.project()
    write_three_versions(server, project)
    with ThreadPoolExecutor() as pool:
        both = [pool.submit(restore, server, project=project, version=version, replace=True) for version in (2, 3)]
        answers = {answer.status_code: answer.json() for answer in (each.result() for each in both)}
    assert answers.keys() == {200, 409} and answers[409]["error"]["code"] == "conflict"
    assert server.http.get(f"/v1/projects/{project}").json()["version"] == answers[200]["version"]


@pytest.mark.parametrize("point", [{"version": 10**25}, {"version": 0}, {"at": 10**25}, {"at": -1}])
def test_an_invalid_restore_point_is_a_bad_request(server: ServerThread, point: dict[str, int]) -> None:  # W8
    assert error(restore(server, project="nothing", **point)) == (400, "bad_request")


def test_a_project_can_be_restored_as_a_new_one(server: ServerThread) -> None:  # A3
    project = server.project("Taken")
    write_three_versions(server, project)
    wait_for_backup(open_store(str(server.app.settings.backup)), project, 4)
    taken = restore(server, project="Taken")
    assert (taken.status_code, taken.json()["error"]["code"]) == (409, "already_exists")
    created = restore(server, project="Taken", name="Taken as it was").json()
    assert texts(server, created["id"]) == texts(server, project)
    missing = restore(server, project="Taken", version=9, name="no")
    assert (missing.status_code, "the newest is 4" in missing.text) == (422, True)


@pytest.mark.slow
def test_restored_projects_are_named_with_their_workspace(tmp_path: Path) -> None:
    kept = tmp_path / "kept"
    with ServerThread(tmp_path / "data", backup=str(kept), backup_policy=FAST_BACKUP) as server:
        project = server.http.post("/v1/workspaces/acme/projects", json={"name": "Plan"}).json()["id"]
        wait_for_backup(open_store(str(kept)), project, 1)
        online = run("restore", "--url", server.url, "--project", "acme/Plan", "--as", "Copy")
    everything = run("restore", tmp_path / "all", "--backup", kept)
    one = run("restore", tmp_path / "one", "--backup", kept, "--project", "acme/Plan")
    assert "restored acme/Copy at version 1" in online.output
    assert all("restored acme/Plan at version 1" in each.output for each in (everything, one))


@pytest.mark.slow
def test_restoring_as_a_new_project_does_not_change_the_backup(tmp_path: Path) -> None:  # A3, A6
    kept = tmp_path / "kept"
    aside = tmp_path / "aside"
    with ServerThread(tmp_path / "data", backup=str(kept), backup_policy=FAST_BACKUP) as server:
        project = server.project("Plan")
        write_three_versions(server, project)
        backup = open_store(str(kept))
        wait_for_backup(backup, project, 4)
        assert run("restore", aside, "--backup", kept, "--project", "Plan", "--version", 2).exit_code == 0
        with ServerThread(
            aside, backup=str(kept), backup_policy=FAST_BACKUP
        ) as other:  # by mistake: the backup of another server
            (copy,) = other.http.get("/v1/projects").json()["projects"]
            projects = wait_for(lambda: other.http.get("/v1/backup").json()["projects"])
            wait_for(lambda: other.http.get("/readyz").json()["backup"]["failing"])
            assert copy["version"] == 2 and projects
        assert backup_index(backup, copy["id"]) is None
        assert restore(server, project="Plan", name="Again").json()["version"] == 4


def members(server: ServerThread, project: str) -> dict[str, str]:
    return {each["user"]: each["role"] for each in server.http.get(f"/v1/projects/{project}/members").json()["members"]}


def create_shared(server: ServerThread, name: str) -> str:
    """Create a public project in the workspace acme, with the editors ann and bob."""
    body = {"name": name, "title": "The plan", "meta": {"tag": "x"}, "public": True, "contract": NOTES}
    project: str = server.http.post("/v1/workspaces/acme/projects", json=body).json()["id"]
    for user in ("ann", "bob"):
        server.http.put(f"/v1/projects/{project}/members/{user}", json={"role": "editor"}).raise_for_status()
    return project


def test_a_restored_copy_is_private_and_gets_members_only_on_request(server: ServerThread) -> None:  # A13
    backup = open_store(str(server.app.settings.backup))
    project = create_shared(server, "Plan")
    wait_for(lambda: (there := backup_index(backup, project)) and len(there.members) == 2)
    server.http.delete(f"/v1/projects/{project}/members/bob").raise_for_status()
    shared = restore(server, project="acme/Plan", name="Shared", with_members=True).json()["id"]
    wait_for(lambda: (there := backup_index(backup, project)) and len(there.members) == 1)
    server.http.delete(f"/v1/projects/{project}").raise_for_status()

    plain = restore(server, project="acme/plan").json()["id"]
    undeleted = restore(server, project=project, name="Undeleted", with_members=True).json()["id"]

    assert [members(server, each) for each in (plain, shared, undeleted)] == [{}, {"ann": "editor"}, {"ann": "editor"}]
    for copy in (plain, shared, undeleted):
        info = server.http.get(f"/v1/projects/{copy}").json()
        assert (info["workspace"], info["title"], info["meta"]) == ("acme", "The plan", {"tag": "x"})
        assert (info["public"], copy[:2]) == (False, project[:2])


@pytest.mark.slow
def test_restoring_everything_does_not_bring_revoked_access_back(tmp_path: Path) -> None:  # A12
    kept = tmp_path / "kept"
    with ServerThread(tmp_path / "data", backup=str(kept), backup_policy=FAST_BACKUP) as server:
        project = create_shared(server, "Plan")
        deleted = create_shared(server, "Deleted")
        path = f"/v1/projects/{project}"
        link = server.http.post(f"{path}/links", json={"role": "reader"}).json()["id"]
        webhook = server.http.post(WEBHOOKS, json={"url": "https://example.com/hook"}).json()["id"]
        wait_for_backup(open_store(str(kept)), deleted, 1)
        then = time.time() + 0.002
        wait_for(lambda: time.time() > then + 0.002)
        server.http.delete(f"{WEBHOOKS}/{webhook}").raise_for_status()
        server.http.put(f"{path}/members/ann", json={"role": "reader"}).raise_for_status()
        server.http.patch(path, json={"public": False}).raise_for_status()
        for removed in (f"{path}/members/bob", f"{path}/links/{link}", f"/v1/projects/{deleted}"):
            server.http.delete(removed).raise_for_status()
        wait_for(lambda: server.http.get("/readyz").json()["backup"]["waiting"] == 0)

    def access_after_restore(folder: str, *options: str) -> list[object]:
        done = run("restore", tmp_path / folder, "--backup", kept, "--at", datetime.fromtimestamp(then), *options)
        assert done.exit_code == 0, done.output
        with ServerThread(tmp_path / folder) as restored:
            public = [restored.http.get(f"/v1/projects/{each}").json()["public"] for each in (project, deleted)]
            links = len(restored.http.get(f"{path}/links").json()["links"])
            webhooks = len(restored.http.get(WEBHOOKS).json()["webhooks"])
            return [members(restored, project), members(restored, deleted), links, public, webhooks]

    both = {"ann": "editor", "bob": "editor"}
    assert access_after_restore("newest") == [{"ann": "reader"}, {}, 0, [False, False], 0]
    assert access_after_restore("old", "--old-access") == [both, both, 1, [True, True], 1]


def test_the_state_of_the_backup_is_paged(server: ServerThread, monkeypatch: pytest.MonkeyPatch) -> None:  # A2
    monkeypatch.setattr(backup_scheduler, "REMEMBERED_UPLOADS", 0)
    created = [server.project() for _ in range(3)]
    for project in created:
        wait_for_backup(open_store(str(server.app.settings.backup)), project, 1)
    pages = [server.http.get("/v1/backup", params={"limit": 2}).json()]
    while pages[-1]["next"] is not None:
        pages.append(server.http.get("/v1/backup", params={"limit": 2, "after": pages[-1]["next"]}).json())
    versions = {each["id"]: each["version"] for page in pages for each in page["projects"]}
    assert len(pages[0]["projects"]) == 2 and [versions[project] for project in created] == [1, 1, 1]


def test_an_ambiguous_name_in_the_backup_is_rejected(tmp_path: Path) -> None:  # A3
    backup = open_store(str(tmp_path))
    a, b, c = (new_project_id(DEFAULT_WORKSPACE) for _ in range(3))
    for id, deleted in ((a, None), (b, 1), (c, None)):
        backup.put(index_key(id), encode(BackupIndex(1, id, "Plan", "e", deleted=deleted)))
    with pytest.raises(Unrestorable, match=r"use one of their ids: \w+ \(version 0\), \w+ \(version 0\)$"):
        find_project(backup, "Plan")
    backup.delete(index_key(c))
    assert find_project(backup, "Plan").id == a


def test_an_unacknowledged_mutation_is_applied_once_after_a_restore(server: ServerThread) -> None:  # A4
    project = server.project()
    client = write_three_versions(server, project).client
    assert restore(server, project=project, version=3, replace=True).status_code == 200
    with server.open(project, client=client) as again:
        again.counter = 1
        again.push("two", text="two")  # The log has it, so it is acknowledged but not applied again.
        assert again.receive()["type"] == "committed"
        again.push("three", text="three")  # Only the old log had it.
        assert again.receive()["commits"][0]["v"] == 4
        again.counter = 7
        again.push("four", text="four")
        assert again.receive()["code"] == "out_of_order"
    assert set(texts(server, project)) == {"one", "two", "three"}


def test_a_writing_program_continues_after_a_restore(server: ServerThread) -> None:  # A4
    project = server.project("Programmed")
    with closing(dbapi.connect(f"sharelite://127.0.0.1:{server.port}/Programmed", autocommit=True)) as connection:
        for text in ("one", "two", "three"):
            connection.execute("INSERT INTO note(id, text) VALUES (?, ?)", (text, text))
        assert restore(server, project=project, version=2, replace=True).status_code == 200
        assert connection.execute("SELECT id FROM note").fetchall() == [("one",)], (
            "versions from before the restore must not count"
        )
        connection.execute("INSERT INTO note(id, text) VALUES (?, ?)", ("four", "four"))
    assert set(texts(server, project)) == {"one", "four"}


@pytest.mark.slow
def test_a_whole_data_directory_is_restored_to_a_point_in_time(tmp_path: Path) -> None:  # A3, A5
    kept = tmp_path / "kept"
    with ServerThread(tmp_path / "data", backup=str(kept), backup_policy=FAST_BACKUP, snapshots=SNAPSHOTS) as server:
        one = server.project("One")
        then = write_three_versions(server, one).at
        wait_for(lambda: time.time() * 1000 > then + 1)
        table = "CREATE TABLE note(id TEXT PRIMARY KEY, text TEXT);"
        content = database_bytes(tmp_path / "file.db", f"{table} INSERT INTO note VALUES('a', 'one')")
        file = import_file(server.http, content, "From a file")["project"]
        fork = server.http.post("/v1/projects", json={"name": "Fork", "from": {"project": file}}).json()["id"]
        # The last upload at shutdown has a time limit, which may be too short to start the backup process too.
        wait_for(lambda: backup_index(open_store(str(kept)), fork), 120)
        write_three_versions(server, fork)
    again = run("restore", tmp_path / "newest", "--backup", kept)
    assert again.exit_code == 0, again.output
    with ServerThread(tmp_path / "newest", backup=str(kept), backup_policy=FAST_BACKUP) as server:
        assert [len(texts(server, project)) for project in (one, file, fork)] == [3, 1, 4]
        wait_for(lambda: server.http.get("/readyz").json()["backup"]["waiting"] == 0)
        assert not server.http.get("/readyz").json()["backup"]["failing"]
    moment = datetime.fromtimestamp(then / 1000).isoformat()
    assert run("restore", tmp_path / "then", "--backup", kept, "--at", moment).exit_code == 0
    with ServerThread(tmp_path / "then") as server:
        assert [each["name"] for each in server.http.get("/v1/projects").json()["projects"]] == ["One"]
    assert run("restore", tmp_path / "then", "--backup", kept).exit_code == 1
