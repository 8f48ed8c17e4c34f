"""Runs all SQL from clients in a pool of processes that have limited memory and can be killed (SPEC Q7, Q8).

A request gets a process of its own, so the limits of the process are those of the request. Only the statements of an
open transaction must run where it began, even if another request is running there.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress
from typing import Any, Protocol

from msgspec import Struct
from msgspec.structs import replace

from ...common.counters import decrement
from ...common.errors import RateLimited, Rejected, TooLarge, Unavailable
from ...config import Limits
from ...processes.budget import part_of
from ...processes.request_threads import offload
from ...processes.worker_process import ProcessEnded, WorkerProcess
from ...sql.reads import OnRows
from .query_process import Function, MemoryInUse, Source, out_of_memory

MODULE = f"{__package__}.query_process"
START_SECONDS = 5.0
#: Seconds between interrupting a statement at its time limit and cancelling it.
GRACE_SECONDS = 1.0
#: Seconds between cancelling a statement and killing its process.
CANCEL_SECONDS = 1.0
#: Larger parts of a result are processed on a thread, because the callback may write them to a disk.
LARGE_BYTES = 16 << 10
#: Seconds that a request waits for a running process before another one is started.
GROW_SECONDS = 0.05
#: Seconds after which a request gives way to a project that has no process, if all are in use.
SLICE_SECONDS = 1.0
#: Longest wait for a process.
WAIT_SECONDS = 30.0
#: Requests in one process at the same time.
MAX_THREADS = 4


class QueryRunner(Protocol):
    """Runs functions on a project's files. Event loop's thread."""

    async def run(
        self,
        source: Source,
        session: str,
        seconds: float,
        on_rows: OnRows | None,
        function: Function,
        *arguments: Any,
    ) -> Any:
        """Run a function (see `Queries.run`) and return its result. `session` names a transaction that stays open until
        `end`, or is "". `on_rows` receives parts of a long result early.

        Cancelling the call stops the statement. Raises what the function raises, Rejected `over_budget`, Unavailable
        and RateLimited.
        """

    async def end(self, session: str) -> None: ...

    async def close_connections(self, data: str) -> None:
        """Close a project's connections. All of its requests must have ended."""


class WorkspaceQueries:
    """A `QueryRunner` whose requests count towards the share of one workspace."""

    def __init__(self, queries: QueryRunner, workspace: str) -> None:
        self._queries = queries
        self._workspace = workspace

    async def run(
        self,
        source: Source,
        session: str,
        seconds: float,
        on_rows: OnRows | None,
        function: Function,
        *arguments: Any,
    ) -> Any:
        source = replace(source, workspace=self._workspace)
        return await self._queries.run(source, session, seconds, on_rows, function, *arguments)

    async def end(self, session: str) -> None:
        await self._queries.end(session)

    async def close_connections(self, data: str) -> None:
        await self._queries.close_connections(data)


class _Turn(Struct, eq=False):
    """A request that waits for a process or runs in one."""

    source: Source
    session: str
    arrived: float
    granted: asyncio.Future[_Process]
    #: It must not share a process with the open transactions of other projects.
    alone: bool
    has_parts: bool = False
    was_displaced: bool = False
    is_leaving: bool = False
    timeout: asyncio.Timeout | None = None

    @property
    def queue(self) -> tuple[str, bool]:
        """Reads and writes of a project count separately, so that neither delays the other."""
        return self.source.data, self.source.writes


class _Process:
    """A query process, and what it is used for."""

    def __init__(self, worker: WorkerProcess) -> None:
        self.worker = worker
        self.turns: set[_Turn] = set()
        self.busy_since = 0.0
        #: The projects whose files it may have open, and those with open transactions, by the path of data.db.
        self.projects: set[str] = set()
        self.sessions: Counter[str] = Counter()
        #: Held to end a transaction or close connections, so that these requests take only one thread.
        self.cleaning = asyncio.Lock()

    @property
    def is_free(self) -> bool:
        return not self.turns and not self.worker.is_cancelling

    def is_slow(self, since: float) -> bool:
        """Whether it has been running requests since this time."""
        return bool(self.turns) and self.busy_since < since and all(turn.timeout for turn in self.turns)

    def other_sessions(self, data: str) -> int:
        return self.sessions.total() - self.sessions[data]


class QueryProcesses:
    """The query processes of a server. The reads of one project get at most half of them, a workspace its share."""

    def __init__(self, count: int = Limits().sql_processes, limits: Limits | None = None) -> None:
        self._limits = limits or Limits()
        priority = "low" if limits is not None and limits.workspace_share < 1 else "normal"
        self._processes = [
            _Process(WorkerProcess(MODULE, priority, cancel_seconds=CANCEL_SECONDS, on_stuck=self._isolate))
            for _ in range(count)
        ]
        self._per_queue = max(1, count // 2)
        self._waiting: list[_Turn] = []
        self._running: Counter[tuple[str, bool]] = Counter()
        self._workspace_running: Counter[str] = Counter()
        self._workspace_sessions: Counter[str] = Counter()
        #: Seconds that each queue and each workspace has used since requests began to wait.
        self._used: dict[tuple[str, bool] | str, float] = {}
        #: The process and the project of each open transaction.
        self._sessions: dict[str, tuple[_Process, Source]] = {}
        #: Projects whose statements had a process killed. Until they are closed, they stay away from the transactions
        #: of others.
        self._isolated: set[str] = set()
        self._timer: asyncio.TimerHandle | None = None
        self._starting: asyncio.Future[Any] | None = None

    async def __aenter__(self) -> QueryProcesses:
        """Schedule the first start: with the first request, or some seconds after the server, so as not to delay it."""
        self._start_timer = asyncio.get_running_loop().call_later(START_SECONDS, self._start_spare)
        return self

    def _start_spare(self) -> None:
        """Start a process if there is none, or if long requests occupy all, so that the next one does not wait."""
        since = asyncio.get_running_loop().time() - SLICE_SECONDS
        started = [each for each in self._processes if each.turns or each.worker.pid is not None]
        spare = next((each for each in self._processes if each not in started), None)
        is_starting = self._starting is not None and not self._starting.done()
        if spare is not None and not is_starting and all(each.is_slow(since) for each in started):
            # The next request reports a failure.
            self._starting = asyncio.gather(spare.worker.start_async(), return_exceptions=True)

    async def __aexit__(self, *_: object) -> None:
        self._start_timer.cancel()
        if self._timer is not None:
            self._timer.cancel()
        await asyncio.gather(*[asyncio.to_thread(process.worker.close) for process in self._processes])

    async def run(
        self,
        source: Source,
        session: str,
        seconds: float,
        on_rows: OnRows | None,
        function: Function,
        *arguments: Any,
    ) -> Any:
        """Repeats the request if another one has disturbed it, unless some rows are already sent."""
        loop = asyncio.get_running_loop()
        request = ("run", source, session, seconds, on_rows is not None, function, *arguments)
        turn = _Turn(source, session, loop.time(), loop.create_future(), source.data in self._isolated)
        is_repeat = False

        async def receive(part: bytes) -> None:
            turn.has_parts = True
            assert on_rows is not None
            if len(part) > LARGE_BYTES:
                await offload(on_rows, part)
            else:
                on_rows(part)

        while True:
            self._waiting.append(turn)
            self._dispatch()
            try:
                process = await turn.granted
                if not process.worker.is_ready:
                    await process.worker.start_async()  # does not count towards the time limit
                    process.busy_since = loop.time()
                async with asyncio.timeout(seconds + GRACE_SECONDS) as turn.timeout:
                    return await process.worker.ask(*request, receive=receive)
            except TimeoutError:
                if turn.timeout is not None:
                    raise Rejected("over_budget", f"the statement exceeded its time limit of {seconds:g} s") from None
                if turn.has_parts:
                    raise Unavailable("the statement was stopped, because other projects were waiting") from None
            except (ProcessEnded, MemoryInUse):
                if turn.has_parts or is_repeat:
                    raise
                is_repeat = turn.alone = True
                turn.arrived = loop.time()
            except (MemoryError, TooLarge):  # while the answer was encoded
                raise out_of_memory() from None
            finally:
                self._leave(turn)
            await self.end(session)
            turn.granted = loop.create_future()

    async def end(self, session: str) -> None:
        if session in self._sessions:
            process, source = self._sessions.pop(session)
            decrement(process.sessions, source.data)
            decrement(self._workspace_sessions, source.workspace)
            await self._clean(process, "end", session)

    async def close_connections(self, data: str) -> None:
        for process in self._processes:
            if data in process.projects:
                process.projects.remove(data)
                await self._clean(process, "close_connections", data)
        self._isolated.discard(data)

    async def _clean(self, process: _Process, method: str, name: str) -> None:
        async with process.cleaning:
            if process.worker.pid is not None:
                with suppress(ProcessEnded):
                    await process.worker.ask(method, name)

    def _isolate(self, source: object, *_: object) -> None:
        if isinstance(source, Source):  # not the end of a session
            self._isolated.add(source.data)

    def _dispatch(self) -> None:
        """Give processes to waiting requests, first to the workspaces and projects that have used them least."""
        loop = asyncio.get_running_loop()
        now = loop.time()
        starved: dict[tuple[str, bool], _Turn] = {}
        self._waiting.sort(key=self._priority)
        for turn in self._waiting:
            if turn.granted.done():  # cancelled
                continue
            if now - turn.arrived > WAIT_SECONDS:
                turn.granted.set_exception(Unavailable("all processes that run SQL are busy"))
            elif self._running[turn.queue] >= self._per_queue:
                continue
            elif self._has_room(turn.source.workspace) and (process := self._choose(turn, now)) is not None:
                self._grant(turn, process, now)
            elif not (self._running[turn.queue] or turn.was_displaced):
                starved[turn.queue] = turn
        self._waiting = [turn for turn in self._waiting if not turn.granted.done()]
        if starved:
            self._displace(list(starved.values()), now)
        if not self._waiting:
            self._used.clear()
        if self._timer is None and (self._waiting or self._running):
            self._timer = loop.call_later(GROW_SECONDS, self._on_timer)

    def _priority(self, turn: _Turn) -> tuple[float, ...]:
        workspace = turn.source.workspace
        of_workspace = self._workspace_running[workspace], turn.was_displaced, self._used.get(workspace, 0.0)
        return *of_workspace, self._running[turn.queue], self._used.get(turn.queue, 0.0)

    def _has_room(self, workspace: str) -> bool:
        share = part_of(len(self._processes), workspace, self._limits.workspace_share)
        return self._workspace_running[workspace] < share

    def _can_begin_reading(self, source: Source) -> bool:
        limits = self._limits
        share = part_of(limits.read_transactions, source.workspace, limits.workspace_share)
        return (
            len(self._sessions) < limits.read_transactions
            and self._workspace_sessions[source.workspace] < share
            and sum(each.sessions[source.data] for each in self._processes) < limits.read_transactions_per_project
        )

    def _on_timer(self) -> None:
        self._timer = None
        self._dispatch()
        if self._running:
            self._start_spare()

    def _choose(self, turn: _Turn, now: float) -> _Process | None:
        if turn.session in self._sessions:
            process = self._sessions[turn.session][0]
            return process if len(process.turns) < MAX_THREADS else None
        data = turn.source.data
        started = [each for each in self._processes if each.worker.pid is not None]
        if free := [each for each in started if each.is_free and self._suits(each, turn)]:
            return min(free, key=lambda each: (each.other_sessions(data), data not in each.projects))
        if now - turn.arrived < GROW_SECONDS and self._running:
            return None
        return next((each for each in self._processes if each.is_free and self._suits(each, turn)), None)

    def _grant(self, turn: _Turn, process: _Process, now: float) -> None:
        data = turn.source.data
        if turn.session and turn.session not in self._sessions:
            if not turn.source.writes and not self._can_begin_reading(turn.source):
                turn.granted.set_exception(RateLimited("open transactions", 2.0))
                return
            self._sessions[turn.session] = process, turn.source
            self._workspace_sessions[turn.source.workspace] += 1
            process.sessions[data] += 1
        if not process.turns:
            process.busy_since = now
        process.turns.add(turn)
        if not turn.source.scratch:
            process.projects.add(data)
        self._running[turn.queue] += 1
        self._workspace_running[turn.source.workspace] += 1
        turn.granted.set_result(process)

    def _displace(self, starved: list[_Turn], now: float) -> None:
        """Stop a long request for each starved one; it starts again later. Begins with those that lose the least."""
        soon_free = [each for each in self._processes if all(turn.is_leaving for turn in each.turns)]
        slow = [each for each in self._processes if each.is_slow(now - SLICE_SECONDS)]
        slow.sort(key=lambda each: (any(turn.has_parts or turn.session for turn in each.turns), -each.busy_since))
        candidates = soon_free + slow
        for waiting in starved[: len(self._processes)]:
            if (process := next((each for each in candidates if self._can_take(each, waiting)), None)) is None:
                continue
            candidates.remove(process)
            for turn in process.turns:
                if turn.timeout is not None and not turn.timeout.expired():
                    turn.timeout.reschedule(now)
                    turn.timeout = None
                    turn.was_displaced = turn.is_leaving = True

    def _can_take(self, process: _Process, waiting: _Turn) -> bool:
        """A request displaces those of its own workspace, or of one that has more processes."""
        own = waiting.source.workspace
        running = self._workspace_running
        workspaces = {turn.source.workspace for turn in process.turns}
        if not self._suits(process, waiting):
            return False
        if not self._has_room(own):
            return workspaces == {own}
        return all(each == own or running[each] > running[own] for each in workspaces)

    def _suits(self, process: _Process, turn: _Turn) -> bool:
        if turn.session in self._sessions:
            return process is self._sessions[turn.session][0]
        return not (turn.alone and process.other_sessions(turn.source.data))

    def _leave(self, turn: _Turn) -> None:
        turn.timeout = None
        turn.is_leaving = False
        turn.granted.cancel()
        for process in self._processes:
            if turn in process.turns:
                process.turns.remove(turn)
                decrement(self._running, turn.queue)
                decrement(self._workspace_running, turn.source.workspace)
                if self._waiting:
                    seconds = asyncio.get_running_loop().time() - process.busy_since
                    for user in (turn.queue, turn.source.workspace):
                        self._used[user] = self._used.get(user, 0.0) + seconds
                    self._dispatch()
