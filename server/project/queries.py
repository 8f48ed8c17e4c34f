"""Runs SQL reads from clients in separate processes, which are killed if a statement cannot be interrupted."""

from __future__ import annotations

import asyncio
import zlib
from contextlib import suppress
from typing import Any, Protocol

from ..errors import Rejected
from ..sql.reads import OnRows
from ..worker_process import ProcessEnded, WorkerProcess
from .query_process import Function, Source

MODULE = f"{__package__}.query_process"
#: Processes for most projects. A project always uses the same one, so killing it affects only some of the others.
PROCESSES = 2
START_SECONDS = 5.0
#: Seconds between interrupting a statement at its time limit and killing its process.
GRACE_SECONDS = 1.0
#: Seconds between cancelling a statement and killing its process.
CANCEL_SECONDS = 1.0
#: Larger parts of a result are processed on a thread, because the callback may write them to a disk.
LARGE_BYTES = 16 << 10


class QueryRunner(Protocol):
    """Runs functions of `sql/reads.py` on a project's files. Event loop's thread."""

    async def run(
        self,
        source: Source,
        session: str,
        seconds: float,
        on_rows: OnRows | None,
        function: Function,
        *arguments: Any,
    ) -> Any:
        """Run a function and return its result. `session` names a transaction that stays open until `end`, or is "".
        `on_rows` receives parts of a long result early.

        Cancelling the call stops the statement. Raises what the function raises, and Rejected `over_budget`.
        """

    async def end(self, data: str, session: str) -> None: ...

    async def close_connections(self, data: str) -> None:
        """Close a project's connections. All of its reads must have ended."""


class QueryProcesses:
    """The query processes of a server."""

    def __init__(self) -> None:
        processes = [
            WorkerProcess(MODULE, cancel_seconds=CANCEL_SECONDS, on_stuck=self._isolate) for _ in range(PROCESSES + 1)
        ]
        self._processes = processes[:PROCESSES]
        self._isolated_process = processes[PROCESSES]
        #: Projects whose statements had a process killed. They share another process until they are closed, so that
        #: repeating such a statement does not end the reads of all others.
        self._isolated: set[str] = set()

    async def __aenter__(self) -> QueryProcesses:
        """Schedule their start: with the first read, or some seconds after the server, so that they do not delay it."""
        self._start_timer = asyncio.get_running_loop().call_later(START_SECONDS, self._start)
        return self

    def _start(self) -> None:
        starts = [asyncio.to_thread(process.start) for process in self._processes]
        self._started = asyncio.gather(*starts, return_exceptions=True)  # the next read reports a failure

    async def __aexit__(self, *_: object) -> None:
        self._start_timer.cancel()
        await asyncio.gather(
            *[asyncio.to_thread(process.close) for process in (*self._processes, self._isolated_process)]
        )

    async def run(
        self,
        source: Source,
        session: str,
        seconds: float,
        on_rows: OnRows | None,
        function: Function,
        *arguments: Any,
    ) -> Any:
        request = ("run", source, session, seconds, on_rows is not None, function, *arguments)
        has_parts = False

        async def receive(part: bytes) -> None:
            nonlocal has_parts
            has_parts = True
            assert on_rows is not None
            if len(part) > LARGE_BYTES:
                await asyncio.to_thread(on_rows, part)
            else:
                on_rows(part)

        async def ask() -> Any:
            process = self._process_for(source.data)
            await process.start_async()  # the time limit is for the statement, not for the start of a process
            async with asyncio.timeout(seconds + GRACE_SECONDS):
                return await process.ask(*request, receive=receive)

        try:
            try:
                return await ask()
            except ProcessEnded:  # another statement had the process killed, so this one gets its whole time again
                if has_parts:
                    raise
                return await ask()
        except TimeoutError:
            raise Rejected("over_budget", f"it took longer than {seconds:g} s, the limit for one statement") from None

    async def end(self, data: str, session: str) -> None:
        with suppress(ProcessEnded):
            await self._process_for(data).ask("end", session)

    async def close_connections(self, data: str) -> None:
        if self._process_for(data).pid is not None:
            with suppress(ProcessEnded):
                await self._process_for(data).ask("close_connections", data)
        self._isolated.discard(data)

    def _isolate(self, source: object, *_: object) -> None:
        if isinstance(source, Source):  # not the end of a session
            self._isolated.add(source.data)

    def _process_for(self, data: str) -> WorkerProcess:
        if data in self._isolated:
            return self._isolated_process
        return self._processes[zlib.crc32(data.encode()) % PROCESSES]
