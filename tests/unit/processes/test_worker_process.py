"""Child processes of the server."""

from __future__ import annotations

import asyncio
import logging
import os
import subprocess
import threading
import time
from collections.abc import Awaitable, Coroutine, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any, TypeVar

import pytest

from sharelite.common.errors import Damaged, ShareliteError, TooLarge
from sharelite.platforms import system
from sharelite.processes.child_process import MAX_MESSAGE_BYTES, ChildProcess, frame_message, split_messages
from sharelite.processes.worker_process import Cancelled, NoProgress, ProcessEnded, WorkerProcess
from tests.support.echo_process import EchoFailed

pytestmark = pytest.mark.slow

T = TypeVar("T")


def on_loop(work: Coroutine[Any, Any, T]) -> T:
    """Run on the event loop that the server uses."""
    with asyncio.Runner(loop_factory=system.new_event_loop) as runner:
        return runner.run(work)


@pytest.fixture
def worker() -> Iterator[WorkerProcess]:
    with closing(WorkerProcess("tests.support.echo_process")) as worker:
        yield worker


def run(worker: WorkerProcess, method: str, *arguments: object) -> object:
    return worker.run(method, *arguments, cancelled=threading.Event(), progress_timeout=60.0)


def test_starting_a_process_runs_no_python_code_in_a_fork(worker: WorkerProcess) -> None:
    forks: list[str] = []
    os.register_at_fork(before=lambda: forks.append("fork"))
    assert on_loop(worker.ask("echo", "plan")) == "plan"
    assert asyncio.run(worker.ask("echo", "plan")) == "plan"
    assert forks == []


def test_the_end_of_a_process_closes_no_file_of_another_thread() -> None:
    """A descriptor that is closed twice belongs to another thread the second time."""
    stolen: list[OSError] = []
    over = threading.Event()

    def open_and_close() -> None:
        while not over.is_set():
            try:
                os.close(os.dup(0))
            except OSError as problem:
                stolen.append(problem)

    async def echo() -> object:
        worker = WorkerProcess("tests.support.echo_process")
        try:
            return await worker.ask("echo", "plan")
        finally:
            await asyncio.to_thread(worker.close)

    async def echoes() -> list[object]:
        return [answer for _ in range(5) for answer in await asyncio.gather(*[echo() for _ in range(8)])]

    with ThreadPoolExecutor(2) as pool:
        for _ in range(2):
            pool.submit(open_and_close)
        try:
            assert on_loop(echoes()) == ["plan"] * 40
        finally:
            over.set()
    assert stolen == []


def test_parts_arrive_in_order_before_the_result(worker: WorkerProcess) -> None:
    async def count() -> tuple[list[int], str]:
        with await worker.request("count", 100) as call:
            return [part async for part in call], call.result

    assert on_loop(count()) == (list(range(100)), "done")


def test_errors_keep_their_type_and_fields(worker: WorkerProcess) -> None:
    with pytest.raises(Damaged) as damaged:
        run(worker, "fail")
    assert (damaged.value.path, damaged.value.why) == ("chunks/ab", "is too short")
    with pytest.raises(EchoFailed, match="no echo"):
        run(worker, "fail_here")
    with pytest.raises(ShareliteError, match="Local: no class of the server"):
        run(worker, "fail_strangely")


def test_large_messages_pass_in_both_directions(worker: WorkerProcess) -> None:
    content = os.urandom(20 << 20)
    assert run(worker, "echo", content) == content


def test_a_process_that_was_killed_is_replaced(worker: WorkerProcess) -> None:
    assert run(worker, "echo", 1) == 1
    first = worker.pid
    with ThreadPoolExecutor(1) as pool:
        sleeping = pool.submit(run, worker, "sleep", 60.0)
        time.sleep(0.2)
        assert first is not None
        os.kill(first, 9)
        with pytest.raises(ProcessEnded) as ended:
            sleeping.result()
    assert ended.value.status == -9
    assert run(worker, "echo", 2) == 2 and worker.pid != first


def test_a_process_that_ignores_a_cancellation_is_killed() -> None:
    async def cancel(worker: WorkerProcess) -> None:
        sleeping = asyncio.create_task(worker.ask("sleep", 60.0))
        other = asyncio.create_task(worker.ask("sleep", 60.0))
        await asyncio.sleep(1.0)
        sleeping.cancel()
        with pytest.raises(ProcessEnded):
            await other

    with closing(WorkerProcess("tests.support.echo_process", cancel_seconds=0.1)) as worker:
        on_loop(cancel(worker))


def test_a_blocking_call_can_be_cancelled_and_has_a_time_limit(worker: WorkerProcess) -> None:
    cancelled = threading.Event()
    threading.Timer(0.3, cancelled.set).start()
    with pytest.raises(Cancelled):
        worker.run("sleep", 60.0, cancelled=cancelled, progress_timeout=60.0)
    with pytest.raises(NoProgress):
        worker.run("sleep", 60.0, cancelled=threading.Event(), progress_timeout=0.3)


def test_an_idle_process_ends() -> None:
    with closing(WorkerProcess("tests.support.echo_process", idle_seconds=0.1)) as worker:
        run(worker, "echo", 1)
        while worker.pid is not None:
            time.sleep(0.05)
        assert run(worker, "echo", 2) == 2


@pytest.mark.parametrize("method", ["function", "interrupt"])
def test_an_answer_contains_only_data_and_errors(worker: WorkerProcess, method: str) -> None:
    with pytest.raises(ProcessEnded, match="an answer may not contain"):
        run(worker, method)


def test_a_message_that_is_too_long_ends_the_process() -> None:
    with closing(WorkerProcess("tests.support.echo_process", max_message_bytes=1000)) as worker:
        assert run(worker, "echo", bytes(900)) == bytes(900)
        with pytest.raises(ProcessEnded, match=r"has 1,\d+ bytes, the limit is 1,000"):
            run(worker, "echo", bytes(1000))


def test_the_length_of_a_message_is_checked_before_its_content_arrives() -> None:
    with pytest.raises(TooLarge, match="has 4,294,967,295 bytes"):
        next(split_messages(bytearray(b"\xff\xff\xff\xff")))


def test_a_request_fails_if_it_or_its_answer_is_too_long(worker: WorkerProcess) -> None:
    with pytest.raises(TooLarge):
        run(worker, "echo", bytes(MAX_MESSAGE_BYTES))
    with pytest.raises(TooLarge):
        run(worker, "zeros", MAX_MESSAGE_BYTES)
    assert run(worker, "echo", "alive") == "alive"


def test_a_process_cannot_flood_the_server_with_parts(worker: WorkerProcess) -> None:
    async def read_slowly() -> None:
        with await worker.request("flood") as call:
            await anext(call)
            await asyncio.sleep(0.5)
            async for _ in call:
                pass

    with pytest.raises(ProcessEnded, match="parts of an answer in transit"):
        asyncio.run(read_slowly())


def test_a_request_that_exits_ends_the_process(worker: WorkerProcess) -> None:
    async def exit_beside_another_request() -> None:
        sleeping = asyncio.create_task(worker.ask("sleep", 60.0))
        await asyncio.sleep(1.0)
        with pytest.raises(ProcessEnded):
            await asyncio.wait_for(worker.ask("exit"), 30)
        with pytest.raises(ProcessEnded):
            await sleeping

    asyncio.run(exit_beside_another_request())


def test_log_lines_reach_the_log_of_the_server(worker: WorkerProcess, caplog: pytest.LogCaptureFixture) -> None:
    run(worker, "log")
    assert caplog.record_tuples == [("sharelite.echo", logging.WARNING, "low on space")]


def test_a_process_that_cannot_start_reports_its_exit_status() -> None:
    with closing(WorkerProcess("tests.support.no_such_process")) as worker, pytest.raises(ProcessEnded) as ended:
        run(worker, "echo", 1)
    assert ended.value.status == 1


def test_requests_that_wait_for_a_start_leave_threads_to_others(worker: WorkerProcess) -> None:
    async def start() -> list[str]:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(2))
        done: list[str] = []

        async def note(work: Awaitable[object], name: str) -> None:
            await work
            done.append(name)

        starts = [note(worker.start_async(), "start") for _ in range(5)]
        await asyncio.gather(*starts, note(asyncio.to_thread(int), "other work"))
        return done

    assert asyncio.run(start()) == ["other work", *["start"] * 5]


def test_the_last_message_of_a_process_arrives_although_it_read_nothing() -> None:
    process = ChildProcess("tests.support.failing_process")
    received = list[bytes]()
    process.send(frame_message(bytes(20 << 20)))
    while b"Z" not in subprocess.check_output(["ps", "-o", "stat=", "-p", str(process.pid)]):
        time.sleep(0.05)
    assert process.read(received.append) == 3
    assert received == [b"the disk is full"]
