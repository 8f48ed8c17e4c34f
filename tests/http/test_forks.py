"""Forks: a project that continues from a version of another one, and does not depend on it (SPEC H)."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sharelite.access.auth import Identity
from sharelite.app import create_app
from sharelite.catalog.data_verifier import Verifier
from sharelite.config import BackupPolicy
from sharelite.storage.folder_store import open_store
from sharelite.storage.snapshots import chunk_store
from tests.support.backup_stores import wait_for_backup
from tests.support.http_project import HttpProject, error
from tests.support.server_thread import ServerThread

pytestmark = [pytest.mark.slow, pytest.mark.portable]

NOTES = "SELECT id, text FROM note ORDER BY id"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("forks") / "data") as serving:
        yield serving


def fork(server: ServerThread, plan: HttpProject, **origin: Any) -> HttpProject:
    """Fork a project."""
    body = {"name": server.new_name(), "from": {"project": plan.id, **origin}}
    created = server.http.post("/v1/projects", json=body)
    assert created.status_code == 201, created.text
    return HttpProject.existing(server, created.json()["id"])


def test_a_fork_starts_with_a_whole_version_and_is_independent(server: ServerThread) -> None:  # H8
    plan = HttpProject(server)
    first = plan.do(["i", "note", ["a"], {"text": "one", "size": 2.5}], ["u", "scene", [1], {"title": "then"}])
    plan.do(["u", "note", ["a"], {"text": "two"}])
    other = fork(server, plan, version=first)
    assert other.rows(NOTES) == [["a", "one"]] and other.rows("SELECT title FROM scene") == [["then"]]
    assert other.get("snapshot")["epoch"] != plan.get("snapshot")["epoch"]
    assert [commit["kind"] for commit in other.get("history")["commits"]] == ["import"]
    assert other.do(["u", "note", ["a"], {"text": "three"}]) == 2
    assert (plan.rows(NOTES), other.rows(NOTES)) == ([["a", "two"]], [["a", "three"]])
    other.rollback(1)
    again = fork(server, other)
    assert again.rows(NOTES) == [["a", "one"]], "a fork of a fork"
    plan.http.post(f"{plan.at}/versions", json={"name": "named", "version": first})
    assert fork(server, plan, version="named").rows(NOTES) == [["a", "one"]]


def test_a_fork_survives_the_deletion_of_its_origin(
    server: ServerThread, monkeypatch: pytest.MonkeyPatch
) -> None:  # H8
    plan = HttpProject(server)
    plan.do(*[["i", "note", [str(i)], {"text": str(i)}] for i in range(3000)])
    kept = fork(server, plan)
    opened = fork(server, plan)
    opened.rows(NOTES)
    assert plan.http.delete(plan.at).status_code == 204
    monkeypatch.setattr(chunk_store, "YOUNG_SECONDS", -1e9)
    server.app.state.backend.catalog.snapshot_stores.sweep()
    for each in (kept, opened):
        assert len(each.rows(NOTES)) == 3000
        assert each.http.get(f"{each.at}/db").status_code == 200


def test_an_unopened_fork_uses_no_disk_space(server: ServerThread) -> None:
    plan = HttpProject(server)
    for start in range(0, 20_000, 5000):
        plan.do(
            *[["i", "note", [str(i)], {"text": f"note {i}"[:20], "any": "x" * 100}] for i in range(start, start + 5000)]
        )
    plan.http.head(f"{plan.at}/db")
    data = server.app.settings.data
    before = disk_usage(data / "chunks")
    body = {"name": server.new_name(), "from": {"project": plan.id}}
    created = server.http.post("/v1/projects", json=body).json()
    assert created["size"] == plan.get("snapshot")["size"] > 3_000_000
    assert disk_usage(data / "chunks") - before <= 2 * 65536
    assert disk_usage(data / "projects" / created["id"]) < 200_000


def disk_usage(folder: Path) -> int:
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


def test_a_fork_can_be_backed_up_restored_and_verified(tmp_path: Path) -> None:  # H8
    data = tmp_path / "data"
    kept = str(tmp_path / "kept")
    with ServerThread(data, backup=kept, backup_policy=BackupPolicy(quiet_seconds=0.05, max_lag_seconds=1.0)) as server:
        plan = HttpProject(server)
        first = plan.do(["i", "note", ["a"], {"text": "one"}])
        plan.do(["d", "note", ["a"]])
        other = fork(server, plan, version=first)
        wait_for_backup(open_store(kept), other.id, 1)
        assert other.do(["i", "note", ["b"], {}]) == 2
        wait_for_backup(open_store(kept), other.id, 2)
        plan.http.delete(plan.at)
        created = server.http.post("/v1/backup/restore", json={"project": other.id, "name": "again"})
        assert created.status_code == 201, created.text
        again = HttpProject.existing(server, created.json()["id"])
        assert again.rows(NOTES) == other.rows(NOTES) == [["a", "one"], ["b", None]]
        assert again.get("snapshot", version=1)["version"] == 1
    assert Verifier(data, lambda what, steps: None).run(replay=True) == []


def test_forking_requires_read_access_and_the_right_to_create_projects(tmp_path: Path) -> None:  # H8
    users = {"ann": Identity("ann", admin=True), "ben": Identity("ben", {"default": "member"}), "eve": Identity("eve")}

    async def login(token: str | None, request: Any) -> Identity | None:
        return users.get(token or "")

    with ServerThread(tmp_path / "data", create_app(tmp_path / "data", authenticate=login), token="ann") as server:
        created = {
            name: server.http.post("/v1/projects", json={"name": name}).json()["id"] for name in ("shown", "hidden")
        }

        for user in ("ben", "eve"):
            server.http.put(f"/v1/projects/{created['shown']}/members/{user}", json={"role": "reader"})

        def tried(user: str, origin: str, name: str) -> Any:
            body = {"name": name, "from": {"project": created[origin]}}
            return server.http.post("/v1/projects", json=body, headers={"authorization": f"Bearer {user}"})

        assert tried("ben", "shown", "mine-1").status_code == 201
        assert error(tried("ben", "hidden", "mine-2")) == (404, "not_found")
        assert error(tried("eve", "shown", "eve's")) == (403, "forbidden")
