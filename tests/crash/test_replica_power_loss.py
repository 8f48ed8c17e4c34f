"""Power loss of a cluster node at any moment: the journal completes its files, and none counts as damaged (SPEC K1).

The two files of a replica are not synced with each commit, so either one may be ahead of the other afterwards.
"""

from __future__ import annotations

import hashlib
import random
import shutil
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import apsw
import pytest

from sharelite.cluster.cluster_replicator import ClusterReplicator
from sharelite.cluster.record_payload import ProposedEntry
from sharelite.common.model import Base
from sharelite.pipeline.write_pipeline import WritePipeline
from sharelite.project.open_pipeline import commit_first_version, open_pipeline
from sharelite.schema.contract import Contract
from sharelite.storage.files import Files
from sharelite.storage.project_databases import ProjectDatabases
from sharelite.storage.snapshots.manifest import SnapshotHash
from sharelite.sync.log.apply_changes import detach_base
from tests.support.memory_cluster import MemoryCluster
from tests.support.recording_disk import DiskFiles, files_after_power_loss, write_files
from tests.support.waiting import wait_for
from tests.support.write_pipelines import EPOCH, PROJECT, SCENE, Client, databases, insert, new_pipeline, row_digest

CONTRACT = Contract.parse(SCENE)


def create_base(folder: Path, is_fork: bool) -> Base:
    """Store a database with one row as a base in the folder."""
    origin = folder.with_name("origin")
    origin.mkdir()
    with closing(new_pipeline(origin)) as pipeline:
        Client(pipeline).do(insert("note", "inherited"))
    with closing(databases(origin).data("apply")) as connection:
        rows = detach_base(connection)
        connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
    content = (origin / "data.db").read_bytes()
    hasher = SnapshotHash() if is_fork else hashlib.sha256()
    hasher.update(content)
    base = Base(hasher.hexdigest(), len(content), rows, snapshot=is_fork)
    databases(folder).base_path(base.hash).write_bytes(content)
    return base


def open_replica(files: Files, folder: Path, node: ClusterReplicator) -> WritePipeline:
    return open_pipeline(ProjectDatabases(files, folder, PROJECT), node, {}, EPOCH, node.apply_queue(PROJECT))


def lead(files: Files, folder: Path, base: Base | None) -> list[ProposedEntry]:
    """Create a project on a leader and edit it. Returns the entries of the journal."""
    with MemoryCluster("a", "b").running() as cluster:
        leader = cluster.replicator("a")
        follower = cluster.replicator("b")
        leader.start()
        follower.start()
        wait_for(lambda: leader.leading)
        with closing(open_replica(files, folder, leader)) as pipeline:
            if base is None:
                commit_first_version(pipeline, CONTRACT, "ann")
            else:
                pipeline.start_from_base(CONTRACT, CONTRACT.document, base, "ann")
        with closing(open_replica(files, folder, leader)) as pipeline:
            pipeline.set_contract(CONTRACT)
            ann = Client(pipeline)
            for name in "abc":
                ann.do(insert("note", name))
        wait_for(lambda: len(follower.apply_queue(PROJECT).peek_many(10)) == 4)
        return follower.apply_queue(PROJECT).peek_many(10)


def follow(files: Files, folder: Path, journal: Sequence[ProposedEntry]) -> None:
    """Open a replica and deliver the whole journal to it."""
    node = MemoryCluster("a").replicator("a")
    for index, entry in enumerate(journal, 1):
        node.put(node.apply_queue(PROJECT), index, entry)
    with closing(open_replica(files, folder, node)) as pipeline:
        pipeline.catch_up()
        assert pipeline.position.seq == len(journal)


@pytest.mark.parametrize("losses", [15, pytest.param(200, marks=pytest.mark.long)])
@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("kind", ["new", "fork", "import"])
def test_a_power_loss_is_not_reported_as_damage(tmp_path: Path, kind: str, role: str, losses: int) -> None:  # K1
    synced = tmp_path / "synced"
    synced.mkdir()
    base = None if kind == "new" else create_base(synced, kind == "fork")
    files = {name: DiskFiles(f"{name}-{kind}-{role}-{losses}", in_cluster=True) for name in ("leader", "follower")}
    journal = lead(files["leader"], shutil.copytree(synced, tmp_path / "leader"), base)
    follow(files["follower"], shutil.copytree(synced, tmp_path / "follower"), journal)
    steps = files[role].disk.steps
    rng = random.Random(0)
    for _ in range(losses):
        left = shutil.copytree(synced, tmp_path / "left")
        write_files(files_after_power_loss(steps[: rng.randint(0, len(steps))], rng), tmp_path / role, left)
        follow(Files(in_cluster=True), left, journal)
        assert not list(left.glob("data.db.damaged*"))
        assert row_digest(left) == row_digest(tmp_path / "leader")
        shutil.rmtree(left)
