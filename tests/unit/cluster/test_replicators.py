"""One suite for both implementations of Replicator: a single node, and a cluster of three (SPEC K5)."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

import apsw
import pytest
from msgspec import structs

from sharelite.cluster import cluster_replicator as clusters
from sharelite.cluster.cluster_replicator import ClusterReplicator
from sharelite.cluster.single_node import SingleNode
from sharelite.common.errors import DiskFull, MutationOutcomeUnknown, NotLeading, OutOfOrder
from sharelite.common.model import Outcome
from sharelite.pipeline import replica_applier
from sharelite.pipeline.write_pipeline import WritePipeline
from sharelite.project.open_pipeline import commit_first_version, open_pipeline
from sharelite.schema.contract import Contract
from sharelite.storage.files import Files
from sharelite.storage.project_databases import ProjectDatabases
from sharelite.sync.log import log_entry as entries
from tests.support.memory_cluster import MemoryCluster
from tests.support.pipeline_internals import PipelineInternals
from tests.support.waiting import wait_for
from tests.support.write_pipelines import (
    EPOCH,
    PROJECT,
    SCENE,
    Client,
    code,
    delete,
    insert,
    only_outcome,
    put,
    row_digest,
    rows,
    run_batch,
    update,
)


class Nodes:
    """The nodes on which pipelines run. `pipeline` opens a node's pipeline on its project."""

    def __init__(self, folder: Path, cluster: MemoryCluster | None) -> None:
        self.folder = folder
        self.cluster = cluster
        self.nodes: dict[str, ClusterReplicator] = {}
        self.pipelines: dict[str, WritePipeline] = {}
        for name in "abc" if cluster else "":
            self.start(name)

    def start(self, name: str) -> None:
        assert self.cluster is not None
        self.nodes[name] = node = self.cluster.replicator(name)
        node.start()

    def pipeline(self, name: str = "a") -> WritePipeline:
        """Open a pipeline and apply all delivered entries. The leader gives a new project its contract."""
        folder = self.folder / name
        folder.mkdir(exist_ok=True)
        files = ProjectDatabases(Files(in_cluster=self.cluster is not None), folder, PROJECT)
        if self.cluster is None:
            pipeline = open_pipeline(files, SingleNode(), {}, EPOCH)
        else:
            pipeline = open_pipeline(files, self.nodes[name], {}, EPOCH, self.nodes[name].apply_queue(PROJECT))
            self.nodes[name].apply_queue(PROJECT).subscribe(lambda: None)
            pipeline.catch_up()
        if pipeline.position.version == 0:
            commit_first_version(pipeline, Contract.parse(SCENE), "ann")
        pipeline.set_contract(Contract.parse(SCENE))
        self.pipelines[name] = pipeline
        return pipeline

    def follower(self, name: str, version: int) -> WritePipeline:
        """A follower's pipeline that has applied everything up to a version."""
        apply_queue = self.nodes[name].apply_queue(PROJECT)
        found = self.pipelines.get(name)
        if found is None:
            wait_for(lambda: apply_queue.peek() is not None)
        pipeline = found or self.pipeline(name)
        wait_for(lambda: pipeline.catch_up() is not None and pipeline.position.version >= version)
        return pipeline

    def close(self) -> None:
        for pipeline in self.pipelines.values():
            pipeline.close()
        for node in self.nodes.values():
            node.stop()


@pytest.fixture(params=["alone", "cluster"])
def body(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Nodes]:
    if request.param == "alone":
        created = Nodes(tmp_path, None)
        yield created
        created.close()
        return
    with MemoryCluster("a", "b", "c").running() as cluster:
        created = Nodes(tmp_path, cluster)
        wait_for(lambda: created.nodes["a"].leading)
        yield created
        created.close()


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Nodes]:
    with MemoryCluster("a", "b", "c").running() as memory:
        created = Nodes(tmp_path, memory)
        wait_for(lambda: created.nodes["a"].leading)
        yield created
        created.close()


def test_a_mutation_is_committed_with_the_next_version(body: Nodes) -> None:  # K5
    ann = Client(body.pipeline())
    assert ann.do(insert("note", "n", text="hello")) == Outcome("committed", 2)
    assert ann.do(update("note", "n", text="bye")) == Outcome("committed", 3)
    assert rows(body.folder / "a", "SELECT text FROM note") == [("bye",)]


def test_an_id_has_one_effect_and_one_answer(body: Nodes) -> None:  # K5
    ann = Client(body.pipeline())
    mutation = ann.mutation(insert("note", "n"))
    assert (
        only_outcome(run_batch(ann.pipeline, [mutation]))
        == only_outcome(run_batch(ann.pipeline, [mutation]))
        == Outcome("committed", 2)
    )
    rejected = ann.mutation(insert("note", "n"))
    assert (
        code(only_outcome(run_batch(ann.pipeline, [rejected])))
        == code(only_outcome(run_batch(ann.pipeline, [rejected])))
        == "exists"
    )


def test_counters_are_accepted_in_order(body: Nodes) -> None:  # K5
    late = Client(body.pipeline(), start=3)
    (answer,) = run_batch(late.pipeline, [late.mutation(insert("note", "n"))]).answers
    assert isinstance(answer, OutOfOrder)


def test_a_batch_is_one_entry(body: Nodes) -> None:  # K5
    ann = Client(body.pipeline())
    before = ann.pipeline.position.seq
    run_batch(ann.pipeline, [ann.mutation(insert("note", str(number))) for number in range(5)])
    assert ann.pipeline.position.seq == before + 1 and ann.pipeline.position.version == 6


def test_acknowledged_mutations_survive_a_restart(body: Nodes) -> None:  # K5
    ann = Client(body.pipeline())
    mutation = ann.mutation(insert("note", "n"))
    run_batch(ann.pipeline, [mutation])
    body.pipelines.pop("a").close()
    again = body.pipeline()
    assert again.position.version == 2
    assert only_outcome(run_batch(again, [mutation])) == Outcome("committed", 2)


def test_a_large_mutation_is_replicated_in_parts(body: Nodes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(entries, "PART_BYTES", 2000)
    ann = Client(body.pipeline())
    before = ann.pipeline.position.seq
    assert ann.do(*[insert("note", f"{n:040}") for n in range(100)]) == Outcome("committed", 2)
    assert ann.pipeline.position.seq > before + 3
    assert rows(body.folder / "a", "SELECT count(*) FROM note") == [(100,)]


def test_followers_have_the_same_rows(cluster: Nodes, monkeypatch: pytest.MonkeyPatch) -> None:  # K5
    monkeypatch.setattr(entries, "PART_BYTES", 2000)
    ann = Client(cluster.pipeline("a"))
    ann.do(insert("note", "n", text="hello"), insert("note.points", ("n", "p")))
    ann.do(*[put("note", f"{n:040}") for n in range(100)])
    assert code(ann.do(insert("note", "n"))) == "exists"
    for name in "bc":
        pipeline = cluster.follower(name, 3)
        while pipeline.position.seq < ann.pipeline.position.seq:
            arrived = threading.Event()
            cluster.nodes[name].apply_queue(PROJECT).when_delivered(arrived.set, lambda: True)
            assert arrived.wait(60)
            pipeline.catch_up()
        assert pipeline.position == ann.pipeline.position
        assert row_digest(cluster.folder / name) == row_digest(cluster.folder / "a") == pipeline.row_digest


def test_a_batch_holds_no_thread_while_it_is_replicated(cluster: Nodes) -> None:  # W11
    ann = Client(cluster.pipeline("a"))
    memory = cluster.cluster
    assert memory is not None

    async def scenario() -> None:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        memory.hold()
        batch = asyncio.create_task(ann.pipeline.run([ann.mutation(insert("note", "n"))], asyncio.to_thread))
        while not memory.held:
            await asyncio.sleep(0.001)
        await asyncio.to_thread(memory.release)
        assert only_outcome(await batch) == Outcome("committed", 2)

    asyncio.run(scenario())


def test_the_next_leader_knows_earlier_results(cluster: Nodes) -> None:  # K5
    ann = Client(cluster.pipeline("a"))
    mutation = ann.mutation(insert("note", "n"))
    assert only_outcome(run_batch(ann.pipeline, [mutation])) == Outcome("committed", 2)
    assert cluster.cluster is not None
    cluster.cluster.elect("b")
    wait_for(lambda: cluster.nodes["b"].leading)
    pipeline = cluster.follower("b", 2)
    assert only_outcome(run_batch(pipeline, [mutation])) == Outcome("committed", 2)
    assert Client(pipeline, start=2).do(insert("note", "m")) == Outcome("committed", 3)


def test_a_follower_rejects_mutations(cluster: Nodes) -> None:  # K5
    cluster.pipeline("a")
    pipeline = cluster.follower("b", 1)
    ben = Client(pipeline)
    (answer,) = run_batch(pipeline, [ben.mutation(insert("note", "n"))]).answers
    assert isinstance(answer, NotLeading) and pipeline.position.version == 1


def test_a_leader_without_a_majority_confirms_no_result(cluster: Nodes) -> None:  # K5
    assert cluster.cluster is not None
    ann = Client(cluster.pipeline("a"))
    known = ann.mutation(insert("note", "n"))
    run_batch(ann.pipeline, [known])
    cluster.cluster.hold()
    mutations = {
        "a repeat": known,
        "a gap": Client(ann.pipeline, start=7).mutation(insert("note", "m")),
        "an id with another body": Client(ann.pipeline).mutation(delete("note", "n")),
        "an id of another user": Client(ann.pipeline, user="ben").mutation(delete("note", "n")),
        "a rejection without an id": structs.replace(known, id=None),
        "no effect without an id": structs.replace(ann.mutation(delete("note", "gone")), id=None),
    }
    answers = {name: run_batch(ann.pipeline, [mutation]).answers for name, mutation in mutations.items()}
    assert [name for name, (answer,) in answers.items() if not isinstance(answer, NotLeading)] == []


def test_an_unknowingly_replaced_leader_applies_newer_entries_first(cluster: Nodes) -> None:  # K5
    assert cluster.cluster is not None
    ann = Client(cluster.pipeline("a"))
    cluster.follower("b", 1)
    second = Client(ann.pipeline, start=2).mutation(insert("note", "m"))
    first = ann.mutation(insert("note", "n"))
    cluster.cluster.elect("b")
    wait_for(lambda: cluster.nodes["b"].leading)
    assert only_outcome(run_batch(cluster.pipelines["b"], [first])) == Outcome("committed", 2)
    cluster.cluster.elect("a")
    wait_for(lambda: cluster.nodes["a"].leading)
    assert only_outcome(run_batch(ann.pipeline, [second])) == Outcome("committed", 3)


def test_pending_mutations_of_a_deposed_leader_have_an_unknown_outcome(cluster: Nodes) -> None:  # K5
    assert cluster.cluster is not None
    ann = Client(cluster.pipeline("a"))
    cluster.follower("b", 1)
    cluster.cluster.hold()
    mutation = ann.mutation(insert("note", "n"))
    threading.Timer(0.2, cluster.cluster.elect, "b").start()
    (answer,) = run_batch(ann.pipeline, [mutation]).answers
    cluster.cluster.release()
    assert isinstance(answer, MutationOutcomeUnknown)
    wait_for(lambda: cluster.nodes["b"].leading)
    ben = Client(cluster.pipelines["b"], "c" * 32)
    assert ben.do(insert("note", "m")) == Outcome("committed", 2)
    assert only_outcome(run_batch(cluster.pipelines["b"], [mutation])) == Outcome("committed", 3)
    wait_for(lambda: ann.pipeline.catch_up() is not None and ann.pipeline.position == cluster.pipelines["b"].position)
    assert row_digest(cluster.folder / "a") == row_digest(cluster.folder / "b")


def test_an_entry_with_an_unknown_outcome_is_applied_at_most_once(
    cluster: Nodes, monkeypatch: pytest.MonkeyPatch
) -> None:  # K5
    assert cluster.cluster is not None
    ann = Client(cluster.pipeline("a"))
    mutation = ann.mutation(insert("note", "n"))
    cluster.cluster.hold()
    monkeypatch.setattr(clusters, "PROPOSAL_SECONDS", 0.1)
    (answer,) = run_batch(ann.pipeline, [mutation]).answers
    monkeypatch.undo()
    assert isinstance(answer, MutationOutcomeUnknown)
    cluster.cluster.release()
    wait_for(lambda: ann.pipeline.has_unapplied)
    assert ann.pipeline.catch_up().commits[0].version == 2
    assert only_outcome(run_batch(ann.pipeline, [mutation])) == Outcome("committed", 2)


def test_a_superseded_entry_is_dry_run_again(cluster: Nodes) -> None:  # K5
    assert cluster.cluster is not None
    ann = Client(cluster.pipeline("a"))
    pipeline = cluster.follower("b", 1)
    cluster.cluster.elect("b")
    wait_for(lambda: cluster.nodes["b"].leading)
    assert Client(pipeline, "c" * 32).do(insert("note", "m")) == Outcome("committed", 2)
    cluster.cluster.elect("a")
    wait_for(lambda: cluster.nodes["a"].leading)
    apply_queue = cluster.nodes["a"].apply_queue(PROJECT)
    executor = PipelineInternals(ann.pipeline).executor
    dry_run = executor.dry_run
    seen = apply_queue.peek
    apply_queue.peek = lambda: None  # type: ignore[method-assign]

    def dry_run_too_early(*arguments: Any) -> Any:
        created = yield from dry_run(*arguments)
        apply_queue.peek = seen  # type: ignore[method-assign]
        return created

    executor.dry_run = dry_run_too_early
    assert code(ann.do(insert("note", "m", text="mine"))) == "exists"
    assert ann.pipeline.position.version == 2


def test_a_full_disk_at_a_follower_loses_nothing(cluster: Nodes) -> None:  # K16
    ann = Client(cluster.pipeline("a"))
    pipeline = cluster.follower("b", 1)
    log = PipelineInternals(pipeline).log
    receive = log.receive
    log.receive = _full
    ann.do(insert("note", "n"))
    wait_for(lambda: pipeline.has_unapplied)
    with pytest.raises(Exception, match="disk is full"):
        pipeline.catch_up()
    log.receive = receive
    pipeline.catch_up()
    assert pipeline.position == ann.pipeline.position


def test_a_replica_with_wrong_rows_rebuilds_itself(cluster: Nodes) -> None:  # K13
    ann = Client(cluster.pipeline("a"))
    ann.do(insert("note", "n", text="hello"))
    pipeline = cluster.follower("b", 2)
    PipelineInternals(pipeline).damage_rows("UPDATE note SET text='other'")
    ann.do(insert("note", "m"))
    pipeline = cluster.follower("b", 3)
    assert row_digest(cluster.folder / "b") == row_digest(cluster.folder / "a")


def _full(*_: Any) -> Any:
    raise apsw.FullError("full")


def lagging_follower(cluster: Nodes, entries: int) -> tuple[Client, WritePipeline]:
    """A client at the leader, and a follower's pipeline that has not applied the client's last writes."""
    ann = Client(cluster.pipeline("a"))
    ann.do(insert("note", "n", text="hello"))
    pipeline = cluster.follower("b", 2)
    for number in range(entries):
        ann.do(put("note", f"n{number % 7}", text=str(number)), delete("note", f"n{number % 5}"))
    apply_queue = cluster.nodes["b"].apply_queue(PROJECT)
    wait_for(lambda: len(apply_queue.peek_many(entries)) == entries)
    return ann, pipeline


@pytest.mark.parametrize("most", [1, 3, replica_applier.MAX_RECORDS])
def test_applying_waiting_entries_together_gives_the_same_rows(
    cluster: Nodes, most: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    ann, pipeline = lagging_follower(cluster, 20)
    monkeypatch.setattr(replica_applier, "MAX_RECORDS", most)
    arrival = pipeline.catch_up()
    assert [commit.version for commit in arrival.commits] == list(range(3, 23))
    assert (pipeline.position, pipeline.row_digest) == (ann.pipeline.position, ann.pipeline.row_digest)
    assert row_digest(cluster.folder / "b") == pipeline.row_digest and not pipeline.has_unapplied
    apply_queues = [cluster.nodes[name].apply_queue(PROJECT) for name in "ab"]
    common = apply_queues[0].digests().keys() & apply_queues[1].digests().keys()
    assert len(common) >= 20 and all(apply_queues[0].digests()[seq] == apply_queues[1].digests()[seq] for seq in common)


def test_wrong_rows_are_rebuilt_before_waiting_entries_are_applied(cluster: Nodes) -> None:  # K13
    ann, pipeline = lagging_follower(cluster, 20)
    PipelineInternals(pipeline).files.database.row_digest ^= 1
    assert len(pipeline.catch_up().commits) == 20
    assert (pipeline.position, pipeline.row_digest) == (ann.pipeline.position, ann.pipeline.row_digest)
    assert list(cluster.folder.glob("b/data.db.damaged-*"))


def test_waiting_entries_are_published_although_a_full_disk_prevents_a_transaction(cluster: Nodes) -> None:  # K16
    ann, pipeline = lagging_follower(cluster, 3)
    ann.do(put("note", "large", any="x" * 60_000))
    wait_for(lambda: len(cluster.nodes["b"].apply_queue(PROJECT).peek_many(5)) == 4)
    rows = PipelineInternals(pipeline).rows
    rows.pragma("max_page_count", rows.pragma("page_count"))
    transaction, arrival = pipeline.begin_transaction(None)
    assert isinstance(transaction, DiskFull)
    assert [commit.version for commit in arrival.commits] == [3, 4, 5, 6]


@pytest.mark.parametrize("name", ["log", "data"])
def test_waiting_entries_are_applied_after_a_full_disk(cluster: Nodes, name: str) -> None:  # K16
    ann, pipeline = lagging_follower(cluster, 20)
    inside = PipelineInternals(pipeline)
    connection = inside.entries if name == "log" else inside.rows
    pages = connection.pragma("max_page_count")
    ann.do(*[put("note", f"large{n}", any="x" * 60_000) for n in range(20)])
    wait_for(lambda: len(cluster.nodes["b"].apply_queue(PROJECT).peek_many(30)) >= 21)
    connection.pragma("max_page_count", connection.pragma("page_count"))
    with suppress(DiskFull):
        pipeline.catch_up()
    assert pipeline.has_unapplied if name == "log" else inside.files.database.position.seq < pipeline.position.seq
    connection.pragma("max_page_count", pages)
    pipeline.catch_up()
    pipeline.begin_transaction(None)
    assert (pipeline.position, pipeline.row_digest) == (ann.pipeline.position, ann.pipeline.row_digest)
