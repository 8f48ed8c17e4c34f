"""If no two nodes have the same state of a project, an operator chooses one (SPEC K72)."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from sharelite.__main__ import sharelite
from sharelite.cli.cluster import describe_losses
from sharelite.cli.command_failed import CommandFailed
from sharelite.replication import divergence
from tests.cluster.test_catch_up import assert_same_everywhere, restart_wiped
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.pipeline_internals import PipelineInternals
from tests.support.replicas import open_project, texts, wait_until_repaired, write
from tests.support.waiting import wait_for


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[InProcessCluster]:
    monkeypatch.setattr(divergence, "RETRY_SECONDS", 0.1)
    with in_process_cluster(tmp_path) as created:
        yield created


def choose(cluster: InProcessCluster, project: str, node: str, answer: str) -> Result:
    """The result of `sharelite cluster choose`, sent to node b."""
    arguments = ("cluster", "--url", cluster["b"].url, "choose", project, node)
    return CliRunner().invoke(sharelite, arguments, input=answer)


def wait_until_equal(cluster: InProcessCluster, project: str) -> None:
    """Wait until all nodes are up to date and have the same state."""
    path = f"/v1/projects/{project}/commits?level=strict"
    for node in "abc":
        wait_for(lambda node=node: cluster[node].http.get(path).status_code == 200)  # type: ignore[misc]
    for node in "abc":
        wait_until_repaired(cluster, node, project)


def test_a_replica_with_unlogged_changes_can_be_chosen(cluster: InProcessCluster) -> None:  # K72
    """A bit flips in a row at the leader, which then changes that row: the other nodes cannot apply the change."""
    project = cluster.project()
    write(cluster, "a", project, "one")
    (leader,) = [node for node in "abc" if cluster.node(node).cluster.leading]
    for node in "abc":
        texts(cluster, node, project, "?level=strict")
    PipelineInternals(cluster.run(leader, open_project(cluster, leader, project))).rows.execute(
        "UPDATE note SET text='bad' WHERE text='one'"
    )
    changes = {"changes": [["u", "note", ["n"], {"text": "two"}]]}
    assert cluster[leader].http.post(f"/v1/projects/{project}/mutations", json=changes).json() == {"version": 3}
    for node in "abc":
        wait_for(lambda node=node: cluster.node(node).divergence.withdrawn_count == 1)  # type: ignore[misc]
    result = choose(cluster, project, leader, "n\n")
    assert result.exit_code == 1 and "update of note" in result.output and "Lost: other differences" in result.output
    assert cluster["c"].http.get(f"/v1/projects/{project}/commits").status_code == 503
    assert choose(cluster, project, leader, "y\n").exit_code == 0
    wait_until_equal(cluster, project)
    assert write(cluster, "c", project, "three", row="k", counter=2) == 4
    restart_wiped(cluster, "c")
    wait_until_equal(cluster, project)
    assert_same_everywhere(cluster, project)
    assert b"two" in cluster["c"].http.get(f"/v1/projects/{project}/db").content


def test_choosing_a_replica_shows_the_lost_commits() -> None:  # K72
    def held(node: str, version: int, rows: str, rows_seq: int = 9) -> dict[str, Any]:
        return {"node": node, "replica": {"version": version, "seq": 9, "log": "l", "rows": rows, "rows_seq": rows_seq}}

    found = [held("a", 5, "x", 8), held("b", 7, "x"), held("c", 5, "y"), {"node": "d", "replica": None}]
    one, other, entry = describe_losses(found, "a")
    assert "versions 6 to 7 of node b" in one and "node c" in other and "entries 9 to 9" in entry
    assert describe_losses(found[1:], "b") == ["Lost: other differences on node c."]
    with pytest.raises(CommandFailed, match="choose from a, b, c"):
        describe_losses(found, "d")
