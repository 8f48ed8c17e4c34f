"""All nodes of a cluster create identical snapshots, and a node with different bytes is detected (SPEC K76, K77)."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import apsw
import pytest

from sharelite.cluster.apply_queue import ApplyQueue
from sharelite.cluster.replica_vote import ReplicaVote, vote
from sharelite.config import SnapshotPolicy
from sharelite.project.snapshot_publisher import NotPublished, PinnedVersion, SnapshotAgreement
from sharelite.storage.checksums import PAGE_SIZE, PAYLOAD_BYTES, write_checksum
from sharelite.storage.snapshots.manifest import CHUNK, Snapshot
from sharelite.sync.log_entry import LogEntry, Published
from tests.cluster.test_divergence import verdict
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.memory_cluster import MemoryCluster
from tests.support.pipeline_internals import PipelineInternals
from tests.support.replicas import open_project, texts, wait_until_repaired, write
from tests.support.waiting import wait_for
from tests.support.write_pipelines import databases, new_pipeline, publisher

#: The row fills a page except for its last bytes, which are unused.
LONG = "x" * 4100
#: Create snapshots only on request.
NO_AUTOMATIC_SNAPSHOTS = SnapshotPolicy(quiet_seconds=1e6, min_interval_seconds=1e6, max_lag_seconds=1e6)


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path, snapshots=NO_AUTOMATIC_SNAPSHOTS) as created:
        yield created


def leader(cluster: InProcessCluster) -> str:
    (found,) = [node for node in "abc" if cluster.node(node).cluster.leading]
    return found


def followers(cluster: InProcessCluster) -> list[str]:
    return [node for node in "abc" if node != leader(cluster)]


def long_row_project(cluster: InProcessCluster) -> str:
    """A project with the long row, on every node."""
    project = cluster.project()
    write(cluster, "a", project, LONG, row="long")
    for node in "abc":
        texts(cluster, node, project, "?level=strict")
    return project


def flip(cluster: InProcessCluster, node: str, project: str) -> None:
    """Flip an unused bit in the database of a running node, as another build of SQLite might have written it."""

    async def checkpoint() -> None:
        found = await open_project(cluster, node, project)
        async with found.exclusive():
            await found.run_exclusive(PipelineInternals(found).pipeline.checkpoint)

    cluster.run(node, checkpoint())
    path = cluster.folder / node / "projects" / project / "data.db"
    content = bytearray(path.read_bytes())
    (place,) = [end for end in range(PAGE_SIZE, len(content) + 1, PAGE_SIZE) if _tail(content, end)]
    write_page(path, place, 1)
    connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READONLY)
    assert connection.pragma("integrity_check") == "ok"
    connection.close()


def write_page(path: Path, end: int, bit: int) -> None:
    """Flip a bit at the end of the page that ends at `end`, and update the page's checksum."""
    with path.open("r+b") as file:
        file.seek(end - PAGE_SIZE)
        page = bytearray(file.read(PAGE_SIZE))
        page[PAYLOAD_BYTES - 1] ^= bit
        write_checksum(page)
        file.seek(end - PAGE_SIZE)
        file.write(page)


def _tail(content: bytearray, end: int) -> bool:
    """Whether a page has the end of the long text, and unused bytes at its own end."""
    page = content[end - PAGE_SIZE : end]
    return page[4:1004] == b"x" * 1000 and page[PAYLOAD_BYTES - 100 : PAYLOAD_BYTES] == bytes(100)


def snapshot(cluster: InProcessCluster, node: str, project: str) -> dict[str, Any]:
    answer = cluster[node].http.get(f"/v1/projects/{project}/snapshot")
    assert answer.status_code == 200, answer.text
    found: dict[str, Any] = answer.json()
    return found


def publish(cluster: InProcessCluster, project: str) -> int:
    return cluster[leader(cluster)].http.get(f"/v1/projects/{project}/db").status_code


def assert_same_snapshot(cluster: InProcessCluster, project: str, text: str) -> None:
    """Every node has the same newest snapshot, with the right hash and content."""
    wait_for(lambda: len({str(snapshot(cluster, node, project)) for node in "abc"}) == 1)
    described = snapshot(cluster, "a", project)
    for node in "abc":
        content = cluster[node].http.get(described["url"]).content
        pieces = [hashlib.sha256(content[at : at + CHUNK]).digest() for at in range(0, len(content), CHUNK)]
        assert hashlib.sha256(b"".join(pieces)).hexdigest() == described["hash"]
        rows = apsw.Connection(":memory:")
        rows.deserialize("main", content)
        assert text in [row[0] for row in rows.execute("SELECT text FROM note")]


def test_a_published_snapshot_has_the_same_url_on_every_node(
    cluster: InProcessCluster,
) -> None:  # K76, I2
    project = long_row_project(cluster)
    for number, text in enumerate(("one", "two")):
        write(cluster, "b", project, text, row="n", counter=number + 2)
        assert publish(cluster, project) == 200
        assert_same_snapshot(cluster, project, text)
    for node in "abc":
        assert len(list((cluster.folder / node / "projects" / project / "snapshots").glob("*-*"))) == 2


def test_a_follower_with_a_different_byte_fetches_the_project_again(cluster: InProcessCluster) -> None:  # K76, K71
    project = long_row_project(cluster)
    node = followers(cluster)[0]
    flip(cluster, node, project)
    write(cluster, "a", project, "one", row="n", counter=2)
    assert publish(cluster, project) == 200
    wait_for(lambda: (cluster.folder / node / "projects" / project / "log.db.diverged").exists())
    wait_until_repaired(cluster, node, project)
    write(cluster, "a", project, "two", row="n", counter=3)
    assert publish(cluster, project) == 200
    assert_same_snapshot(cluster, project, "two")


def test_a_snapshot_reveals_a_damaged_page_of_a_follower(cluster: InProcessCluster) -> None:  # K84, L213
    project = long_row_project(cluster)
    node = followers(cluster)[0]
    flip(cluster, node, project)
    path = cluster.folder / node / "projects" / project / "data.db"
    with path.open("r+b") as file:  # without updating the checksum
        file.seek(path.read_bytes().index(b"x" * 1000))
        file.write(b"@")
    write(cluster, "a", project, "one", row="n", counter=2)
    assert publish(cluster, project) == 200
    wait_for(lambda: (cluster.folder / node / "projects" / project / "log.db.diverged").exists())
    wait_until_repaired(cluster, node, project)
    write(cluster, "a", project, "two", row="n", counter=3)
    assert publish(cluster, project) == 200
    assert_same_snapshot(cluster, project, "two")


def test_a_leader_with_a_different_byte_publishes_no_snapshot(cluster: InProcessCluster) -> None:  # K76, K71
    project = long_row_project(cluster)
    node = leader(cluster)
    flip(cluster, node, project)
    write(cluster, "a", project, "one", row="n", counter=2)
    assert publish(cluster, project) == 503
    wait_for(lambda: (cluster.folder / node / "projects" / project / "log.db.diverged").exists())
    wait_until_repaired(cluster, node, project)
    wait_for(lambda: publish(cluster, project) == 200)
    assert_same_snapshot(cluster, project, "one")


def test_nodes_rebuild_their_files_if_no_two_are_identical(cluster: InProcessCluster) -> None:  # K77
    project = long_row_project(cluster)
    one, other = followers(cluster)
    flip(cluster, one, project)
    flip(cluster, other, project)
    path = cluster.folder / other / "projects" / project / "data.db"
    write_page(path, path.stat().st_size, 2)  # not the bit that differs on the first node
    write(cluster, "a", project, "one", row="n", counter=2)
    publish(cluster, project)
    wait_for(lambda: publish(cluster, project) == 200)
    assert_same_snapshot(cluster, project, "one")
    assert not list(cluster.folder.glob(f"*/projects/{project}/*.diverged"))


def test_snapshots_of_another_sqlite_build_are_not_compared(cluster: InProcessCluster) -> None:  # K77
    project = long_row_project(cluster)
    node = followers(cluster)[0]
    flip(cluster, node, project)
    found = cluster.run(node, open_project(cluster, node, project))
    found.snapshots._publisher.sqlite_build = bytes(8)
    write(cluster, "a", project, "one", row="n", counter=2)
    assert publish(cluster, project) == 200
    newest = snapshot(cluster, leader(cluster), project)
    wait_for(lambda: snapshot(cluster, node, project)["version"] == newest["version"])
    assert snapshot(cluster, node, project)["hash"] != newest["hash"]
    assert cluster[node].http.get(newest["url"]).status_code == 200
    assert not list(cluster.folder.glob(f"*/projects/{project}/*.diverged"))


def test_snapshots_are_compared_only_between_equal_builds() -> None:  # K77
    one = b"build--1" + b"x"
    two = b"build--1" + b"y"
    other = b"build--2" + b"y"
    rows = {7: b"rows"}
    assert verdict(rows | {-5: one}, rows | {-5: two}, rows | {-5: two}, seq=-5) == "differs"
    assert verdict(rows | {-5: one}, rows | {-5: other}, rows | {-5: two}, seq=-5) == "agrees"
    assert vote("a", dict(zip("abc", [rows | {-5: one}, rows | {-5: two}, rows], strict=True)), 3, -5).result == (
        "undecided"
    )


def test_the_newest_snapshot_is_compared() -> None:  # K76
    x = b"build--1x"
    y = b"build--1y"
    digests = [{9: b"r", -5: y, -7: y}, {9: b"r", -5: x, -7: x}, {9: b"r", -7: x}]
    assert vote("a", dict(zip("abc", digests, strict=True)), 3, -5) == ReplicaVote("differs", frozenset("bc"))
    assert verdict({9: b"r"}, {9: b"r", -7: x}, {9: b"r", -7: x}, seq=-7) == "agrees"


def test_followers_retain_as_many_snapshots_as_the_leader(cluster: InProcessCluster) -> None:  # I11, K76
    project = long_row_project(cluster)
    for number in range(3):
        write(cluster, "b", project, str(number), row="n", counter=number + 2)
        assert publish(cluster, project) == 200
        assert_same_snapshot(cluster, project, str(number))
    for node in "abc":
        snapshot_stores = cluster.node(node).catalog.snapshot_stores
        cluster.node(node).catalog.retire_old_snapshots(
            SnapshotPolicy(keep_unread_seconds=0, keep_read_seconds=0), True
        )
        assert [name.version for name in snapshot_stores.of(project).names()] == [5]
    assert_same_snapshot(cluster, project, "2")


def test_a_node_that_cannot_create_snapshots_does_not_delay_others(cluster: InProcessCluster) -> None:  # K77
    project = long_row_project(cluster)
    for node in followers(cluster):
        found = cluster.run(node, open_project(cluster, node, project))
        found.snapshots._publisher.build_snapshot = full_disk
    write(cluster, "a", project, "one", row="n", counter=2)
    assert publish(cluster, project) == 200
    newest = snapshot(cluster, leader(cluster), project)
    for node in "abc":
        assert cluster[node].http.get(newest["url"]).status_code == 200
    assert not list(cluster.folder.glob(f"*/projects/{project}/*.diverged"))


def full_disk(pinned: PinnedVersion) -> Snapshot:
    raise NotPublished("the disk is full")


def apply_queue() -> ApplyQueue:
    return MemoryCluster("a").replicator("a").apply_queue("p")


def test_a_snapshot_staged_before_a_restart_can_be_published(tmp_path: Path) -> None:  # K76, I14
    files = databases(tmp_path)
    pipeline = new_pipeline(tmp_path, files=files)
    created = publisher(pipeline, files, tmp_path)
    pinned = created.prepare()
    created.begin(pinned)
    staged = created.build_snapshot(pinned)
    pinned.close()
    announced = Published(pinned.seq, pinned.version, staged.hash, created.sqlite_build)
    again = publisher(pipeline, files, tmp_path, in_cluster=True)
    again.recover()
    SnapshotAgreement(again, apply_queue()).handle_entry(
        LogEntry(pinned.seq + 1, pinned.version, 0, kind="published", snapshot=announced)
    )
    assert [name.hash for name in publisher(pipeline, files, tmp_path).snapshots.names()] == [staged.hash]
    pipeline.close()


def test_a_new_snapshot_request_keeps_the_pending_one(tmp_path: Path) -> None:  # K76
    files = databases(tmp_path)
    pipeline = new_pipeline(tmp_path, files=files)
    node = publisher(pipeline, files, tmp_path, in_cluster=True)
    agreement = SnapshotAgreement(node, apply_queue())
    with closing(node.prepare()) as pinned:
        node.begin(pinned)
        agreement.stage(pinned, (snapshot := node.build_snapshot(pinned)))
    node.prepare().close()
    result = Published(pinned.seq, pinned.version, snapshot.hash, node.sqlite_build)
    agreement.handle_entry(LogEntry(pinned.seq + 1, pinned.version, 0, kind="published", snapshot=result))
    assert [name.hash for name in node.snapshots.names()] == [snapshot.hash]
    pipeline.close()
