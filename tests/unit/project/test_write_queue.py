"""Exclusive work in an open project: batches, upgrades, checkpoints, closing (SPEC M, L, C)."""

from __future__ import annotations

import asyncio
import copy
import gc
import threading
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import apsw
import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sharelite.cluster.single_node import SingleNode
from sharelite.errors import Rejected, Unavailable
from sharelite.model import Edit, Mutation, MutationId, Outcome
from sharelite.pipeline.project_files import CHECKPOINT_PAGES, OVERDUE_PAGES
from sharelite.pipeline.schema_change import schema_change
from sharelite.pipeline.steps import Steps
from sharelite.project import worker_pool
from sharelite.project.project import Project
from sharelite.project.worker_pool import Slots, WorkerPool
from sharelite.project.write_queue import WriteQueue
from sharelite.schema.contract import Contract
from sharelite.schema.contract_upgrade import plan
from sharelite.storage.checksums import VFS
from sharelite.storage.files import Files
from sharelite.storage.project_databases import ProjectDatabases
from sharelite.storage.snapshots.chunk_store import ChunkStore
from sharelite.storage.snapshots.chunk_worker import ChunkMaker
from sharelite.storage.snapshots.chunking import ChunkResult, ChunkTask
from sharelite.storage.snapshots.wal_overlay import WalOverlay
from sharelite.sync.wire_format import decode_push
from tests.support.in_process_workers import InProcessChunkMaker, workers_on
from tests.support.write_pipelines import PROJECT, SCENE, Client, databases, insert, new_pipeline, publisher, put


class _Paused(SingleNode):
    """A replicator that pauses after writing certain entries until a test releases it."""

    def __init__(self, *entries: int) -> None:
        self.entries = entries or (2,)
        self.written, self.proceed = threading.Event(), threading.Event()

    def replicate(self, log: Any, records: Any, entry: Any) -> Any:
        log.append(records, entry)
        if entry.seq in self.entries:
            self.written.set()
            assert self.proceed.wait(60)
        return "committed"


class _Watched(ProjectDatabases):
    """Files that report a given length of the write-ahead log, and record checkpoints."""

    said, checkpoints, closed = 0, 0, False

    def __init__(self, files: Files, folder: Path, project: str) -> None:
        super().__init__(files, folder, project)
        self.tidied = threading.Event()

    def wal_pages(self) -> int:
        return self.said

    def checkpoint(self) -> None:
        assert not self.closed
        self.said, self.checkpoints = 0, self.checkpoints + 1
        self.tidied.set()

    def close(self) -> None:
        self.closed = True
        super().close()


class _Slow(InProcessChunkMaker):
    """Creates the chunks of a snapshot only when a test allows it."""

    def __init__(self) -> None:
        self.begun, self.proceed = threading.Event(), threading.Event()

    def make_chunks(
        self, overlay: WalOverlay, work: ChunkTask, chunks: ChunkStore, stop: threading.Event
    ) -> ChunkResult:
        self.begun.set()
        assert self.proceed.wait(60)
        return super().make_chunks(overlay, work, chunks, stop)


def _changed(**columns: Any) -> Contract:
    document = copy.deepcopy(SCENE)
    document["properties"]["note"]["items"]["properties"].update(columns)
    return Contract.parse(document)


WIDER = _changed(colour={"type": "string"})


def run(
    folder: Path,
    story: Callable[[Project, Client, _Watched], Awaitable[None]],
    replicator: _Paused | None = None,
    chunk_maker: ChunkMaker | None = None,
) -> None:
    async def told() -> None:
        with ThreadPoolExecutor(4) as pool:
            files = _Watched(Files(), folder, PROJECT)
            pipeline = new_pipeline(folder, files=files, replicator=replicator)
            workers = workers_on(pool)
            project = Project(
                pipeline, files, workers, Contract.parse(SCENE), publisher(pipeline, files, folder, chunk_maker)
            )
            try:
                await asyncio.wait_for(story(project, Client(pipeline), files), 30)
            finally:
                if replicator is not None:
                    replicator.proceed.set()
                await project.close()

    asyncio.run(told())


def _write_for_ever(project: Project, ann: Client, row: str) -> None:
    """Send one mutation after the other until the project closes."""

    def again(answered: asyncio.Future[Outcome]) -> None:
        if answered.exception() is None:
            project.submit(ann.mutation(put("note", row))).add_done_callback(again)

    project.submit(ann.mutation(put("note", row))).add_done_callback(again)


def test_an_upgrade_is_not_starved_by_constant_writes(tmp_path: Path) -> None:  # C54
    async def story(project: Project, ann: Client, files: _Watched) -> None:
        for client in "cd":
            _write_for_ever(project, Client(ann.pipeline, client * 32), client)
        await project.upgrade(WIDER, "ann")
        assert project.contract.hash == WIDER.hash

    run(tmp_path, story)


def test_cancelling_the_caller_does_not_cancel_an_upgrade(tmp_path: Path) -> None:  # C54
    paused = _Paused()

    async def story(project: Project, ann: Client, files: _Watched) -> None:
        asking = asyncio.create_task(project.upgrade(WIDER, "ann"))
        await asyncio.to_thread(paused.written.wait)
        asking.cancel()
        await asyncio.wait([asking])
        answer = project.submit(ann.mutation(insert("note", "a", colour="red")))
        paused.proceed.set()
        assert await answer == Outcome("committed", 3)
        assert asking.cancelled() and (await project.snapshot()).manifest.version == 3

    run(tmp_path, story, paused)


def test_a_cancelled_waiter_delays_no_other() -> None:  # C54
    async def story() -> None:
        batches: list[bool] = []
        queue: Any = WriteQueue(*[None] * 6)  # type: ignore[arg-type]
        queue.next = lambda: batches.append(queue._exclusive > 0)
        queue._begin()
        upgrade = asyncio.create_task(queue.exclusive().__aenter__())
        await asyncio.sleep(0)
        queue.release()
        upgrade.cancel()
        await asyncio.gather(upgrade, return_exceptions=True)
        assert batches == [True, False]

    asyncio.run(story())


def test_rows_that_violate_a_new_unique_constraint_are_listed(tmp_path: Path) -> None:  # C52
    async def story(project: Project, ann: Client, files: _Watched) -> None:
        await project.mutate(ann.mutation(insert("note", "a", any="x"), insert("note", "b", any="x")))
        alone = _changed(any={"type": ["string", "number"], "x-sql": {"unique": True}})
        with pytest.raises(Rejected, match="must be unique") as rejected:
            await project.upgrade(alone, "ann", lose_data=True)
        assert [(error.table, error.key, error.pointer) for error in rejected.value.errors] == [
            ("note", ["a"], "/any"), ("note", ["b"], "/any"),
        ]  # fmt: skip
        assert (await project.mutate(ann.mutation(insert("note", "c", any="x")))).kind == "committed"

    run(tmp_path, story)


def test_a_checkpoint_is_not_starved_by_constant_writes(tmp_path: Path) -> None:  # L15
    async def story(project: Project, ann: Client, files: _Watched) -> None:
        for client in "cd":
            _write_for_ever(project, Client(ann.pipeline, client * 32), client)
        files.said = OVERDUE_PAGES + 1
        while not files.checkpoints:
            await project.mutate(ann.mutation(put("note", "a")))

    run(tmp_path, story)


def test_a_checkpoint_waits_for_a_pause(tmp_path: Path) -> None:  # L28
    async def story(project: Project, ann: Client, files: _Watched) -> None:
        files.said = CHECKPOINT_PAGES + 1
        for _ in range(20):
            await project.mutate(ann.mutation(put("note", "a")))
        assert files.checkpoints == 0
        assert await asyncio.to_thread(files.tidied.wait, 30)

    run(tmp_path, story)


def test_a_checkpoint_waits_for_a_running_snapshot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # I22
    monkeypatch.setattr("sharelite.project.write_queue.PAUSE_SECONDS", 0)
    slow = _Slow()

    async def story(project: Project, ann: Client, files: _Watched) -> None:
        snapshot = asyncio.create_task(project.snapshot())
        await asyncio.to_thread(slow.begun.wait)
        files.said = CHECKPOINT_PAGES + 1
        await project.mutate(ann.mutation(put("note", "a")))
        for _ in range(100):
            await asyncio.sleep(0)
        assert files.checkpoints == 0
        slow.proceed.set()
        await snapshot
        assert await asyncio.to_thread(files.tidied.wait, 30)

    run(tmp_path, story, chunk_maker=slow)


def test_a_closing_project_starts_no_checkpoint(tmp_path: Path) -> None:  # L15
    paused = _Paused()

    async def story(project: Project, ann: Client, files: _Watched) -> None:
        answer = project.submit(ann.mutation(insert("note", "a")))
        await asyncio.to_thread(paused.written.wait)
        files.said = OVERDUE_PAGES + 1
        closing = asyncio.create_task(project.close())
        asyncio.get_running_loop().call_soon(paused.proceed.set)
        await closing
        assert (await answer, files.checkpoints, files.closed) == (Outcome("committed", 2), 0, True)

    run(tmp_path, story, paused)


def test_a_cancelled_caller_does_not_affect_a_retry(tmp_path: Path) -> None:  # M29
    async def story(project: Project, ann: Client, files: _Watched) -> None:
        mutation = ann.mutation(insert("note", "a"))
        first, second = (asyncio.create_task(project.mutate(mutation)) for _ in range(2))
        await asyncio.sleep(0)
        first.cancel()
        assert await second == Outcome("committed", 2)

    run(tmp_path, story)


def test_a_pending_result_is_shared_only_with_the_same_user(tmp_path: Path) -> None:  # M19
    async def story(project: Project, ann: Client, files: _Watched) -> None:
        mutation = ann.mutation(insert("note", "a"))
        theft = Mutation("eve", mutation.body, mutation.id, body_hash=mutation.body_hash)
        mine, hers = project.submit(mutation), project.submit(theft)
        assert (await mine).kind == "committed"
        rejection = (await hers).rejection
        assert rejection is not None and rejection.code == "foreign_client"

    run(tmp_path, story)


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
        self._disk, self._name = disk, Path(path).name

    def xWrite(self, data: Any, offset: int) -> None:
        if self._disk.full and self._disk.full == self._name:
            raise apsw.FullError("no room")
        super().xWrite(data, offset)


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_data_db_catches_up_with_the_log_after_a_full_disk(tmp_path: Path) -> None:  # L14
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
def test_a_full_disk_does_not_fail_a_committed_schema_change(tmp_path: Path) -> None:  # L14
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


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_checkpoint_is_retried_after_a_full_disk(tmp_path: Path) -> None:  # L14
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


def test_a_reused_id_in_the_same_batch_is_rejected(tmp_path: Path) -> None:  # M19
    pipeline = new_pipeline(tmp_path)
    first, other = (Client(pipeline).mutation(insert("note", "a", text=text)) for text in ("one", "two"))
    assert first.id == other.id == MutationId("b" * 32, 1)
    answers = pipeline.run([first, other]).answers
    assert answers[0] == Outcome("committed", 2) and isinstance(answers[1], Outcome)
    assert answers[1].rejection is not None and answers[1].rejection.code == "id_reused"
    pipeline.close()


def test_the_counter_of_a_client_survives_many_other_clients(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # M20
    monkeypatch.setattr("sharelite.sync.mutation_ids.MAX_CLIENTS", 2)
    pipeline = new_pipeline(tmp_path)
    ann, bob, eve = (Client(pipeline, name * 32) for name in "abe")
    for client in (ann, bob):
        client.do(put("note", "x"))
    batch = [client.mutation(put("note", client.name)) for client in (ann, eve, ann)]
    assert all(isinstance(answer, Outcome) for answer in pipeline.run(batch).answers)
    pipeline.close()


def test_large_mutations_are_split_over_several_batches(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # M34
    monkeypatch.setattr("sharelite.project.write_queue.MAX_WAITING_BYTES", 25 << 20)

    async def story(project: Project, ann: Client, files: _Watched) -> None:
        large = [msgspec.structs.replace(ann.mutation(put("note", f"n{i}")), size=6 << 20) for i in range(7)]
        answers = [project.submit(large[0])]
        await asyncio.sleep(0)  # the first one leaves the queue
        answers += [project.submit(mutation) for mutation in large[1:6]]
        with pytest.raises(Unavailable, match="bytes"):
            project.submit(large[6])
        assert [answer.version for answer in await asyncio.gather(*answers)] == [2, 3, 4, 5, 6, 7]
        assert (await project.mutate(large[6])).version == 8

    run(tmp_path, story)
    reader = databases(tmp_path).log_reader()
    found: Any = reader.execute("SELECT count(*) FROM entries").fetchone()
    reader.close()
    assert found == (1 + 1 + 3 + 1,)


def test_simultaneous_mutations_are_one_batch(tmp_path: Path) -> None:  # M26
    async def story(project: Project, ann: Client, files: _Watched) -> None:
        answers = [project.submit(ann.mutation(put("note", f"n{number}"))) for number in range(3)]
        assert [answer.version for answer in await asyncio.gather(*answers)] == [2, 3, 4]
        assert project.position.seq == 2

    run(tmp_path, story)


def test_a_push_knows_its_size() -> None:  # M34
    raw = '{"type":"push","id":["' + "a" * 32 + '",1],"changes":[["d","note",["x"]]]}'
    assert decode_push(raw, "ann").size == len(raw)


@contextmanager
def two_projects(folder: Path, replicator: Any, slots: int = 1) -> Iterator[tuple[list[Project], list[Client]]]:
    """Two projects that share the worker slots. The first one uses the replicator."""
    with ThreadPoolExecutor(4) as pool:
        workers, projects, clients = workers_on(pool, slots), [], []
        for name, own in (("a", replicator), ("b", None)):
            place = folder / name
            place.mkdir()
            files = _Watched(Files(), place, PROJECT)
            pipeline = new_pipeline(place, files=files, replicator=own)
            projects.append(Project(pipeline, files, workers, Contract.parse(SCENE), publisher(pipeline, files, place)))
            clients.append(Client(pipeline))
        yield projects, clients


def test_a_project_that_waits_for_a_slot_collects_a_larger_batch(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # M36
    monkeypatch.setattr("sharelite.project.write_queue.SLOW_SECONDS", 60.0)

    async def told() -> None:
        paused = _Paused()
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

    asyncio.run(asyncio.wait_for(told(), 60))


def test_a_project_takes_only_one_slot_for_consecutive_batches(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # M36
    monkeypatch.setattr("sharelite.project.write_queue.SLOW_SECONDS", 60.0)

    async def told() -> None:
        paused = _Paused(2, 4)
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

    asyncio.run(asyncio.wait_for(told(), 30))


def test_a_slow_batch_does_not_stop_other_projects(tmp_path: Path) -> None:  # M36
    async def told() -> None:
        paused = _Paused()
        with two_projects(tmp_path, paused) as ((busy, other), clients):
            first = busy.submit(clients[0].mutation(put("note", "x")))
            await asyncio.to_thread(paused.written.wait, 30)
            assert (await other.submit(clients[1].mutation(put("note", "y")))).version == 2
            assert not first.done()
            paused.proceed.set()
            await first
            await busy.close()
            await other.close()

    asyncio.run(asyncio.wait_for(told(), 60))


def test_a_batch_is_answered_before_other_projects_take_its_slot(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # M36
    monkeypatch.setattr("sharelite.project.write_queue.SLOW_SECONDS", 60.0)
    answered: list[bool] = []
    first: asyncio.Future[Outcome]

    def wal_pages(files: _Watched) -> int:
        """Called when a project looks for its next work."""
        answered.append(first.done())
        return 0

    async def told() -> None:
        paused = _Paused()
        with two_projects(tmp_path, paused) as ((busy, other), clients):
            nonlocal first
            first = busy.submit(clients[0].mutation(put("note", "x")))
            await asyncio.to_thread(paused.written.wait, 30)
            waiting = other.submit(clients[1].mutation(put("note", "y")))
            await asyncio.sleep(0)  # now it waits for the slot
            monkeypatch.setattr(_Watched, "wal_pages", wal_pages)
            paused.proceed.set()
            await waiting
            await busy.close()
            await other.close()

    asyncio.run(asyncio.wait_for(told(), 60))
    assert answered and all(answered)


@given(st.integers(1, 3), st.lists(st.tuples(st.booleans(), st.integers(0, 5))))
def test_slots_are_limited_and_never_idle(most: int, steps: list[tuple[bool, int]]) -> None:  # M36
    slots, wants, has = Slots(most), set[int](), set[int]()

    class One:
        def __init__(self, number: int) -> None:
            self.number = number

        def go(self) -> None:
            if self.number in wants and slots.take(self.go):
                wants.discard(self.number)
                has.add(self.number)

    jobs = [One(number) for number in range(6)]
    for asks, number in steps:
        if asks and number not in has:
            wants.add(number)
            jobs[number].go()
        elif number in has:
            has.discard(number)
            slots.release()
        elif not asks:
            wants.discard(number)  # It was closed in the meantime and does not take the offered slot.
        assert len(has) <= most
        assert not wants or len(has) == most


@given(st.integers(1, 4), st.lists(st.integers(0, 9), max_size=60))
def test_workers_run_each_job_once_in_order(most: int, works: list[int]) -> None:
    told: list[tuple[int, Any, Any]] = []

    async def story() -> None:
        failures: list[Any] = []
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: failures.append(context["exception"]))
        with ThreadPoolExecutor(4) as threads:
            pool, begun, done = WorkerPool(threads, most), [], asyncio.Event()

            def work(place: int, number: int) -> int:
                begun.append(place)
                return 10 // number

            def then(place: int, result: Any, problem: Any) -> None:
                told.append((place, result, problem))
                if len(told) == len(works):
                    done.set()
                if works[place] == 9:
                    raise ValueError(place)

            for place, number in enumerate(works):
                pool.run(work, place, number, then=partial(then, place))
            if works:
                await asyncio.wait_for(done.wait(), 30)
            assert len(failures) == works.count(9)
            assert sorted(begun) == list(range(len(works))) and (most > 1 or begun == sorted(begun))

    asyncio.run(story())
    for place, result, problem in told:
        assert (
            (result is None and type(problem) is ZeroDivisionError)
            if works[place] == 0
            else result == 10 // works[place]
        )
    assert len(told) == len(works)


class _News:
    """An event to wait for: it has already happened, happens on another thread, or must be polled."""

    seconds = 30.0

    def __init__(self, when: str, pool: ThreadPoolExecutor) -> None:
        self._when, self._pool = when, pool

    def then(self, proceed: Callable[[], None]) -> None:
        if self._when == "now":
            proceed()
        elif self._when == "soon":
            self._pool.submit(proceed)
            self._pool.submit(proceed)  # A second notification has no effect.


def _sums(pool: ThreadPoolExecutor, waits: list[str], is_busy: list[int], place: int) -> Steps[int]:
    for when in waits:
        assert place not in is_busy, "two threads are on one journey"
        is_busy.append(place)
        is_busy.remove(place)
        yield _News(when, pool)
    return len(waits)


@given(st.integers(1, 3), st.integers(1, 3), st.lists(st.lists(st.sampled_from(["now", "soon"]), max_size=4)))
def test_all_jobs_finish_regardless_of_what_they_wait_for(most: int, prompt: int, works: list[list[str]]) -> None:
    told: dict[int, Any] = {}

    async def story() -> None:
        with ThreadPoolExecutor(most) as threads, ThreadPoolExecutor(2) as others:
            pool, done = WorkerPool(threads, most, min(most, prompt)), asyncio.Event()

            def then(place: int, result: Any, problem: Any) -> None:
                assert place not in told
                told[place] = problem or result
                if len(told) == len(works):
                    done.set()

            is_busy: list[int] = []
            for place, waits in enumerate(works):
                pool.run(_sums, others, waits, is_busy, place, then=partial(then, place))
            if works:
                await asyncio.wait_for(done.wait(), 60)

    asyncio.run(story())
    assert told == {place: len(waits) for place, waits in enumerate(works)}


def test_waiting_steps_are_polled() -> None:
    async def story() -> None:
        with ThreadPoolExecutor(1) as threads:
            ended: asyncio.Future[int] = asyncio.get_running_loop().create_future()
            pool = WorkerPool(threads, 1)
            pool.run(_sums, threads, ["never"], [], 0, then=lambda result, problem: ended.set_result(result))
            assert await asyncio.wait_for(ended, 60) == 1

    asyncio.run(story())


def test_another_thread_starts_if_one_is_busy_for_long() -> None:
    async def story() -> None:
        with ThreadPoolExecutor(2) as threads:
            freed, ended = threading.Event(), asyncio.Event()
            pool = WorkerPool(threads, 2, prompt=1)
            pool.run(freed.wait, 60, then=lambda result, problem: ended.set() if result else None)
            pool.run(freed.set, then=lambda result, problem: None)
            await asyncio.wait_for(ended.wait(), 60)

    asyncio.run(story())


def test_short_jobs_start_at_once_while_a_long_one_runs(monkeypatch: pytest.MonkeyPatch) -> None:  # K341
    async def story() -> None:
        with ThreadPoolExecutor(3) as threads:
            freed, done = threading.Event(), asyncio.Queue[None]()
            pool = WorkerPool(threads, 3, prompt=1)
            pool.run(freed.wait, 60, then=lambda result, problem: None)
            pool.run(int, then=lambda result, problem: done.put_nowait(None))
            await asyncio.wait_for(done.get(), 60)
            monkeypatch.setattr(worker_pool, "STUCK_SECONDS", 60)
            for _ in range(10):
                pool.run(int, then=lambda result, problem: done.put_nowait(None))
                await asyncio.wait_for(done.get(), 30)
            freed.set()

    asyncio.run(story())


def test_the_worker_pool_reports_when_it_is_idle() -> None:  # K50
    async def story() -> None:
        with ThreadPoolExecutor(1) as threads:
            freed, paused, done = threading.Event(), threading.Event(), asyncio.Event()
            pool = WorkerPool(threads, 1)
            pool.on_pause.append(paused.set)
            pool.run(freed.wait, 60, then=lambda result, problem: None)
            pool.run(paused.clear, then=lambda result, problem: done.set())
            assert await asyncio.to_thread(paused.wait, 60), "the thread is stuck"
            freed.set()
            await asyncio.wait_for(done.wait(), 60)
            assert await asyncio.to_thread(paused.wait, 60), "there is nothing more"

    asyncio.run(story())


def test_a_cancelled_caller_leaves_no_error_in_the_log() -> None:
    told: list[dict[str, Any]] = []

    async def scene() -> None:
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: told.append(context))
        waiting = WriteQueue(*[None] * 6)  # type: ignore[arg-type]
        stays = waiting.submit(Mutation("ann", Edit(())))
        waiting.submit(Mutation("bob", Edit(())))
        waiting.end(Unavailable("the project is being closed"))
        with pytest.raises(Unavailable):
            await stays

    asyncio.run(scene())
    gc.collect()
    assert told == []
