"""The leader of a cluster publishes snapshots, and the other nodes copy them (SPEC K9)."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import apsw
import httpx
import pytest

from sharelite.common.errors import DiskFull
from sharelite.config import SnapshotPolicy
from sharelite.storage.checksums import PAGE_SIZE, PAYLOAD_BYTES, write_checksum
from sharelite.storage.snapshots.manifest import CHUNK
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.pipeline_internals import PipelineInternals
from tests.support.replicas import open_project, take_offline, texts, wait_until_repaired, write
from tests.support.waiting import wait_for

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
    (place,) = _tails(content)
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


def _tails(content: bytearray) -> list[int]:
    return [end for end in range(PAGE_SIZE, len(content) + 1, PAGE_SIZE) if _tail(content, end)]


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


def wait_until_copied(cluster: InProcessCluster, project: str) -> None:
    """Wait until all nodes store the newest snapshot of the leader."""
    path = f"/v1/projects/{project}/snapshots"
    newest = cluster[leader(cluster)].http.get(path).json()["snapshots"][:1]
    wait_for(lambda: all(cluster[node].http.get(path).json()["snapshots"][:1] == newest for node in "abc"))


def assert_same_snapshot(cluster: InProcessCluster, project: str, text: str) -> None:
    """Every node has the same newest snapshot, with the right hash and content."""
    wait_until_copied(cluster, project)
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
) -> None:  # K9
    project = long_row_project(cluster)
    for number, text in enumerate(("one", "two")):
        write(cluster, "b", project, text, row="n", counter=number + 2)
        assert publish(cluster, project) == 200
        assert_same_snapshot(cluster, project, text)
    for node in "abc":
        assert len(list((cluster.folder / node / "projects" / project / "snapshots").glob("*-*"))) == 2


def test_a_snapshot_outlives_the_leader_that_published_it(cluster: InProcessCluster) -> None:  # K9
    project = long_row_project(cluster)
    assert publish(cluster, project) == 200
    published = snapshot(cluster, leader(cluster), project)
    content = cluster["a"].http.get(published["url"]).content
    wait_until_copied(cluster, project)
    others = followers(cluster)
    take_offline(cluster, leader(cluster))
    assert [cluster[node].http.get(published["url"]).content for node in others] == [content, content]


def test_a_follower_with_other_bytes_serves_those_of_the_leader(cluster: InProcessCluster) -> None:  # K9, I2
    project = long_row_project(cluster)
    flip(cluster, followers(cluster)[0], project)
    write(cluster, "a", project, "one", row="n", counter=2)
    assert publish(cluster, project) == 200
    assert_same_snapshot(cluster, project, "one")


def test_a_follower_does_not_mix_its_pages_with_those_of_a_copy(cluster: InProcessCluster) -> None:  # K9
    project = cluster.project()
    node = followers(cluster)[0]
    filler = "y" * 2 * CHUNK  # puts the long row into a chunk that later writes do not change
    for row, text in (("a", filler), ("long", LONG), ("m", filler)):
        write(cluster, node, project, text, row=row, client=hashlib.md5(row.encode()).hexdigest())
    flip(cluster, node, project)
    own = cluster[node].http.get(f"/v1/projects/{project}/db").content
    write(cluster, node, project, "one", row="n")
    assert publish(cluster, project) == 200
    wait_until_copied(cluster, project)
    copied = cluster[node].http.get(snapshot(cluster, node, project)["url"]).content
    (place,) = [end - PAGE_SIZE + PAYLOAD_BYTES - 1 for end in _tails(bytearray(copied))]
    write(cluster, node, project, "two", row="n", counter=2)
    again = cluster[node].http.get(f"/v1/projects/{project}/db").content
    assert (own[place], copied[place], again[place]) == (1, 0, 1)


def test_a_snapshot_reveals_a_damaged_page_of_a_follower(cluster: InProcessCluster) -> None:  # K13, L5
    project = long_row_project(cluster)
    node = followers(cluster)[0]
    flip(cluster, node, project)
    path = cluster.folder / node / "projects" / project / "data.db"
    with path.open("r+b") as file:  # without updating the checksum
        file.seek(path.read_bytes().index(b"x" * 1000))
        file.write(b"@")
    write(cluster, node, project, "one", row="n", counter=2)
    assert cluster[node].http.get(f"/v1/projects/{project}/db").status_code == 503
    wait_for(lambda: (cluster.folder / node / "projects" / project / "log.db.diverged").exists())
    wait_until_repaired(cluster, node, project)
    write(cluster, "a", project, "two", row="n", counter=3)
    assert publish(cluster, project) == 200
    assert_same_snapshot(cluster, project, "two")


@pytest.mark.parametrize("is_missing", [False, True])
def test_a_follower_fetches_a_damaged_chunk_again(cluster: InProcessCluster, is_missing: bool) -> None:  # I2, K9
    project = long_row_project(cluster)
    assert publish(cluster, project) == 200
    wait_until_copied(cluster, project)
    node = followers(cluster)[0]
    url = snapshot(cluster, node, project)["url"]
    for chunk in (cluster.folder / node / "chunks").iterdir():
        chunk.unlink()
        if not is_missing:
            chunk.write_bytes(b"damaged")
    with httpx.Client(base_url=cluster[node].http.base_url, headers={"connection": "close"}) as http:
        assert http.get(url).status_code == 500
        wait_for(lambda: http.get(url).status_code == 200)
    assert_same_snapshot(cluster, project, LONG)


def test_followers_retain_as_many_snapshots_as_the_leader(cluster: InProcessCluster) -> None:  # I5, K9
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


def test_a_node_that_cannot_copy_a_snapshot_still_serves_its_url(cluster: InProcessCluster) -> None:  # K9
    project = long_row_project(cluster)
    for node in followers(cluster):
        found = cluster.run(node, open_project(cluster, node, project))
        found.snapshots.add_copy = AsyncMock(side_effect=DiskFull)
    write(cluster, "a", project, "one", row="n", counter=2)
    assert publish(cluster, project) == 200
    newest = snapshot(cluster, leader(cluster), project)
    for node in "abc":
        assert cluster[node].http.get(newest["url"]).status_code == 200
    assert not list(cluster.folder.glob(f"*/projects/{project}/*.diverged"))
