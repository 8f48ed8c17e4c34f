"""Dropping the history of a project on a single server, with its backup (SPEC H14 to H17)."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sharelite.backup.backup_check import verify_restore
from sharelite.backup.garbage_collection import sweep
from sharelite.backup.project_restorer import Unrestorable, no_progress
from sharelite.backup.restore_all import restore_everything
from sharelite.catalog.data_verifier import Verifier
from sharelite.common.names import CATALOG_ID
from sharelite.config import BackupPolicy
from sharelite.storage.files import Files
from sharelite.storage.folder_store import open_store
from tests.http.test_merge import fork, merge, request_merge
from tests.support.backup_stores import backup_index, wait_for_backup
from tests.support.command_line import output_of
from tests.support.http_project import HttpProject, error
from tests.support.markers import files_with, is_erased, sweep_chunks
from tests.support.server_thread import TIMEOUT, ServerThread
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow

MARKER = "zq7marker"
BACKUP = BackupPolicy(quiet_seconds=0.05, max_lag_seconds=1.0, grace_seconds=0.0)
NOTES = "SELECT id, text FROM note ORDER BY id"


def contract(name: str = "text", **sql: Any) -> dict[str, Any]:
    text = {"type": "string", "maxLength": 300, "x-sql": {"fulltext": True, **sql}}
    row = {"type": "object", "properties": {"id": {"type": "string"}, name: text}}
    return {"type": "object", "properties": {"note": {"type": "array", "items": row}}}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    folder = tmp_path_factory.mktemp("dropped")
    with ServerThread(folder / "data", backup=str(folder / "backup"), backup_policy=BACKUP) as serving:
        yield serving


@pytest.fixture
def plan(server: ServerThread) -> HttpProject:
    """A project at version 4, whose note was `one`, `two` and `three`."""
    plan = HttpProject(server, contract())
    for text in ("one", "two", "three"):
        plan.do(["s", "note", ["a"], {"text": text}])
    return plan


def drop(server: ServerThread, plan: HttpProject, before: int | str) -> int:
    """Drop history, and wait until the server has erased it and the backup has followed. Returns the first version."""
    answer = plan.http.delete(f"{plan.at}/history", params={"before": before})
    assert answer.status_code == 200, answer.text
    first = int(answer.json()["first_version"])
    backup = open_store(str(server.app.settings.backup))
    wait_for(lambda: is_erased(server.app.settings.data, plan.id))
    wait_for(lambda: (index := backup_index(backup, plan.id)) and index.start and index.start.version == first)
    return first


def restore(server: ServerThread, plan: HttpProject, **body: Any) -> Any:
    return server.http.post("/v1/backup/restore", json={"project": plan.id, **body})


def test_dropped_values_leave_every_file_and_the_backup(server: ServerThread) -> None:  # H15
    data = server.app.settings.data
    backup = open_store(str(server.app.settings.backup))
    plan = HttpProject(server, contract())
    keys = [f"{number * 7919 % 400:03}" for number in range(400)]
    secret = keys[::2]
    plan.do(*[["i", "note", [key], {"text": (MARKER if key in secret else "kept") + " x" * 40}] for key in keys])
    plan.http.post(f"{plan.at}/versions", json={"name": MARKER}).raise_for_status()
    assert plan.get("search", text=MARKER)["rows"]
    wait_for_backup(backup, plan.id, 2, plan.get("snapshot", version=2)["version"])
    restore(server, plan, replace=True).raise_for_status()  # the backup keeps the former log
    plan.get("snapshot", version=2)
    plan.do(*[["d", "note", [key]] for key in secret], ["u", "note", [MARKER], {}], id=["a" * 32, 1], missing="skip")
    push = {"id": ["a" * 32, 2], "changes": [["u", "note", [MARKER], {"text": "x"}]]}
    assert MARKER in plan.http.post(f"{plan.at}/mutations", json=push).text
    wait_for_backup(backup, plan.id, 3, plan.get("snapshot", version=3)["version"])
    places = {name.split("/")[1] + Path(name).suffix for name in files_with(MARKER, data.parent)}
    assert {"chunks", "projects.gz", "projects.db"} <= places
    rows = plan.rows(NOTES)

    drop(server, plan, 3)

    wait_for_backup(backup, plan.id, 3, plan.get("snapshot", version=3)["version"])
    assert plan.rows(NOTES) == rows and len(plan.get("search", text="kept", limit=500)["rows"]) == 200
    stores = server.app.state.backend.services.catalog.snapshot_stores
    stores.sweep()
    assert stores.has_garbage, "the chunks are too young, so the server must sweep again"
    sweep_chunks(stores, data)
    wait_for(lambda: sweep(backup, BACKUP))
    assert files_with(MARKER, data.parent) == []
    assert error(plan.http.post(f"{plan.at}/mutations", json=push))[1] == "not_found"


def test_an_outcome_still_names_its_skipped_operations(server: ServerThread, plan: HttpProject) -> None:  # H16
    changes = [["u", "note", [key], {"text": "four"}] for key in ("a", "gone")]
    push = {"id": ["a" * 32, 1], "changes": changes, "missing": "skip"}
    plan.http.post(f"{plan.at}/mutations", json=push).raise_for_status()
    drop(server, plan, plan.do(["d", "note", ["a"]]))
    assert plan.http.post(f"{plan.at}/mutations", json=push).json() == {"version": 5, "skipped": [1]}


def test_the_history_begins_at_the_version_that_is_kept(server: ServerThread, plan: HttpProject) -> None:  # H14
    for name, version in (("old", 2), ("kept", 3)):
        plan.http.post(f"{plan.at}/versions", json={"name": name, "version": version}).raise_for_status()
    assert plan.get("history")["first_version"] == 1
    assert drop(server, plan, "kept") == drop(server, plan, 2) == 3
    page = plan.get("history")
    assert ([each["v"] for each in page["commits"]], page["next"], page["first_version"]) == ([4], None, 3)
    assert [each["name"] for each in plan.get("versions")["versions"]] == ["kept"]
    assert len(plan.get("diff", **{"from": 3})["rows"]) == 1
    assert len(plan.http.get(f"{plan.at}/export?format=ndjson").raise_for_status().text.splitlines()) == 1
    assert fork(server, plan, 3).rows(NOTES) == [["a", "two"]]
    assert plan.rollback("kept")["version"] == 5 and plan.rows(NOTES) == [["a", "two"]]


def test_requests_that_need_a_dropped_version_say_so(server: ServerThread, plan: HttpProject) -> None:  # H14, H8
    early = fork(server, plan, 2)
    late = fork(server, plan, 3)
    url = plan.get("snapshot", version=2)["url"]
    drop(server, plan, 3)
    answers = [
        plan.http.get(f"{plan.at}/diff?from=2"),
        plan.http.get(f"{plan.at}/db?version=2"),
        plan.http.post(f"{plan.at}/sql", json={"statements": [NOTES], "at": 2}),
        plan.http.post(f"{plan.at}/rollback", json={"to": 2}),
        plan.http.post(f"{plan.at}/versions", json={"name": "late", "version": 2}),
        plan.http.post("/v1/projects", json={"name": "too late", "from": {"project": plan.id, "version": 2}}),
        request_merge(plan, early),
    ]
    for answer in answers:
        assert error(answer) == (410, "version_gone") and "dropped" in answer.text, answer.url
    assert plan.http.get(str(plan.http.base_url.join(f"{plan.at}/snapshot").join(url))).status_code == 410
    assert early.rows(NOTES) == [["a", "one"]]
    late.do(["i", "note", ["b"], {"text": "merged"}])
    assert merge(plan, late)["changed"]


def test_a_fork_can_be_merged_while_the_history_since_its_last_merge_is_kept(
    server: ServerThread, plan: HttpProject
) -> None:  # H22
    other = fork(server, plan)
    merged = other.do(["i", "note", ["b"], {"text": "first"}])
    before_merge = plan.do(["u", "note", ["a"], {"text": "here"}])
    merge(plan, other)
    plan.do(["u", "note", ["b"], {"text": "changed here"}])
    drop(server, plan, before_merge)
    drop(server, other, merged)
    other.do(["i", "note", ["c"], {"text": "second"}])
    merge(plan, other)
    assert plan.rows(NOTES) == [["a", "here"], ["b", "changed here"], ["c", "second"]]

    drop(server, other, other.do(["d", "note", ["c"]]))
    for refused in (request_merge(plan, other), request_merge(other, plan)):
        assert error(refused) == (410, "version_gone")
        assert "retention period" in refused.text and "export and import" in refused.text


@pytest.mark.parametrize(("before", "code"), [("5", "version_gone"), ("0", "version_gone"), ("unknown", "not_found")])
def test_an_unknown_version_drops_nothing(plan: HttpProject, before: str, code: str) -> None:  # H14
    assert error(plan.http.delete(f"{plan.at}/history", params={"before": before}))[1] == code
    assert plan.get("history")["first_version"] == 1


def test_editors_keep_their_edits(server: ServerThread, plan: HttpProject) -> None:  # H16
    old = plan.get("contract")["hash"]
    sent = {"id": ["b" * 32, 1], "contract": old}
    version = plan.do(["i", "note", ["b"], {"text": "sent"}], **sent)
    plan.follow(contract("words", renamedFrom="text"))
    with server.open(plan.id) as editor:
        cursor = {"cursor": editor.welcome["version"], "digest": editor.welcome["digest"]}
        drop(server, plan, version + 1)
        editor.push("c", words="open")
        assert editor.receive()["type"] == "commits"
    with server.open(plan.id, **cursor) as current, server.open(plan.id, cursor=version) as behind:
        assert current.receive()["type"] == "commits" and behind.receive()["type"] == "reset"
    assert plan.do(["i", "note", ["b"], {"text": "sent"}], **sent) == version
    plan.do(["u", "note", ["a"], {"text": "offline"}], id=["b" * 32, 2], contract=old)
    assert plan.rows("SELECT words FROM note ORDER BY id") == [["offline"], ["sent"], ["open"]]


def test_the_backup_restores_the_versions_that_are_kept(server: ServerThread, plan: HttpProject) -> None:  # H17
    too_early = plan.get("history")["commits"][-1]["at"]
    edit = ["i", "note", ["b"], {"text": "later"}]
    plan.do(edit, id=["c" * 32, 1])
    drop(server, plan, 3)
    for point in ({"version": 2}, {"at": too_early}):
        refused = restore(server, plan, name=server.new_name(), **point)
        assert error(refused)[1] == "unrestorable" and "can be restored is 3" in refused.text
    restore(server, plan, version=3, replace=True).raise_for_status()
    assert plan.rows(NOTES) == [["a", "two"]] and plan.get("history")["first_version"] == 3
    assert plan.do(edit, id=["c" * 32, 1]) == 4, "the restored log does not know later mutations"
    wait_for(lambda: restore(server, plan, version=4, replace=True).status_code == 200)
    assert plan.rows(NOTES) == [["a", "two"], ["b", "later"]]


def test_the_rows_are_rebuilt_from_what_remains(tmp_path: Path) -> None:  # H14, L5, L10
    with ServerThread(tmp_path) as server:
        plan = HttpProject(server, contract())
        for text in ("one", "two", "three"):
            plan.do(["s", "note", [text], {"text": text}])
        printed = output_of("history", "--url", server.url, "drop", plan.id, "--before", 3, "--yes")
        assert printed == "the history begins at version 3\n"
        wait_for(lambda: is_erased(tmp_path, plan.id))
        rows = plan.rows(NOTES)
    assert Verifier(tmp_path, lambda *_: None).run(replay=True) == []
    for path in (tmp_path / "projects" / plan.id).glob("data.db*"):
        path.unlink()
    with ServerThread(tmp_path) as server:
        assert HttpProject.existing(server, plan.id).rows(NOTES) == rows


def test_everything_is_restored_after_the_catalog_dropped_its_history(tmp_path: Path) -> None:  # H17, H20
    address = str(tmp_path / "backup")
    backup = open_store(address)
    with ServerThread(tmp_path / "data", backup=address, backup_policy=BACKUP) as server:
        too_early = time.time_ns() // 1_000_000 - 1
        plan = HttpProject(server, contract())
        plan.do(["i", "note", ["a"], {"text": "one"}])
        own = server.app.state.backend.services.catalog.own
        asyncio.run_coroutine_threadsafe(own.history.drop(own.version), server.loop).result(TIMEOUT)
        wait_for(lambda: (index := backup_index(backup, CATALOG_ID)) and index.start)
        wait_for_backup(backup, plan.id, 2)
    with pytest.raises(Unrestorable, match="history was dropped"):
        restore_everything(backup, Files(), tmp_path / "early", too_early, no_progress)
    restore_everything(backup, Files(), tmp_path / "restored", None, no_progress)
    with ServerThread(tmp_path / "restored", backup=address, backup_policy=BACKUP) as server:
        restored = HttpProject.existing(server, plan.id)
        wait_for_backup(backup, plan.id, restored.do(["i", "note", ["b"], {}]))
        assert restored.rows(NOTES) == [["a", "one"], ["b", None]]


def test_restoring_everything_to_a_dropped_time_gives_the_oldest_version(tmp_path: Path) -> None:  # H17
    address = str(tmp_path / "backup")
    with ServerThread(tmp_path / "data", backup=address, backup_policy=BACKUP) as server:
        plan = HttpProject(server, contract())
        then = time.time_ns() // 1_000_000
        wait_for(lambda: time.time_ns() // 1_000_000 > then)
        for text in ("one", "two", "three"):
            plan.do(["s", "note", ["a"], {"text": text}])
        drop(server, plan, 3)
    (outcome,) = restore_everything(open_store(address), Files(), tmp_path / "restored", then, no_progress)
    assert (outcome.problem, outcome.version, outcome.is_later) == ("", 3, True)
    with ServerThread(tmp_path / "restored") as server:
        assert HttpProject.existing(server, plan.id).rows(NOTES) == [["a", "two"]]


def test_the_backup_keeps_the_newest_base_when_it_is_swept(
    server: ServerThread, plan: HttpProject, tmp_path: Path
) -> None:  # H17
    backup = open_store(str(server.app.settings.backup))
    drop(server, plan, 2)
    drop(server, plan, 3)
    wait_for(lambda: sweep(backup, BACKUP))
    index = backup_index(backup, plan.id)
    assert index is not None and verify_restore(backup, index, tmp_path, no_progress) == []
    restore(server, plan, version=3, replace=True).raise_for_status()
    assert plan.rows(NOTES) == [["a", "two"]]
