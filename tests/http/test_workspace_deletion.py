"""Deleting a workspace removes everything in it, and nothing else."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import httpx
import pytest

from sharelite.catalog import workspace_deletion
from sharelite.catalog.project_folders import ProjectFolders
from tests.support.http_project import error
from tests.support.in_process_cluster import in_process_cluster
from tests.support.server_thread import NOTES, ServerThread
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow

ACME = "/v1/workspaces/acme"


def create(server: ServerThread, workspace: str = "acme", **body: Any) -> httpx.Response:
    return server.http.post(f"/v1/workspaces/{workspace}/projects", json={"contract": NOTES, **body})


def workspaces(server: ServerThread) -> list[str]:
    return [each["name"] for each in server.http.get("/v1/workspaces").json()["workspaces"]]


def folders(path: Path) -> list[str]:
    return [each.name for each in path.iterdir() if each.is_dir()]


def fail_removal(patched: pytest.MonkeyPatch) -> None:
    def fail(self: ProjectFolders, project: str) -> None:
        raise OSError("the disk does not respond")

    patched.setattr(ProjectFolders, "remove", fail)
    patched.setattr(workspace_deletion, "WAIT_SECONDS", 0.2)


def test_a_workspace_is_deleted_with_everything_in_it(tmp_path: Path) -> None:  # L17
    with ServerThread(tmp_path) as server:
        plan, *_ = [create(server, name=f"Plan {n}").json()["id"] for n in range(workspace_deletion.STEP_PROJECTS + 1)]
        other = create(server, "other").json()["id"]
        server.http.put(f"/v1/projects/{plan}/members/ann", json={"role": "editor"}).raise_for_status()
        server.http.post(f"/v1/projects/{plan}/links", json={"role": "reader"}).raise_for_status()
        server.http.patch(ACME, json={"retention_days": 7}).raise_for_status()
        server.http.post(f"{ACME}/imports", json={"name": "File", "size": 512}).raise_for_status()

        with server.open(plan) as ws:
            assert server.http.delete(ACME).status_code == 204
            assert ws.receive()["type"] == "goodbye"

        assert (workspaces(server), folders(tmp_path / "projects")) == (["other"], [other])
        assert server.http.get(ACME).json()["retention_days"] is None
        wait_for(lambda: not folders(tmp_path / "imports"))
        assert server.http.get("/v1/imports").json()["imports"] == []
        assert server.http.delete(ACME).status_code == 204
        assert create(server, name="Plan 0").status_code == 201


def test_a_restart_continues_the_deletion_of_a_workspace(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # L17
    with ServerThread(tmp_path) as server, monkeypatch.context() as patched:
        for _ in range(workspace_deletion.STEP_PROJECTS + 1):
            create(server).raise_for_status()
        fail_removal(patched)
        assert error(server.http.delete(ACME)) == (503, "unavailable")
        assert error(create(server)) == (409, "conflict")
        assert error(server.http.post(f"{ACME}/imports", json={"size": 512})) == (409, "conflict")
        server.stop()
    with ServerThread(tmp_path) as server:
        wait_for(lambda: not workspaces(server))
        assert not folders(tmp_path / "projects")


def test_the_next_leader_continues_the_deletion_of_a_workspace(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # L17
    with in_process_cluster(tmp_path) as cluster:
        (leader,) = [node for node in "abc" if cluster.node(node).leading]
        others = [node for node in "abc" if node != leader]
        create(cluster[leader]).raise_for_status()
        with monkeypatch.context() as patched:
            fail_removal(patched)
            assert error(cluster[leader].http.delete(ACME)) == (503, "unavailable")
            cluster[leader].stop()
            patched.undo()
        wait_for(lambda: all(cluster.node(node).catalog.workspaces.page("", 1) == [] for node in others))
        cluster.start(leader)
        wait_for(lambda: not any(list((tmp_path / node).glob("projects/*")) for node in "abc"))
