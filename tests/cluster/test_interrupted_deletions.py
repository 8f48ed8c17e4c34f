"""A deletion that its leader could not complete is completed by the next one (SPEC L11)."""

from __future__ import annotations

from pathlib import Path

import pytest

from sharelite.catalog.project_folders import ProjectFolders
from tests.support.in_process_cluster import in_process_cluster
from tests.support.replicas import take_offline, write
from tests.support.waiting import wait_for


def test_the_next_leader_deletes_a_project_with_changes_that_it_has_not_applied(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # L11
    with in_process_cluster(tmp_path) as cluster:
        project = cluster.project()
        write(cluster, "a", project, "one")
        (leader,) = [node for node in "abc" if cluster.node(node).leading]
        with monkeypatch.context() as patched:
            patched.setattr(ProjectFolders, "remove", _fail)
            assert cluster[leader].http.delete(f"/v1/projects/{project}").status_code >= 500
        others = [node for node in "abc" if node != leader]
        for node in others:  # a change that arrived just before the deletion, and was not applied
            queue = cluster.node(node).cluster.apply_queue(project)
            monkeypatch.setattr(queue, "peek", lambda: b"change")
        take_offline(cluster, leader)
        for node in others:
            wait_for(lambda node=node: cluster.node(node).catalog.projects.get_any(project) is None)  # type: ignore[misc]
        wait_for(lambda: all(not (tmp_path / node / "projects" / project).exists() for node in others))


def _fail(self: ProjectFolders, project: str) -> None:
    raise OSError("the disk does not respond")
