"""Runs many short jobs on worker threads and reports their results in batches on the event loop.

Like `run_in_executor`, but for thousands of jobs a second: a thread takes the next waiting job before it exits, and the
event loop wakes once for all results that are ready. A job can be a generator (`pipeline/steps.py`). It yields what it
waits for, and frees its thread until then.
"""

from __future__ import annotations

import asyncio
import threading
from collections import deque
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import Executor
from contextlib import suppress
from functools import partial, wraps
from typing import Any, ParamSpec, TypeVar

from msgspec import Struct

from ..budget import ByteBudget, SharedSlots
from ..config import Limits
from ..pipeline.steps import Steps, Wait
from .fairness import FairScheduler
from .queries import QueryRunner

P = ParamSpec("P")
T = TypeVar("T")

#: Threads that run batches of mutations, and their maximum while some of them run slow statements.
BATCH_THREADS = 8
MAX_BATCH_THREADS = 48
#: Cluster only: projects with a running batch at the same time. Their batches share records of the cluster's log.
MAX_REPLICATING = 32
#: Threads that apply entries from the cluster and run checkpoints.
APPLY_THREADS = 8
#: If no job has started for this many seconds although some wait, one more thread is added.
STUCK_SECONDS = 0.01
#: Suspended jobs are resumed after at most this many seconds, so that they can check their timeouts.
TIMEOUT_CHECK_SECONDS = 1.0


def uncancelled(function: Callable[P, Coroutine[Any, Any, T]]) -> Callable[P, Coroutine[Any, Any, T]]:
    """Decorator: each call runs to completion even if its caller is cancelled, for example because its socket closed.
    Its exception is then discarded."""

    @wraps(function)
    async def call(*args: P.args, **kwargs: P.kwargs) -> T:
        task = asyncio.ensure_future(function(*args, **kwargs))
        task.add_done_callback(lambda ended: ended.cancelled() or ended.exception())
        return await asyncio.shield(task)

    return call


class Slots:
    """Limits how many projects of a node run a batch at the same time.

    While a project waits for a slot, its next batch grows: under load, a few large batches cost less than many small
    ones. Event loop's thread.
    """

    def __init__(self, limit: int) -> None:
        self._free = limit
        self._waiters: dict[Callable[[], None], None] = {}

    def acquire(self, retry: Callable[[], None]) -> bool:
        """Take a slot, or return False. `retry` is then called when one is free, and must call `acquire` again."""
        if self._free == 0:
            self._waiters[retry] = None
            return False
        self._free -= 1
        return True

    def release(self) -> None:
        self._free += 1
        while self._free and self._waiters:
            retry = next(iter(self._waiters))
            del self._waiters[retry]
            retry()


class _Job(Struct, eq=False):
    """A job. `waits` counts its waits, so that each one resumes it only once."""

    function: Callable[..., Any]
    arguments: tuple[Any, ...]
    callback: Callable[[Any, BaseException | None], None]
    loop: asyncio.AbstractEventLoop
    steps: Steps[Any] | None = None
    waits: int = 0


class WorkerPool:
    """Runs jobs on at most `max_threads` threads of an executor, for one event loop.

    `core_threads`: the number of threads that start as soon as there is work. Keep it small: Python threads share one
    interpreter lock, and each switch costs time. Threads that are stuck in long jobs do not count; others replace them.
    """

    def __init__(self, pool: Executor, max_threads: int, core_threads: int | None = None) -> None:
        self._pool = pool
        self._max_threads = max_threads
        self._core_threads = core_threads or max_threads
        self._lock = threading.Lock()
        self._waiting: deque[_Job] = deque()
        #: Suspended jobs that can continue. They go before new ones.
        self._resumed: deque[_Job] = deque()
        self._suspended: dict[_Job, int] = {}
        self._threads = 0
        #: Jobs that run now, and those of them that have run for longer than STUCK_SECONDS.
        self._running: set[_Job] = set()
        self._stuck: set[_Job] = set()
        self._jobs_started = 0
        self._has_thread_check = self._has_timeout_check = False
        #: Called when a thread runs out of work, and when one is stuck in a long job.
        self.on_pause: list[Callable[[], None]] = []
        #: Finished jobs whose callbacks are due. The event loop has been woken for them.
        self._finished: list[tuple[_Job, Any, BaseException | None]] = []

    def run(self, function: Callable[..., Any], *arguments: Any, then: Callable[[Any, Any], None]) -> None:
        """Run a function on a worker, then call `then(result, exception)` on the event loop. If the function returns a
        generator, the job runs it to its end and the result is its return value. Event loop's thread."""
        job = _Job(function, arguments, then, asyncio.get_running_loop())
        if not self._has_timeout_check:
            self._has_timeout_check = True
            job.loop.call_later(TIMEOUT_CHECK_SECONDS, self._check_timeouts, job.loop)
        with self._lock:
            self._waiting.append(job)
            needs_thread = self._reserve_thread()
        if needs_thread:
            self._pool.submit(self._work)
        elif not self._has_thread_check:
            self._watch_threads(job.loop)

    def has_waiting(self) -> bool:
        """Whether a job waits for a thread; `on_pause` will be called. Any thread."""
        return bool(self._resumed or self._waiting)

    def _reserve_thread(self) -> bool:
        """Whether to start another thread. Threads in long jobs do not count. Requires the lock."""
        if self._threads >= self._max_threads or self._threads - len(self._stuck) >= self._core_threads:
            return False
        self._threads += 1
        return True

    def _work(self) -> None:
        while (job := self._next()) is not None:
            try:
                wait, result, problem = *self._step(job), None
            except BaseException as raised:
                wait = None
                result = None
                problem = raised
            with self._lock:
                self._running.discard(job)
                self._stuck.discard(job)
            if wait is None:
                self._finish(job, result, problem)
            else:
                with self._lock:
                    job.waits += 1
                    number = self._suspended[job] = job.waits
                wait.then(partial(self._resume, job, number))
        for listener in self.on_pause:
            listener()

    def _next(self) -> _Job | None:
        """The next job of a thread; None ends the thread."""
        with self._lock:
            jobs = self._resumed or self._waiting
            if not jobs or self._threads - len(self._stuck) > self._core_threads:
                self._threads -= 1
                return None
            self._jobs_started += 1
            job = jobs.popleft()
            self._running.add(job)
            return job

    def _step(self, job: _Job) -> tuple[Wait | None, Any]:
        """Run a job until it finishes or waits. Returns what it waits for, or its result."""
        if job.steps is None:
            result = job.function(*job.arguments)
            if not isinstance(result, Generator):
                return None, result
            job.steps = result
        try:
            return next(job.steps), None
        except StopIteration as end:
            return None, end.value

    def _resume(self, job: _Job, number: int) -> None:
        """Any thread."""
        with self._lock:
            if self._suspended.get(job) != number:
                return
            del self._suspended[job]
            self._resumed.append(job)
            needs_thread = self._reserve_thread()
            needs_watch = not needs_thread and not self._has_thread_check
        if needs_thread:
            self._pool.submit(self._work)
        elif needs_watch:
            job.loop.call_soon_threadsafe(self._watch_threads, job.loop)

    def _check_timeouts(self, loop: asyncio.AbstractEventLoop) -> None:
        """Resume all suspended jobs, so that they can check their timeouts."""
        with self._lock:
            suspended = list(self._suspended.items())
            self._has_timeout_check = bool(suspended or self._waiting or self._threads)
        if self._has_timeout_check:
            loop.call_later(TIMEOUT_CHECK_SECONDS, self._check_timeouts, loop)
        for job, number in suspended:
            self._resume(job, number)

    def _watch_threads(self, loop: asyncio.AbstractEventLoop) -> None:
        """Check for stuck threads for as long as jobs are running."""
        if not self._has_thread_check:
            self._has_thread_check = True
            loop.call_later(STUCK_SECONDS, self._check_threads, loop, self._jobs_started)

    def _check_threads(self, loop: asyncio.AbstractEventLoop, jobs_started: int) -> None:
        self._has_thread_check = False
        with self._lock:
            is_stuck = self._jobs_started == jobs_started
            if is_stuck:
                self._stuck |= self._running
            needs_thread = is_stuck and self.has_waiting() and self._reserve_thread()
        if needs_thread:
            self._pool.submit(self._work)
        if is_stuck:
            for listener in self.on_pause:
                listener()
        if self._threads:
            self._watch_threads(loop)

    def _finish(self, job: _Job, result: Any, problem: BaseException | None) -> None:
        with self._lock:
            self._finished.append((job, result, problem))
            if len(self._finished) > 1:
                return
        job.loop.call_soon_threadsafe(self._report)

    def _report(self) -> None:
        with self._lock:
            finished = self._finished
            self._finished = []
        for job, result, problem in finished:
            try:
                job.callback(result, problem)
            except Exception as raised:  # still call the remaining callbacks
                job.loop.call_exception_handler({"message": f"{job.callback!r} failed", "exception": raised})


#: Snapshots of past versions that are built at the same time.
MAX_PAST_SNAPSHOTS = 2
#: Search indexes that are updated at the same time. The other reader threads stay free.
MAX_INDEX_UPDATES = 4
#: Projects that compare versions at the same time. This is Python code, so more threads would only slow the server.
MAX_COMPARISONS = 2


class Workers(Struct, frozen=True):
    """The thread pools and limits of a node, shared by its projects.

    `writes` executes all pipeline work: `batches` of mutations, limited by `slots`, and `appliers`, which apply entries
    from the cluster and run checkpoints. `reads` executes readers. `past_snapshot_limit` limits how many snapshots of
    past versions are built at once, `index_updates` how many search indexes, `comparisons` how many diffs.
    `queries` runs SQL from clients. `scheduler` divides the event loop between projects. `memory` and `disk` limit
    requests and responses in transit.
    """

    writes: Executor
    reads: Executor
    batches: WorkerPool
    appliers: WorkerPool
    slots: Slots
    past_snapshot_limit: asyncio.Semaphore
    index_updates: asyncio.Semaphore
    comparisons: SharedSlots
    queries: QueryRunner
    scheduler: FairScheduler
    memory: ByteBudget
    disk: ByteBudget

    @classmethod
    def create(
        cls,
        writes: Executor,
        reads: Executor,
        queries: QueryRunner,
        batches: int = BATCH_THREADS,
        *,
        in_cluster: bool = False,
        limits: Limits | None = None,
    ) -> Workers:
        """In a cluster, batches do not wait for the disk, and they release their thread while they wait for other
        nodes. So one thread serves them all, and more batches can run than there are threads."""
        core_threads, replicating = (1, MAX_REPLICATING) if in_cluster else (batches, batches)
        pools = (
            WorkerPool(writes, MAX_BATCH_THREADS, core_threads),
            WorkerPool(writes, APPLY_THREADS, min(core_threads, APPLY_THREADS)),
        )
        semaphores = asyncio.Semaphore(MAX_PAST_SNAPSHOTS), asyncio.Semaphore(MAX_INDEX_UPDATES)
        comparisons = SharedSlots(MAX_COMPARISONS, 1)
        limits = limits or Limits()
        memory = ByteBudget("memory for requests and responses", limits.transit_memory, limits.transit_memory // 2)
        disk = ByteBudget("space for unread rows", limits.transit_disk, limits.transit_disk // 2)
        return cls(
            writes, reads, *pools, Slots(replicating), *semaphores, comparisons, queries, FairScheduler(), memory, disk
        )

    async def run_on_pipeline_thread(self, function: Callable[..., T], *args: object) -> T:
        """Run a function on a pipeline thread. If the caller is cancelled, this raises CancelledError only after the
        function has returned: a pipeline must not be released while a thread uses it."""
        job = asyncio.get_running_loop().run_in_executor(self.writes, function, *args)
        try:
            return await asyncio.shield(job)
        finally:
            while not job.done():
                with suppress(asyncio.CancelledError):
                    await asyncio.wait([job])
