"""Exclusive work in an open project: batches, upgrades, checkpoints, closing (SPEC M, L, C)."""

from __future__ import annotations

import asyncio
import copy
import gc
import threading
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import apsw
import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sharelite.cluster.single_node import SingleNode
from sharelite.common.errors import Rejected, Unavailable
from sharelite.common.model import Edit, Mutation, MutationId, Outcome
from sharelite.config import Limits
from sharelite.pipeline.project_files import CHECKPOINT_PAGES, OVERDUE_PAGES
from sharelite.pipeline.schema_change import schema_change
from sharelite.processes.budget import ByteBudget, Reservation
from sharelite.project.fairness import FairScheduler
from sharelite.project.no_replication import NoReplication
from sharelite.project.project import Project
from sharelite.project.workers import Slots
from sharelite.project.write_queue import WriteQueue
from sharelite.schema.contract import Contract
from sharelite.schema.evolution.contract_upgrade import plan
from sharelite.storage.checksums import VFS
from sharelite.storage.files import Files
from sharelite.storage.project_databases import ProjectDatabases
from sharelite.storage.snapshots.chunk_store import ChunkStore
from sharelite.storage.snapshots.chunk_worker import ChunkMaker
from sharelite.storage.snapshots.chunking import ChunkResult, ChunkTask
from sharelite.storage.snapshots.wal_overlay import WalOverlay
from sharelite.sync.wire_format import decode_push
from tests.support.in_process_workers import InProcessChunkMaker, workers_on
from tests.support.write_pipelines import (
    PROJECT,
    SCENE,
    Client,
    databases,
    insert,
    new_pipeline,
    publisher,
    put,
    run_batch,
)


class _PausedReplicator(SingleNode):
    """A replicator that pauses after writing certain entries until a test releases it."""

    def __init__(self, *entries: int) -> None:
        self.entries = entries or (2,)
        self.written = threading.Event()
        self.proceed = threading.Event()

    def replicate(self, log: Any, records: Any, entry: Any) -> Any:
        log.append(records, entry)
        if entry.seq in self.entries:
            self.written.set()
            assert self.proceed.wait(60)
        return "committed"


class _WatchedFiles(ProjectDatabases):
    """Files that report a given length of the write-ahead log, and record checkpoints."""

    reported_pages = 0
    checkpoints = 0
    closed = False

    def __init__(self, files: Files, folder: Path, project: str) -> None:
        super().__init__(files, folder, project)
        self.checkpointed = threading.Event()

    def wal_pages(self) -> int:
        return self.reported_pages

    def checkpoint(self) -> None:
        assert not self.closed
        self.reported_pages = 0
        self.checkpoints = self.checkpoints + 1
        self.checkpointed.set()

    def close(self) -> None:
        self.closed = True
        super().close()


class _SlowChunkMaker(InProcessChunkMaker):
    """Creates the chunks of a snapshot only when a test allows it."""

    def __init__(self) -> None:
        self.started = threading.Event()
        self.proceed = threading.Event()

    def make_chunks(
        self, overlay: WalOverlay, work: ChunkTask, chunks: ChunkStore, stop: threading.Event
    ) -> ChunkResult:
        self.started.set()
        assert self.proceed.wait(60)
        return super().make_chunks(overlay, work, chunks, stop)


def _changed(**columns: Any) -> Contract:
    document = copy.deepcopy(SCENE)
    document["properties"]["note"]["items"]["properties"].update(columns)
    return Contract.parse(document)


WIDER = _changed(colour={"type": "string"})


def run(
    folder: Path,
    scenario: Callable[[Project, Client, _WatchedFiles], Awaitable[None]],
    replicator: _PausedReplicator | None = None,
    chunk_maker: ChunkMaker | None = None,
    limits: Limits | None = None,
) -> None:
    async def main() -> None:
        with ThreadPoolExecutor(4) as pool:
            files = _WatchedFiles(Files(), folder, PROJECT)
            pipeline = new_pipeline(folder, files=files, replicator=replicator)
            workers = workers_on(pool, limits=limits)
            project = Project(
                pipeline,
                files,
                workers,
                Contract.parse(SCENE),
                publisher(pipeline, files, folder, chunk_maker),
                NoReplication(),
            )
            try:
                await asyncio.wait_for(scenario(project, Client(pipeline), files), 30)
            finally:
                if replicator is not None:
                    replicator.proceed.set()
                await project.close()

    asyncio.run(main())


def _write_forever(project: Project, ann: Client, row: str) -> None:
    """Send one mutation after the other until the project closes."""

    def again(answered: asyncio.Future[Outcome]) -> None:
        if answered.exception() is None:
            project.submit(ann.mutation(put("note", row))).add_done_callback(again)

    project.submit(ann.mutation(put("note", row))).add_done_callback(again)


def test_an_upgrade_is_not_starved_by_constant_writes(tmp_path: Path) -> None:  # C7
    async def scenario(project: Project, ann: Client, files: _WatchedFiles) -> None:
        for client in "cd":
            _write_forever(project, Client(ann.pipeline, client * 32), client)
        await project.upgrade(WIDER, "ann")
        assert project.contract.hash == WIDER.hash

    run(tmp_path, scenario)


def test_cancelling_the_caller_does_not_cancel_an_upgrade(tmp_path: Path) -> None:  # C7
    paused = _PausedReplicator()

    async def scenario(project: Project, ann: Client, files: _WatchedFiles) -> None:
        pending = asyncio.create_task(project.upgrade(WIDER, "ann"))
        await asyncio.to_thread(paused.written.wait)
        pending.cancel()
        await asyncio.wait([pending])
        answer = project.submit(ann.mutation(insert("note", "a", colour="red")))
        paused.proceed.set()
        assert await answer == Outcome("committed", 3)
        assert pending.cancelled() and (await project.snapshot()).manifest.version == 3

    run(tmp_path, scenario, paused)


def queue_without_project() -> WriteQueue:
    missing: Any = None
    workers: Any = SimpleNamespace(limits=Limits(), workspace="acme", scheduler=FairScheduler())
    project: Any = SimpleNamespace(id="plan")
    return WriteQueue(
        project, missing, missing, workers, missing, Reservation(ByteBudget("memory", 1, 1), ""), NoReplication()
    )


def test_a_cancelled_waiter_delays_no_other() -> None:  # C7
    async def scenario() -> None:
        batches: list[bool] = []
        queue: Any = queue_without_project()
        queue.dispatch = lambda: batches.append(queue._exclusive_waiters > 0)
        queue._begin()
        upgrade = asyncio.create_task(queue.exclusive().__aenter__())
        await asyncio.sleep(0)
        queue.release()
        upgrade.cancel()
        await asyncio.gather(upgrade, return_exceptions=True)
        assert batches == [True, False]

    asyncio.run(scenario())


def test_rows_that_violate_a_new_unique_constraint_are_listed(tmp_path: Path) -> None:  # C9
    async def scenario(project: Project, ann: Client, files: _WatchedFiles) -> None:
        await project.mutate(ann.mutation(insert("note", "a", any="x"), insert("note", "b", any="x")))
        alone = _changed(any={"type": ["string", "number"], "x-sql": {"unique": True}})
        with pytest.raises(Rejected, match="must be unique") as rejected:
            await project.upgrade(alone, "ann", lose_data=True)
        assert [(error.table, error.key, error.pointer) for error in rejected.value.errors] == [
            ("note", ["a"], "/any"), ("note", ["b"], "/any"),
        ]  # fmt: skip
        assert (await project.mutate(ann.mutation(insert("note", "c", any="x")))).kind == "committed"

    run(tmp_path, scenario)


def test_a_checkpoint_is_not_starved_by_constant_writes(tmp_path: Path) -> None:
    async def scenario(project: Project, ann: Client, files: _WatchedFiles) -> None:
        for client in "cd":
            _write_forever(project, Client(ann.pipeline, client * 32), client)
        files.reported_pages = OVERDUE_PAGES + 1
        while not files.checkpoints:
            await project.mutate(ann.mutation(put("note", "a")))

    run(tmp_path, scenario)


@pytest.mark.slow
def test_a_checkpoint_waits_for_a_pause(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sharelite.project.write_queue.CHECKPOINT_IDLE_SECONDS", 0.5)  # a busy machine pauses too

    async def scenario(project: Project, ann: Client, files: _WatchedFiles) -> None:
        files.reported_pages = CHECKPOINT_PAGES + 1
        for _ in range(20):
            await project.mutate(ann.mutation(put("note", "a")))
        assert files.checkpoints == 0
        assert await asyncio.to_thread(files.checkpointed.wait, 30)

    run(tmp_path, scenario)


def test_a_checkpoint_waits_for_a_running_snapshot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sharelite.project.write_queue.CHECKPOINT_IDLE_SECONDS", 0)
    slow = _SlowChunkMaker()

    async def scenario(project: Project, ann: Client, files: _WatchedFiles) -> None:
        snapshot = asyncio.create_task(project.snapshot())
        await asyncio.to_thread(slow.started.wait)
        files.reported_pages = CHECKPOINT_PAGES + 1
        await project.mutate(ann.mutation(put("note", "a")))
        for _ in range(100):
            await asyncio.sleep(0)
        assert files.checkpoints == 0
        slow.proceed.set()
        await snapshot
        assert await asyncio.to_thread(files.checkpointed.wait, 30)

    run(tmp_path, scenario, chunk_maker=slow)


def test_a_closing_project_starts_no_checkpoint(tmp_path: Path) -> None:
    paused = _PausedReplicator()

    async def scenario(project: Project, ann: Client, files: _WatchedFiles) -> None:
        answer = project.submit(ann.mutation(insert("note", "a")))
        await asyncio.to_thread(paused.written.wait)
        files.reported_pages = OVERDUE_PAGES + 1
        closing = asyncio.create_task(project.close())
        asyncio.get_running_loop().call_soon(paused.proceed.set)
        await closing
        assert (await answer, files.checkpoints, files.closed) == (Outcome("committed", 2), 0, True)

    run(tmp_path, scenario, paused)


def test_a_cancelled_caller_does_not_affect_a_retry(tmp_path: Path) -> None:  # M3
    async def scenario(project: Project, ann: Client, files: _WatchedFiles) -> None:
        mutation = ann.mutation(insert("note", "a"))
        first, second = (asyncio.create_task(project.mutate(mutation)) for _ in range(2))
        await asyncio.sleep(0)
        first.cancel()
        assert await second == Outcome("committed", 2)

    run(tmp_path, scenario)


def test_a_pending_result_is_shared_only_with_the_same_user(tmp_path: Path) -> None:  # M4
    async def scenario(project: Project, ann: Client, files: _WatchedFiles) -> None:
        mutation = ann.mutation(insert("note", "a"))
        stolen_id = Mutation("eve", mutation.body, mutation.id, body_hash=mutation.body_hash)
        mine = project.submit(mutation)
        theirs = project.submit(stolen_id)
        assert (await mine).kind == "committed"
        rejection = (await theirs).rejection
        assert rejection is not None and rejection.code == "foreign_client"

    run(tmp_path, scenario)


class _Full(apsw.VFS):
    """A disk on which one file cannot grow."""

    def __init__(self, name: str) -> None:
        super().__init__(name, VFS)
        self.full = ""

    def xOpen(self, name: Any, flags: list[int]) -> apsw.VFSFile:
        return _FullFile(self, name, flags)


class _FullFile(apsw.VFSFile):
    def __init__(self, disk: _Full, name: Any, flags: list[int]) -> None:
        super().__init__(VFS, name, flags)
        path = name.filename() if isinstance(name, apsw.URIFilename) else name or ""
        self._disk = disk
        self._name = Path(path).name

    def xWrite(self, data: Any, offset: int) -> None:
        if self._disk.full and self._disk.full == self._name:
            raise apsw.FullError("no room")
        super().xWrite(data, offset)


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_data_db_catches_up_with_the_log_after_a_full_disk(tmp_path: Path) -> None:  # L3
    disk = _Full("full")
    files = ProjectDatabases(Files("full"), tmp_path, PROJECT)
    pipeline = new_pipeline(tmp_path, files=files)
    ann = Client(pipeline)
    disk.full = "data.db-wal"
    assert ann.do(insert("note", "a", text="kept")) == Outcome("committed", 2)
    reader = files.data("read")
    assert reader.execute("SELECT count(*) FROM note").fetchall() == [(0,)]
    disk.full = ""
    assert ann.do(insert("note", "b")) == Outcome("committed", 3)
    assert reader.execute("SELECT text FROM note ORDER BY id").fetchall() == [("kept",), (None,)]
    reader.close()
    pipeline.close()


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_full_disk_does_not_fail_a_committed_schema_change(tmp_path: Path) -> None:  # L3
    disk = _Full("tables")
    pipeline = new_pipeline(tmp_path, files=ProjectDatabases(Files("tables"), tmp_path, PROJECT))
    wider = copy.deepcopy(SCENE)
    wider["properties"]["page"] = wider["properties"]["layer"]
    contract = Contract.parse(wider)
    disk.full = "data.db-wal"
    change = schema_change(contract, plan(Contract.parse(SCENE), contract).steps, {})
    assert pipeline.change_schema(change, "ann").answers == (Outcome("committed", 2),)
    assert pipeline.lagging
    disk.full = ""
    assert Client(pipeline).do(insert("page", "p")) == Outcome("committed", 3)
    pipeline.close()


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_checkpoint_is_retried_after_a_full_disk(tmp_path: Path) -> None:  # L3
    disk = _Full("cramped")
    files = ProjectDatabases(Files("cramped"), tmp_path, PROJECT)
    pipeline = new_pipeline(tmp_path, files=files)
    ann = Client(pipeline)
    ann.do(insert("note", "a", any="x" * (20 << 20)))
    disk.full = "data.db"
    assert files.wal_pages() > CHECKPOINT_PAGES
    pipeline.checkpoint()
    assert files.wal_pages() <= CHECKPOINT_PAGES and (tmp_path / "data.db").stat().st_size < 1 << 20
    disk.full = ""
    ann.do(insert("note", "b"))
    assert files.wal_pages() > CHECKPOINT_PAGES
    pipeline.checkpoint()
    assert (tmp_path / "data.db").stat().st_size > 20 << 20
    pipeline.close()


def test_a_reused_id_in_the_same_batch_is_rejected(tmp_path: Path) -> None:  # M4
    pipeline = new_pipeline(tmp_path)
    first, other = (Client(pipeline).mutation(insert("note", "a", text=text)) for text in ("one", "two"))
    assert first.id == other.id == MutationId("b" * 32, 1)
    answers = run_batch(pipeline, [first, other]).answers
    assert answers[0] == Outcome("committed", 2) and isinstance(answers[1], Outcome)
    assert answers[1].rejection is not None and answers[1].rejection.code == "id_reused"
    pipeline.close()


def test_the_counter_of_a_client_survives_many_other_clients(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # M6
    monkeypatch.setattr("sharelite.sync.mutations.mutation_ids.MAX_CLIENTS", 2)
    pipeline = new_pipeline(tmp_path)
    ann, bob, eve = (Client(pipeline, name * 32) for name in "abe")
    for client in (ann, bob):
        client.do(put("note", "x"))
    batch = [client.mutation(put("note", client.name)) for client in (ann, eve, ann)]
    assert all(isinstance(answer, Outcome) for answer in run_batch(pipeline, batch).answers)
    pipeline.close()


def test_large_mutations_are_split_over_several_batches(tmp_path: Path) -> None:
    async def scenario(project: Project, ann: Client, files: _WatchedFiles) -> None:
        large = [msgspec.structs.replace(ann.mutation(put("note", f"n{i}")), size=6 << 20) for i in range(7)]
        answers = [project.submit(large[0])]
        await asyncio.sleep(0)  # the first one leaves the queue
        answers += [project.submit(mutation) for mutation in large[1:6]]
        with pytest.raises(Unavailable, match="bytes"):
            project.submit(large[6])
        assert [answer.version for answer in await asyncio.gather(*answers)] == [2, 3, 4, 5, 6, 7]
        assert (await project.mutate(large[6])).version == 8

    run(tmp_path, scenario, limits=Limits(queued_bytes=25 << 20))
    reader = databases(tmp_path).log_reader()
    found: Any = reader.execute("SELECT count(*) FROM entries").fetchone()
    reader.close()
    assert found == (1 + 1 + 3 + 1,)


def test_simultaneous_mutations_are_one_batch(tmp_path: Path) -> None:
    async def scenario(project: Project, ann: Client, files: _WatchedFiles) -> None:
        answers = [project.submit(ann.mutation(put("note", f"n{number}"))) for number in range(3)]
        assert [answer.version for answer in await asyncio.gather(*answers)] == [2, 3, 4]
        assert project.position.seq == 2

    run(tmp_path, scenario)


def test_a_push_reports_its_size() -> None:
    raw = '{"type":"push","id":["' + "a" * 32 + '",1],"changes":[["d","note",["x"]]]}'
    assert decode_push(raw, "ann").size == len(raw)


@contextmanager
def two_projects(folder: Path, replicator: Any, slots: int = 1) -> Iterator[tuple[list[Project], list[Client]]]:
    """Two projects that share the worker slots. The first one uses the replicator."""
    with ThreadPoolExecutor(4) as pool:
        workers = workers_on(pool, slots)
        projects = []
        clients = []
        for name, own in (("a", replicator), ("b", None)):
            job = folder / name
            job.mkdir()
            files = _WatchedFiles(Files(), job, PROJECT)
            pipeline = new_pipeline(job, files=files, replicator=own)
            projects.append(
                Project(
                    pipeline, files, workers, Contract.parse(SCENE), publisher(pipeline, files, job), NoReplication()
                )
            )
            clients.append(Client(pipeline))
        yield projects, clients


def test_a_project_that_waits_for_a_slot_collects_a_larger_batch(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sharelite.project.write_queue.SLOW_SECONDS", 60.0)

    async def results() -> None:
        paused = _PausedReplicator()
        with two_projects(tmp_path, paused) as ((busy, other), clients):
            first = busy.submit(clients[0].mutation(put("note", "x")))
            await asyncio.to_thread(paused.written.wait, 30)
            waiting = [other.submit(clients[1].mutation(put("note", f"row{number}"))) for number in range(5)]
            await asyncio.sleep(0)
            assert not any(future.done() for future in waiting) and clients[1].pipeline.position.seq == 1
            paused.proceed.set()
            assert [(await future).version for future in waiting] == [2, 3, 4, 5, 6]
            assert clients[1].pipeline.position.seq == 2 and (await first).version == 2
            await busy.close()
            await other.close()

    asyncio.run(asyncio.wait_for(results(), 60))


def test_a_project_takes_only_one_slot_for_consecutive_batches(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sharelite.project.write_queue.SLOW_SECONDS", 60.0)

    async def results() -> None:
        paused = _PausedReplicator(2, 4)
        with two_projects(tmp_path, paused, slots=2) as ((busy, other), clients):
            first = busy.submit(clients[0].mutation(put("note", "x")))
            await asyncio.to_thread(paused.written.wait, 30)
            second = busy.submit(clients[0].mutation(put("note", "y")))  # arrives while a batch is running
            paused.proceed.set()
            await asyncio.gather(first, second)
            paused.proceed.clear()
            third = busy.submit(clients[0].mutation(put("note", "z")))
            assert (await other.submit(clients[1].mutation(put("note", "y")))).version == 2
            paused.proceed.set()
            await third
            await busy.close()
            await other.close()

    asyncio.run(asyncio.wait_for(results(), 30))


def test_a_slow_batch_does_not_stop_other_projects(tmp_path: Path) -> None:  # W11
    async def results() -> None:
        paused = _PausedReplicator()
        with two_projects(tmp_path, paused) as ((busy, other), clients):
            first = busy.submit(clients[0].mutation(put("note", "x")))
            await asyncio.to_thread(paused.written.wait, 30)
            assert (await other.submit(clients[1].mutation(put("note", "y")))).version == 2
            assert not first.done()
            paused.proceed.set()
            await first
            await busy.close()
            await other.close()

    asyncio.run(asyncio.wait_for(results(), 60))


def test_a_batch_is_answered_before_other_projects_take_its_slot(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sharelite.project.write_queue.SLOW_SECONDS", 60.0)
    answered: list[bool] = []
    first: asyncio.Future[Outcome]

    def wal_pages(files: _WatchedFiles) -> int:
        """Called when a project looks for its next work."""
        answered.append(first.done())
        return 0

    async def results() -> None:
        paused = _PausedReplicator()
        with two_projects(tmp_path, paused) as ((busy, other), clients):
            nonlocal first
            first = busy.submit(clients[0].mutation(put("note", "x")))
            await asyncio.to_thread(paused.written.wait, 30)
            waiting = other.submit(clients[1].mutation(put("note", "y")))
            await asyncio.sleep(0)  # now it waits for the slot
            monkeypatch.setattr(_WatchedFiles, "wal_pages", wal_pages)
            paused.proceed.set()
            await waiting
            await busy.close()
            await other.close()

    asyncio.run(asyncio.wait_for(results(), 60))
    assert answered and all(answered)


@given(st.integers(1, 3), st.lists(st.tuples(st.booleans(), st.integers(0, 5))))
def test_slots_are_limited_and_never_idle(most: int, steps: list[tuple[bool, int]]) -> None:
    slots = Slots(most)
    waiting = set[int]()
    holding = set[int]()

    class Job:
        def __init__(self, number: int) -> None:
            self.number = number

        def try_start(self) -> None:
            if self.number in waiting and slots.acquire(self.try_start):
                waiting.discard(self.number)
                holding.add(self.number)

    jobs = [Job(number) for number in range(6)]
    for acquires, number in steps:
        if acquires and number not in holding:
            waiting.add(number)
            jobs[number].try_start()
        elif number in holding:
            holding.discard(number)
            slots.release()
        elif not acquires:
            waiting.discard(number)  # It was closed in the meantime and does not take the offered slot.
        assert len(holding) <= most
        assert not waiting or len(holding) == most


def test_a_cancelled_caller_waits_for_its_pipeline_thread() -> None:
    async def scenario() -> None:
        with ThreadPoolExecutor(1) as pool:
            proceed = threading.Event()
            caller = asyncio.create_task(workers_on(pool).run_on_pipeline_thread(proceed.wait, 60))
            await asyncio.sleep(0)
            caller.cancel()
            await asyncio.wait([caller], timeout=0.01)
            assert not caller.done()
            proceed.set()
            await asyncio.wait([caller])
            assert caller.cancelled()

    asyncio.run(scenario())


def test_a_cancelled_transaction_is_applied_and_announced(tmp_path: Path) -> None:
    paused = _PausedReplicator()

    async def scenario(project: Project, ann: Client, files: _WatchedFiles) -> None:
        async def commit() -> None:
            async with project.exclusive():
                await project.commit_transaction(ann.mutation(put("note", "x")))

        caller = asyncio.create_task(commit())
        await asyncio.to_thread(paused.written.wait, 30)
        caller.cancel()
        paused.proceed.set()
        await asyncio.wait([caller])
        assert caller.cancelled() and project.version == 2
        assert (await project.mutate(ann.mutation(put("note", "y")))).version == 3

    run(tmp_path, scenario, paused)


def test_a_cancelled_caller_leaves_no_error_in_the_log() -> None:
    results: list[dict[str, Any]] = []

    async def scene() -> None:
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: results.append(context))
        waiting = queue_without_project()
        stays = waiting.submit(Mutation("ann", Edit(())))
        waiting.submit(Mutation("bob", Edit(())))
        waiting.end(Unavailable("the project is being closed"))
        with pytest.raises(Unavailable):
            await stays

    asyncio.run(scene())
    gc.collect()
    assert results == []
