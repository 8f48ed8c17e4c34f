"""Snapshots that nodes of a cluster fetch from each other (SPEC K9)."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sharelite.replication import peer_snapshots
from tests.cluster.test_snapshot_copies import NO_AUTOMATIC_SNAPSHOTS
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.replicas import take_offline, texts, write
from tests.support.waiting import wait_for


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path, snapshots=NO_AUTOMATIC_SNAPSHOTS) as created:
        yield created


def publish_on_one_node(cluster: InProcessCluster, node: str) -> tuple[str, dict[str, Any], bytes]:
    """A project whose snapshot only one node has, with that node's description and the bytes."""
    project = cluster.project()
    write(cluster, "a", project, "one")
    texts(cluster, node, project, "?level=strict")
    snapshot = cluster[node].http.get(f"/v1/projects/{project}/snapshot").json()
    return project, snapshot, cluster[node].http.get(snapshot["url"]).content


def test_a_snapshot_url_works_at_every_node(cluster: InProcessCluster) -> None:  # K9
    project, snapshot, content = publish_on_one_node(cluster, "c")
    for node in "ab":
        assert not (cluster.folder / node / "projects" / project / "snapshots").exists()
        wait_for(lambda node=node: cluster[node].http.head(snapshot["url"]).status_code == 200)  # type: ignore[misc]
        answer = cluster[node].http.get(snapshot["url"])
        assert (answer.status_code, answer.headers["etag"]) == (200, f'"{snapshot["hash"]}"')
        assert answer.content == content
        part = cluster[node].http.get(snapshot["url"], headers={"range": "bytes=100-199"})
        assert (part.status_code, part.content) == (206, content[100:200])
        assert cluster[node].http.head(snapshot["url"]).headers["content-length"] == str(snapshot["size"])


def test_a_snapshot_that_no_node_serves_is_missing_or_unavailable(cluster: InProcessCluster) -> None:  # K9
    project, snapshot, _ = publish_on_one_node(cluster, "c")
    other = snapshot["url"].partition("?")[0].replace(snapshot["hash"], hashlib.sha256(b"").hexdigest())
    assert cluster["a"].http.get(other).status_code in (404, 410)
    for chunk in (cluster.folder / "c" / "chunks").iterdir():
        chunk.write_bytes(b"spoilt" + chunk.read_bytes())
    for node in "ab":
        for chunk in (cluster.folder / node / "chunks").glob("*"):
            chunk.unlink()
    assert cluster["a"].http.get(snapshot["url"]).status_code == 503


def test_a_request_waits_briefly_for_the_only_node_with_a_snapshot(
    cluster: InProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    # K9
    """Its URL was published, so a reader must not get a 404."""
    project, snapshot, content = publish_on_one_node(cluster, "c")
    wait_for(lambda: "c" in cluster.node("b").catalog.nodes)
    assert cluster["a"].http.get(snapshot["url"]).content == content
    take_offline(cluster, "c")
    wait_for(lambda: cluster.node("b").peer_snapshots.has_unreachable_nodes())
    answer = cluster["b"].http.get(snapshot["url"])
    assert (answer.status_code, answer.headers["retry-after"]) == (503, "2")
    assert cluster["a"].http.get(snapshot["url"]).content == content, "data that was already read stays available"
    monkeypatch.setattr(peer_snapshots, "WAIT_SECONDS", 0.0)
    assert cluster["b"].http.get(snapshot["url"]).status_code == 410
    newer = cluster["b"].http.get(f"/v1/projects/{project}/snapshot").json()
    assert cluster["b"].http.get(newer["url"]).content == content
    other = snapshot["url"].partition("?")[0].replace(snapshot["hash"], hashlib.sha256(b"").hexdigest())
    assert cluster["b"].http.get(other).json()["snapshot"]["version"] == newer["version"]
