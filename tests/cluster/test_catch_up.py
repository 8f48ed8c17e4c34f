"""Log compaction, and nodes that return after the entries they need were compacted (SPEC K10)."""

from __future__ import annotations

import asyncio
import hashlib
import shutil
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from sharelite.catalog.catalog import Catalog
from sharelite.catalog.catalog_records import NodeRecord
from sharelite.catalog.project_folders import FilesNotHere
from sharelite.cluster.record_payload import ProposedEntry
from sharelite.common.errors import Damaged, DiskFull, NotLeading
from sharelite.common.names import CATALOG_ID
from sharelite.project.no_replication import NoReplication
from sharelite.project.project import Project
from sharelite.replication import catch_up, file_copies
from sharelite.replication.catch_up import CatchUp
from sharelite.replication.file_copies import FetchLog, FileCopies, LogPage
from sharelite.replication.local_replicas import LocalReplicas
from sharelite.replication.membership import JoinCluster
from sharelite.replication.peer_snapshots import PeerSnapshots
from sharelite.replication.replica_folders import ReplicaFolders
from sharelite.replication.replicated_catalog import ReplicatedCatalog
from sharelite.storage.files import Files
from sharelite.storage.snapshots.manifest import CHUNK
from sharelite.sync.log.apply_changes import Mismatch
from sharelite.sync.log.project_log import read_records
from tests.support.foreign_databases import SAMPLE, database_bytes
from tests.support.import_export import import_file
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.in_process_workers import resources_on
from tests.support.memory_cluster import MemoryCluster
from tests.support.pipeline_internals import PipelineInternals
from tests.support.replicas import (
    corrupt,
    open_project,
    take_offline,
    texts,
    trim,
    wait_until_deleted,
    wait_until_repaired,
    write,
)
from tests.support.waiting import wait_for
from tests.support.write_pipelines import row_digest


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path) as created:
        yield created


def test_the_journal_is_trimmed_only_up_to_synced_entries(cluster: InProcessCluster) -> None:  # K1
    project = cluster.project()
    write(cluster, "a", project, "one")
    (upto,) = trim(cluster, "a")
    assert upto == cluster.node("a").cluster.delivered == int((cluster.folder / "a" / "synced-index").read_text())
    assert cluster.memory.log.trimmed is not None and cluster.memory.log.trimmed[0] == upto
    assert [apply_queue.first_unsynced for apply_queue in cluster.node("a").cluster.apply_queues()] == [None, None]


@pytest.mark.parametrize("limit", [{"JOURNAL_BYTES": -1}, {"JOURNAL_SECONDS": 0.0}], ids=["large", "old"])
def test_a_large_or_old_journal_is_trimmed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, limit: dict[str, float]
) -> None:  # K1
    monkeypatch.setattr(catch_up, "TRIM_CHECK_SECONDS", 0.05)
    for name, value in limit.items():
        monkeypatch.setattr(catch_up, name, value)
    with in_process_cluster(tmp_path) as cluster:
        project = cluster.project()
        write(cluster, "a", project, "one")
        reached = cluster.node("a").cluster.delivered
        wait_for(lambda: min(cluster.node(node).cluster.synced_index for node in "abc") >= reached)
        assert cluster.memory.log.trimmed is not None and cluster.memory.log.trimmed[0] >= reached


def test_missing_entries_are_requested_from_the_leader_last(cluster: InProcessCluster) -> None:  # K10
    cluster.memory.elect("b")
    wait_for(lambda: cluster.node("a").cluster.role.leader_node == "b")
    wait_for(lambda: len(cluster.node("a").links.reachable()) == 2)
    assert [cluster.node("a").catchup._source_nodes(right) for right in (None, frozenset("b"))] == [["c", "b"], ["b"]]


def test_a_damaged_entry_from_another_node_is_fetched_again(
    cluster: InProcessCluster, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:  # K10
    project = cluster.project()
    take_offline(cluster, "c")
    write(cluster, "a", project, "sound")
    trim(cluster, "a", "b")
    damaged_pages: list[object] = []

    def damage_once(reader: Any, after: int, max_bytes: int) -> Any:
        base, page = read_records(reader, after, max_bytes)
        if damaged_pages or not any(b"sound" in body for _, _, _, body, _ in page):
            return base, page
        damaged_pages.append(page)
        return base, [(*head, body.replace(b"sound", b"wrong"), digest) for *head, body, digest in page]

    monkeypatch.setattr(file_copies, "read_records", damage_once)
    cluster.start("c")
    assert texts(cluster, "c", project, "?level=strict") == ["sound"]
    assert "another node sent a damaged entry 2" in caplog.text


def test_a_lagging_project_prevents_trimming(cluster: InProcessCluster) -> None:  # K1
    project = cluster.project()
    apply_queue = cluster.node("b").cluster.apply_queue(project)
    assert cluster["b"].http.get(f"/v1/projects/{project}?level=strict").status_code == 200
    cluster.run("b", open_project(cluster, "b", project))
    trim(cluster, "b")
    apply_queue.peek, first = lambda: None, apply_queue.peek  # type: ignore[method-assign]
    version = write(cluster, "a", project, "one")
    cluster.node("b").cluster.synced_index -= 1
    level = cluster.node("b").cluster.synced_index
    waits = apply_queue.is_pending
    apply_queue.is_pending = lambda index: False  # type: ignore[method-assign]
    trim(cluster, "b")
    assert apply_queue.first_unsynced is not None
    apply_queue.peek = first  # type: ignore[method-assign]
    apply_queue.is_pending = waits  # type: ignore[method-assign]
    apply_queue.wake_project()
    assert texts(cluster, "b", project, f"?at_least={version}") == ["one"] and level >= 0


def test_a_project_that_is_being_created_prevents_trimming(cluster: InProcessCluster) -> None:  # K1
    project = cluster.project()
    write(cluster, "a", project, "one")
    catalog = cluster.node("a").catalog
    catalog.is_creating = lambda project: True  # type: ignore[method-assign]
    (upto,) = trim(cluster, "a")
    assert upto < cluster.node("a").cluster.delivered


def test_entries_wait_while_the_disk_is_full(cluster: InProcessCluster, caplog: pytest.LogCaptureFixture) -> None:  # K1
    project = cluster.project()
    write(cluster, "a", project, "one")
    take_offline(cluster, "c")
    write(cluster, "a", project, "two", counter=2)
    tries: list[str] = []
    take = LocalReplicas.apply_delivered

    async def disk_full(self: LocalReplicas, project: str) -> None:
        tries.append(project)
        if len(tries) < 4:
            raise DiskFull
        await take(self, project)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(LocalReplicas, "apply_delivered", disk_full)
        cluster.start("c")
        wait_for(lambda: len(tries) >= 4)
    assert len([each for each in caplog.messages if str(DiskFull()) in each]) == 1
    wait_for(lambda: texts(cluster, "c", project) == ["one", "two"])


def test_a_node_that_cannot_delete_files_keeps_following_the_catalog(
    cluster: InProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    deleted = cluster.project()
    remove_folder = Files.remove_folder

    def fail_at_c(files: Files, path: Path) -> None:
        if path == cluster.folder / "c" / "projects" / deleted:
            raise PermissionError(path)
        remove_folder(files, path)

    monkeypatch.setattr(Files, "remove_folder", fail_at_c)
    assert cluster["a"].http.delete(f"/v1/projects/{deleted}").status_code == 204

    assert texts(cluster, "c", cluster.project(), "?level=strict") == []


def test_a_node_fetches_entries_that_were_trimmed_during_its_absence(cluster: InProcessCluster) -> None:  # K10
    project = cluster["a"].project("stays")
    dropped = cluster["a"].project("goes")
    write(cluster, "a", project, "one")
    take_offline(cluster, "c")
    for number in range(20):
        write(cluster, "b", project, str(number), counter=number + 2)
    later = cluster["b"].project("made meanwhile")
    cluster["b"].http.delete(f"/v1/projects/{dropped}")
    (upto, _) = trim(cluster, "a", "b")
    cluster.start("c")
    assert texts(cluster, "c", project, "?level=strict") == ["one", *map(str, range(20))]
    assert int((cluster.folder / "c" / "synced-index").read_text()) >= upto, "the node must not fetch the entries again"
    assert cluster["c"].http.get(f"/v1/projects/{later}?level=strict").status_code == 200
    wait_until_deleted(cluster, "c", dropped)


def test_a_joining_node_receives_each_entry_once(cluster: InProcessCluster) -> None:  # K1, K10
    write(cluster, "a", cluster.project(), "one")
    first = next(node for node in "abc" if cluster.node(node).cluster.leading)
    had = cluster.node(first).cluster.delivered
    new = NodeRecord("d", 1, "127.0.0.1:1", "127.0.0.1:2", "http://127.0.0.1:3")
    cluster.run(first, cluster.node(first).membership._handle_join("d", JoinCluster(new)))
    assert cluster.memory.log.trimmed is not None and cluster.memory.log.trimmed[0] >= had


def test_an_interrupted_deletion_is_completed_at_the_next_start(cluster: InProcessCluster) -> None:  # K4
    project = cluster.project()
    folder = cluster.folder / "c" / "projects" / project
    assert folder.exists()
    cluster["b"].http.delete(f"/v1/projects/{project}")
    wait_until_deleted(cluster, "c", project)
    take_offline(cluster, "c")
    shutil.copytree(cluster.folder / "c" / "catalog", folder)  # as if killed before it was removed
    cluster.start("c")
    wait_until_deleted(cluster, "c", project)


def test_a_deletion_delivered_during_startup_is_applied(cluster: InProcessCluster) -> None:  # K4, K10
    stays = cluster.project()
    dropped = cluster.project()
    take_offline(cluster, "c")
    cluster["b"].http.delete(f"/v1/projects/{dropped}")
    write(cluster, "a", stays, "one")
    found = LocalReplicas.open_catalog

    async def late(self: LocalReplicas) -> Project:
        while not self._folders.has_unapplied(CATALOG_ID):
            await asyncio.sleep(0.01)
        return await found(self)

    LocalReplicas.open_catalog = late  # type: ignore[method-assign]
    try:
        cluster.start("c")
    finally:
        LocalReplicas.open_catalog = found  # type: ignore[method-assign]
    wait_until_deleted(cluster, "c", dropped)
    assert texts(cluster, "c", stays, "?level=strict") == ["one"]


def test_entries_delivered_during_startup_are_applied(
    cluster: InProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:  # K4, K10
    stays = cluster.project()
    take_offline(cluster, "c")
    write(cluster, "a", stays, "one")
    load = Catalog.load
    open_project = ReplicatedCatalog.open_project
    requests = dict[str, ReplicatedCatalog]()

    def spy(self: ReplicatedCatalog, project: str) -> None:
        requests[project] = self
        open_project(self, project)

    async def late(self: Catalog, own: Project) -> None:
        while stays not in requests:
            await asyncio.sleep(0.01)
        requests[stays].wake()  # as after a change of role
        for _ in range(20):  # A request that comes too early would have failed by now.
            await asyncio.sleep(0.01)
        await load(self, own)

    monkeypatch.setattr(ReplicatedCatalog, "open_project", spy)
    monkeypatch.setattr(Catalog, "load", late)
    cluster.start("c")
    assert texts(cluster, "c", stays, "?level=strict") == ["one"]


def test_a_wiped_node_recovers_all_data(cluster: InProcessCluster) -> None:  # K10
    project = cluster.project()
    for number in range(30):
        write(cluster, "a", project, str(number), counter=number + 1)
    take_offline(cluster, "b")
    shutil.rmtree(cluster.folder / "b")
    trim(cluster, "a", "c")
    cluster.start("b")
    assert texts(cluster, "b", project, "?level=strict") == list(map(str, range(30)))
    assert write(cluster, "b", project, "29", counter=30) == 31
    nodes = [cluster.run(node, open_project(cluster, node, project)) for node in "abc"]
    assert len({node.position for node in nodes}) == 1
    assert len({(node.epoch, PipelineInternals(node).row_digest) for node in nodes}) == 1


def test_a_project_under_constant_writes_can_be_fetched(cluster: InProcessCluster) -> None:  # K10
    project = cluster.project()
    answer = CatchUp._handle_log
    requests = 0

    async def written_before(self: CatchUp, node: str, request: FetchLog) -> LogPage:
        nonlocal requests
        requests += 1
        assert requests < 10
        await asyncio.to_thread(write, cluster, "a", project, "meanwhile", counter=requests)
        return await answer(self, node, request)

    leader = cluster.node("a")
    leader.links.handle(FetchLog, partial(written_before, leader.catchup))
    cluster.run("c", cluster.node("c").catchup.fetch(project, 0, frozenset("a")))
    assert requests == 1 and texts(cluster, "c", project, "?level=strict") == ["meanwhile"]


@pytest.fixture
def copied(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Lowers the limit for copies to ten commits. Returns the projects that were copied."""
    created: list[str] = []
    place = FileCopies._move_into_place

    def spy(self: FileCopies, folder: Path) -> None:
        place(self, folder)
        created.append(folder.name)

    monkeypatch.setattr(FileCopies, "_move_into_place", spy)
    monkeypatch.setattr(file_copies, "MIN_COMMITS_TO_COPY", 10)
    monkeypatch.setattr(file_copies, "MAX_BYTES_PER_COMMIT", 1 << 20)
    return created


def write_rows(cluster: InProcessCluster, project: str, entries: int = 30, size: int = 1) -> list[str]:
    """Write this many rows. Returns their texts."""
    created = [f"{number}" * size for number in range(entries)]
    for number, text in enumerate(created):
        write(cluster, "a", project, text, row=f"n{number}", counter=number + 1)
    return created


def restart_wiped(cluster: InProcessCluster, node: str) -> None:
    """Restart a node without data, after the journals have dropped the old entries."""
    take_offline(cluster, node)
    shutil.rmtree(cluster.folder / node)
    trim(cluster, *(other for other in "abc" if other != node))
    cluster.start(node)


def assert_same_everywhere(cluster: InProcessCluster, project: str) -> None:
    for node in "abc":
        assert cluster[node].http.get(f"/v1/projects/{project}?level=strict").status_code == 200
    found = [cluster.run(node, open_project(cluster, node, project)) for node in "abc"]
    wait_for(lambda: len({each.position for each in found}) == 1)  # a snapshot that is published adds an entry
    assert len({(each.epoch, PipelineInternals(each).row_digest) for each in found}) == 1
    digests = {row_digest(cluster.folder / node / "projects" / project) for node in "abc"}
    assert len(digests) == 1


def test_a_wiped_node_copies_a_long_project(cluster: InProcessCluster, copied: list[str]) -> None:  # K10
    project = cluster.project()
    short = cluster["a"].project("short")
    created = write_rows(cluster, project)
    write(cluster, "a", short, "one")
    restart_wiped(cluster, "b")
    assert texts(cluster, "b", project, "?level=strict") == created and copied == [project]
    assert texts(cluster, "b", short, "?level=strict") == ["one"]
    assert write(cluster, "b", project, "29", row="n29", counter=30) == 31  # a resend
    assert write(cluster, "b", project, "more", row="m", counter=31) == 32
    assert_same_everywhere(cluster, project)
    assert not list((cluster.folder / "b" / "projects" / project).glob("*.part*"))


def test_a_node_far_behind_copies_files(cluster: InProcessCluster, copied: list[str]) -> None:  # K10
    """It keeps its log, and fetches only the chunks of the rows that differ."""
    project = cluster.project()
    near = cluster["a"].project("near")
    created = write_rows(cluster, project, 12, 9_000)
    write(cluster, "a", near, "one")
    texts(cluster, "b", near, "?level=strict")
    before = texts(cluster, "b", project, "?level=strict")
    take_offline(cluster, "b")
    for number in range(12):
        write(cluster, "a", project, str(number), row=f"m{number}", counter=number + 13)
    write(cluster, "a", near, "two", row="m", counter=2)
    trim(cluster, "a", "c")
    cluster.start("b")
    assert before == created
    assert texts(cluster, "b", project, "?level=strict") == [*created, *map(str, range(12))] and copied == [project]
    assert texts(cluster, "b", near, "?level=strict") == ["one", "two"]
    assert write(cluster, "b", project, "more", row="more", counter=25) == 26
    assert_same_everywhere(cluster, project)
    assert not list((cluster.folder / "b" / "projects" / project).glob("*.part*"))


def test_a_node_far_behind_replays_the_log_if_no_files_can_be_copied(
    cluster: InProcessCluster, copied: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:  # K10
    monkeypatch.setattr(PeerSnapshots, "_read", lambda *_: None)
    monkeypatch.setattr(file_copies, "ATTEMPTS", 1)
    project = cluster.project()
    created = write_rows(cluster, project, 12)
    texts(cluster, "b", project, "?level=strict")
    take_offline(cluster, "b")
    for number in range(12):
        write(cluster, "a", project, str(number), row=f"m{number}", counter=number + 13)
    trim(cluster, "a", "c")
    cluster.start("b")
    assert texts(cluster, "b", project, "?level=strict") == [*created, *map(str, range(12))] and copied == []
    assert_same_everywhere(cluster, project)


def test_file_copies_start_at_a_minimum_lag() -> None:  # K10
    assert [file_copies.is_copy_faster(commits, 4 << 20) for commits in (0, 4_000, 4_999, 5_000)] == [False] * 3 + [
        True
    ]
    assert not file_copies.is_copy_faster(100_000, 200 << 20) and file_copies.is_copy_faster(1_000_000, 900 << 20)


def test_entries_after_the_copied_rows_are_applied(cluster: InProcessCluster, copied: list[str]) -> None:  # K10
    project = cluster.project()
    created = write_rows(cluster, project)
    for node in "ac":
        assert cluster[node].http.get(f"/v1/projects/{project}/snapshot").status_code == 200
    write(cluster, "a", project, "after", row="m", counter=31)
    restart_wiped(cluster, "b")
    assert texts(cluster, "b", project, "?level=strict") == [*created, "after"] and copied == [project]
    assert_same_everywhere(cluster, project)


def test_an_interrupted_copy_resumes(
    cluster: InProcessCluster, copied: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:  # K10
    project = cluster.project()
    write_rows(cluster, project, 40, 10_000)
    texts(cluster, "c", project, "?level=strict")
    snapshot = cluster["c"].http.get(f"/v1/projects/{project}/snapshot").json()
    content = bytearray(cluster["c"].http.get(snapshot["url"]).content)
    content[3 * CHUNK + 7] ^= 1
    write_chunks = Mock(wraps=file_copies._write_chunks)
    monkeypatch.setattr(file_copies, "_write_chunks", write_chunks)
    take_offline(cluster, "b")
    shutil.rmtree(cluster.folder / "b")
    trim(cluster, "a", "c")
    folder = cluster.folder / "b" / "projects" / project
    folder.mkdir(parents=True)
    (folder / "data.db.part").write_bytes(content)
    cluster.start("b")
    assert_same_everywhere(cluster, project)
    assert copied == [project] and len(content) > 10 * CHUNK
    fetched = [index for call in write_chunks.call_args_list for index in call.args[1]]
    assert fetched in ([3], [0, 3])  # the first chunk has the position in the log, which a newer snapshot changes


def test_copied_rows_with_a_wrong_digest_are_rejected(cluster: InProcessCluster, copied: list[str]) -> None:  # K10
    project = cluster.project()
    created = ["one", *write_rows(cluster, project)]
    write(cluster, "a", project, "one", row="first", counter=31)
    texts(cluster, "c", project, "?level=strict")
    corrupt(cluster, "c", project, log=False)
    restart_wiped(cluster, "b")
    assert sorted(texts(cluster, "b", project, "?level=strict")) == sorted(created)
    assert row_digest(cluster.folder / "a/projects" / project) == row_digest(cluster.folder / "b/projects" / project)


def test_the_log_is_replayed_if_no_snapshot_is_intact(
    cluster: InProcessCluster, copied: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:  # K10
    monkeypatch.setattr(PeerSnapshots, "_read", lambda *_: None)
    monkeypatch.setattr(file_copies, "ATTEMPTS", 1)
    project = cluster.project()
    created = write_rows(cluster, project)
    restart_wiped(cluster, "b")
    assert texts(cluster, "b", project, "?level=strict") == created and copied == []
    assert_same_everywhere(cluster, project)
    assert not list((cluster.folder / "b" / "projects" / project).glob("*.part*"))


def test_a_long_diverged_project_is_copied_again(cluster: InProcessCluster, copied: list[str]) -> None:  # K10, K13
    project = cluster.project()
    created = write_rows(cluster, project)
    write(cluster, "a", project, "one", row="first", counter=31)
    texts(cluster, "c", project, "?level=strict")
    corrupt(cluster, "c", project, log=True)
    write(cluster, "a", project, "two", row="m", counter=32)
    wait_for(lambda: copied == [project])
    wait_until_repaired(cluster, "c", project)
    assert texts(cluster, "c", project) == [*created, "one", "two"]
    assert_same_everywhere(cluster, project)


def test_a_long_project_of_an_imported_file_is_copied_with_it(
    cluster: InProcessCluster, copied: list[str]
) -> None:  # K4, K10
    sample = database_bytes(cluster.folder / "sample.db", SAMPLE)
    project = import_file(cluster["a"].http, sample, "by file")["project"]
    for number in range(15):
        changes = {"changes": [["u", "shape-v2", [1], {"Total": number + 0.5}]]}
        assert cluster["a"].http.post(f"/v1/projects/{project}/mutations", json=changes).status_code == 200
    restart_wiped(cluster, "c")
    assert_same_everywhere(cluster, project)
    assert copied == [project] and list((cluster.folder / "c" / "projects" / project).glob("base-*.db"))


def test_a_node_applies_no_entry_twice_after_a_clean_stop(cluster: InProcessCluster) -> None:  # K1
    project = cluster.project()
    write(cluster, "a", project, "one")
    texts(cluster, "c", project, "?level=strict")
    take_offline(cluster, "c")
    level = int((cluster.folder / "c" / "synced-index").read_text())
    cluster.start("c")
    assert cluster.node("c").cluster.synced_index == level
    assert texts(cluster, "c", project, "?level=strict") == ["one"]


def test_an_import_at_any_node_reaches_every_node(cluster: InProcessCluster) -> None:  # K4
    sample = database_bytes(cluster.folder / "sample.db", SAMPLE)
    project = import_file(cluster["b"].http, sample, "by file")["project"]
    changes = {"changes": [["u", "shape-v2", [1], {"Total": 9.5}]]}
    assert cluster["c"].http.post(f"/v1/projects/{project}/mutations", json=changes).json() == {"version": 2}
    for node in "abc":
        assert cluster[node].http.get(f"/v1/projects/{project}/commits?level=strict").json()["version"] == 2
        (base,) = (cluster.folder / node / "projects" / project).glob("base-*.db")
        assert hashlib.sha256(base.read_bytes()).hexdigest() in base.name


def test_a_wiped_node_fetches_the_base_files_of_logs(cluster: InProcessCluster) -> None:  # K4
    project = import_file(cluster["a"].http, database_bytes(cluster.folder / "sample.db", SAMPLE), "by file")["project"]
    take_offline(cluster, "c")
    shutil.rmtree(cluster.folder / "c")
    trim(cluster, "a", "b")
    cluster.start("c")
    assert cluster["c"].http.get(f"/v1/projects/{project}/commits?level=strict").json()["version"] == 1
    assert list((cluster.folder / "c" / "projects" / project).glob("base-*.db"))


def test_a_wiped_node_fetches_the_base_chunks_of_forks(cluster: InProcessCluster) -> None:  # H8, K4
    origin = cluster.project()
    write(cluster, "a", origin, "one")
    created = cluster["a"].http.post("/v1/projects", json={"name": "fork", "from": {"project": origin}})
    assert created.status_code == 201, created.text
    project = created.json()["id"]
    assert cluster["a"].http.delete(f"/v1/projects/{origin}").status_code == 204
    take_offline(cluster, "c")
    shutil.rmtree(cluster.folder / "c")
    trim(cluster, "a", "b")
    cluster.start("c")
    assert texts(cluster, "c", project, "?level=strict") == []  # It starts with the rows and without their commits.
    rows = {"statements": ["SELECT text FROM note"]}
    assert cluster["c"].http.post(f"/v1/projects/{project}/sql", json=rows).json()["results"][0]["rows"] == [["one"]]
    assert list((cluster.folder / "c" / "projects" / project).glob("base-*.snapshot"))


def test_a_broken_replica_is_fetched_again_while_its_node_keeps_running(cluster: InProcessCluster) -> None:  # K13
    project = cluster.project()
    other = cluster.project()
    write(cluster, "a", project, "one")
    texts(cluster, "c", project, "?level=strict")
    opened = cluster.run("c", open_project(cluster, "c", project))
    PipelineInternals(opened).files.apply_or_rebuild = _mismatch
    write(cluster, "a", project, "two", counter=2)
    version = write(cluster, "a", other, "three")
    assert texts(cluster, "c", other, f"?at_least={version}") == ["three"]
    assert texts(cluster, "b", project, "?level=strict") == ["one", "two"]
    wait_for(lambda: opened.failure is not None)
    wait_until_repaired(cluster, "c", project)
    assert texts(cluster, "c", project) == ["one", "two"]


def _mismatch(*_: object) -> None:
    raise Mismatch("not what it was")


def test_files_emptied_by_a_power_loss_count_as_damaged_only_if_the_cluster_has_more(
    tmp_path: Path,
) -> None:  # K1
    project = "a" * 32
    files = Files(in_cluster=True)
    (tmp_path / "projects" / project).mkdir(parents=True)
    files.log(tmp_path / "projects" / project / "log.db").close()
    replicator = MemoryCluster("a").replicator("a")
    apply_queue = replicator.apply_queue(project)
    with ThreadPoolExecutor(2) as pool:
        folders = ReplicaFolders(resources_on(pool, files, tmp_path), NoReplication(), replicator)
        with pytest.raises(FilesNotHere, match="not on this node yet"):
            folders.open(project)
        apply_queue.put(9, ProposedEntry(project, "e" * 32, b"t" * 16, 5, b"d" * 16, b"", 6, "commits", 6, b""))
        with pytest.raises(Damaged, match="contains no version"):
            folders.open(project)
    with closing(files.log(tmp_path / "projects" / project / "log.db")) as log:
        assert log.execute("SELECT epoch FROM identity").get == "e" * 32, "the first attempt did not know the epoch"


def test_a_node_that_failed_to_create_the_catalog_takes_the_epoch_of_the_one_that_did(tmp_path: Path) -> None:  # K4
    files = Files(in_cluster=True)
    with ThreadPoolExecutor(2) as pool, MemoryCluster("a", "b", "c").running() as memory:
        nodes = {}
        for name in "abc":
            replicator = memory.replicator(name)
            data = tmp_path / name
            replicator.start()
            nodes[name] = replicator, ReplicaFolders(resources_on(pool, files, data), NoReplication(), replicator)
        (leader, winner) = nodes["a"]
        (_, loser) = nodes["b"]
        wait_for(lambda: leader.role.leader)
        with pytest.raises(NotLeading):
            loser.create_catalog()
        winner.create_catalog()
        wait_for(lambda: loser.has_unapplied(CATALOG_ID))

        async def epoch(folders: ReplicaFolders) -> str:
            catalog = folders.open(CATALOG_ID)
            await catalog.close()
            return catalog.epoch

        assert asyncio.run(epoch(loser)) == asyncio.run(epoch(winner))


@pytest.mark.parametrize("route", ["contract", "tables", "snapshot", "export"])
def test_a_lagging_node_does_not_call_a_newer_version_gone(cluster: InProcessCluster, route: str) -> None:  # K8
    project = cluster.project()
    cluster.memory.cut("b")
    url = f"/v1/projects/{project}/{route}?version={write(cluster, 'a', project, 'one')}"
    threading.Timer(0.3, cluster.memory.heal).start()
    answer = cluster["b"].http.get(url)
    assert answer.status_code == 200, answer.text


@pytest.mark.parametrize("renames", range(4))
def test_a_crash_while_setting_files_aside_loses_no_commit(
    tmp_path: Path, renames: int, monkeypatch: pytest.MonkeyPatch
) -> None:  # K13
    project = "a" * 32
    files = Files(in_cluster=True)
    folder = tmp_path / "projects" / project
    log = files.log(tmp_path / "log.db")
    log.execute("CREATE TABLE kept(n); INSERT INTO kept VALUES (1)")
    folder.mkdir(parents=True)
    for path in tmp_path.glob("log.db*"):  # As after a kill: the commits are in the write-ahead log.
        shutil.copy(path, folder)
    log.close()
    left = iter(range(renames))
    rename = Path.replace

    def crashing(path: Path, target: Path) -> Path:
        if next(left, None) is None:
            raise OSError("killed")
        return rename(path, target)

    with ThreadPoolExecutor(2) as pool:
        folders = ReplicaFolders(
            resources_on(pool, files, tmp_path), NoReplication(), MemoryCluster("a").replicator("a")
        )
        with monkeypatch.context() as patched, suppress(OSError):
            patched.setattr(Path, "replace", crashing)
            folders.close_and_rename(project, ".aside")
        assert folders.has_files(project) == (renames == 0)
        folders.close_and_rename(project, ".aside")
    assert not folders.has_files(project)
    aside = files.log(folder / "log.db.aside")
    assert aside.execute("SELECT n FROM kept").get == 1
    aside.close()


def test_an_empty_log_is_fetched_if_the_journal_lacks_its_entries(cluster: InProcessCluster) -> None:  # K1, K13
    project = cluster.project()
    write(cluster, "a", project, "kept")
    trim(cluster, *"abc")
    cluster["c"].stop()
    folder = cluster.folder / "c" / "projects" / project
    for path in folder.glob("*.db*"):
        path.unlink()
    Files(in_cluster=True).log(folder / "log.db").close()
    cluster.start("c")
    wait_for(lambda: cluster["c"].http.get(f"/v1/projects/{project}/commits").status_code == 200)
    assert texts(cluster, "c", project) == ["kept"]
